//! A replica that lacks records which it had confirmed, and the file that remembers this.

use crate::paths::{folder, short_mark_of};
use isthmus_engine::VolumeId;
use isthmus_journal::Disk;
use std::io;

/// What is to be done about that file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ShortMark {
    #[default]
    Stays,
    ToMake,
    ToRemove,
}

/// What a replica knows of records that it lacks.
#[derive(Debug, Default)]
pub(in crate::replica) struct Shortfall {
    /// Whether it lacks records that the set may count on: they could not be replayed, or were gone.
    is_unread: bool,
    short_mark: ShortMark,
}

impl Shortfall {
    pub fn is_unread(&self) -> bool {
        self.is_unread
    }

    /// Recovery has found that records lack. The next start would find that, too.
    pub fn note_unread(&mut self) {
        self.is_unread = true;
    }

    /// The engine has found that records lack. The next start has to be told.
    pub fn note_short(&mut self) {
        self.is_unread = true;
        self.short_mark = ShortMark::ToMake;
    }

    /// A checkpoint says that everything is to be compared: what lacks does not matter any more.
    pub fn settle(&mut self) {
        self.is_unread = false;
        self.short_mark = ShortMark::ToRemove;
    }

    /// Remembers that this replica lacks records, or that this does not matter any more. Tried again until the disk does it.
    pub fn look_at_mark<D: Disk>(&mut self, volume: VolumeId, disk: &mut D) {
        let mark = || short_mark_of(&folder(volume));
        let done = match self.short_mark {
            ShortMark::Stays => return,
            ShortMark::ToMake => match disk.create(&mark(), 0, false) {
                Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
                _ => Ok(()),
            },
            ShortMark::ToRemove => disk.remove(&mark()),
        };
        if done.is_ok() {
            self.short_mark = ShortMark::Stays;
        }
    }
}
