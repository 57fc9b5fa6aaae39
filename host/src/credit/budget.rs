//! How a journal's capacity is divided.

use crate::wire::Credit;
use isthmus_journal::Shape;

impl Credit {
    /// The most that one volume may hold while the others hold `others_bytes`. It leaves a quarter of the rest, so busy volumes
    /// converge to equal parts.
    pub(super) fn limit(self, others_bytes: u64) -> u64 {
        let rest = self.pool_bytes.saturating_sub(others_bytes);
        self.share_bytes.max(rest / 4 * 3)
    }
}

/// The shares are never divided among fewer volumes, so that new volumes find theirs while old ones are frozen.
const SHARES_MIN: u64 = 16;

/// The limits that follow from a journal's size.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    capacity_bytes: u64,
    segment_bytes: u64,
}

impl Budget {
    pub fn of(shape: Shape) -> Budget {
        Budget {
            capacity_bytes: shape.segment_bytes * u64::from(shape.segments),
            segment_bytes: shape.segment_bytes,
        }
    }

    /// The most that can stay in doubt for good. The journal then holds these records, room for a second copy, one segment that is
    /// only partly free, and an eighth for new records. Credit adds up to 83 % of it.
    pub fn in_doubt_bytes_max(self) -> u64 {
        (self.capacity_bytes / 8 * 7 - self.segment_bytes) / 5 * 2
    }

    /// For this node's own primaries. It exceeds what any one peer of the same size grants, so a lost peer can't freeze all of it.
    pub fn own_credit(self, replicas: u64) -> Credit {
        Credit {
            pool_bytes: self.in_doubt_bytes_max() / 8 * 3,
            share_bytes: self.share_bytes(replicas),
        }
    }

    /// For each of `writers` peers.
    pub fn peer_credit(self, replicas: u64, writers: u64) -> Credit {
        Credit {
            pool_bytes: self.in_doubt_bytes_max() / 4 / writers.max(1),
            share_bytes: self.share_bytes(replicas),
        }
    }

    fn share_bytes(self, replicas: u64) -> u64 {
        self.in_doubt_bytes_max() / 5 / replicas.max(SHARES_MIN)
    }

    /// The free bytes that a primary leaves untouched. A secondary goes on for longer, because it takes what a primary has ordered.
    pub fn reserve_bytes(self, in_doubt_bytes: u64, is_primary: bool) -> u64 {
        let least = self.capacity_bytes / if is_primary { 4 } else { 8 };
        // Beyond the limit, only a commit can make room, and that needs the peer's records.
        match in_doubt_bytes <= self.in_doubt_bytes_max() {
            true => least.max(carried_bytes(in_doubt_bytes) + least / 2),
            false => least,
        }
    }

    /// The free bytes without which a checkpoint does not carry records in doubt forward.
    pub fn room_to_carry(self, in_doubt_bytes: u64) -> u64 {
        carried_bytes(in_doubt_bytes) + self.capacity_bytes / 16
    }

    /// The occupied bytes above which checkpoints recycle the journal. Below it, they would only copy the records in doubt in a circle.
    /// Writes never wait below it.
    pub fn recycling_bytes(self, in_doubt_bytes: u64) -> u64 {
        let needed = carried_bytes(in_doubt_bytes.min(self.in_doubt_bytes_max()));
        let writes_wait = self.capacity_bytes - self.reserve_bytes(in_doubt_bytes, true);
        (needed + self.segment_bytes)
            .max(self.capacity_bytes / 2)
            .min(writes_wait)
    }
}

/// The journal space that it takes to write records again, with padding and the unused ends of segments.
pub(crate) fn carried_bytes(in_doubt_bytes: u64) -> u64 {
    in_doubt_bytes + in_doubt_bytes / 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recycling_begins_before_writes_wait_and_makes_room_for_them() {
        for (segment_mib, segments) in [(8, 4), (16, 16), (8, 1024), (1024, 4)] {
            let budget = Budget::of(Shape {
                segment_bytes: segment_mib << 20,
                segments,
            });
            for (replicas, writers) in [(1, 1), (100, 3), (10_000, 64)] {
                let (own, peer) = (
                    budget.own_credit(replicas),
                    budget.peer_credit(replicas, writers),
                );
                let all = own.pool_bytes + writers * peer.pool_bytes + replicas * own.share_bytes;
                assert!(all <= budget.in_doubt_bytes_max());
            }
            for percent in 0..=100 {
                let in_doubt = budget.in_doubt_bytes_max() / 100 * percent;
                let writes_wait = budget.capacity_bytes - budget.reserve_bytes(in_doubt, true);
                let recycled = carried_bytes(in_doubt) + budget.segment_bytes;
                let range = recycled..=writes_wait;
                let recycling = budget.recycling_bytes(in_doubt);
                assert!(range.contains(&recycling), "{budget:?}, {percent} %");
            }
        }
    }
}
