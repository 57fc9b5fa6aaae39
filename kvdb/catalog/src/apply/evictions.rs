//! kvdb's leader takes a lost node's replica out of a set (I19, decision 84).
//!
//! This is safe even if the node lives: the epoch rises, and the next primary waits for the old grants to end (I3). Until that one has
//! opened the volume, the evicted replica stays in the last opened set, and so can still be promoted.

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::record::{Catalog, OnPeerLoss};
use isthmus_engine::{Epoch, NodeId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

impl Catalog {
    /// Skips the volumes that have changed since the leader looked.
    pub(super) fn evict_primaries(
        &mut self,
        node: NodeId,
        volumes: &BTreeMap<VolumeId, Epoch>,
        at_ms: u64,
    ) -> Outcome {
        let mut names = Vec::new();
        for (id, epoch) in volumes {
            let volume = self.volumes.get(id).filter(|it| {
                it.epoch == *epoch
                    && it.primary.is_some_and(|primary| primary.node == node)
                    && it.policy.on_peer_loss == OnPeerLoss::Degrade
            });
            if let Some(name) = volume.map(|it| it.name.clone())
                && self.evict(*id, node, at_ms).is_ok()
            {
                names.push(name);
            }
        }
        if names.is_empty() {
            return Outcome::done(false);
        }
        let (node, names) = (self.node_name(node), names.join(", "));
        Outcome::Audited(
            Answer::Done,
            format!("node {node} is lost, and is no longer the primary of {names}"),
        )
    }

    /// The I/O of a `suspend` volume then waits until the node's site has an in-sync replica again.
    pub(super) fn evict(&mut self, id: VolumeId, node: NodeId, at_ms: u64) -> Result<(), Refusal> {
        let volume = self.volume(id)?;
        let staying = BTreeSet::from_iter(
            volume
                .opened_set
                .iter()
                .copied()
                .filter(|it| it.node != node && self.check_may_serve(volume, *it).is_ok()),
        );
        let can_go_on = !self.is_unproven(id) && !staying.is_subset(&volume.rebooted);
        let Some(lost) = volume
            .in_sync
            .iter()
            .copied()
            .find(|it| it.node == node && can_go_on)
        else {
            let (name, node) = (&volume.name, self.node_name(node));
            return Err(Refusal::Invalid(format!(
                "the replica of volume {name} on {node} is not in sync, or is the last one"
            )));
        };
        if let Some(primary) = volume.primary.filter(|it| *it != lost) {
            self.shrink(id, volume.epoch, primary, &[lost].into(), at_ms)?;
        } else {
            let epoch = self.epoch_after(volume.epoch)?;
            let volume = self.volume_mut(id)?;
            if volume.primary.is_some() {
                volume.end_taken();
            }
            (volume.epoch, volume.opened, volume.in_sync) = (epoch, false, staying);
        }
        let volume = self.volume_mut(id)?;
        volume.suspended_for = (volume.policy.on_peer_loss == OnPeerLoss::Suspend).then_some(node);
        self.note_protection(id, at_ms);
        Ok(())
    }
}
