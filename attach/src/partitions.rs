//! The partitions of a device: listing, adding, removing and watching them.

use crate::device::Device;
pub use crate::device::Partitions;
use rustix::io::Errno;
use rustix::ioctl::{self, Setter};
use rustix::net::netlink::{self, SocketAddrNetlink};
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};
use std::ffi::c_int;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

// From linux/blkpg.h.
const BLKPG: ioctl::Opcode = 0x1269;
const BLKPG_DEL_PARTITION: c_int = 2;
/// The multicast group of the kernel's own uevents.
const KERNEL_EVENTS: u32 = 1;

/// How long reading the table may take, and how long a partition may stay open (udev looks at new ones).
const LIMIT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(5);

/// `struct blkpg_ioctl_arg`.
#[repr(C)]
struct Request {
    operation: c_int,
    flags: c_int,
    bytes: c_int,
    partition: *const Partition,
}

/// `struct blkpg_partition`.
#[repr(C)]
struct Partition {
    start: i64,
    length: i64,
    number: c_int,
    names: [u8; 128],
}

/// The numbers and nodes of the partitions that the kernel has for a node in `/dev`, in order.
pub fn of(disk: &Path) -> Vec<(u16, PathBuf)> {
    let folder = Path::new("/sys/block").join(disk.file_name().unwrap_or_default());
    // They come and go while they are listed.
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut all = Vec::from_iter(entries.filter_map(|entry| {
        let number = fs::read_to_string(entry.path().join("partition")).ok()?;
        let node = Path::new("/dev").join(entry.file_name());
        Some((number.trim().parse().ok()?, node))
    }));
    all.sort();
    all
}

/// Has `partx` read the table if the kernel has found no partitions: it may be built without that kind of table, or have `nbd.max_part=0`.
pub fn add_missing(device: Device) {
    if !of(&device.path()).is_empty() {
        return;
    }
    let mut partx = Command::new("partx");
    partx.arg("--add").arg(device.path()).stdin(Stdio::null());
    // It fails where there is no table, and need not be installed.
    let Ok(mut child) = partx.stdout(Stdio::null()).stderr(Stdio::null()).spawn() else {
        return;
    };
    let end = Instant::now() + LIMIT;
    while let Ok(None) = child.try_wait() {
        if Instant::now() > end {
            let _ = child.kill();
            return;
        }
        thread::sleep(PAUSE);
    }
}

/// Removes the kernel's devices for all partitions. The volume's content does not change.
///
/// # Errors
/// A partition stays in use.
pub fn remove(device: Device) -> io::Result<()> {
    // The kernel's NBD client reads the table at the first open after it has connected or grown. No flag turns that off.
    let disk = File::open(device.path())?;
    let end = Instant::now() + LIMIT;
    for (number, node) in of(&device.path()) {
        let partition = Partition {
            start: 0,
            length: 0,
            number: number.into(),
            names: [0; 128],
        };
        loop {
            let request = Request {
                operation: BLKPG_DEL_PARTITION,
                flags: 0,
                bytes: size_of::<Partition>() as c_int,
                partition: &raw const partition,
            };
            // SAFETY: BLKPG reads a struct blkpg_ioctl_arg, and the struct blkpg_partition that it points to.
            match unsafe { ioctl::ioctl(&disk, Setter::<BLKPG, Request>::new(request)) } {
                Ok(()) | Err(Errno::NXIO) => break,
                Err(Errno::BUSY) if Instant::now() < end => thread::sleep(PAUSE),
                Err(error) => return Err(io::Error::other(format!("{}: {error}", node.display()))),
            }
        }
    }
    Ok(())
}

/// Calls `changed` on a new thread whenever a partition of any disk may have come or gone.
///
/// # Errors
/// The kernel's events can't be read here.
pub fn watch(mut changed: impl FnMut() + Send + 'static) -> io::Result<()> {
    let socket = socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC,
        Some(netlink::KOBJECT_UEVENT),
    )?;
    rustix::net::bind(&socket, &SocketAddrNetlink::new(0, KERNEL_EVENTS))?;
    let watching = thread::Builder::new().name("partitions".to_owned());
    let watch = move || {
        let mut event = [0; 4096];
        loop {
            match rustix::io::read(&socket, &mut event) {
                Ok(bytes) => {
                    let mut fields = event[..bytes].split(|byte| *byte == 0);
                    if fields.any(|field| field == b"DEVTYPE=partition") {
                        changed();
                    }
                }
                // Events may have been dropped.
                Err(Errno::NOBUFS | Errno::INTR) => changed(),
                Err(_) => return,
            }
        }
    };
    watching.spawn(watch).map(drop)
}
