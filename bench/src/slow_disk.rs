//! A slow disk for each process of a server, by a cgroup that limits its writes. Needs root.

use anyhow::Context;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const FIRST_VERSION: &str = "/sys/fs/cgroup/blkio";
const SECOND_VERSION: &str = "/sys/fs/cgroup";

/// One process's limit. It ends when this is dropped.
pub struct SlowDisk {
    group: PathBuf,
    process: u32,
}

impl SlowDisk {
    /// Lets the process write so many bytes a second to the disk that holds `folder`.
    ///
    /// # Errors
    /// There is no such cgroup controller, or the folder is on no block device.
    pub fn impose(process: u32, folder: &Path, bytes_per_second: u64) -> anyhow::Result<SlowDisk> {
        let disk = disk_of(folder)?;
        let (root, file, limit) = match Path::new(FIRST_VERSION).exists() {
            true => (FIRST_VERSION, "blkio.throttle.write_bps_device", ""),
            false => (SECOND_VERSION, "io.max", "wbps="),
        };
        let group = Path::new(root).join(format!("isthmus-bench-{process}"));
        fs::create_dir(&group).with_context(|| format!("can't make {}", group.display()))?;
        let slow = SlowDisk { group, process };
        fs::write(
            slow.group.join(file),
            format!("{disk} {limit}{bytes_per_second}"),
        )
        .with_context(|| format!("can't limit disk {disk} by {file}"))?;
        fs::write(slow.group.join("cgroup.procs"), process.to_string())?;
        Ok(slow)
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        // The process may have ended.
        let _ = fs::write(
            self.group.with_file_name("cgroup.procs"),
            self.process.to_string(),
        );
        let _ = fs::remove_dir(&self.group);
    }
}

/// `MAJOR:MINOR` of the whole disk: a partition can't be limited.
fn disk_of(folder: &Path) -> anyhow::Result<String> {
    let device = fs::metadata(folder)?.dev();
    let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
    let own = PathBuf::from(format!("/sys/dev/block/{major}:{minor}"));
    let name = match own.join("partition").exists() {
        true => "../dev",
        false => "dev",
    };
    let number = fs::read_to_string(own.join(name))
        .with_context(|| format!("{} is on no block device", folder.display()))?;
    Ok(number.trim().to_owned())
}
