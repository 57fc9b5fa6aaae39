//! A replica that lacks records which it had confirmed, and the file that remembers this.

use crate::mirror::Mirror;
use crate::paths::{folder, short_mark_of};
use isthmus_journal::Disk;
use std::io;

/// What is to be done about that file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::mirror) enum ShortMark {
    #[default]
    Stays,
    ToMake,
    ToRemove,
}

impl<R> Mirror<R> {
    /// Remembers that this replica lacks records, or that this does not matter any more. Tried again until the disk does it.
    pub(in crate::mirror) fn look_at_short_mark<D: Disk>(&mut self, disk: &mut D) {
        let mark = short_mark_of(&folder(self.volume));
        let done = match self.short_mark {
            ShortMark::Stays => return,
            ShortMark::ToMake => match disk.create(&mark, 0, false) {
                Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
                _ => Ok(()),
            },
            ShortMark::ToRemove => disk.remove(&mark),
        };
        if done.is_ok() {
            self.short_mark = ShortMark::Stays;
        }
    }
}
