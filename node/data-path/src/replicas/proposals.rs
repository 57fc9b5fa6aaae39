//! The replicas' proposals wait here for their turn. A failover makes one for each volume, and each is repeated until it shows: all at once, they
//! would take every call to kvdb's leader, also those for votes and grants.

use isthmus_engine::VolumeId;
use std::collections::{BTreeMap, VecDeque};

/// Proposals under way: half of the calls that a session carries at once.
const UNDER_WAY_MAX: usize = 32;

/// What a proposal is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// A volume's primary and set. Its replica is told the answer.
    Configuration(VolumeId),
    /// Its snapshots or its restore.
    Images(VolumeId),
    /// The end of its abandoned attachment.
    Attachment(VolumeId),
}

/// At most one waits for each topic: its newest, in the place of its first. To its replica, one that is replaced was lost on the way.
pub struct Proposals<P> {
    order: VecDeque<Topic>,
    waiting: BTreeMap<Topic, P>,
    under_way: usize,
}

impl<P> Default for Proposals<P> {
    fn default() -> Proposals<P> {
        Proposals {
            order: VecDeque::new(),
            waiting: BTreeMap::new(),
            under_way: 0,
        }
    }
}

impl<P> Proposals<P> {
    /// A replica proposes something.
    pub fn push(&mut self, topic: Topic, proposal: P) {
        if self.waiting.insert(topic, proposal).is_none() {
            self.order.push_back(topic);
        }
    }

    /// One that may be sent now. It is under way until [`Proposals::on_answer`].
    pub fn pop(&mut self) -> Option<(Topic, P)> {
        if self.under_way == UNDER_WAY_MAX {
            return None;
        }
        let next = self.waiting.remove_entry(&self.order.pop_front()?)?;
        self.under_way += 1;
        Some(next)
    }

    /// One was answered, or given up.
    pub fn on_answer(&mut self) {
        assert!(self.under_way > 0, "only what was sent is answered");
        self.under_way -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_are_under_way_and_a_repetition_takes_the_place_of_what_waits() {
        let mut proposals = Proposals::default();
        for round in 0..3 {
            (0..5000).for_each(|id| proposals.push(Topic::Images(VolumeId(id)), round));
        }
        let mut sent: Vec<_> = std::iter::from_fn(|| proposals.pop()).collect();
        assert_eq!(sent.len(), UNDER_WAY_MAX);
        for _ in 0..5000 {
            proposals.on_answer();
            sent.extend(proposals.pop());
        }
        assert!(
            sent.into_iter()
                .eq((0..5000).map(|id| (Topic::Images(VolumeId(id)), 2)))
        );
    }
}
