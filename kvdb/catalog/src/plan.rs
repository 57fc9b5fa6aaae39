//! What a deactivation would do, before it is done: for `--dry-run`, and for the refusal of one that would lose data.

use crate::answer::Refusal;
use crate::record::{Catalog, DomainRecord, DomainRole, DomainState, VolumeRecord};
use isthmus_engine::{DomainId, Epoch, NodeId, ReplicaId, Seq, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

/// What deactivating a domain would do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeactivationPlan {
    /// Volumes whose primary is in the domain: it ends, and a replica outside may be promoted.
    pub moved: Vec<VolumeId>,
    /// Volumes that would lose an in-sync replica, but keep one that answers.
    pub unprotected: Vec<VolumeId>,
    /// Volumes that would be left without an in-sync replica that answers: the deactivation is refused for these, unless the
    /// loss is accepted. In the order of their ids.
    pub lost: Vec<VolumeId>,
    /// For each volume with several replicas outside the domain, the nodes whose replicas could make up the set after a loss. They may have
    /// left the old set at different times. Volumes that are not lost are listed too: they may be by the time the command is applied.
    pub left: BTreeMap<VolumeId, BTreeSet<NodeId>>,
    /// Of lost volumes without any such replica, the nodes whose replicas were being copied over. One that has kept an older copy can be named as the newest.
    pub half_copied: BTreeMap<VolumeId, BTreeSet<NodeId>>,
    /// Deleted volumes that would be lost, with their deleted clones. They hold nothing up, and are erased. One that a live clone needs
    /// counts as live.
    pub erased: Vec<VolumeId>,
    /// Who votes in kvdb afterwards, as far as the nodes that answer now still do.
    pub voters: BTreeSet<NodeId>,
    /// Set where no majority of these answers: then it is refused, whatever is accepted.
    pub stops_kvdb: Option<Refusal>,
}

impl DeactivationPlan {
    /// Which of the replicas that are left of each volume holds the most. `last` gives the last record that a node's replica holds, if that one
    /// says so and is able to serve; who says nothing is passed over.
    pub fn newest(
        &self,
        last: impl Fn(NodeId, VolumeId) -> Option<(Epoch, Seq)>,
    ) -> BTreeMap<VolumeId, NodeId> {
        let newest = |(volume, nodes): (&VolumeId, &BTreeSet<NodeId>)| {
            let known = nodes
                .iter()
                .filter_map(|node| Some((last(*node, *volume)?, *node)));
            // Of equal ones the first, so that asking twice gives the same.
            let (_, node) = known.max_by_key(|(last, node)| (*last, std::cmp::Reverse(*node)))?;
            Some((*volume, node))
        };
        (self.left.iter().chain(&self.half_copied))
            .filter_map(newest)
            .collect()
    }
}

impl Catalog {
    /// Plans to deactivate the domain, when the nodes in `answering` answer. `can_serve` says whether a node's replica of a volume is able to, as far
    /// as that is known: kvdb itself does not know, and takes all for able.
    ///
    /// # Errors
    /// An unknown domain, one that is not active (a failed deactivation may be planned again), the last active data domain.
    pub fn plan_deactivation(
        &self,
        domain: DomainId,
        answering: &BTreeSet<NodeId>,
        can_serve: impl Fn(NodeId, VolumeId) -> bool,
    ) -> Result<DeactivationPlan, Refusal> {
        let record = self
            .domains
            .get(&domain)
            .ok_or(Refusal::UnknownDomain(domain))?;
        if record.state != DomainState::Active && !self.deactivation_failed(domain) {
            return Err(record.refusal());
        }
        let is_other_data = |id: DomainId| {
            self.domains
                .get(&id)
                .is_some_and(|other| id != domain && other.role == DomainRole::Data)
        };
        let is_active = |id: DomainId| {
            self.domains
                .get(&id)
                .is_some_and(|other| other.state == DomainState::Active)
        };
        let mut plan = DeactivationPlan {
            voters: self.voters_without(Some(domain), answering, &BTreeSet::new()),
            ..Default::default()
        };
        if record.role == DomainRole::Witness {
            plan.stops_kvdb = self.check_majority(record, &plan.voters, answering).err();
            return Ok(plan);
        }
        if !self
            .domains
            .keys()
            .any(|id| is_other_data(*id) && is_active(*id))
        {
            return Err(Refusal::LastDataDomain(record.name.clone()));
        }
        plan.stops_kvdb = self.check_majority(record, &plan.voters, answering).err();
        for (id, volume) in &self.volumes {
            let is_inside = |replica: &ReplicaId| {
                self.nodes
                    .get(&replica.node)
                    .is_some_and(|node| node.domain == domain)
            };
            // Where no set counts, none can be lost: an operator names a replica.
            let counts = !self.is_set_void(*id);
            let mut kept = self.kept_replicas(*id, volume, domain, answering);
            let is_lost = counts && !kept.any(|node| can_serve(node, *id));
            if self.is_dispensable(*id) {
                let loses_origin =
                    (volume.origin).is_some_and(|it| plan.erased.binary_search(&it.volume).is_ok());
                plan.erased.extend((is_lost || loses_origin).then_some(*id));
                continue;
            }
            if volume.primary.as_ref().is_some_and(is_inside) {
                plan.moved.push(*id);
            }
            let left = self.survivors(volume, answering, domain);
            let has_choice = self.serving_replicas(volume, answering, domain).len() > 1;
            if has_choice {
                plan.left
                    .insert(*id, left.iter().map(|it| it.node).collect());
            }
            if is_lost {
                plan.lost.push(*id);
                let half = self.half_copied(volume, answering, domain);
                if left.is_empty() && !half.is_empty() {
                    plan.half_copied
                        .insert(*id, half.iter().map(|replica| replica.node).collect());
                }
            } else if volume.in_sync.iter().any(is_inside) {
                plan.unprotected.push(*id);
            }
        }
        Ok(plan)
    }

    /// Refuses voters of which no majority answers. `without` is the domain that would be inactive then.
    fn check_majority(
        &self,
        without: &DomainRecord,
        voters: &BTreeSet<NodeId>,
        answering: &BTreeSet<NodeId>,
    ) -> Result<(), Refusal> {
        let (answer, silent): (Vec<_>, Vec<_>) =
            voters.iter().partition(|node| answering.contains(node));
        if answer.len() > silent.len() || voters.is_empty() {
            return Ok(());
        }
        let name = |node: &NodeId| self.node_name(*node);
        Err(Refusal::WouldStopKvdb {
            domain: without.name.clone(),
            voters: voters.iter().map(name).collect(),
            silent: silent.into_iter().map(name).collect(),
        })
    }

    /// The nodes outside the domain that answer and have a replica of the set that counts, which is not one that may have lost with its power what
    /// a member inside has kept.
    fn kept_replicas(
        &self,
        id: VolumeId,
        volume: &VolumeRecord,
        domain: DomainId,
        answering: &BTreeSet<NodeId>,
    ) -> impl Iterator<Item = NodeId> {
        let serving = self.serving_replicas(volume, answering, domain).into_iter();
        // Before `opened`, every member of the last opened set holds all that was acknowledged (I3).
        let kept = serving.filter(move |replica| {
            !self.is_rebooted(id, *replica)
                && (volume.in_sync.contains(replica)
                    || (!volume.opened && volume.opened_set.contains(replica)))
        });
        kept.map(|replica| replica.node)
    }
}
