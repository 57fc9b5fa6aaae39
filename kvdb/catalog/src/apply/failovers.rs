//! Reports of failovers: what a deactivation of a data domain meant for each volume, kept with the decision itself.

use super::Outcome;
use crate::answer::Refusal;
use crate::level::Level;
use crate::record::{
    Catalog, DomainState, FailoverReport, FailoverVolume, UpdateAction, UpdateStatus, VolumeRecord,
};
use isthmus_engine::{DomainId, Epoch, NodeId, ReplicaId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

/// What a volume was before a deactivation.
pub(super) struct Before {
    epoch: Epoch,
    primary: Option<NodeId>,
    in_sync: BTreeSet<NodeId>,
    unprotected_since_ms: Option<u64>,
}

impl Before {
    pub(super) fn of(volume: &VolumeRecord) -> Before {
        Before {
            epoch: volume.epoch,
            primary: volume.primary.map(|primary| primary.node),
            in_sync: nodes(&volume.opened_set),
            unprotected_since_ms: volume.unprotected_since_ms,
        }
    }
}

fn nodes(replicas: &BTreeSet<ReplicaId>) -> BTreeSet<NodeId> {
    replicas.iter().map(|replica| replica.node).collect()
}

impl Catalog {
    /// Whether the domain is inactive by a deactivation of the policy's, and not an operator's: only then does the policy take it back.
    #[must_use]
    pub fn is_failed_over_by_policy(&self, domain: DomainId) -> bool {
        let record = self.domains.get(&domain);
        let is_inactive = record.is_some_and(|record| record.state == DomainState::Inactive);
        let last = self.updates.iter().rfind(|update| update.domain == domain);
        // This decides how a command is applied, and earlier levels forget the failover after a failed activation.
        let is_remembered = self.level >= Level::THIRD
            || last.is_some_and(|update| update.status == UpdateStatus::Successful);
        is_inactive && is_remembered && self.awaits_activation_by_policy(domain)
    }

    /// Whether the domain can be activated, and its last deactivation was the policy's. Updates that timed out do not change that:
    /// neither the proof of the fence nor later activations.
    #[must_use]
    pub fn awaits_activation_by_policy(&self, domain: DomainId) -> bool {
        let record = self.domains.get(&domain);
        let is_inactive = record.is_some_and(|record| record.state == DomainState::Inactive);
        let deactivation = (self.updates.iter())
            .rfind(|update| update.domain == domain && update.action == UpdateAction::Deactivate);
        (is_inactive || self.deactivation_failed(domain))
            && deactivation.is_some_and(|update| {
                let mut reports = self.failovers.iter();
                reports.any(|report| report.automatic && report.name == update.name)
            })
    }

    /// Notes what the deactivation of `domain` under this name has changed.
    pub(super) fn report_failover(
        &mut self,
        name: &str,
        domain: DomainId,
        automatic: bool,
        at_ms: u64,
        before: &BTreeMap<VolumeId, Before>,
        lost: &[VolumeId],
    ) {
        let in_domain = |node: &NodeId| {
            self.nodes
                .get(node)
                .is_some_and(|record| record.domain == domain)
        };
        let mut volumes: Vec<FailoverVolume> = before
            .iter()
            .filter_map(|(id, before)| {
                let volume = self.volumes.get(id)?;
                Some(FailoverVolume {
                    volume: *id,
                    name: volume.name.clone(),
                    moved: before.primary.as_ref().is_some_and(in_domain),
                    lost: lost.binary_search(id).is_ok(),
                    epoch: before.epoch,
                    in_sync_before: before.in_sync.clone(),
                    in_sync_after: nodes(&volume.opened_set),
                    unprotected_since_ms: before.unprotected_since_ms,
                    committed_seq: None,
                })
            })
            .collect();
        volumes.sort_by_key(|volume| {
            let badness = (
                volume.lost,
                volume.unprotected_since_ms.is_some(),
                volume.moved,
            );
            (std::cmp::Reverse(badness), volume.volume)
        });
        volumes.truncate(Catalog::FAILOVER_VOLUMES_MAX);
        let others = before.len() - volumes.len();
        self.failovers.push_back(FailoverReport {
            name: name.to_owned(),
            domain,
            automatic,
            at_ms,
            others: u32::try_from(others).unwrap_or(u32::MAX),
            volumes,
            doubted: None,
        });
        while self.failovers.len() > Catalog::FAILOVERS_MAX {
            self.failovers.pop_front();
        }
        self.note_doubt(name);
    }

    /// Notes on whose disks the failover rests without proof: voters that went on by what they hold, and members that went back.
    fn note_doubt(&mut self, name: &str) {
        if self.level == Level::FIRST {
            return;
        }
        let stranded = self
            .volumes
            .live()
            .map(|(_, it)| it)
            .filter(|it| it.stranded.is_some());
        let mut disks: BTreeSet<NodeId> = stranded.flat_map(|it| nodes(&it.opened_set)).collect();
        let unconfirmed = (self.nodes.iter()).filter(|(_, it)| !it.went_on_without.is_empty());
        disks.extend(unconfirmed.map(|(id, _)| *id));
        // It is stored by the name, which an old report may share.
        for report in self.failovers.iter_mut().filter(|it| it.name == name) {
            report.doubted = Some(disks.clone());
        }
    }

    pub(super) fn note_failover(
        &mut self,
        name: &str,
        positions: &[(VolumeId, u64)],
    ) -> Result<Outcome, Refusal> {
        let report = self
            .failovers
            .iter_mut()
            .rev()
            .find(|report| report.name == name);
        let Some(report) = report else {
            return Err(Refusal::Invalid(format!("there is no report of {name}")));
        };
        let positions: BTreeMap<VolumeId, u64> = positions.iter().copied().collect();
        let mut is_new = false;
        for volume in &mut report.volumes {
            if let Some(seq) = positions.get(&volume.volume)
                && volume.committed_seq.is_none_or(|known| known < *seq)
            {
                volume.committed_seq = Some(*seq);
                is_new = true;
            }
        }
        Ok(Outcome::done(is_new))
    }
}
