//! A copy gets the identity (I21) and the settings of its original, with each point.

use crate::answer::Refusal;
use crate::apply::Outcome;
use crate::command::Cause;
use crate::level::Level;
use crate::record::{
    Arrival, Catalog, CopySettings, Intake, IntakePlan, Membership, Role, VolumeIdentity,
    VolumeRecord,
};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeMap;

impl Catalog {
    /// The volume's identity in every cluster.
    #[must_use]
    pub fn identity(&self, id: VolumeId) -> Option<VolumeIdentity> {
        let volume = self.volumes.get(&id)?;
        Some(volume.identity.unwrap_or(VolumeIdentity {
            cluster_id: self.cluster_id,
            volume_id: id.0,
            created_ms: volume.created_ms,
        }))
    }

    pub(super) fn begin_arrival(
        &mut self,
        name: &str,
        plan: &IntakePlan,
        arrival: &Arrival,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        arrival
            .volumes
            .values()
            .try_for_each(|it| Catalog::check_labels(&it.1.labels))?;
        let outcome = self.begin_transfer(name, plan, &BTreeMap::new(), cause)?;
        if !matches!(outcome, Outcome::Unchanged(_)) {
            self.edit_protection(name, |it| it.details.arrival = Some(arrival.clone()));
        }
        Ok(outcome)
    }

    /// The transfer has succeeded, with this snapshot as its point.
    pub(super) fn finish_arrival(
        &mut self,
        name: &str,
        intake: &Intake,
        snapshot: SnapshotId,
        mut arrival: Arrival,
    ) {
        if !Mutation::DateCopiesAsNew.is_on() {
            self.snapshots.edit(snapshot, |it| {
                it.created_ms = it.created_ms.min(arrival.cut_ms)
            });
        }
        self.snapshots
            .edit(snapshot, |it| it.original_ms = arrival.original_ms);
        self.note_earliest_cut(name, arrival.cut_ms);
        for (&id, part) in &intake.volumes {
            let Some((identity, settings)) = arrival.volumes.remove(&part.name_in_source) else {
                continue;
            };
            self.volumes
                .edit(id, |it| it.identity = identity.or(it.identity));
            let mut earlier = None;
            self.edit_protection(name, |it| {
                earlier = it.details.source_settings.insert(id, settings.clone())
            });
            self.follow_settings(id, earlier, settings);
        }
        self.give_names_back(name);
    }

    /// Runs a change of the volume's labels, policy or I/O limits. During a relocation, it needs another point to reach the peer.
    pub(in crate::apply) fn change_settings(
        &mut self,
        id: VolumeId,
        change: impl FnOnce(&mut Catalog) -> Result<Outcome, Refusal>,
    ) -> Result<Outcome, Refusal> {
        let protection = self.protection_of(id).filter(|(_, it)| {
            self.level >= Level::FOURTH && it.members[&id] == Membership::Current
        });
        match protection.map(|(name, it)| (name.to_owned(), it.standing.role)) {
            Some((name, Role::HandedOver { .. })) => Err(Refusal::Conflict(format!(
                "volume {} has been handed over to the peer, which would not get this change: make it there; see domain-ctl describe protection {name}",
                self.volume(id)?.name
            ))),
            Some((name, Role::Relocating { .. })) => {
                let outcome = change(self)?;
                if !matches!(outcome, Outcome::Unchanged(_)) {
                    self.edit_protection(&name, |it| {
                        it.wanted_number = it.last_number.saturating_add(1)
                    });
                }
                Ok(outcome)
            }
            Some(_) | None => change(self),
        }
    }

    /// This end becomes the receiver. The source's settings replace the present ones, but not those that are changed here from now on.
    pub(super) fn remember_settings(&mut self, name: &str) {
        let Some(record) = self.far.protections.get_mut(name) else {
            return;
        };
        for id in record.members.keys() {
            if let Some(volume) = self.volumes.get(id) {
                record
                    .details
                    .source_settings
                    .entry(*id)
                    .or_insert_with(|| settings_of(volume));
            }
        }
    }

    /// Applies the source's changes since `earlier`. Without that, the copy gets all of the source's settings.
    fn follow_settings(&mut self, id: VolumeId, earlier: Option<CopySettings>, new: CopySettings) {
        let Some(volume) = self.volumes.get(&id) else {
            return;
        };
        let old = earlier.unwrap_or_else(|| settings_of(volume));
        let mut labels = volume.labels.clone();
        labels.retain(|key, _| new.labels.contains_key(key) || !old.labels.contains_key(key));
        labels.extend(
            new.labels
                .clone()
                .into_iter()
                .filter(|(key, value)| old.labels.get(key) != Some(value)),
        );
        if Catalog::check_labels(&labels).is_err() {
            labels = new.labels;
        }
        self.volumes.edit(id, |it| {
            it.labels = labels;
            it.io_limits = changed(old.io_limits, new.io_limits)
                .flatten()
                .unwrap_or(it.io_limits);
        });
        if Mutation::KeepOldPolicy.is_on() {
            return;
        }
        // One by one: a copy can't go back from `flush`, and a domain may be gone. Neither must stop the other changes, or the point.
        let (old, new) = (old.policy, new.policy);
        let _ = self.change_policy(id, changed(old.on_peer_loss, new.on_peer_loss), None, None);
        let _ = self.change_policy(id, None, changed(old.durability, new.durability), None);
        let _ = self.change_policy(
            id,
            None,
            None,
            changed(old.preferred_domain, new.preferred_domain),
        );
    }
}

fn changed<T: PartialEq>(old: T, new: T) -> Option<T> {
    (old != new).then_some(new)
}

fn settings_of(volume: &VolumeRecord) -> CopySettings {
    // The source can't name a domain that only this cluster has.
    let mut policy = volume.policy.clone();
    policy.preferred_domain = None;
    CopySettings {
        labels: volume.labels.clone(),
        policy,
        io_limits: Some(volume.io_limits),
    }
}
