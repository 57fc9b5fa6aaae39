//! The numbers of a node's questions to other nodes: what is in these blocks, where they are to be copied, or went bad here?
//!
//! An answer names its question by that number and by nothing else. It may come late: to a process that was started since, or to a replica that was made in
//! the place of the one that asked. So no two questions of a node have the same number: one count goes on over all its replicas, and each process begins it
//! somewhere else.

use isthmus_catalog::Catalog;
use isthmus_engine::ReplicaId;

/// Gives each question its number.
#[derive(Debug, Default)]
pub(crate) struct QuestionNumbers {
    /// The number of the last one; none before the first.
    last: Option<u64>,
}

impl QuestionNumbers {
    /// A number that no other question of this node has, or had. `catalog` is one that knows of this start: nobody asks anything before it has heard of it.
    pub(crate) fn next(&mut self, catalog: &Catalog, me: ReplicaId) -> u64 {
        let last = self.last.unwrap_or_else(|| {
            let starts = catalog.nodes.get(&me.node).map_or(0, |node| node.starts);
            begin(me, starts)
        });
        let next = last.wrapping_add(1);
        self.last = Some(next);
        next
    }
}

/// Where a process begins to count. Any two lie so far apart that neither comes to the other's numbers: a process asks one question for 256 KiB, so for
/// a pebibyte 2^32 of 2^64.
fn begin(me: ReplicaId, starts: u64) -> u64 {
    let mut hash = blake3::Hasher::new();
    hash.update(&me.incarnation.0.to_le_bytes());
    hash.update(&starts.to_le_bytes());
    let mut first = [0; 8];
    first.copy_from_slice(&hash.finalize().as_bytes()[..8]);
    u64::from_le_bytes(first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_engine::{Incarnation, NodeId};
    use std::collections::BTreeSet;

    #[test]
    fn processes_of_a_node_begin_far_apart_whatever_tells_them_apart() {
        let mut begins = BTreeSet::new();
        for incarnation in 0..100 {
            for starts in 0..100 {
                let incarnation = Incarnation(incarnation);
                let node = NodeId(1);
                begins.insert(begin(ReplicaId { node, incarnation }, starts));
            }
        }
        assert_eq!(begins.len(), 10_000);
        let mut neighbours = begins.iter().zip(begins.iter().skip(1));
        assert!(neighbours.all(|(one, next)| next - one > 1 << 32));
    }
}
