//! Where a replica's files are in the data directory.

use isthmus_engine::VolumeId;
use isthmus_journal::Disk;
use std::io;

pub(crate) const JOURNAL_FOLDER: &str = "journal";
/// A copy of the last journal that was replaced because of damage. Only `salvage` reads it.
pub(crate) const DAMAGED_JOURNAL_FOLDER: &str = "journal-damaged";

pub(crate) fn folder(volume: VolumeId) -> String {
    format!("volumes/{}", volume.0)
}

/// The file that says: records of this replica were lost.
pub(crate) fn mark_of(folder: &str) -> String {
    format!("{folder}/lost")
}

/// The file that says: this replica lacks records that it had confirmed.
pub(crate) fn short_mark_of(folder: &str) -> String {
    format!("{folder}/short")
}

/// Creates the mark that the replica has lost records.
pub(crate) fn mark_as_lost<D: Disk>(disk: &mut D, volume: VolumeId) -> io::Result<()> {
    match disk.create(&mark_of(&folder(volume)), 0, false) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        made => made.map(drop),
    }
}
