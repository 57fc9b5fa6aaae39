//! Freezes, thaws and trims a volume's mounted file system.

use super::stage::{unlisted, untold};
use super::{Machine, unattached};
use isthmus_attach::mounts;
use rustix::io::Errno;
use rustix::ioctl::{self, NoArg, Updater};
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use tonic::Status;

/// From linux/fs.h.
const FIFREEZE: ioctl::Opcode = ioctl::opcode::read_write::<i32>(b'X', 119);
const FITHAW: ioctl::Opcode = ioctl::opcode::read_write::<i32>(b'X', 120);
const FITRIM: ioctl::Opcode = ioctl::opcode::read_write::<[u64; 3]>(b'X', 121);

/// An open folder that was checked to be on the volume. A path could lead to the machine's own file system once the volume is unmounted.
pub struct Mounted(File);

impl Mounted {
    /// The volume's file system, if this machine has it mounted for writing.
    pub fn find(machine: &Machine, volume: &str) -> Result<Option<Mounted>, Status> {
        let Some(device) = machine.attachments.device(volume).map_err(unattached)? else {
            return Ok(None);
        };
        let number = device.major_minor().map_err(|error| untold(&error))?;
        let mut mounts = mounts::all().map_err(|error| unlisted(&error))?;
        mounts.retain(|it| it.device == number && !it.read_only);
        let is_on_device = |folder: &File| {
            folder.metadata().is_ok_and(|it| {
                format!(
                    "{}:{}",
                    rustix::fs::major(it.dev()),
                    rustix::fs::minor(it.dev())
                ) == number
            })
        };
        match mounts
            .iter()
            .filter_map(|it| File::open(&it.point).ok())
            .find(is_on_device)
        {
            None if !mounts.is_empty() => Err(Status::internal(format!(
                "the file system of volume {volume} is mounted, but can't be opened"
            ))),
            folder => Ok(folder.map(Mounted)),
        }
    }

    /// Writes everything out, and holds further changes. False if someone else has frozen it already.
    pub fn freeze(&self) -> Result<bool, Status> {
        // SAFETY: FIFREEZE ignores its argument.
        match unsafe { ioctl::ioctl(&self.0, NoArg::<FIFREEZE>::new()) } {
            Ok(()) => Ok(true),
            Err(Errno::BUSY) => Ok(false),
            Err(error) => Err(failed("frozen", error)),
        }
    }

    /// Lets changes go on, if it is frozen.
    pub fn thaw(&self) -> Result<(), Status> {
        // SAFETY: FITHAW ignores its argument.
        match unsafe { ioctl::ioctl(&self.0, NoArg::<FITHAW>::new()) } {
            Ok(()) | Err(Errno::INVAL) => Ok(()),
            Err(error) => Err(failed("thawed", error)),
        }
    }

    /// Discards its free blocks.
    pub fn trim(&self) -> Result<(), Status> {
        // Blocks that were just freed count only once the journal is committed.
        rustix::fs::syncfs(&self.0).map_err(|error| failed("synced", error))?;
        let mut range = [0, u64::MAX, 0];
        // SAFETY: FITRIM reads and writes three numbers of 64 bits: the start, the length and the smallest extent.
        unsafe { ioctl::ioctl(&self.0, Updater::<FITRIM, [u64; 3]>::new(&mut range)) }
            .map_err(|error| failed("trimmed", error))
    }
}

fn failed(what: &str, error: Errno) -> Status {
    Status::internal(format!("the file system can't be {what}: {error}"))
}
