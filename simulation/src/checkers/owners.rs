//! One owner (I16): a take-over leaves no other holder, and an evicted machine holds the volume beside the new owner only if it has asked
//! for a hand-over. At most two machines have it exclusively, and only after a hand-over.
//!
//! Why it must hold: an evicted machine may still run its application, and will retry. The node's rules let every holder write.

use isthmus_catalog::{Catalog, Owner, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

/// What has happened to each volume, whatever the catalog remembers.
#[derive(Debug, Default)]
pub struct Owners {
    evicted: BTreeMap<VolumeId, BTreeSet<NodeId>>,
    /// The hand-overs that were asked for and have not begun.
    asked: Vec<(VolumeId, NodeId)>,
    /// Those that have begun, with the revision. After a rollback, a node may apply that commit again from its log.
    begun: BTreeSet<(VolumeId, NodeId, u64)>,
}

impl Owners {
    /// A machine asks for a hand-over.
    pub fn asks_for_hand_over(&mut self, volume: VolumeId, node: NodeId) {
        self.asked.push((volume, node));
    }

    /// kvdb has committed.
    ///
    /// # Errors
    /// When a machine holds a volume that it must not.
    pub fn committed(&mut self, before: &Catalog, after: &Catalog) -> Result<(), String> {
        if (&before.lineage, before.revision + 1) != (&after.lineage, after.revision) {
            // The steps in between are unknown.
            self.evicted.clear();
            return Ok(());
        }
        for (id, new) in &after.volumes {
            if let Some(old) = before.volumes.get(id) {
                self.changed(*id, old, new, after)?;
            }
        }
        Ok(())
    }

    fn changed(
        &mut self,
        id: VolumeId,
        old: &VolumeRecord,
        new: &VolumeRecord,
        catalog: &Catalog,
    ) -> Result<(), String> {
        let evicted = self.evicted.entry(id).or_default();
        if new.ownership.taken_revision == Some(catalog.revision)
            && let Some(Owner::Machine(taker)) = new.ownership.owner
        {
            evicted.extend(old.holders());
            evicted.retain(|it| !catalog.share_machine(*it, taker));
            return match new.holders().find(|it| *it != taker) {
                Some(other) => Err(format!("{taker} took {id} over, and {other} still has it")),
                None => Ok(()),
            };
        }
        let Some(node) = new.holders().find(|it| old.holders().all(|had| had != *it)) else {
            return Ok(());
        };
        if old.holders().next().is_none() {
            evicted.clear();
        } else if (evicted.remove(&node) || new.is_in_hand_over())
            && self.begun.insert((id, node, catalog.revision))
        {
            let asked = self.asked.iter().position(|it| *it == (id, node));
            let why = || format!("{node} has {id} beside its owner, without a hand-over");
            self.asked.swap_remove(asked.ok_or_else(why)?);
        }
        Ok(())
    }
}
