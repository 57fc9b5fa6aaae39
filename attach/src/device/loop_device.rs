//! Loop devices: a block device over a file.

use super::{DEVICES_MAX, Device, Partitions};
use crate::mark::mark;
use crate::mounts;
use rustix::ioctl::{self, Getter, IntegerSetter, NoArg, Setter};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};
use tracing::warn;

// From linux/loop.h and linux/major.h.
const LOOP_CLR_FD: ioctl::Opcode = 0x4C01;
const LOOP_GET_STATUS64: ioctl::Opcode = 0x4C05;
const LOOP_SET_CAPACITY: ioctl::Opcode = 0x4C07;
const LOOP_SET_DIRECT_IO: ioctl::Opcode = 0x4C08;
const LOOP_CONFIGURE: ioctl::Opcode = 0x4C0A;
const LOOP_CTL_ADD: ioctl::Opcode = 0x4C80;
const LO_FLAGS_AUTOCLEAR: u32 = 4;
const LO_FLAGS_PARTSCAN: u32 = 8;
const LO_FLAGS_DIRECT_IO: u32 = 16;
const LOOP_MAJOR: u32 = 7;

const NAME_BYTES: usize = 64;

/// How long a device that is let go may still be in somebody's hands (`udev` looks at new ones).
const FREE_LIMIT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(20);

/// `struct loop_info64`.
#[repr(C)]
#[derive(Clone, Copy)]
struct Info {
    device: u64,
    inode: u64,
    rdevice: u64,
    offset: u64,
    size_limit: u64,
    number: u32,
    encrypt_type: u32,
    encrypt_key_size: u32,
    flags: u32,
    file_name: [u8; NAME_BYTES],
    crypt_name: [u8; 64],
    encrypt_key: [u8; 32],
    init: [u64; 2],
}

/// `struct loop_config`.
#[repr(C)]
struct Config {
    fd: u32,
    block_size: u32,
    info: Info,
    reserved: [u64; 8],
}

const _: () = assert!(size_of::<Info>() == 232, "the kernel's struct loop_info64");
const _: () = assert!(
    size_of::<Config>() == 304,
    "the kernel's struct loop_config"
);

/// What the kernel keeps of a loop device names its file.
fn mark_bytes(file: &Path) -> [u8; NAME_BYTES] {
    let (text, mut bytes) = (mark(file), [0; NAME_BYTES]);
    bytes[..text.len()].copy_from_slice(text.as_bytes());
    bytes
}

fn read_mark(device: &File) -> io::Result<[u8; NAME_BYTES]> {
    // SAFETY: LOOP_GET_STATUS64 writes a struct loop_info64, all of whose bytes are plain numbers.
    let info = unsafe { ioctl::ioctl(device, Getter::<LOOP_GET_STATUS64, Info>::new())? };
    Ok(info.file_name)
}

/// A loop device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoopDevice {
    /// Its number.
    pub number: u32,
}

impl LoopDevice {
    /// Its node.
    fn path(self) -> PathBuf {
        Device::Loop(self).path()
    }

    /// The device whose file that is, as the kernel says.
    pub fn of(file: &Path) -> io::Result<Option<LoopDevice>> {
        for device in Device::all()? {
            let Device::Loop(device) = device else {
                continue;
            };
            let Some(path) = device.file() else {
                continue;
            };
            // The path is as it was in the mount namespace that opened the file, which a container takes with it. The mark stays, but
            // is not told of a file whose file system is dead. (Of others' files it is not asked: theirs may hang.)
            // Another volume's device is not even opened: that waits while the kernel reads its partition table.
            let folder = path.parent().and_then(Path::file_name);
            let may_be = path.file_name() == file.file_name()
                && folder.is_none_or(|name| Some(name) == file.parent().and_then(Path::file_name));
            if path == file || may_be && device.mark().is_ok_and(|found| found == mark_bytes(file))
            {
                return Ok(Some(device));
            }
        }
        Ok(None)
    }

    /// Frees the unmounted devices that [`LoopDevice::of`] can't find any more: the container that opened their file `name`
    /// is gone, and so is the FUSE process. Nothing tells whose each one is, but none can do any I/O again.
    pub fn free_orphans(name: &str) -> io::Result<()> {
        let (mounts, path) = (mounts::all()?, Path::new("/").join(name));
        let is_dead = |error: io::Error| error.kind() == io::ErrorKind::NotConnected;
        for found in Device::all()? {
            if let Device::Loop(device) = found
                && device.file().as_ref() == Some(&path)
                // While it is open, its number can't pass to another volume.
                && let Ok(open) = found.open()
                && read_mark(&open).is_err_and(is_dead)
                && !found.is_left_in(&mounts)
                && (found.major_minor()).is_ok_and(|number| mounts.iter().all(|it| it.device != number))
            {
                // SAFETY: LOOP_CLR_FD takes nothing.
                unsafe { ioctl::ioctl(&open, NoArg::<LOOP_CLR_FD>::new())? };
            }
        }
        Ok(())
    }

    /// What was written into it when it was made.
    fn mark(self) -> io::Result<[u8; NAME_BYTES]> {
        read_mark(&File::open(self.path())?)
    }

    /// The file behind it; none while it is free.
    fn file(self) -> Option<PathBuf> {
        let path = Device::Loop(self).attribute("loop/backing_file")?;
        Some(PathBuf::from(path))
    }

    /// Makes a device over a file, without caching what that holds a second time where the kernel can do so.
    pub fn over(file: &Path, block_bytes: u32, partitions: Partitions) -> io::Result<LoopDevice> {
        let flags = match partitions {
            Partitions::Shown => LO_FLAGS_PARTSCAN,
            Partitions::Hidden => 0,
        };
        Ok(LoopDevice::create(file, 0..0, block_bytes, flags)?.1)
    }

    /// Makes a device over a range of a file. The kernel frees it once the returned file and all other users have closed it.
    pub(crate) fn temporary(file: &Path, range: Range<u64>) -> io::Result<(File, LoopDevice)> {
        let (_writable, device) = LoopDevice::create(file, range, 512, LO_FLAGS_AUTOCLEAR)?;
        // A kernel may refuse to mount a device that is open for writing.
        Ok((File::open(device.path())?, device))
    }

    /// An empty range stands for the whole file.
    fn create(
        file: &Path,
        range: Range<u64>,
        block_bytes: u32,
        flags: u32,
    ) -> io::Result<(File, LoopDevice)> {
        let backing = File::options()
            .read(true)
            .write(true)
            .custom_flags(libc::O_DIRECT)
            .open(file)?;
        let mounts = mounts::all()?;
        for number in 0..DEVICES_MAX {
            let device = LoopDevice { number };
            if device.file().is_some() || Device::Loop(device).is_left_in(&mounts) {
                continue;
            }
            device.make_node()?;
            match device.configure(&backing, &range, block_bytes, flags, mark_bytes(file)) {
                Ok(open) => return Ok((open, device)),
                // Somebody was faster.
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {}
                Err(error) => return Err(error),
            }
        }
        Err(io::Error::other(format!(
            "all {DEVICES_MAX} loop devices are taken"
        )))
    }

    fn make_node(self) -> io::Result<()> {
        if self.path().exists() {
            return Ok(());
        }
        let control = File::open("/dev/loop-control")?;
        // SAFETY: LOOP_CTL_ADD takes a number, not a pointer.
        let added = unsafe {
            ioctl::ioctl(
                &control,
                IntegerSetter::<LOOP_CTL_ADD>::new_usize(self.number as usize),
            )
        };
        match added {
            Ok(()) | Err(rustix::io::Errno::EXIST) => {}
            Err(error) => return Err(error.into()),
        }
        if self.path().exists() {
            return Ok(());
        }
        // A container's /dev does not follow the kernel.
        rustix::fs::mknodat(
            rustix::fs::CWD,
            self.path(),
            rustix::fs::FileType::BlockDevice,
            rustix::fs::Mode::from_raw_mode(0o660),
            rustix::fs::makedev(LOOP_MAJOR, self.number),
        )?;
        Ok(())
    }

    fn configure(
        self,
        backing: &File,
        range: &Range<u64>,
        block_bytes: u32,
        flags: u32,
        mark: [u8; NAME_BYTES],
    ) -> io::Result<File> {
        let device = Device::Loop(self).open()?;
        let config = |flags| Config {
            fd: backing.as_raw_fd().cast_unsigned(),
            block_size: block_bytes,
            info: Info {
                device: 0,
                inode: 0,
                rdevice: 0,
                offset: range.start,
                size_limit: range.end - range.start,
                number: 0,
                encrypt_type: 0,
                encrypt_key_size: 0,
                flags,
                file_name: mark,
                crypt_name: [0; 64],
                encrypt_key: [0; 32],
                init: [0; 2],
            },
            reserved: [0; 8],
        };
        // SAFETY: LOOP_CONFIGURE reads a struct loop_config, which this is; its file is open for as long.
        let configured = unsafe {
            ioctl::ioctl(
                &device,
                Setter::<LOOP_CONFIGURE, Config>::new(config(flags | LO_FLAGS_DIRECT_IO)),
            )
        };
        match configured {
            Ok(()) => Ok(device),
            Err(rustix::io::Errno::INVAL) => {
                // SAFETY: as above.
                unsafe {
                    ioctl::ioctl(
                        &device,
                        Setter::<LOOP_CONFIGURE, Config>::new(config(flags)),
                    )?;
                }
                // SAFETY: LOOP_SET_DIRECT_IO takes a number, not a pointer. Where it is refused, the file is cached twice.
                let _ = unsafe {
                    ioctl::ioctl(&device, IntegerSetter::<LOOP_SET_DIRECT_IO>::new_usize(1))
                };
                Ok(device)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Takes the file's new size over.
    pub fn take_size(self) -> io::Result<()> {
        let device = Device::Loop(self).open()?;
        // SAFETY: LOOP_SET_CAPACITY takes nothing.
        unsafe { ioctl::ioctl(&device, NoArg::<LOOP_SET_CAPACITY>::new())? };
        Ok(())
    }

    /// Makes all that was written durable where that is still possible, and lets the file go.
    pub fn free(self) -> io::Result<()> {
        let Some(file) = self.file() else {
            return Ok(());
        };
        let device = Device::Loop(self).open()?;
        if let Err(error) = device.sync_all() {
            // Its users were told by their own syncs; holding on to the device would not bring it back.
            warn!(device = %self.path().display(), %error, "unflushed writes are lost");
        }
        // SAFETY: LOOP_CLR_FD takes nothing.
        let freed = unsafe { ioctl::ioctl(&device, NoArg::<LOOP_CLR_FD>::new()) };
        match freed {
            Ok(()) | Err(rustix::io::Errno::NXIO) => {}
            Err(error) => return Err(error.into()),
        }
        drop(device);
        let end = Instant::now() + FREE_LIMIT;
        while self.file().as_ref() == Some(&file) {
            if Instant::now() > end {
                return Err(io::Error::other(format!(
                    "{} is still open somewhere",
                    self.path().display()
                )));
            }
            thread::sleep(PAUSE);
        }
        Ok(())
    }
}
