//! Creating, expanding and deleting volumes, and changing what was chosen for them.

use super::{Outcome, check_name};
use crate::answer::{Answer, Refusal};
use crate::placement::Placement;
use crate::record::{
    Catalog, DomainRole, Durability, Handover, OnPeerLoss, VolumePolicy, VolumeRecord,
};
use isthmus_engine::{BLOCK_BYTES, DomainId, Epoch, NodeId, ReplicaId, VolumeId};
use std::collections::BTreeSet;

impl Catalog {
    pub(super) fn create_volume(
        &mut self,
        name: &str,
        bytes: u64,
        block_bytes: u32,
        policy: &VolumePolicy,
        placement: &Placement,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        check_name("volume", name)?;
        if self.volumes.named(name).is_some() {
            return Err(Refusal::VolumeExists(name.to_owned()));
        }
        self.check_volume(bytes, block_bytes, policy, None)?;
        let replicas = self.place_by(placement, bytes)?;
        let in_sync: BTreeSet<ReplicaId> = replicas
            .iter()
            .filter(|node| self.in_active_domain(**node))
            .filter_map(|node| self.replica_on(*node))
            // Nobody is to wait for a node that an operator has declared off.
            .filter(|replica| self.is_registered(*replica))
            .collect();
        if in_sync.is_empty() {
            return Err(Refusal::Invalid(
                "no data domain is active with a node that may serve: activate one, or start a node"
                    .to_owned(),
            ));
        }
        let volume = VolumeRecord {
            name: name.to_owned(),
            bytes,
            block_bytes,
            policy: policy.clone(),
            in_sync,
            replicas,
            disk_selector: placement.disk_selector.clone(),
            ..VolumeRecord::default()
        };
        let id = self.add_volume(volume, at_ms)?;
        let mut what = format!(
            "created volume {name} ({id}) of {}",
            self.size_in_words(bytes)
        );
        self.purge_excess(&mut what, Catalog::DELETED_MAX);
        Ok(Outcome::Audited(Answer::Volume(id), what))
    }

    /// Gives a volume that was never written its id and its first epoch. All in its set hold the same.
    pub(super) fn add_volume(
        &mut self,
        volume: VolumeRecord,
        at_ms: u64,
    ) -> Result<VolumeId, Refusal> {
        self.check_provisioning(volume.lasting_replicas(), volume.bytes)?;
        let id = VolumeId(self.next_volume);
        self.next_volume = (id.0.checked_add(1))
            .ok_or_else(|| Refusal::Invalid("all volume ids are used up".to_owned()))?;
        let volume = VolumeRecord {
            created_ms: at_ms,
            epoch: Epoch {
                generation: self.generation,
                number: 1,
            },
            opened: true,
            opened_set: volume.in_sync.clone(),
            complete: volume.in_sync.clone(),
            handover: Handover::Released,
            ..volume
        };
        self.volumes.insert(id, volume);
        self.note_protection(id, at_ms);
        Ok(id)
    }

    /// `origin` can't be erased to make room for the new volume.
    pub(super) fn check_volume(
        &self,
        bytes: u64,
        block_bytes: u32,
        policy: &VolumePolicy,
        origin: Option<VolumeId>,
    ) -> Result<(), Refusal> {
        check_bytes(bytes)?;
        if block_bytes != 512 && block_bytes != 4096 {
            return Err(Refusal::Invalid(format!(
                "a volume's block size is 512 or 4096 bytes, not {block_bytes}"
            )));
        }
        if let Some(preferred) = policy.preferred_domain {
            self.check_preferred(preferred)?;
        }
        if self.volumes.len() >= Catalog::VOLUMES_MAX
            && self.erasable().all(|(id, _)| Some(id) == origin)
        {
            return Err(Refusal::Invalid(format!(
                "a cluster has at most {} volumes",
                Catalog::VOLUMES_MAX
            )));
        }
        Ok(())
    }

    fn check_preferred(&self, preferred: DomainId) -> Result<(), Refusal> {
        let domain = self.domain(preferred)?;
        match domain.role {
            DomainRole::Data => Ok(()),
            DomainRole::Witness => Err(Refusal::Invalid(format!(
                "cluster domain {} holds no replicas: it can't be preferred",
                domain.name
            ))),
        }
    }

    pub(super) fn expand_volume(&mut self, id: VolumeId, bytes: u64) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        check_bytes(bytes)?;
        if bytes < volume.bytes {
            return Err(Refusal::WouldShrink {
                name: volume.name.clone(),
                bytes: volume.bytes,
                wanted: bytes,
            });
        }
        if bytes == volume.bytes {
            return Ok(Outcome::Unchanged(Answer::Done));
        }
        self.check_provisioning(volume.lasting_replicas(), bytes - volume.bytes)?;
        // Version 0.3 names the unit once.
        let (from, to) = (self.size_in_words(volume.bytes), self.size_in_words(bytes));
        let from = from.trim_end_matches(" bytes");
        let what = format!("expanded volume {} from {from} to {to}", volume.name);
        self.volume_mut(id)?.bytes = bytes;
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn mend_volume(&mut self, id: VolumeId, from: NodeId) -> Result<Outcome, Refusal> {
        let (volume, node) = (self.volume(id)?, self.node_name(from));
        let name = &volume.name;
        let right = volume.in_sync.iter().find(|replica| replica.node == from);
        let Some(right) = right.copied().filter(|_| !self.is_unproven(id)) else {
            return Err(Refusal::Invalid(format!(
                "{node} holds no in-sync replica of volume {name}, so nothing can be mended from it: see domain-ctl describe volume {name}"
            )));
        };
        let what = format!(
            "named the replica on {node} as right where the replicas of volume {name} differ"
        );
        self.volume_mut(id)?.ruling = Some((right, self.revision));
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn change_policy(
        &mut self,
        id: VolumeId,
        on_peer_loss: Option<OnPeerLoss>,
        durability: Option<Durability>,
        preferred_domain: Option<Option<DomainId>>,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        let before = volume.policy.clone();
        let after = VolumePolicy {
            on_peer_loss: on_peer_loss.unwrap_or(before.on_peer_loss),
            durability: durability.unwrap_or(before.durability),
            preferred_domain: preferred_domain.unwrap_or(before.preferred_domain),
        };
        if let Some(preferred) = after.preferred_domain {
            self.check_preferred(preferred)?;
        }
        if before.durability == Durability::Flush && after.durability != before.durability {
            return Err(Refusal::StaysFlush(volume.name.clone()));
        }
        if before == after {
            return Ok(Outcome::Unchanged(Answer::Done));
        }
        let what = format!(
            "changed the policy of volume {} from {} to {}",
            volume.name,
            self.policy_words(&before),
            self.policy_words(&after)
        );
        self.volume_mut(id)?.policy = after;
        Ok(Outcome::Audited(Answer::Done, what))
    }

    fn policy_words(&self, policy: &VolumePolicy) -> String {
        let preferred = policy.preferred_domain.map(|domain| {
            let name = self.domains.get(&domain).map(|record| record.name.clone());
            name.unwrap_or_else(|| domain.to_string())
        });
        format!(
            "({}, {}, prefers {})",
            format!("{:?}", policy.on_peer_loss).to_lowercase(),
            format!("{:?}", policy.durability).to_lowercase(),
            preferred.as_deref().unwrap_or("no site")
        )
    }

    pub(super) fn delete_volume(
        &mut self,
        id: VolumeId,
        idle: Option<Epoch>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let mut what = format!(
            "deleted volume {} ({id})",
            self.check_unused(id, idle)?.name
        );
        if !self.is_deleted(id) {
            self.mark_deleted(id, at_ms, 0);
        }
        let erased = self.erase(id);
        match erased.split_first() {
            None if self.is_held(id) => what.push_str("; its data stays as long as holds need it"),
            None => what.push_str("; its data stays as long as clones need it"),
            Some((_, [])) => {}
            Some((_, origins)) => what.push_str(&format!(
                "; erased the deleted volumes {}",
                origins.join(", ")
            )),
        }
        self.purge_excess(&mut what, Catalog::DELETED_MAX);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// `idle`: the epoch whose primary says that it has no client.
    pub(super) fn check_unused(
        &self,
        id: VolumeId,
        idle: Option<Epoch>,
    ) -> Result<&VolumeRecord, Refusal> {
        let volume = self.volume(id)?;
        self.check_not_a_copy(id)?;
        self.check_unattached(volume, |_, _| true)?;
        // A restore admits no clients, and may never end.
        let is_idle = (volume.opened && idle == Some(volume.epoch)) || volume.restore.is_some();
        if volume.primary.is_some() && !is_idle {
            return Err(Refusal::InUse(volume.name.clone()));
        }
        self.check_unpublished(volume)?;
        Ok(volume)
    }

    /// Gives the volume a free name. Its snapshots remember the name that it had in them.
    pub(super) fn rename_volume(&mut self, id: VolumeId, name: &str) {
        let old = self.volume_names(&[id]).concat();
        if self.level >= crate::level::Level::FOURTH && old != name {
            for snapshot in Vec::from_iter(self.snapshots.of(id).map(|it| it.0)) {
                self.snapshots.edit(snapshot, |it| {
                    if it.original_names.entry(id).or_insert(old.clone()) == name {
                        it.original_names.remove(&id);
                    }
                });
            }
        }
        self.volumes.edit(id, |it| name.clone_into(&mut it.name));
    }

    pub(super) fn check_unpublished(&self, volume: &VolumeRecord) -> Result<(), Refusal> {
        match volume.published {
            None => Ok(()),
            Some(published) => Err(Refusal::Published {
                volume: volume.name.clone(),
                node: self.node_name(published.node),
            }),
        }
    }
}

pub(super) fn check_bytes(bytes: u64) -> Result<(), Refusal> {
    if bytes == 0 || !bytes.is_multiple_of(BLOCK_BYTES) || bytes > Catalog::VOLUME_BYTES_MAX {
        return Err(Refusal::Invalid(format!(
            "a volume's size is a multiple of {BLOCK_BYTES} bytes, more than 0 and at most {}; {bytes} is not",
            Catalog::VOLUME_BYTES_MAX
        )));
    }
    Ok(())
}
