//! The window: the records that are not in the extents yet, with their bytes.

use crate::mirror::Mirror;
use crate::wire::Payload;
use bytes::Bytes;
use isthmus_engine::{Entry, RecordKind, Seq, Time};
use isthmus_volume::StoreOp;

/// A record in doubt, with its bytes.
#[derive(Clone, Debug)]
pub(in crate::mirror) struct Doubtful {
    pub entry: Entry,
    pub payload: Payload,
    /// Its head, as made or received.
    pub head: Bytes,
    /// Whether it need not be durable before its holder says that it has it.
    pub held_is_enough: bool,
    /// When this replica ordered it; none for what it was given.
    pub ordered: Option<Time>,
}

impl Doubtful {
    pub fn bytes(&self) -> u64 {
        (self.head.len() + self.payload.data.len()) as u64
    }
}

/// A committed record on its way into the extents.
#[derive(Debug)]
pub(in crate::mirror) struct Applying {
    pub op: StoreOp,
    pub entry: Entry,
    pub payload: Payload,
    pub(in crate::mirror) progress: Progress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::mirror) enum Progress {
    Submitted,
    Applied,
    Failed,
}

impl<R> Mirror<R> {
    /// A record joins the window.
    pub(in crate::mirror) fn doubt(&mut self, doubtful: Doubtful) {
        self.window_bytes += doubtful.bytes();
        self.note_clear(&doubtful.entry);
        self.space.unapplied.add(doubtful.entry);
        self.window.push_back(doubtful);
    }

    /// What a clear gives back may be needed again by what comes after it.
    pub(in crate::mirror) fn note_clear(&mut self, entry: &Entry) {
        if entry.kind == RecordKind::Clear {
            self.last_clear = entry.position.seq;
        }
    }

    pub(in crate::mirror) fn doubtful(&self, seq: Seq) -> Option<&Doubtful> {
        let first = self.window.front()?.entry.position.seq;
        self.window
            .get(usize::try_from(seq.0.checked_sub(first.0)?).ok()?)
    }
}
