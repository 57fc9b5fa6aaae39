//! While a disk hangs, the volumes that can do without it are served elsewhere (I15, decision 58).
//!
//! Why it must hold: a hung disk reports no error and may never recover, so waiting for it is waiting for ever. The checks at the end of a run
//! can't see this, because by then every disk works again.

use crate::schedule::SECOND;
use isthmus_catalog::Catalog;
use isthmus_engine::{NodeId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Time for the host and then kvdb to notice the hang, for an election, a promotion and a shrink, and for a client to try each node.
const UNSERVED_MAX: u64 = 40 * SECOND;

/// Which disks hang, and when each volume last answered.
#[derive(Debug, Default)]
pub struct Handover {
    hangs: Vec<(NodeId, Range<u64>)>,
    /// The volumes whose only in-sync replica was on a disk when that began to hang. They have to wait for it.
    last_copies: BTreeSet<VolumeId>,
    served: BTreeMap<VolumeId, u64>,
}

impl Handover {
    /// The node's disk hangs during this time.
    pub fn hangs(&mut self, node: NodeId, during: Range<u64>, catalog: &Catalog) {
        let volumes = catalog.volumes.iter();
        let alone = volumes.filter(|(_, it)| it.in_sync.iter().map(|it| it.node).eq([node]));
        self.last_copies.extend(alone.map(|(id, _)| *id));
        self.hangs.push((node, during));
    }

    /// A client of the volume got a good answer.
    pub fn served(&mut self, now: u64, volume: VolumeId) {
        self.served.insert(volume, now);
    }

    /// When that last happened.
    #[must_use]
    pub fn served_at(&self, volume: VolumeId) -> u64 {
        self.served.get(&volume).copied().unwrap_or(0)
    }

    /// Checks a volume that has a busy client, and whose policy lets it do without any one node.
    ///
    /// # Errors
    /// When it has answered nothing for too long while a single disk hung.
    pub fn check(&self, now: u64, volume: VolumeId) -> Result<(), String> {
        let [(node, during)] = &self.hangs[..] else {
            return Ok(());
        };
        let since = self.served_at(volume).max(during.start);
        match during.contains(&now)
            && !self.last_copies.contains(&volume)
            && now - since > UNSERVED_MAX
        {
            true => Err(format!(
                "{volume} has answered nothing for {} s while only the disk of {node} hangs",
                (now - since) / SECOND
            )),
            false => Ok(()),
        }
    }
}
