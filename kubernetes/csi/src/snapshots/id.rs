//! The IDs of snapshots. They are made of names, so people can write them, and a backup's ID is valid in every cluster with its repository.

use crate::names::{SUGGESTED_BYTES_MAX, is_volume_name};
use crate::refusals::needed;
use std::fmt;
use tonic::Status;

/// A whole snapshot, which is a group snapshot to the interface: `SNAPSHOT`, or `SNAPSHOT:REPOSITORY` for a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotId {
    /// The snapshot's name. For a backup, this may also be the beginning of its ID.
    pub name: String,
    /// Where the backup is.
    pub repository: Option<String>,
}

/// One volume of it, which is a snapshot to the interface: `VOLUME@SNAPSHOT` or `VOLUME@SNAPSHOT:REPOSITORY`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberId {
    /// The volume's name.
    pub volume: String,
    /// The whole snapshot.
    pub of: SnapshotId,
}

impl SnapshotId {
    /// None if no snapshot can have this ID.
    pub fn parse(text: &str) -> Option<SnapshotId> {
        let (name, repository) = text
            .split_once(':')
            .map_or((text, None), |(name, repository)| (name, Some(repository)));
        (is_volume_name(name) && repository.is_none_or(is_volume_name)).then(|| SnapshotId {
            name: name.to_owned(),
            repository: repository.map(str::to_owned),
        })
    }
}

impl MemberId {
    /// None if no snapshot can have this ID.
    pub fn parse(text: &str) -> Option<MemberId> {
        let (volume, of) = text.split_once('@').filter(|it| is_volume_name(it.0))?;
        Some(MemberId {
            volume: volume.to_owned(),
            of: SnapshotId::parse(of)?,
        })
    }

    /// Reads a request's field: INVALID_ARGUMENT if it is empty, NOT_FOUND if it is no ID.
    pub fn read(field: &str, text: &str) -> Result<MemberId, Status> {
        MemberId::parse(needed(field, text)?).ok_or_else(|| no_such_snapshot(text))
    }

    /// Refuses an ID that is longer than the interface allows.
    pub fn check_length(&self) -> Result<(), Status> {
        match self.to_string().len() <= SUGGESTED_BYTES_MAX {
            true => Ok(()),
            false => Err(Status::invalid_argument(format!(
                "the snapshot's ID {self} would have more than {SUGGESTED_BYTES_MAX} bytes; give the repository a shorter name"
            ))),
        }
    }
}

/// NOT_FOUND for this ID.
pub fn no_such_snapshot(id: &str) -> Status {
    Status::not_found(format!(
        "there is no snapshot {:?}; an ID is VOLUME@SNAPSHOT, or VOLUME@SNAPSHOT:REPOSITORY for a backup",
        format!("{id:.200}")
    ))
}

impl fmt::Display for SnapshotId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.repository {
            Some(repository) => write!(out, "{}:{repository}", self.name),
            None => write!(out, "{}", self.name),
        }
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}@{}", self.volume, self.of)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_read_as_it_is_written() {
        for text in ["pvc-1@snapshot-2", "db@nightly.3:offsite"] {
            assert_eq!(MemberId::parse(text).unwrap().to_string(), text);
        }
        for text in [
            "", "db", "db@", "@s", "db@s:", "db@s@t", "db@s:r:q", "db@../s", "DB@s",
        ] {
            assert_eq!(MemberId::parse(text), None, "{text}");
        }
    }
}
