//! A volume's device as the place of a file system: looked at, and formatted where it is empty.
//!
//! A `mkfs` that was ended halfway leaves what nobody can tell from a damaged file system. So it is noted on this node before it begins, and
//! the note goes before the file system is mounted. While the note is there, and the volume is published to this node since the same time,
//! nobody but that `mkfs` has written to it: what it left is made zeroes again. A file system that is whole never is.

use super::content::{self, Content, Empty};
use super::{Machine, unattached};
use crate::controller::describe::{self, Publication};
use crate::programs;
use crate::refusals::status;
use isthmus_api::Volume;
use isthmus_attach::device::Device;
use isthmus_attach::nbd::allocation::Allocation;
use isthmus_attach::{blank, luks};
use rustix::ioctl::{self, Setter};
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use tonic::Status;
use tracing::{info, warn};

/// From linux/fs.h: makes a range zeroes.
const BLKZEROOUT: ioctl::Opcode = 0x127F;

/// The note of a `mkfs` that has begun.
#[derive(Debug)]
pub struct Note {
    path: PathBuf,
    /// Names the publication in which it began: a volume's number is never used again.
    publication: String,
}

impl Note {
    /// Of a volume that is published to this node since then.
    pub fn new(folder: &Path, volume: &Volume, since_ms: u64) -> Note {
        Note {
            path: Note::path(folder, &volume.name),
            publication: format!("{} {since_ms}", volume.id),
        }
    }

    fn path(folder: &Path, volume: &str) -> PathBuf {
        folder.join(format!("{volume}.mkfs"))
    }

    /// Whether there may be one of some publication. Then it matters which one this is, and a majority has to say so.
    pub fn may_be(folder: &Path, volume: &str) -> bool {
        !matches!(Note::path(folder, volume).try_exists(), Ok(false))
    }

    /// Whether a `mkfs` began in this publication, and was not seen to end.
    fn is_there(&self) -> Result<bool, Status> {
        match fs::read_to_string(&self.path) {
            Ok(text) => Ok(text == self.publication),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(self.failed(&error)),
        }
    }

    fn write(&self) -> Result<(), Status> {
        let written = File::create(&self.path).and_then(|mut file| {
            file.write_all(self.publication.as_bytes())?;
            file.sync_all()?;
            self.sync_folder()
        });
        written.map_err(|error| self.failed(&error))
    }

    /// Takes it away, for good: what is written to the volume from now on counts.
    pub fn remove(&self) -> Result<(), Status> {
        let removed = match fs::remove_file(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            removed => removed.and_then(|()| self.sync_folder()),
        };
        removed.map_err(|error| self.failed(&error))
    }

    fn sync_folder(&self) -> io::Result<()> {
        self.path
            .parent()
            .map_or(Ok(()), |folder| File::open(folder)?.sync_all())
    }

    fn failed(&self, error: &io::Error) -> Status {
        Status::internal(format!(
            "{}, the marker for a mkfs in progress: {error}",
            self.path.display()
        ))
    }
}

/// An attached volume.
#[derive(Debug)]
pub struct Medium<'a> {
    /// The volume.
    pub volume: &'a str,
    /// The NBD server that has it.
    pub nbd: &'a str,
    /// Its device here.
    pub device: Device,
    /// The device below it if it is encrypted, and otherwise the same.
    pub base: Device,
    /// Of a `mkfs`.
    pub note: Note,
}

impl Medium<'_> {
    /// The device's node.
    pub fn node(&self) -> String {
        self.device.path().to_string_lossy().into_owned()
    }

    /// Its size.
    pub fn bytes(&self) -> Result<u64, Status> {
        let bytes = self.device.bytes();
        bytes.map_err(|error| Status::internal(format!("{}: {error}", self.node())))
    }

    /// The part of the base device that holds its data.
    fn range(&self) -> io::Result<Range<u64>> {
        let start = match self.device == self.base {
            true => 0,
            false => luks::data_offset(self.device)?,
        };
        Ok(start..start + self.device.bytes()?)
    }

    /// Tells which parts of the base device hold anything.
    pub fn allocation(&self) -> Option<Allocation> {
        let opened = Allocation::open(self.nbd, self.volume);
        opened
            .inspect_err(|error| {
                info!(volume = self.volume, %error, "block allocation is unavailable: reading the whole volume");
            })
            .ok()
    }

    /// What is on it.
    pub fn look(&self) -> Result<Content, Status> {
        if self.device == self.base {
            return content::look(&self.node(), self.bytes()?, || self.allocation());
        }
        let range = self
            .range()
            .map_err(|error| Status::internal(format!("{}: {error}", self.node())))?;
        content::look_encrypted(
            &self.node(),
            &self.base.path().to_string_lossy(),
            range,
            self.allocation(),
        )
    }

    /// Makes a file system. One that fails leaves nothing behind.
    pub fn format(&self, fs_type: &str, _: Empty) -> Result<(), Status> {
        let (volume, device) = (self.volume, self.node());
        info!(
            volume,
            device, fs_type, "the volume is empty: creating a file system"
        );
        self.note.write()?;
        // Neither is told to overwrite what it finds.
        let made = match fs_type {
            "xfs" => programs::run("mkfs.xfs", &["-q", "-K", &device]),
            // No blocks are kept for root; what was never written needs no discarding.
            _ => programs::run("mkfs.ext4", &["-q", "-m", "0", "-E", "nodiscard", &device]),
        };
        if let Err(error) = made {
            if let Err(why) = self.clean() {
                warn!(
                    volume,
                    reason = why.message(),
                    "could not yet clean up after mkfs"
                );
            }
            return Err(error);
        }
        self.note.remove()
    }

    /// Makes zeroes of what an unfinished `mkfs` of this publication left, if there was one.
    pub fn clean(&self) -> Result<(), Status> {
        if !self.note.is_there()? {
            return Ok(());
        }
        if let Content::Unknown { .. } | Content::Unfinished(_) = self.look()? {
            info!(
                volume = self.volume,
                "mkfs was interrupted: zeroing what it wrote"
            );
            self.zero().map_err(|error| {
                Status::internal(format!(
                    "can't zero what an unfinished mkfs left on {}: {error}",
                    self.node()
                ))
            })?;
        }
        self.note.remove()
    }

    /// Makes zeroes of all that holds anything.
    fn zero(&self) -> io::Result<()> {
        let Range { start: mut at, end } = self.range()?;
        let alone = content::open_alone(&self.node()).map_err(io::Error::other)?;
        let device = match self.device == self.base {
            true => &alone,
            false => &self.base.open()?,
        };
        let mut allocation = self.allocation();
        while at < end {
            let run = blank::run_at(&mut allocation, at, end);
            if !run.is_zero {
                let range = [at, run.end - at];
                // SAFETY: BLKZEROOUT reads two numbers of 64 bits: where, and how many bytes.
                unsafe { ioctl::ioctl(device, Setter::<BLKZEROOUT, [u64; 2]>::new(range))? };
            }
            at = run.end;
        }
        device.sync_all()
    }
}

/// Leaves a volume empty for the next node if a `mkfs` was ended halfway here. What can't be done is only said: the volume is let go all the same.
pub fn clean_before_leaving(machine: &Machine, volume: &str, device: Device) {
    let folder = &machine.attachments.folder;
    if !Note::may_be(folder, volume) {
        return;
    }
    let clean = || -> Result<(), Status> {
        let found = machine.driver.cluster.volume_confirmed(volume);
        let found = found.map_err(status)?;
        let node = machine.local_node(Some(&found))?;
        let since_ms = published_to(&found, &node.name)?.since_ms;
        let medium = Medium {
            volume,
            nbd: &node.nbd,
            device,
            base: base(machine, volume)?,
            note: Note::new(folder, &found, since_ms),
        };
        medium.clean()
    };
    if let Err(error) = clean() {
        warn!(
            volume,
            reason = error.message(),
            "data from an unfinished mkfs remains on the volume"
        );
    }
}

/// The base device of an attached volume.
pub fn base(machine: &Machine, volume: &str) -> Result<Device, Status> {
    let base = machine.attachments.base(volume).map_err(unattached)?;
    base.ok_or_else(|| Status::internal(format!("the device of volume {volume} has vanished")))
}

/// The publication of a volume to a node.
///
/// # Errors
/// FAILED_PRECONDITION when there is none.
pub fn published_to<'a>(volume: &'a Volume, node: &str) -> Result<Publication<'a>, Status> {
    let here = describe::publications(volume).find(|published| published.node == node);
    here.ok_or_else(|| {
        Status::failed_precondition(format!(
            "volume {} is not published to node {node}; call ControllerPublishVolume first",
            volume.name
        ))
    })
}
