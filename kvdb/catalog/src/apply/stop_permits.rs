//! Maintenance that begins only if its node can be stopped safely (decision 92).

use super::Outcome;
use crate::answer::Refusal;
use crate::command::Cause;
use crate::record::Catalog;
use isthmus_engine::{NodeId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

impl Catalog {
    /// The other data nodes and witnesses that are in maintenance.
    #[must_use]
    pub fn stores_in_maintenance_beside(&self, node: NodeId) -> BTreeSet<NodeId> {
        let all = self.upkeep.maintenance.keys().copied();
        all.filter(|it| *it != node && !self.is_diskless(*it))
            .collect()
    }

    pub(super) fn permit_stop(
        &mut self,
        node: NodeId,
        beside: &BTreeSet<NodeId>,
        until_ms: u64,
        primaries: &BTreeMap<VolumeId, NodeId>,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        if *beside != self.stores_in_maintenance_beside(node) {
            let why = "another node's maintenance has just begun or ended";
            return Err(Refusal::Invalid(why.to_owned()));
        }
        let last = self.volumes.live().find(|(_, volume)| {
            let mut members = volume.in_sync.iter().map(|it| it.node);
            members.clone().any(|it| it == node)
                && members.all(|it| it == node || beside.contains(&it))
        });
        if let Some((_, volume)) = last {
            let why = format!("volume {} would have no in-sync replica left", volume.name);
            return Err(Refusal::Invalid(why));
        }
        let own_ms = self.stop_permits.get(&node);
        let own_ms = *own_ms.or(self.upkeep.maintenance.get(&node)).unwrap_or(&0);
        let outcome =
            self.begin_maintenance(&[node].into(), until_ms.max(own_ms), primaries, cause)?;
        self.stop_permits.insert(node, own_ms);
        Ok(outcome)
    }

    pub(super) fn extend_stop_permit(&mut self, node: NodeId, until_ms: u64) -> Outcome {
        let Some(&own_ms) = self.stop_permits.get(&node) else {
            return Outcome::done(false);
        };
        if (until_ms, own_ms) == (0, 0) {
            return self.end_maintenance(|it, _| it == node);
        }
        let lasts_ms = until_ms.max(own_ms);
        let is_changed = self.upkeep.maintenance.insert(node, lasts_ms) != Some(lasts_ms);
        let is_ended = until_ms == 0 && self.stop_permits.remove(&node).is_some();
        Outcome::done(is_changed || is_ended)
    }
}
