//! Frames that a shared connection can't send at once. The lanes take turns by bytes, so a small frame of a quiet volume overtakes the
//! backlog of a busy one (self-clocked fair queueing: Golestani, 1994).

use crate::lanes::Queued;
use crate::wire::Lane;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};

/// The frames that wait, by when they would be finished if all lanes were served at the same rate.
#[derive(Default)]
pub(crate) struct Backlog {
    /// The key's second part keeps frames with the same finish in order of arrival.
    frames: BTreeMap<(usize, u64), (usize, Vec<Bytes>)>,
    arrivals: u64,
    /// The finish of each lane's last frame.
    finishes: BTreeMap<Lane, usize>,
    /// The finish of the frame that was sent last.
    clock: usize,
}

impl Backlog {
    pub(crate) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    /// Adds frames, and takes their chunks from the front of `chunks`.
    pub(crate) fn add(&mut self, frames: &[Queued], chunks: &mut VecDeque<Bytes>) {
        for frame in frames {
            let finish = self.finishes.entry(frame.lane).or_default();
            *finish = self.clock.max(*finish) + frame.counted;
            self.arrivals += 1;
            let parts = chunks.drain(..frame.chunks).collect();
            (self.frames).insert((*finish, self.arrivals), (frame.counted, parts));
        }
    }

    /// Moves the next frames to `chunks` until they count for `bytes`. Returns what they count for.
    pub(crate) fn take(&mut self, bytes: usize, chunks: &mut VecDeque<Bytes>) -> usize {
        let mut taken = 0;
        while taken < bytes
            && let Some(((finish, _), (counted, parts))) = self.frames.pop_first()
        {
            self.clock = finish;
            taken += counted;
            chunks.extend(parts);
        }
        if self.frames.is_empty() {
            *self = Backlog::default();
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_engine::VolumeId;

    fn add(backlog: &mut Backlog, volume: u64, counted: usize, name: &'static str) {
        let frame = Queued {
            lane: Lane::Write(VolumeId(volume)),
            chunks: 1,
            counted,
        };
        backlog.add(&[frame], &mut VecDeque::from([Bytes::from(name)]));
    }

    #[test]
    fn a_small_frame_overtakes_other_lanes_but_never_its_own() {
        let (mut backlog, mut sent) = (Backlog::default(), VecDeque::new());
        for name in ["big-1", "big-2", "big-3"] {
            add(&mut backlog, 1, 1 << 20, name);
        }
        assert_eq!(backlog.take(1, &mut sent), 1 << 20);
        add(&mut backlog, 1, 100, "big-grant");
        add(&mut backlog, 2, 4096, "quiet");
        backlog.take(usize::MAX, &mut sent);
        assert_eq!(sent, ["big-1", "quiet", "big-2", "big-3", "big-grant"]);
        assert!(backlog.is_empty());
    }
}
