//! Volumes without clients take turns at bringing a replica back. Each needs a primary and four commits for that: thousands at once would
//! keep each other, and volumes with clients, waiting past their time-outs.

use isthmus_engine::{Time, VolumeId};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// Turns at a time: enough to keep kvdb's commits in groups.
const TURNS_MAX: usize = 64;
/// A volume that takes longer goes on without a turn, so that a long or stuck resync keeps no other from beginning. Long enough
/// that a busy machine does not begin them faster than it ends them.
const TURN: Duration = Duration::from_secs(15);

/// Who has a turn, and who waits for one.
#[derive(Debug, Default)]
pub(crate) struct Turns {
    /// With their ends, the earliest first.
    running: VecDeque<(Time, VolumeId)>,
    waiting: BTreeSet<VolumeId>,
}

impl Turns {
    /// Whether the volume may begin. If not, [`Turns::next_called`] names it later.
    pub(crate) fn take(&mut self, now: Time, volume: VolumeId) -> bool {
        let is_free = self.is_free(now);
        if is_free {
            self.running.push_back((now + TURN, volume));
        } else {
            self.waiting.insert(volume);
        }
        is_free
    }

    /// The volume needs no turn any more.
    pub(crate) fn end(&mut self, volume: VolumeId) {
        self.running.retain(|(_, theirs)| *theirs != volume);
    }

    /// A volume that has waited, and is to ask again now.
    pub(crate) fn next_called(&mut self, now: Time) -> Option<VolumeId> {
        if self.waiting.is_empty() || !self.is_free(now) {
            return None;
        }
        self.waiting.pop_first()
    }

    /// When one is called at the latest.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.waiting.first()?;
        let first = self
            .running
            .front()
            .filter(|_| self.running.len() >= TURNS_MAX);
        Some(first.map_or(Time::default(), |(end, _)| *end))
    }

    fn is_free(&mut self, now: Time) -> bool {
        while self.running.front().is_some_and(|(end, _)| *end <= now) {
            self.running.pop_front();
        }
        self.running.len() < TURNS_MAX
    }
}
