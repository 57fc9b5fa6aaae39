//! Finds and removes the dm-crypt mapping of an attachment.

use super::Device;
use crate::mark::mark;
use rustix::io::Errno;
use rustix::ioctl::{self, Updater};
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// `struct dm_ioctl` of linux/dm-ioctl.h.
type Request = [u8; 312];
const VERSION: u32 = 4;
const DATA_SIZE_AT: usize = 12;
const NAME_AT: usize = 48;
const DM_DEV_REMOVE: ioctl::Opcode = ioctl::opcode::read_write::<Request>(0xfd, 4);

/// udev opens a device for a moment after its last writer has closed it.
const FREE_LIMIT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(50);

/// A device of the device mapper.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CryptDevice {
    /// Its number.
    pub number: u32,
}

impl CryptDevice {
    /// The name of the mapping for an attachment's file: `isthmus-VOLUME-HASH`.
    pub(crate) fn name(file: &Path) -> String {
        let volume = file.parent().and_then(Path::file_name).unwrap_or_default();
        let mark = mark(file);
        format!(
            "isthmus-{:.63}-{}",
            volume.to_string_lossy(),
            &mark[mark.len() - 12..]
        )
    }

    /// The mapping for that file. It is found even if the device below it is dead.
    pub(crate) fn of(file: &Path) -> io::Result<Option<Device>> {
        let ours = Some(CryptDevice::name(file));
        let is_ours =
            |it: &Device| matches!(it, Device::Crypt(_)) && it.attribute("dm/name") == ours;
        Ok(Device::all()?.into_iter().find(is_ours))
    }

    /// Removes the mapping, and the key with it. `cryptsetup close` would read the header first, and hang on a frozen volume.
    pub(crate) fn free(self) -> io::Result<()> {
        let name = Device::Crypt(self).told("dm/name")?;
        let (control, end) = (
            File::open("/dev/mapper/control")?,
            Instant::now() + FREE_LIMIT,
        );
        loop {
            let mut request: Request = [0; _];
            request[..4].copy_from_slice(&VERSION.to_ne_bytes());
            request[DATA_SIZE_AT..][..4]
                .copy_from_slice(&(size_of::<Request>() as u32).to_ne_bytes());
            request[NAME_AT..][..name.len()].copy_from_slice(name.as_bytes());
            // SAFETY: the kernel reads and writes at most as many bytes as the request says it has.
            match unsafe {
                ioctl::ioctl(
                    &control,
                    Updater::<DM_DEV_REMOVE, Request>::new(&mut request),
                )
            } {
                Ok(()) | Err(Errno::NXIO) => break,
                Err(Errno::BUSY) if Instant::now() < end => thread::sleep(PAUSE),
                Err(error) => return Err(error.into()),
            }
        }
        // Where udev runs, it may have been faster.
        let _ = fs::remove_file(Path::new("/dev/mapper").join(name));
        Ok(())
    }
}
