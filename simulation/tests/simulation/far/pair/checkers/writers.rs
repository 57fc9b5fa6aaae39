//! Two writers make two histories, and one of them has to be given up. So both ends serve only after an operator has said that the other is
//! lost, and only until the old source hears of it. A relocation is planned: the new source must open exactly what the old one has closed.

use super::super::cluster::{Cluster, Content};
use super::super::{PROTECTION, Situation};
use super::{Commit, Rule, Verdict, require};
use isthmus_catalog::{PeerCommand, ProtectionCommand, Relation, Role};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct Writers {
    /// Whether an operator has failed over, or confirmed a role.
    is_overruled: bool,
    /// The volumes that each relocation has closed, by its turn.
    handed_over: BTreeMap<u64, BTreeMap<String, Content>>,
}

impl Writers {
    pub fn check(&mut self, commit: &Commit<'_>, reached: &mut BTreeSet<Situation>) -> Verdict {
        let command = commit.protection_command();
        self.is_overruled |= matches!(
            command,
            Some(ProtectionCommand::FailOver { .. } | ProtectionCommand::Confirm)
        );
        reached.extend(
            matches!(command, Some(ProtectionCommand::Reverse)).then_some(Situation::Reversed),
        );
        self.check_relocation(commit, reached)?;
        let [Some(ours), Some(theirs)] = [
            commit.cluster().record(),
            commit.clusters[1 - commit.at].record(),
        ] else {
            return Ok(());
        };
        if ours.id == theirs.id && commit.clusters.iter().all(Cluster::serves) {
            reached.insert(Situation::TwoSources);
            require(self.is_overruled, Rule::OneWriter, || {
                "both ends serve".to_owned()
            })?;
        }
        let Some(PeerCommand::Heard(_, said)) = commit.peer_command() else {
            return Ok(());
        };
        let said = said
            .protections
            .get(PROTECTION)
            .filter(|it| it.id == ours.id);
        let is_replaced = said.is_some_and(|it| {
            ours.standing.direction.relation(&it.standing.direction) == Relation::Behind
        });
        require(!is_replaced || !ours.serves(), Rule::OneWriter, || {
            "a source serves though it has heard of its successor".to_owned()
        })
    }

    fn check_relocation(
        &mut self,
        commit: &Commit<'_>,
        reached: &mut BTreeSet<Situation>,
    ) -> Verdict {
        let Some([before, after]) = commit.records() else {
            return Ok(());
        };
        let turn = *after.standing.direction.0.last().unwrap();
        match (before.standing.role, after.standing.role) {
            (Role::Relocating { .. }, Role::HandedOver { .. }) => {
                _ = self.handed_over.insert(turn, commit.cluster().group())
            }
            // A forced catalog does not know what its volumes hold.
            (Role::Receiver, Role::Source | Role::Relocating { .. }) if !before.has_own_writes => {
                reached.insert(Situation::Relocated);
                let (closed, opened) = (self.handed_over.get(&turn), commit.cluster().group());
                let is_half_restored = after
                    .members
                    .keys()
                    .any(|id| commit.cluster().catalog.volumes[id].is_half_restored());
                let is_same = closed.is_some_and(|it| is_half_restored || *it == opened);
                return require(is_same, Rule::Relocation, || {
                    format!("the source has given up {closed:?}, and its peer opens {opened:?}")
                });
            }
            _ => {}
        }
        Ok(())
    }
}
