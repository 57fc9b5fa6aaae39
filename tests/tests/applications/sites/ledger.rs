//! What the pods of both sites have done, and what they saw that must never be.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use tests::Node;

#[derive(Clone, Default)]
pub struct Ledger(Arc<Mutex<Entries>>);

impl Ledger {
    pub fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap()
    }
}

#[derive(Default)]
pub struct Entries {
    /// By [`Node::index`]: the pods that run, each with its volume if it has one.
    pub pods: [BTreeMap<String, Option<String>>; 2],
    /// Pods that do not end when they should.
    pub stuck: BTreeSet<String>,
    /// By volume.
    pub writes: BTreeMap<String, Writes>,
    /// By [`Node::index`]: tries to publish, open or write that have failed.
    pub refusals: [usize; 2],
    /// The test undoes a failback, which starts the destination's pods while the source's domain is active.
    pub is_undoing_failback: bool,
    pub violations: Vec<String>,
}

/// Each write to a volume has a block of its own.
#[derive(Clone, Default)]
pub struct Writes {
    pub next_block: u64,
    /// The blocks that were acknowledged, and to whom.
    pub acknowledged: Vec<(u64, Node)>,
}

impl Entries {
    /// Whether a pod at this site has one of the volumes.
    pub fn uses_volumes(&self, site: Node) -> bool {
        self.pods[site.index()].values().any(Option::is_some)
    }

    pub fn written_by(&self, site: Node, volume: &str) -> usize {
        let acknowledged = self
            .writes
            .get(volume)
            .map_or(&[][..], |writes| &writes.acknowledged);
        acknowledged
            .iter()
            .filter(|(_, writer)| *writer == site)
            .count()
    }
}
