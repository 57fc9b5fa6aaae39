//! The block device of an attachment: what the kernel says of it, whichever way it came to be.

pub mod crypt;
pub mod kernel;
pub mod loop_device;

use crate::mounts::Mount;
use crypt::CryptDevice;
use kernel::NbdDevice;
use loop_device::LoopDevice;
use rustix::ioctl::{self, Setter};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// From linux/fs.h.
const BLKROSET: ioctl::Opcode = 0x125D;
/// Devices of one kind at most: the kernel makes them as they are needed.
const DEVICES_MAX: u32 = 4096;
/// A device that completes none of its requests for so long is stalled.
const STALLED_AFTER: Duration = Duration::from_millis(500);

/// Whether this machine gets devices for a volume's partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitions {
    /// As for any disk.
    Shown,
    /// They belong to a pod or a virtual machine.
    Hidden,
}

/// A block device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Device {
    /// Over a file of FUSE.
    Loop(LoopDevice),
    /// Of the kernel's NBD client.
    Nbd(NbdDevice),
    /// A dm-crypt mapping on top of one of these.
    Crypt(CryptDevice),
}

impl Device {
    fn name(self) -> String {
        match self {
            Device::Loop(device) => format!("loop{}", device.number),
            Device::Nbd(device) => format!("nbd{}", device.number),
            Device::Crypt(device) => format!("dm-{}", device.number),
        }
    }

    fn named(name: &str) -> Option<Device> {
        let number = |kind| name.strip_prefix(kind)?.parse().ok();
        let of_loop = number("loop").map(|number| Device::Loop(LoopDevice { number }));
        of_loop
            .or_else(|| number("nbd").map(|number| Device::Nbd(NbdDevice { number })))
            .or_else(|| number("dm-").map(|number| Device::Crypt(CryptDevice { number })))
    }

    /// All that the kernel has, used or not.
    ///
    /// # Errors
    /// When `/sys` can't be read.
    pub fn all() -> io::Result<Vec<Device>> {
        let entries = fs::read_dir("/sys/block")?.collect::<io::Result<Vec<_>>>()?;
        let names = entries.iter().map(fs::DirEntry::file_name);
        Ok(names
            .filter_map(|name| Device::named(name.to_str()?))
            .collect())
    }

    /// The device at that path, if there is one.
    ///
    /// # Errors
    /// When that can't be told.
    pub fn at(path: &Path) -> io::Result<Option<Device>> {
        let Some(metadata) = if_there(fs::metadata(path))? else {
            return Ok(None);
        };
        if !metadata.file_type().is_block_device() {
            return Ok(None);
        }
        let device = metadata.rdev();
        let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
        let entry = if_there(fs::read_link(format!("/sys/dev/block/{major}:{minor}")))?;
        let name = entry.as_ref().and_then(|entry| entry.file_name()?.to_str());
        Ok(name.and_then(Device::named))
    }

    /// Its node.
    pub fn path(self) -> PathBuf {
        Path::new("/dev").join(self.name())
    }

    /// What the kernel says of it under that name; none while it has nothing to say.
    pub fn attribute(self, name: &str) -> Option<String> {
        let text = fs::read_to_string(format!("/sys/block/{}/{name}", self.name())).ok()?;
        Some(text.trim_end_matches('\n').to_owned())
    }

    /// As `/proc/self/mountinfo` names it.
    ///
    /// # Errors
    /// When the kernel does not say it: then nobody can tell where the device is mounted.
    pub fn major_minor(self) -> io::Result<String> {
        self.told("dev")
    }

    fn told(self, name: &str) -> io::Result<String> {
        self.attribute(name).ok_or_else(|| {
            let device = self.path();
            io::Error::other(format!(
                "the kernel does not report '{name}' of {}",
                device.display()
            ))
        })
    }

    /// Its size.
    pub fn bytes(self) -> io::Result<u64> {
        let sectors: u64 = self.told("size")?.parse().map_err(io::Error::other)?;
        Ok(sectors * 512)
    }

    /// Whether nothing can be written to it.
    ///
    /// # Errors
    /// When the kernel does not say it.
    pub fn is_read_only(self) -> io::Result<bool> {
        Ok(self.told("ro")? != "0")
    }

    /// Lets it be written to, or not.
    pub fn set_read_only(self, read_only: bool) -> io::Result<()> {
        let device = File::open(self.path())?;
        let value = i32::from(read_only);
        // SAFETY: BLKROSET reads an int.
        unsafe { ioctl::ioctl(&device, Setter::<BLKROSET, i32>::new(value))? };
        Ok(())
    }

    /// Whether requests are in flight, and none completes within half a second.
    pub fn is_stalled(self) -> bool {
        let sample = || {
            // On Linux 6.18, the same count in `stat` omits the requests of partitions.
            let in_flight = self.attribute("inflight")?;
            let is_busy = in_flight.split_whitespace().any(|it| it != "0");
            // The fields of Documentation/block/stat.rst: completed reads, writes and discards.
            let text = self.attribute("stat")?;
            let fields = Vec::from_iter(text.split_whitespace());
            let field = |index: usize| fields.get(index)?.parse::<u64>().ok();
            is_busy.then(|| [0, 4, 11].map(field))
        };
        sample().is_some_and(|before| {
            std::thread::sleep(STALLED_AFTER);
            sample() == Some(before)
        })
    }

    /// Whether its node is still bind-mounted for an earlier volume, whose user would see the next one.
    fn is_left_in(self, mounts: &[Mount]) -> bool {
        let node = self.path();
        (mounts.iter()).any(|mount| mount.shows_node(&node) && mount.point != node)
    }

    /// For reading and writing.
    pub fn open(self) -> io::Result<File> {
        File::options().read(true).write(true).open(self.path())
    }
}

/// None for what is not there; any other error says nothing about that.
/// Whether this machine can make a block device at all.
///
/// # Errors
/// The machine has neither the kernel's NBD client, nor FUSE and loop devices.
pub fn check_support() -> io::Result<()> {
    let Err(no_nbd) = kernel::find() else {
        return Ok(());
    };
    for path in ["/dev/fuse", "/dev/loop-control"] {
        File::open(path).map_err(|error| {
            let text = format!("this machine can use neither the kernel's NBD client ({no_nbd}) nor {path} ({error})");
            io::Error::new(error.kind(), text)
        })?;
    }
    Ok(())
}

fn if_there<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(found) => Ok(Some(found)),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_that_can_not_be_looked_at_is_not_one_without_a_device() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("device");
        assert_eq!(Device::at(&path).unwrap(), None);
        std::os::unix::fs::symlink(&path, &path).unwrap();
        assert!(Device::at(&path).is_err());
    }

    #[test]
    fn what_the_kernel_does_not_say_of_a_device_is_not_made_up() {
        let missing = Device::Loop(LoopDevice { number: u32::MAX });
        assert!(missing.major_minor().is_err());
        assert!(missing.is_read_only().is_err());
        assert!(missing.bytes().is_err());
    }
}
