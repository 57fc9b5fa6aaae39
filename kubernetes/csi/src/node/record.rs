//! The staging record: a file beside the attachment's lock that holds the path at which the volume is staged.
//!
//! It covers two things that the kernel can't tell. A volume is still staged for the orchestrator while the driver replaces its dead
//! attachment. And the kernel no longer names the file of a dead loop device once the container that made the device is gone.

use super::Machine;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use tonic::Status;

/// The staging record of one volume. It needs no fsync: after a reboot, the orchestrator stages every volume again.
#[derive(Debug)]
pub struct Record {
    file: PathBuf,
}

impl Record {
    /// The record of this volume, whether it exists or not.
    pub fn of(machine: &Machine, volume: &str) -> Record {
        Record {
            file: machine.attachments.folder.join(format!("{volume}.staged")),
        }
    }

    /// The staging path. None if the volume is not staged, or an older driver staged it.
    pub fn read(&self) -> Result<Option<PathBuf>, Status> {
        match fs::read(&self.file) {
            Ok(bytes) => Ok(Some(OsString::from_vec(bytes).into())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.failed(&error)),
        }
    }

    /// Whether it holds this staging path.
    pub fn holds(&self, staging: &Path) -> Result<bool, Status> {
        Ok(self.read()?.as_deref() == Some(staging))
    }

    /// Records the staging path.
    pub fn write(&self, staging: &Path) -> Result<(), Status> {
        if self.holds(staging)? {
            return Ok(());
        }
        fs::write(&self.file, staging.as_os_str().as_bytes()).map_err(|error| self.failed(&error))
    }

    /// Removes the record if it holds this staging path.
    pub fn remove(&self, staging: &Path) -> Result<(), Status> {
        if !self.holds(staging)? {
            return Ok(());
        }
        fs::remove_file(&self.file).map_err(|error| self.failed(&error))
    }

    fn failed(&self, error: &io::Error) -> Status {
        Status::internal(format!(
            "{}, the record of the staging path: {error}",
            self.file.display()
        ))
    }
}
