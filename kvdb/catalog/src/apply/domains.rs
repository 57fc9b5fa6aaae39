//! Activating and deactivating a domain: the recorded steps of the one switch that gates failover.
//!
//! ```text
//!            Deactivate               Deactivated
//!   Active ────────────▶ Deactivating ──────────▶ Inactive ◀─────┐
//!     ▲                   │  (failed)               │            │ UpdateFailed
//!     │ Activated         └──────▶ Activate ◀───────┘            │
//!     └────────────────────────── Activating ────────────────────┘
//! ```
//! An activation that fails goes back to `Deactivating` where that is what it came from: nothing is proven by it.

use super::failovers::Before;
use super::{Outcome, check_name, cut};
use crate::answer::{Answer, Refusal};
use crate::command::{Newest, UpdateEnd};
use crate::level::Level;
use crate::plan::DeactivationPlan;
use crate::record::{
    Catalog, DomainRecord, DomainRole, DomainState, DomainUpdate, Loss, LossCause, UpdateAction,
    UpdateStatus, VolumeRecord,
};
use isthmus_engine::{DomainId, Epoch, NodeId, ReplicaId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::{BTreeMap, BTreeSet};

impl DomainRecord {
    /// That the domain's state forbids what was asked.
    pub(crate) fn refusal(&self) -> Refusal {
        let state = match self.state {
            DomainState::Active => "active already",
            DomainState::Deactivating => {
                "being deactivated: wait until that is done, or has failed"
            }
            DomainState::Inactive => "inactive",
            DomainState::Activating => "being activated: wait until that is done, or has failed",
        };
        Refusal::DomainState {
            name: self.name.clone(),
            state: state.to_owned(),
        }
    }
}

/// Nothing is known of any volume.
static NONE_KNOWN: Newest = Newest::new();

/// Who deactivates a domain.
#[derive(Clone, Copy)]
pub(super) enum Manner<'a> {
    /// An operator, who may have given the update a name.
    Operator { name: Option<&'a str> },
    /// The failover policy.
    Policy,
}

impl Catalog {
    pub(super) fn deactivate(
        &mut self,
        id: DomainId,
        answering: &BTreeSet<NodeId>,
        loss: Option<&Newest>,
        manner: Manner<'_>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let (update_name, automatic) = match manner {
            Manner::Operator { name } => (name, false),
            Manner::Policy => (None, true),
        };
        self.check_update_name(update_name)?;
        if !automatic && self.is_failed_over_by_policy(id) {
            return self.take_over_from_policy(id, update_name, at_ms);
        }
        let by_mistake = automatic && Mutation::FailOverWithLoss.is_on();
        let loss = loss.or(by_mistake.then_some(&NONE_KNOWN));
        let plan = self.plan_deactivation(id, answering, |_, _| true)?;
        if !plan.lost.is_empty() && loss.is_none() {
            return Err(self.would_lose(id, &plan)?);
        }
        if let Some(refusal) = plan.stops_kvdb {
            return Err(refusal);
        }
        let domain = self.domain(id)?;
        let name = domain.name.clone();
        let mut what = format!("deactivates cluster domain {name}");
        if automatic {
            what.push_str(" by the failover policy");
        }
        let is_data = domain.role == DomainRole::Data;
        let before: BTreeMap<VolumeId, Before> = match is_data {
            true => (self.volumes.iter())
                .filter(|(id, _)| !self.is_dispensable(**id))
                .map(|(id, volume)| (*id, Before::of(volume)))
                .collect(),
            false => BTreeMap::new(),
        };
        if is_data {
            let waits = |volume: &VolumeId| {
                let record = self.volumes.get(volume);
                let newest = loss.and_then(|newest| newest.get(volume));
                record
                    .is_some_and(|record| self.successors(record, answering, id, newest).is_empty())
            };
            let (waiting, given_up): (Vec<VolumeId>, Vec<VolumeId>) =
                plan.lost.iter().partition(|volume| waits(volume));
            let mut epochs: BTreeMap<VolumeId, Epoch> = BTreeMap::new();
            for (volume_id, volume) in &self.volumes {
                epochs.insert(*volume_id, self.epoch_after(volume.epoch)?);
            }
            self.purge_for(&mut what, plan.erased.iter().copied());
            for (volume_id, epoch) in epochs {
                self.deactivate_in_volume(
                    volume_id,
                    epoch,
                    id,
                    answering,
                    loss.filter(|_| plan.lost.binary_search(&volume_id).is_ok()),
                    at_ms,
                );
            }
            if !given_up.is_empty() {
                what.push_str(", accepting the loss of what no answering replica holds of: ");
                what.push_str(&self.volume_names(&given_up).join(", "));
            }
            if !waiting.is_empty() {
                what.push_str("; until a replica of their sets answers, these wait: ");
                what.push_str(&self.volume_names(&waiting).join(", "));
            }
        }
        self.enter(id, DomainState::Deactivating, at_ms);
        let update = self.note_update(id, update_name, UpdateAction::Deactivate, at_ms);
        if is_data {
            self.report_failover(&update, id, automatic, at_ms, &before, &plan.lost);
        }
        Ok(Outcome::Audited(Answer::Update(update), what))
    }

    /// The domain is inactive by the failover policy, which would activate it again. From now on it is by an operator's word, which it waits for.
    fn take_over_from_policy(
        &mut self,
        id: DomainId,
        update_name: Option<&str>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let what = format!(
            "cluster domain {} stays inactive until an operator activates it",
            self.domain(id)?.name
        );
        let update = self.note_update(id, update_name, UpdateAction::Deactivate, at_ms);
        let detail = "it was inactive by the failover policy";
        self.end_update(id, UpdateStatus::Successful, detail);
        Ok(Outcome::Audited(Answer::Update(update), what))
    }

    fn deactivate_in_volume(
        &mut self,
        volume_id: VolumeId,
        epoch: Epoch,
        id: DomainId,
        answering: &BTreeSet<NodeId>,
        loss: Option<&Newest>,
        at_ms: u64,
    ) {
        let nodes: BTreeSet<NodeId> = self
            .nodes
            .iter()
            .filter(|(_, node)| node.domain == id)
            .map(|(id, _)| *id)
            .collect();
        let leaves = |replica: ReplicaId| nodes.contains(&replica.node);
        let Some(volume) = self.volumes.get(&volume_id) else {
            return;
        };
        let survivors = match loss {
            Some(newest) => self.successors(volume, answering, id, newest.get(&volume_id)),
            None => BTreeSet::new(),
        };
        let Some(volume) = self.volumes.get_mut(&volume_id) else {
            return;
        };
        volume.epoch = epoch;
        volume
            .suspended_for
            .take_if(|it| nodes.contains(it) || !survivors.is_empty());
        if survivors.is_empty() {
            if volume.primary.is_some_and(leaves) {
                volume.end_taken();
            }
            volume.remove(leaves);
            let is_stranded = volume.in_sync.iter().copied().all(leaves);
            self.follow_rebooted(volume_id);
            if is_stranded {
                self.abandon_copy(volume_id);
            }
        } else {
            // By the operator's word: these replicas count from now on, whatever the old set held beyond them. Its primary has to be fenced
            // before one of these serves.
            volume.end_taken();
            if self.level >= Level::THIRD {
                let unprotected_since_ms = volume.unprotected_since_ms;
                volume.loss = Some(Loss {
                    at_ms,
                    cause: LossCause::Accepted {
                        unprotected_since_ms,
                    },
                    survivors: survivors.iter().map(|replica| replica.node).collect(),
                });
            }
            volume.mark_unfinished_copies();
            volume.complete.extend(&survivors);
            volume.in_sync = survivors.clone();
            volume.opened_set = survivors;
            volume.opened = true;
            volume.drop_mark();
            volume.rebooted.clear();
            volume.log_ends.clear();
            self.end_devices(volume_id, at_ms);
            self.follow_rewind(volume_id, at_ms);
        }
        self.note_protection(volume_id, at_ms);
    }

    /// The set after an accepted loss: the newest of the survivors, or all where that is not known. Where there is none, a replica that was being
    /// copied over, if it is named: it has said that it kept an older copy. From level 4, nobody if a node of the lost domain is named.
    fn successors(
        &self,
        volume: &VolumeRecord,
        answering: &BTreeSet<NodeId>,
        lost: DomainId,
        newest: Option<&NodeId>,
    ) -> BTreeSet<ReplicaId> {
        if self.level >= Level::FOURTH
            && newest.is_some_and(|it| self.domain_of(*it) == Some(lost))
            && !Mutation::AcceptLossOntoNothing.is_on()
        {
            return BTreeSet::new();
        }
        let survivors = self.survivors(volume, answering, lost);
        let candidates = match survivors.is_empty() {
            true => self.half_copied(volume, answering, lost),
            false => survivors.clone(),
        };
        let named = candidates.into_iter().find(|it| Some(&it.node) == newest);
        named.map_or(survivors, |named| [named].into())
    }

    /// The replicas that could be survivors, but that a resync has begun to change. None at the first level, where they keep nothing.
    pub(crate) fn half_copied(
        &self,
        volume: &VolumeRecord,
        answering: &BTreeSet<NodeId>,
        lost: DomainId,
    ) -> BTreeSet<ReplicaId> {
        let mut replicas = self.able_to_follow(volume, answering, lost);
        replicas.retain(|replica| !volume.complete.contains(replica) && self.level > Level::FIRST);
        replicas
    }

    /// The replicas that count from now on where the operator accepts the loss of what a volume's set holds beyond them.
    #[must_use]
    pub fn survivors(
        &self,
        volume: &VolumeRecord,
        answering: &BTreeSet<NodeId>,
        lost: DomainId,
    ) -> BTreeSet<ReplicaId> {
        let mut survivors = self.able_to_follow(volume, answering, lost);
        survivors.retain(|replica| volume.complete.contains(replica));
        survivors
    }

    /// The replicas that answer, and can know when the rights of the set's primary are over.
    ///
    /// The set's primary may not have heard of its last changes, and go on with who has left it since. Where it may so have members in
    /// several domains, it needs no grant of kvdb's, and time alone ends nothing: only who has promised to it can know that its rights are
    /// over. Where none of these answers, the volume waits for one.
    fn able_to_follow(
        &self,
        volume: &VolumeRecord,
        answering: &BTreeSet<NodeId>,
        lost: DomainId,
    ) -> BTreeSet<ReplicaId> {
        let mut survivors = self.serving_replicas(volume, answering, lost);
        let silent = volume.complete.iter().filter(|replica| {
            !answering.contains(&replica.node) && self.domain_of(replica.node) != Some(lost)
        });
        let may_serve: BTreeSet<ReplicaId> =
            volume.granted_set.iter().chain(silent).copied().collect();
        if self.spans_domains(&may_serve) {
            survivors.retain(|replica| volume.granted_set.contains(replica));
        }
        survivors
    }

    /// The refusal of a deactivation that would lose writes.
    ///
    /// # Errors
    /// An unknown domain.
    pub fn would_lose(&self, id: DomainId, plan: &DeactivationPlan) -> Result<Refusal, Refusal> {
        let mut volumes = self.volume_names(&plan.lost);
        let others = volumes.len().saturating_sub(Refusal::VOLUMES_MAX);
        volumes.truncate(Refusal::VOLUMES_MAX);
        if others > 0 {
            volumes.push(format!("and {others} more"));
        }
        Ok(Refusal::WouldLose {
            domain: self.domain(id)?.name.clone(),
            volumes,
        })
    }

    pub(super) fn volume_names(&self, volumes: &[VolumeId]) -> Vec<String> {
        volumes
            .iter()
            .filter_map(|id| Some(self.volumes.get(id)?.name.clone()))
            .collect()
    }

    pub(super) fn deactivated(
        &mut self,
        id: DomainId,
        proof: &str,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let domain = self.domain(id)?;
        match domain.state {
            DomainState::Deactivating => {}
            DomainState::Inactive => return Ok(Outcome::Unchanged(Answer::Done)),
            DomainState::Active | DomainState::Activating => return Err(domain.refusal()),
        }
        let what = format!("cluster domain {} is inactive: {proof}", domain.name);
        self.enter(id, DomainState::Inactive, at_ms);
        self.end_update(id, UpdateStatus::Successful, proof);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn activate(
        &mut self,
        id: DomainId,
        update_name: Option<&str>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        self.check_update_name(update_name)?;
        let domain = self.domain(id)?;
        if domain.state != DomainState::Inactive && !self.deactivation_failed(id) {
            return Err(domain.refusal());
        }
        let what = format!("activates cluster domain {}", domain.name);
        self.enter(id, DomainState::Activating, at_ms);
        let update = self.note_update(id, update_name, UpdateAction::Activate, at_ms);
        Ok(Outcome::Audited(Answer::Update(update), what))
    }

    pub(super) fn activated(&mut self, id: DomainId, at_ms: u64) -> Result<Outcome, Refusal> {
        let domain = self.domain(id)?;
        match domain.state {
            DomainState::Activating => {}
            DomainState::Active => return Ok(Outcome::Unchanged(Answer::Done)),
            DomainState::Deactivating | DomainState::Inactive => return Err(domain.refusal()),
        }
        let what = format!("cluster domain {} is active", domain.name);
        self.enter(id, DomainState::Active, at_ms);
        self.end_update(id, UpdateStatus::Successful, "its nodes have caught up");
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn update_failed(
        &mut self,
        id: DomainId,
        reason: &str,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let domain = self.domain(id)?;
        let state = match domain.state {
            DomainState::Deactivating if self.deactivation_failed(id) => {
                return Ok(Outcome::Unchanged(Answer::Done));
            }
            DomainState::Deactivating => DomainState::Deactivating,
            DomainState::Activating if !self.was_fenced(id) => DomainState::Deactivating,
            DomainState::Activating => DomainState::Inactive,
            DomainState::Active | DomainState::Inactive => return Err(domain.refusal()),
        };
        let what = format!(
            "the update of cluster domain {} failed: {reason}",
            domain.name
        );
        self.enter(id, state, at_ms);
        self.end_update(id, UpdateStatus::Failed(cut(reason)), reason);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// Ends the update of that name, if it is under way.
    pub(super) fn end_named_update(
        &mut self,
        name: &str,
        end: &UpdateEnd,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let is_meant = |update: &&DomainUpdate| {
            update.name == name
                && matches!(
                    update.status,
                    UpdateStatus::Pending | UpdateStatus::InProgress
                )
        };
        let Some(domain) = self.updates.iter().find(is_meant).map(|it| it.domain) else {
            return Ok(Outcome::Unchanged(Answer::Done));
        };
        match end {
            UpdateEnd::Deactivated { proof } => self.deactivated(domain, proof, at_ms),
            UpdateEnd::Activated => self.activated(domain, at_ms),
            UpdateEnd::Failed { reason } => self.update_failed(domain, reason, at_ms),
        }
    }

    /// Whether the domain's last deactivation has proven that none of its nodes served any more. (One that is not known any more has: it is long
    /// ago.)
    pub(super) fn was_fenced(&self, id: DomainId) -> bool {
        let mut updates = self.updates.iter().rev();
        let last =
            updates.find(|update| update.domain == id && update.action == UpdateAction::Deactivate);
        last.is_none_or(|update| update.status == UpdateStatus::Successful)
    }

    /// Whether the domain is left `Deactivating` by an update that failed.
    pub(crate) fn deactivation_failed(&self, id: DomainId) -> bool {
        let is_deactivating = self
            .domains
            .get(&id)
            .is_some_and(|domain| domain.state == DomainState::Deactivating);
        let last = self.updates.iter().rev().find(|update| update.domain == id);
        is_deactivating
            && last.is_none_or(|update| matches!(update.status, UpdateStatus::Failed(_)))
    }

    /// Refuses a name for an update that is no name, or that another update has.
    fn check_update_name(&self, name: Option<&str>) -> Result<(), Refusal> {
        let Some(name) = name else { return Ok(()) };
        check_name("clusterdomainupdate", name)?;
        match self.updates.iter().any(|update| update.name == name) {
            false => Ok(()),
            true => Err(Refusal::Invalid(format!(
                "clusterdomainupdate {name} exists already: choose another name, or none"
            ))),
        }
    }

    fn note_update(
        &mut self,
        id: DomainId,
        name: Option<&str>,
        action: UpdateAction,
        at_ms: u64,
    ) -> String {
        let verb = match action {
            UpdateAction::Activate => "activate",
            UpdateAction::Deactivate => "deactivate",
        };
        let domain = self
            .domains
            .get(&id)
            .map(|domain| domain.name.clone())
            .unwrap_or_default();
        // The revision that this change makes is unique, so the name is, too.
        let made = || format!("{domain}-{verb}-{}", self.revision + 1);
        let name = name.map_or_else(made, str::to_owned);
        self.updates.push_back(DomainUpdate {
            name: name.clone(),
            domain: id,
            action,
            status: UpdateStatus::InProgress,
            created_ms: at_ms,
            detail: String::new(),
        });
        while self.updates.len() > Catalog::UPDATES_MAX {
            self.updates.pop_front();
        }
        name
    }

    fn end_update(&mut self, id: DomainId, status: UpdateStatus, detail: &str) {
        if let Some(update) = self
            .updates
            .iter_mut()
            .rev()
            .find(|update| update.domain == id)
        {
            update.status = status;
            update.detail = cut(detail);
        }
    }

    fn enter(&mut self, id: DomainId, state: DomainState, at_ms: u64) {
        if let Some(domain) = self.domains.get_mut(&id) {
            domain.state = state;
            domain.since_ms = at_ms;
        }
    }
}
