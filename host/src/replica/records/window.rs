//! The window: the records that are not in the extents yet, with their bytes.

use super::unapplied::Unapplied;
use crate::wire::{Payload, has_bad_blocks};
use bytes::Bytes;
use isthmus_engine::{Entry, RecordKind, Seq, Time, VolumeId, joined_checksum};
use isthmus_journal::Checksummed;
use isthmus_volume::{Layers, Place, Staged, StoreOp};
use std::collections::VecDeque;

/// With so few records under way, builds for tests count them again at each look.
const RECOUNTED_MAX: usize = 8;

/// A record in doubt, with its bytes.
#[derive(Clone, Debug)]
pub(in crate::replica) struct Doubtful {
    pub entry: Entry,
    pub payload: Payload,
    /// Its head, as made or received.
    pub head: Bytes,
    /// Whether it need not be durable before its holder says that it has it.
    pub held_is_enough: bool,
    /// When this replica ordered it; none for what it was given.
    pub ordered: Option<Time>,
    /// Where some of its blocks have gone ahead.
    pub staged: Option<Staged>,
    /// What the journal has instead of them.
    pub place: Option<Place>,
}

impl Doubtful {
    #[inline]
    pub fn parts(&self) -> [Bytes; 2] {
        [self.head.clone(), self.payload.data.clone()]
    }

    /// Its `parts` for the journal. Their checksum follows from those of the blocks, unless some blocks are bad.
    #[inline]
    pub fn checksummed<'a>(&self, volume: VolumeId, parts: &'a [Bytes; 2]) -> Checksummed<'a> {
        if has_bad_blocks(&self.head) {
            return parts.into();
        }
        let (first, checksums) = (self.entry.range.start, &self.payload.checksums);
        Checksummed::known(parts, joined_checksum(&self.head, volume, first, checksums))
    }

    #[inline]
    pub fn bytes(&self) -> u64 {
        (self.head.len() + self.payload.data.len()) as u64
    }
}

/// A committed record on its way into the extents.
#[derive(Debug)]
struct Applying {
    op: StoreOp,
    /// Where it goes, also if it has to be applied again behind a cut.
    layers: Layers,
    entry: Entry,
    payload: Payload,
    progress: Progress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Submitted,
    Applied,
    Failed,
}

/// The records in doubt, and the committed ones that are not applied yet.
#[derive(Debug, Default)]
pub(in crate::replica) struct Window {
    /// Entries after the committed position, in order, with their bytes.
    doubtful: VecDeque<Doubtful>,
    /// Their bytes.
    doubtful_bytes: u64,
    /// For each of them, the sum of its bytes and those of all before it, from any starting value.
    sums: VecDeque<u64>,
    /// Committed records on their way into the extents, in order.
    applying: VecDeque<Applying>,
    /// The last record that gives blocks back, or is a cut.
    last_clear: Seq,
    /// What both queues write.
    unapplied: Unapplied,
}

impl Window {
    /// The records in doubt, in order.
    #[inline]
    pub fn in_doubt(&self) -> impl ExactSizeIterator<Item = &Doubtful> + DoubleEndedIterator {
        self.doubtful.iter()
    }

    #[inline]
    pub fn in_doubt_bytes(&self) -> u64 {
        self.doubtful_bytes
    }

    /// The bytes of the records in doubt after `seq`.
    #[inline]
    pub fn bytes_after(&self, seq: Seq) -> u64 {
        let Some(at) = (self.first_in_doubt()).and_then(|first| seq.0.checked_sub(first.0)) else {
            return self.doubtful_bytes;
        };
        let sums = self.sums.back().zip(self.sums.get(at as usize));
        sums.map_or(0, |(all, through)| all - through)
    }

    #[inline]
    pub fn first_in_doubt(&self) -> Option<Seq> {
        self.doubtful.front().map(|first| first.entry.position.seq)
    }

    #[inline]
    pub fn doubtful(&self, seq: Seq) -> Option<&Doubtful> {
        let first = self.first_in_doubt()?;
        self.doubtful
            .get(usize::try_from(seq.0.checked_sub(first.0)?).ok()?)
    }

    fn doubtful_mut(&mut self, seq: Seq) -> &mut Doubtful {
        let at = self
            .first_in_doubt()
            .and_then(|first| seq.0.checked_sub(first.0));
        let record = at.and_then(|at| self.doubtful.get_mut(at as usize));
        record.expect("a record is in doubt until it is journalled")
    }

    pub fn note_staged(&mut self, seq: Seq, staged: Staged) {
        self.doubtful_mut(seq).staged = Some(staged);
    }

    pub fn note_placed(&mut self, seq: Seq, place: Option<Place>) {
        self.doubtful_mut(seq).place = place;
    }

    /// A record joins the window.
    #[inline]
    pub fn doubt(&mut self, doubtful: Doubtful) {
        self.doubtful_bytes += doubtful.bytes();
        (self.sums).push_back(self.sums.back().unwrap_or(&0) + doubtful.bytes());
        if doubtful.entry.kind != RecordKind::Write {
            // What a clear gives back, or a cut keeps, may be needed again by what comes after it.
            self.last_clear = doubtful.entry.position.seq;
        }
        self.unapplied.add(doubtful.entry);
        self.doubtful.push_back(doubtful);
    }

    /// Drops the records in doubt after `to`.
    pub fn cut(&mut self, to: Seq) {
        while let Some(last) = self.doubtful.back()
            && last.entry.position.seq > to
        {
            self.doubtful_bytes -= last.bytes();
            self.unapplied.remove(last.entry);
            self.doubtful.pop_back();
            self.sums.pop_back();
        }
    }

    /// Drops all records, committed ones too.
    pub fn forget(&mut self) {
        *self = Window {
            last_clear: self.last_clear,
            ..Window::default()
        };
    }

    /// Takes the record at this place out of doubt. It still counts as unapplied, and comes back by `note_submitted`.
    #[inline]
    pub fn take_committed(&mut self, at: usize) -> Option<Doubtful> {
        let doubtful = self.doubtful.remove(at)?;
        self.sums.remove(at);
        self.doubtful_bytes -= doubtful.bytes();
        Some(doubtful)
    }

    /// The store has got a committed record.
    #[inline]
    pub fn note_submitted(&mut self, op: StoreOp, layers: Layers, entry: Entry, payload: Payload) {
        self.applying.push_back(Applying {
            op,
            layers,
            entry,
            payload,
            progress: Progress::Submitted,
        });
    }

    /// A store operation has ended well, which may be a record.
    #[inline]
    pub fn note_applied(&mut self, op: StoreOp) {
        let Some(applying) = self.applying_mut(op) else {
            return;
        };
        applying.progress = Progress::Applied;
        while let Some(first) = self.applying.front()
            && first.progress == Progress::Applied
        {
            self.unapplied.remove(first.entry);
            self.applying.pop_front();
        }
    }

    /// A store operation has failed. Returns whether it was a record.
    pub fn note_failed(&mut self, op: StoreOp) -> bool {
        let Some(applying) = self.applying_mut(op) else {
            return false;
        };
        applying.progress = Progress::Failed;
        true
    }

    /// Hands all committed records to `submit` once more, in order. The operations that it returns must ascend.
    pub fn submit_again(&mut self, mut submit: impl FnMut(Layers, Entry, Payload) -> StoreOp) {
        for applying in &mut self.applying {
            applying.op = submit(applying.layers, applying.entry, applying.payload.clone());
            applying.progress = Progress::Submitted;
        }
    }

    /// How many records are not applied yet.
    #[inline]
    pub fn count(&self) -> usize {
        self.doubtful.len() + self.applying.len()
    }

    /// Whether all that is committed is in the extents.
    pub fn is_applied(&self) -> bool {
        self.applying.is_empty()
    }

    /// Whether the store works on a record.
    pub fn has_submitted(&self) -> bool {
        self.applying
            .iter()
            .any(|it| it.progress == Progress::Submitted)
    }

    /// Whether the store has refused a record.
    pub fn has_failed(&self) -> bool {
        self.applying
            .iter()
            .any(|it| it.progress == Progress::Failed)
    }

    /// Whether a slot that is in use now may be given back by a record that is not applied yet.
    #[inline]
    pub fn clears_are_under_way(&self, committed: Seq) -> bool {
        let applied = self
            .applying
            .front()
            .map_or(committed, |applying| Seq(applying.entry.position.seq.0 - 1));
        self.last_clear > applied
    }

    pub fn unapplied(&self) -> &Unapplied {
        &self.unapplied
    }

    /// Whether `unapplied` is right, where that is quickly told.
    pub fn is_counted_right(&self) -> bool {
        self.doubtful.len() + self.applying.len() > RECOUNTED_MAX
            || self.unapplied.counts().eq(self.count_unapplied().counts())
    }

    /// Forgets the steps of records that were cut.
    pub fn recount(&mut self) {
        self.unapplied = self.count_unapplied();
    }

    /// What the records under way write, counted anew.
    fn count_unapplied(&self) -> Unapplied {
        let mut unapplied = Unapplied::default();
        let doubtful = self.doubtful.iter().map(|doubtful| doubtful.entry);
        for entry in doubtful.chain(self.applying.iter().map(|applying| applying.entry)) {
            unapplied.add(entry);
        }
        unapplied
    }

    #[inline]
    fn applying_mut(&mut self, op: StoreOp) -> Option<&mut Applying> {
        let at = self
            .applying
            .binary_search_by_key(&op, |applying| applying.op)
            .ok()?;
        self.applying.get_mut(at)
    }
}
