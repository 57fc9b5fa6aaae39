//! Clones: volumes that read through to their origin's image on the same node. So they live only on their origin's nodes, and it outlives them.

use super::volumes::check_bytes;
use super::{Outcome, check_name};
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{Catalog, Origin, VolumePolicy, VolumeRecord};
use isthmus_engine::{NodeId, ReplicaId, VolumeId};
use std::collections::BTreeSet;

impl Catalog {
    pub(super) fn clone_volume(
        &mut self,
        name: &str,
        origin: Origin,
        bytes: Option<u64>,
        policy: Option<&VolumePolicy>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        check_name("volume", name)?;
        if self.volumes.named(name).is_some() {
            return Err(Refusal::VolumeExists(name.to_owned()));
        }
        let source = self.volume(origin.volume)?;
        let (snapshot, cut) = self.image(origin.snapshot, origin.volume)?;
        let (bytes, policy) = (bytes.unwrap_or(cut.bytes), policy.unwrap_or(&source.policy));
        check_bytes(bytes)?;
        if bytes < cut.bytes {
            return Err(Refusal::Invalid(format!(
                "volume {} has {} bytes in snapshot {}, so its clone can't have only {bytes}: give a larger size, or none",
                source.name, cut.bytes, snapshot.name
            )));
        }
        self.check_volume(bytes, source.block_bytes, policy, Some(origin.volume))?;
        if self.origins_of(origin.volume).count() >= Catalog::CLONE_DEPTH_MAX {
            let next = match self.level >= Level::THIRD {
                true => format!(
                    "make it independent first, with domain-ctl flatten volume {} --wait{}",
                    source.name,
                    source.undeletion_hint()
                ),
                false => "copy its data to a new volume".to_owned(),
            };
            return Err(Refusal::Invalid(format!(
                "volume {} ends a chain of {} clones of clones, which is the limit: {next}",
                source.name,
                Catalog::CLONE_DEPTH_MAX
            )));
        }
        if self.is_unproven(origin.volume) {
            return Err(Refusal::Unproven(source.name.clone()));
        }
        let holds_image = |replica: &ReplicaId| {
            self.check_may_serve(source, *replica).is_ok() && !source.rebooted.contains(replica)
        };
        let in_sync: BTreeSet<_> = source.in_sync.iter().copied().filter(holds_image).collect();
        if in_sync.is_empty() {
            return Err(Refusal::Invalid(format!(
                "no in-sync replica of volume {0} may serve now: see domain-ctl describe volume {0}",
                source.name
            )));
        }
        let from = format!("volume {} in snapshot {}", source.name, snapshot.name);
        let volume = VolumeRecord {
            name: name.to_owned(),
            bytes,
            block_bytes: source.block_bytes,
            policy: policy.clone(),
            in_sync,
            replicas: source.replicas.clone(),
            successors: source.successors.clone(),
            disk_selector: source.disk_selector.clone(),
            origin: Some(origin),
            ..VolumeRecord::default()
        };
        let id = self.add_volume(volume, at_ms)?;
        let mut what = format!(
            "created volume {name} ({id}) of {} as a clone of {from}",
            self.size_in_words(bytes)
        );
        self.purge_excess(&mut what, Catalog::DELETED_MAX);
        Ok(Outcome::Audited(Answer::Volume(id), what))
    }

    /// The volumes whose origin is an image of this one, deleted ones too.
    pub fn clones_of(&self, volume: VolumeId) -> impl Iterator<Item = VolumeId> {
        self.volumes.clones_of(volume).map(|(_, clone)| clone)
    }

    /// The volume's origin, then that one's, and so on.
    pub fn origins_of(&self, volume: VolumeId) -> impl Iterator<Item = Origin> {
        let of = |id: VolumeId| self.volumes.get(&id)?.origin;
        std::iter::successors(of(volume), move |it| of(it.volume))
            .take(Catalog::CLONE_DEPTH_MAX + 1)
    }

    /// The volume, its clones, theirs, and so on; each before its clones.
    #[must_use]
    pub fn with_clones(&self, volume: VolumeId) -> Vec<VolumeId> {
        let mut all = vec![volume];
        let mut next = 0;
        while let Some(id) = all.get(next).copied() {
            all.extend(self.clones_of(id).filter(|clone| *clone > id));
            next += 1;
        }
        all
    }

    /// Whether the volume is deleted and not held, and so is all that reads from it. Only such a one may be given up for a failover.
    #[must_use]
    pub fn is_dispensable(&self, volume: VolumeId) -> bool {
        self.is_deleted(volume)
            && (self.with_clones(volume).iter())
                .all(|it| self.is_deleted(*it) && !self.is_held(*it))
    }

    /// Refuses a new replica of a clone on a node without its origin.
    pub(super) fn check_origin_is_on(
        &self,
        clone: &VolumeRecord,
        node: NodeId,
    ) -> Result<(), Refusal> {
        let origin = clone.origin.and_then(|it| self.volumes.get(&it.volume));
        let Some(origin) = origin.filter(|it| !it.replicas.contains(&node)) else {
            return Ok(());
        };
        Err(Refusal::Invalid(format!(
            "volume {0} is a clone of {1}, which has no replica on {2}: add that first, with domain-ctl add replica volume {1} --node {2}{3}",
            clone.name,
            origin.name,
            self.node_name(node),
            origin.undeletion_hint()
        )))
    }

    /// Refuses to take an origin from a node where a clone reads it.
    pub(super) fn check_no_clone_is_on(&self, id: VolumeId, node: NodeId) -> Result<(), Refusal> {
        let mut clones = self.clones_of(id).filter_map(|it| self.volumes.get(&it));
        let Some(clone) = clones.find(|it| it.replicas.contains(&node)) else {
            return Ok(());
        };
        Err(Refusal::Invalid(format!(
            "volume {0} has a clone, {1}, that reads its replica on {2}: remove the clone's first, with domain-ctl remove replica volume {1} --node {2}{3}",
            self.volume(id)?.name,
            clone.name,
            self.node_name(node),
            clone.undeletion_hint()
        )))
    }
}

impl VolumeRecord {
    /// What to add to advice that names this volume: a deleted one does not answer to its name.
    pub(super) fn undeletion_hint(&self) -> String {
        let hint = |_| {
            format!(
                " ({0} is deleted: domain-ctl undelete volume {0} brings it back for that)",
                self.name
            )
        };
        self.deletion.map(hint).unwrap_or_default()
    }
}
