//! What is on a volume. "Nothing" is said only after all of it was read and found to be zeroes: `blkid` ends with the same code where it
//! found nothing and where it could read nothing, and knows a damaged file system as little as none.

mod traces;

use crate::programs;
use isthmus_attach::blank;
use isthmus_attach::nbd::allocation::Allocation;
use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use tonic::Status;

/// `blkid`: nothing was found, or nothing could be read.
const NOTHING_TOLD: i32 = 2;
/// `blkid`: several things were found, each of which would be alone.
const AMBIVALENT: i32 = 8;
/// In the first superblock of an xfs, while it is being made.
const XFS_IN_PROGRESS_AT: u64 = 126;

/// That a whole device was read, and is zeroes. Only this module makes it; who makes a file system uses it up.
#[derive(Debug, PartialEq, Eq)]
pub struct Empty(());

/// What is on a device.
#[derive(Debug, PartialEq, Eq)]
pub enum Content {
    /// Nothing at all.
    Empty(Empty),
    /// A file system of this type.
    FileSystem(String),
    /// Something else that is known: a partition table, a member of a RAID, an encrypted volume, several things at once.
    Other(String),
    /// A file system whose making was never finished.
    Unfinished(String),
    /// Bytes that nobody knows.
    Unknown {
        /// The first that is not zero.
        at: u64,
        /// What they may have been.
        trace: Option<String>,
    },
}

/// Looks at a device of so many bytes. `allocation` says which parts need not be read.
///
/// # Errors
/// INTERNAL when that can't be said for sure, ABORTED while something else uses the device.
pub fn look(
    device: &str,
    bytes: u64,
    allocation: impl FnOnce() -> Option<Allocation>,
) -> Result<Content, Status> {
    let ended = programs::attempt("blkid", &["-p", "-o", "export", device])?;
    let value = |key: &str| {
        let mut lines = ended.out.lines();
        lines.find_map(|line| line.strip_prefix(key)?.strip_prefix('='))
    };
    match (ended.code, value("TYPE"), value("USAGE")) {
        (Some(0), Some("xfs"), Some("filesystem")) if is_xfs_in_progress(device)? => {
            Ok(Content::Unfinished("xfs".to_owned()))
        }
        (Some(0), Some(kind), Some("filesystem")) => Ok(Content::FileSystem(kind.to_owned())),
        (Some(0), Some(kind), _) => Ok(Content::Other(kind.to_owned())),
        (Some(0), None, _) => {
            let table = value("PTTYPE").map(|kind| format!("a partition table ({kind})"));
            let unnamed = || "data that blkid can't identify".to_owned();
            Ok(Content::Other(table.unwrap_or_else(unnamed)))
        }
        (Some(AMBIVALENT), ..) => Ok(Content::Other(signatures(device))),
        (Some(NOTHING_TOLD), ..) => read(device, bytes, allocation()),
        _ => Err(Status::internal(ended.told("blkid"))),
    }
}

/// Looks at a dm-crypt mapping of this range of `base`. Unwritten blocks decrypt to noise, so only `base` can show that it is empty.
pub fn look_encrypted(
    mapping: &str,
    base: &str,
    range: Range<u64>,
    allocation: Option<Allocation>,
) -> Result<Content, Status> {
    let bytes = range.end.saturating_sub(range.start);
    let file = open_alone(mapping)?
        .sync_all()
        .and_then(|()| File::open(base));
    let file = file.map_err(|error| unreadable(base, range.start, &error))?;
    match first_byte(base, &file, range, allocation)? {
        None if bytes > 0 => Ok(Content::Empty(Empty(()))),
        _ => look(mapping, bytes, || None),
    }
}

/// The several signatures that `blkid` does not choose from.
fn signatures(device: &str) -> String {
    let words = ["--no-act", "--noheadings", "--output", "TYPE", device];
    let found = programs::run("wipefs", &words).unwrap_or_default();
    let found: Vec<&str> = found.split_whitespace().collect();
    match found.as_slice() {
        [] => "more than one signature (wipefs lists them)".to_owned(),
        several => several.join(" and "),
    }
}

fn is_xfs_in_progress(device: &str) -> Result<bool, Status> {
    let mut flag = [0];
    File::open(device)
        .and_then(|file| file.read_exact_at(&mut flag, XFS_IN_PROGRESS_AT))
        .map_err(|error| unreadable(device, XFS_IN_PROGRESS_AT, &error))?;
    Ok(flag != [0])
}

/// Reads all that may hold anything, up to the first byte that is not zero.
fn read(device: &str, bytes: u64, allocation: Option<Allocation>) -> Result<Content, Status> {
    if bytes == 0 {
        return Err(Status::internal(format!(
            "{device} has no size yet, so its contents can't be checked; nothing was changed"
        )));
    }
    let file = open_alone(device)?;
    // What an earlier user of the device left in the kernel's memory is not allocated yet.
    file.sync_all().map_err(|error| {
        Status::internal(format!(
            "{device} failed to flush earlier writes: {error}; nothing was changed"
        ))
    })?;
    let Some(at) = first_byte(device, &file, 0..bytes, allocation)? else {
        return Ok(Content::Empty(Empty(())));
    };
    let trace = traces::find(&file, bytes);
    Ok(Content::Unknown { at, trace })
}

/// Opens a device that nobody else has for himself: no mount, no `mkfs` of a driver that was ended.
pub fn open_alone(device: &str) -> Result<File, Status> {
    let exclusive = i32::try_from(rustix::fs::OFlags::EXCL.bits()).unwrap_or_default();
    let opened = File::options()
        .read(true)
        .write(true)
        .custom_flags(exclusive)
        .open(device);
    opened.map_err(|error| match Errno::from_io_error(&error) {
        Some(Errno::BUSY) => Status::aborted(format!(
            "{device} is in use on this node (by a mount, or a program that an earlier call started): it will be checked again once it is free"
        )),
        _ => Status::internal(format!(
            "{device} can't be opened: {error}; nothing was changed"
        )),
    })
}

fn first_byte(
    device: &str,
    file: &File,
    range: Range<u64>,
    allocation: Option<Allocation>,
) -> Result<Option<u64>, Status> {
    blank::first_byte(file, range, allocation).map_err(|(at, error)| unreadable(device, at, &error))
}

fn unreadable(device: &str, at: u64, error: &io::Error) -> Status {
    Status::internal(format!(
        "{device} can't be read at byte {at} ({error}), so it may hold a file system. It was not formatted, and nothing was changed; domain-ctl explain volume shows what is wrong with the volume's replicas"
    ))
}

#[cfg(test)]
mod tests;
