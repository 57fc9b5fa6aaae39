//! Who uses a block device.

use crate::device::Device;
use crate::mounts;
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use std::fs;
use std::io;
use std::path::Path;

/// How the device is in use, in words that follow "it is"; none if it is not.
///
/// # Errors
/// When that can't be told.
pub fn find(device: Device) -> io::Result<Option<String>> {
    let (number, node) = (device.major_minor()?, device.path());
    if let Some(mount) = mounts::all()?
        .into_iter()
        .find(|mount| mount.device == number)
    {
        return Ok(Some(format!("mounted at {}", mount.point.display())));
    }
    if let Some(process) = process_with(&node)? {
        return Ok(Some(format!("open in {process}")));
    }
    match rustix::fs::open(
        &node,
        OFlags::RDONLY | OFlags::EXCL | OFlags::CLOEXEC,
        Mode::empty(),
    ) {
        Ok(_) | Err(Errno::NXIO) => Ok(None),
        Err(Errno::BUSY) => Ok(Some(
            "held by a mount in a container, a partition, LVM, LUKS or swap".to_owned(),
        )),
        Err(error) => Err(error.into()),
    }
}

/// Only the links are read: a look at the files themselves could hang.
fn process_with(node: &Path) -> io::Result<Option<String>> {
    for process in fs::read_dir("/proc")?.flatten() {
        let id = process
            .file_name()
            .to_str()
            .and_then(|name| name.parse::<u32>().ok());
        // Processes end while they are listed.
        let (Some(id), Ok(files)) = (id, fs::read_dir(process.path().join("fd"))) else {
            continue;
        };
        if files
            .flatten()
            .any(|file| fs::read_link(file.path()).is_ok_and(|it| it == node))
        {
            let name = fs::read_to_string(process.path().join("comm")).unwrap_or_default();
            return Ok(Some(format!(
                "process {id} ({})",
                name.trim().escape_debug()
            )));
        }
    }
    Ok(None)
}
