//! Two writers make two histories, and one of them has to be given up. So both ends serve only after an operator has said that the other is
//! lost, and only until the old source hears of it. A relocation is planned: the new source must open exactly the volumes that the old one
//! has closed.

use super::{Commit, Rule, Sight};
use crate::regions::world::{ENDS, PROTECTION, World};
use isthmus_catalog::{Catalog, Level, Membership, OnPeerLoss, ProtectionRecord, Role};
use isthmus_engine::VolumeId;
use std::collections::BTreeMap;

impl World {
    pub(super) fn check_roles(&mut self, commit: Commit<'_>) {
        // No node can tell a rollback of all from a power loss. Its effect on a role, also a deleted one, is that of a failover.
        let [old, new] = [commit.before, commit.after].map(|it| {
            it.protection(PROTECTION)
                .ok()
                .map(|it| (it.id, &it.standing))
        });
        self.checkers.may_both_serve |= commit.is_forced()
            && commit.before.lineage == commit.after.lineage
            && new.is_some()
            && old != new;
        let Some([before, after]) = commit.protections() else {
            return;
        };
        let (name, heard) = (ENDS[commit.end], after.peer_state());
        let theirs = self
            .protection(1 - commit.end)
            .filter(|it| it.id == after.id);
        if after.serves()
            && theirs.is_some_and(ProtectionRecord::serves)
            && !self.checkers.may_both_serve
        {
            self.violate(
                Rule::OneWriter,
                format!("{name} serves beside its peer, without a failover"),
            );
        }
        let has_successor = (heard.zip(after.standing.direction.0.last()))
            .is_some_and(|((it, _), turn)| !it.standing.direction.after(*turn).is_empty());
        if after.serves() && has_successor {
            self.violate(
                Rule::OneWriter,
                format!("{name} serves, but has heard of its successor"),
            );
        }
        if before.standing.role != Role::Receiver
            || !after.standing.role.sends()
            || commit.is_forced()
            || (self.checkers.may_both_serve && commit.failed_over_to().is_some())
        {
            return;
        }
        match heard.map(|it| it.0.standing.role) {
            Some(Role::HandedOver { .. }) => self.check_relocation(commit, after),
            role => self.violate(
                Rule::OneWriter,
                format!("{name} takes the role from a peer that is {role:?}"),
            ),
        }
    }

    fn check_relocation(&mut self, Commit { end, after, .. }: Commit<'_>, ours: &ProtectionRecord) {
        let other = self.catalog(1 - end).clone();
        let theirs = other.far.protections.get(PROTECTION);
        let Some(theirs) = theirs.filter(|it| matches!(it.standing.role, Role::HandedOver { .. }))
        else {
            return;
        };
        let opened = group(after, ours);
        for (name, original) in group(&other, theirs) {
            let Some(&copy) = opened.get(name) else {
                self.violate(
                    Rule::RelocationContent,
                    format!("{} has taken over without {name}", ENDS[end]),
                );
                continue;
            };
            let promise = (Rule::RelocationContent, Sight::Relocation);
            self.checkers
                .expectations
                .carry_over((1 - end, original), (end, copy), promise);
            let [found, wanted] =
                [&after.volumes[&copy], &other.volumes[&original]].map(|it| it.policy.on_peer_loss);
            if found != wanted
                && !self.began_as_released(end)
                && self.policy_before_old_relocation(1 - end, original) != Some(found)
            {
                let what = format!(
                    "{}: {name} has the policy {found:?} instead of {wanted:?}",
                    ENDS[end]
                );
                self.violate(Rule::RelocationPolicy, what);
            }
        }
    }

    /// The volume's policy when its source began to relocate, if that was below level 4. There, a later change makes no point due.
    fn policy_before_old_relocation(&self, source: usize, id: VolumeId) -> Option<OnPeerLoss> {
        let is_source = |it: &Catalog| {
            it.protection(PROTECTION)
                .is_ok_and(|it| it.standing.role == Role::Source)
        };
        let commits = self.ends[source].cluster.commits();
        let before = commits.iter().rfind(|it| is_source(it))?;
        let volume = before.volumes.get(&id)?;
        (before.level < Level::FOURTH).then_some(volume.policy.on_peer_loss)
    }
}

/// The protection's current volumes, by name.
fn group<'a>(catalog: &'a Catalog, record: &ProtectionRecord) -> BTreeMap<&'a str, VolumeId> {
    let named = |id| Some((catalog.volumes.get(&id)?.name.as_str(), id));
    record
        .volumes(Membership::Current)
        .filter_map(named)
        .collect()
}
