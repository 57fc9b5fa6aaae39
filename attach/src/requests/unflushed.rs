//! The changes that the server has acknowledged and no flush has covered yet.
//!
//! With durability `flush`, the cluster loses these if every replica loses its cache. That also ends the connection, so they are sent again
//! on each new connection, as NFS clients do after a server's restart. Only the newest bytes of each range are sent: if nothing was lost,
//! the volume does not change, not even for a moment.

use super::Action;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Instant;

/// With so much memory in use, the device flushes by itself.
const FLUSH_BYTES: usize = 8 << 20;
/// With so much, further changes wait for that flush. Only those that are already sent come on top.
pub(super) const BYTES_MAX: usize = 32 << 20;

struct Change {
    offset: u64,
    bytes: u32,
    /// None for zeroes.
    data: Option<Arc<[u8]>>,
    acknowledged: Instant,
    /// It was sent with FUA, and is kept only so that a resend of older changes does not undo it.
    is_durable: bool,
}

impl Change {
    fn memory(&self) -> usize {
        size_of::<Change>() + self.data.as_ref().map_or(0, |data| data.len())
    }

    /// The part from `start` to `end` of the volume.
    fn part(&self, start: u64, end: u64) -> (u64, Action) {
        let (from, to) = ((start - self.offset) as usize, (end - self.offset) as usize);
        let action = match &self.data {
            Some(data) if to - from == data.len() => Action::Write(Arc::clone(data)),
            Some(data) => Action::Write(Arc::from(&data[from..to])),
            None => Action::Zero((to - from) as u32),
        };
        (start, action)
    }
}

/// Oldest first.
#[derive(Default)]
pub(super) struct Unflushed {
    changes: VecDeque<Change>,
    /// How many changes came before those.
    flushed: u64,
    memory: usize,
}

impl Unflushed {
    /// The server has acknowledged a request.
    pub fn note(&mut self, offset: u64, action: &Action, is_durable: bool) {
        if is_durable && self.changes.is_empty() {
            return;
        }
        let (bytes, data) = match action {
            Action::Write(data) => (data.len() as u32, Some(Arc::clone(data))),
            Action::Zero(bytes) => (*bytes, None),
            Action::Read(_) | Action::Flush => return,
        };
        let change = Change {
            offset,
            bytes,
            data,
            acknowledged: Instant::now(),
            is_durable,
        };
        self.memory += change.memory();
        self.changes.push_back(change);
    }

    /// How many changes were ever noted. A flush that is sent now covers them.
    pub fn end(&self) -> u64 {
        self.flushed + self.changes.len() as u64
    }

    /// A flush that was sent at this [`Unflushed::end`] has succeeded.
    pub fn forget(&mut self, end: u64) {
        while let Some(change) = self.changes.front()
            && (self.flushed < end || change.is_durable)
        {
            self.memory -= change.memory();
            self.changes.pop_front();
            self.flushed += 1;
        }
    }

    /// When the oldest was acknowledged.
    pub fn since(&self) -> Option<Instant> {
        self.changes.front().map(|change| change.acknowledged)
    }

    pub fn wants_flush(&self) -> bool {
        self.memory >= FLUSH_BYTES
    }

    pub fn is_full(&self) -> bool {
        self.memory >= BYTES_MAX
    }

    /// Requests that restore all of them, with their offsets. No two overlap.
    pub fn resends(&self) -> Vec<(u64, Action)> {
        let mut resends = Vec::new();
        // The ranges of newer changes, merged: from start to end.
        let mut newer = BTreeMap::<u64, u64>::new();
        for change in self.changes.iter().rev() {
            let (start, end) = (change.offset, change.offset + u64::from(change.bytes));
            let before = newer.range(..=end).rev().map(|(from, to)| (*from, *to));
            let touched: Vec<(u64, u64)> = before.take_while(|(_, to)| *to >= start).collect();
            let (mut first, mut next) = (start, start);
            for (from, to) in touched.into_iter().rev() {
                if next < from {
                    resends.push(change.part(next, from));
                }
                newer.remove(&from);
                (first, next) = (first.min(from), to);
            }
            if next < end {
                resends.push(change.part(next, end));
            }
            newer.insert(first, next.max(end));
        }
        resends
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All sequences of three changes of a volume of five bytes, the second of which is zeroes.
    #[test]
    fn resends_carry_the_newest_content_of_each_changed_byte_once() {
        let ranges = || (0..5).flat_map(|start| (start + 1..=5).map(move |end| start..end));
        let pairs = || ranges().flat_map(|a| ranges().map(move |b| (a.clone(), b)));
        for changes in pairs().flat_map(|(a, b)| ranges().map(move |c| [a.clone(), b.clone(), c])) {
            let (mut unflushed, mut wanted, mut resent) =
                (Unflushed::default(), [None; 5], [None; 5]);
            for (range, tag) in changes.iter().zip([10, 0, 30]) {
                let byte = |at: usize| if tag == 0 { 0 } else { tag + at as u8 };
                range.clone().for_each(|at| wanted[at] = Some(byte(at)));
                let action = match tag {
                    0 => Action::Zero(range.len() as u32),
                    _ => Action::Write(range.clone().map(byte).collect()),
                };
                unflushed.note(range.start as u64, &action, false);
            }
            for (offset, action) in unflushed.resends() {
                let data = match action {
                    Action::Write(data) => data.to_vec(),
                    Action::Zero(bytes) => vec![0; bytes as usize],
                    Action::Read(_) | Action::Flush => unreachable!(),
                };
                assert!(!data.is_empty(), "{changes:?}");
                for (at, byte) in (offset as usize..).zip(data) {
                    assert_eq!(resent[at].replace(byte), None, "{changes:?}");
                }
            }
            assert_eq!(resent, wanted, "{changes:?}");
        }
    }
}
