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
        let earlier_ms = self.upkeep.maintenance.get(&node).copied();
        let is_permit = earlier_ms.is_none() || self.stop_permits.contains(&node);
        let until_ms = until_ms.max(earlier_ms.unwrap_or(0));
        let outcome = self.begin_maintenance(&[node].into(), until_ms, primaries, cause)?;
        self.stop_permits.extend(is_permit.then_some(node));
        Ok(outcome)
    }

    pub(super) fn extend_stop_permit(&mut self, node: NodeId, until_ms: u64) -> Outcome {
        match (self.stop_permits.contains(&node), until_ms) {
            (false, _) => Outcome::done(false),
            (true, 0) => self.end_maintenance(|it, _| it == node),
            (true, _) => {
                Outcome::done(self.upkeep.maintenance.insert(node, until_ms) != Some(until_ms))
            }
        }
    }
}
