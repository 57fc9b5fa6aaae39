//! The operator, who deactivates and activates sites at any time, also the wrong one, also against what was asked just before.

use super::control::LOOK;
use super::node::id_of;
use super::{Event, Simulation};
use crate::scenario::{WITNESS, Wish};
use crate::schedule::{MICROSECOND, SECOND};
use isthmus_advice::domain_changes::{activation, deactivation};
use isthmus_advice::facts::Facts;
use isthmus_advice::rejection::Rejection;
use isthmus_api::DomainChange;
use isthmus_catalog::{
    Catalog, Command, DomainRole, DomainState, ReplicaCommand, VolumeCommand, VolumePolicy,
};
use isthmus_control::Detail;
use isthmus_control::places::removal;
use isthmus_engine::{BLOCK_BYTES, DomainId, NodeId, VolumeId};
use isthmus_simulated_disk::Random;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The operator's side of the cluster.
#[derive(Debug)]
pub(super) struct Operator {
    /// Faults are over: everything is to be active.
    pub heals: bool,
    /// The schedule that was asked for.
    pub schedule: Option<crate::scenario::SchedulePlan>,
    /// When the operator next repeats a request, once faults are over.
    pub asks_again_at: u64,
    /// The replicas whose removal was asked for by hand.
    pub removed: BTreeSet<(VolumeId, NodeId)>,
    /// The volumes whose next restore is cancelled when it begins to write.
    pub cancels_halfway: BTreeSet<VolumeId>,
    /// Chooses the node that is asked.
    random: Random,
}

impl Operator {
    pub fn new(seed: u64) -> Operator {
        Operator {
            schedule: None,
            heals: false,
            asks_again_at: 0,
            removed: BTreeSet::new(),
            cancels_halfway: BTreeSet::new(),
            random: Random::new(seed ^ 0x6173_6b73),
        }
    }
}

impl Simulation {
    pub(super) fn plan_wishes(&mut self) {
        for (index, planned) in self.scenario.wishes.iter().enumerate() {
            self.schedule
                .at(planned.at_us * MICROSECOND, Event::Wish(index));
        }
    }

    pub(super) fn wish(&mut self, index: usize) {
        let Some(planned) = self.scenario.wishes.get(index) else {
            return;
        };
        if self.operator.heals {
            return;
        }
        let wish = planned.wish;
        self.note("operator", || format!("{wish:?}"));
        match wish {
            Wish::Deactivate { domain } => self.deactivate(DomainId(domain), false),
            Wish::DeactivateAcceptingLoss { domain } => self.deactivate(DomainId(domain), true),
            Wish::Activate { domain } => self.activate(DomainId(domain)),
            Wish::DeleteVolume { volume } => {
                if let Some(volume) = self.volume_numbered(volume) {
                    self.ask_kvdb(Command::Volume(VolumeCommand::Delete {
                        volume,
                        idle: None,
                    }));
                }
            }
            Wish::ExpandVolume { volume, blocks } => {
                if let Some(volume) = self.volume_numbered(volume) {
                    let bytes = blocks * BLOCK_BYTES;
                    self.ask_kvdb(Command::Volume(VolumeCommand::Expand { volume, bytes }));
                }
            }
            Wish::RelocateVolume { volume, node } => {
                let to = self.nodes.get(node).map(|node| node.id);
                if let Some((volume, to)) = self.volume_numbered(volume).zip(to) {
                    self.ask_kvdb(Command::Volume(VolumeCommand::Relocate { volume, to }));
                }
            }
            Wish::AttachVolume {
                volume,
                node,
                shared,
            } => self.wish_attachment(volume, node, shared),
            Wish::ClaimVolume {
                volume,
                node,
                shared,
                claim,
            } => self.wish_claim(volume, node, shared, claim),
            Wish::ConfirmHandOver { volume } => self.wish_confirmation(volume),
            Wish::PublishVolume { volume, node } => self.wish_publication(volume, node),
            Wish::DetachVolume { volume } => self.wish_detachment(volume),
            Wish::AddReplica { volume, node } => {
                if let Some(volume) = self.volume_numbered(volume) {
                    let node = id_of(node);
                    self.ask_kvdb(Command::Replica(ReplicaCommand::Add { volume, node }));
                }
            }
            Wish::RemoveReplica { volume, node } => {
                if let Some(volume) = self.volume_numbered(volume) {
                    let asked = self.leader().map_or(WITNESS, |leader| leader.member);
                    let reports = self.reports(self.kvdb.catalog(), asked, Detail::Replicas);
                    self.operator.removed.insert((volume, id_of(node)));
                    self.ask_kvdb(removal(self.kvdb.catalog(), &reports, volume, id_of(node)));
                }
            }
            Wish::TakeSnapshot { volumes } => self.wish_snapshot(index, volumes),
            Wish::DeleteSnapshot { volume, age } => self.wish_deletion(volume, age),
            Wish::CloneVolume { volume, age, to } => self.wish_clone(volume, age, to),
            Wish::RestoreVolume { volume, age } => self.wish_restore(volume, age, true),
            Wish::RestoreUnusedVolume { volume, age } => self.wish_restore(volume, age, false),
            Wish::FlattenVolume { volume } => self.wish_flatten(volume),
            Wish::CancelFlatten { volume } => self.cancel_flatten(volume),
            Wish::RestoreGroup { volume, age } => self.wish_group_restore(volume, age),
            Wish::HoldSnapshot { volume, age } => self.wish_hold(volume, age),
            Wish::CancelRestore { volume } => self.cancel_restore(volume),
            Wish::CancelRestoreHalfway { volume } => {
                let volume = self.volume_numbered(volume);
                self.operator.cancels_halfway.extend(volume);
            }
            Wish::RebuildAfter { seconds } => self.wish_rebuilds(seconds),
            Wish::Maintain { node, seconds } => self.wish_maintenance(node, seconds),
            Wish::Rebalance => self.wish_rebalance(),
            Wish::EvacuateNode { node } => self.wish_evacuation(node),
            Wish::CancelEvacuation { node } => self.cancel_evacuation(node),
            Wish::DiscardVolume { volume, keep_ms } => self.wish_discard(volume, keep_ms),
            Wish::UndeleteVolume { volume } => self.wish_undeletion(volume),
            Wish::SetSchedule { plan } => self.wish_schedule(plan),
            Wish::SuspendSchedule { suspended } => self.wish_suspension(suspended),
            Wish::SaveKvdb => self.save_kvdb(),
            Wish::RestoreKvdb { node, off_for_us } => self.force_generation(node, off_for_us, true),
            Wish::FinishUpgrade { late_us } => self.finish_upgrade(late_us),
            Wish::ForceGeneration { node, off_for_us } => {
                self.force_generation(node, off_for_us, false)
            }
            // One that was made on a disk which is gone already can't be served by anybody.
            Wish::CreateVolume { .. } if !self.all_disks_are_known() => {}
            Wish::CreateVolume { blocks } => {
                self.ask_kvdb(Command::Volume(VolumeCommand::Create {
                    name: format!("w{index}"),
                    bytes: blocks * BLOCK_BYTES,
                    block_bytes: 512,
                    policy: VolumePolicy::default(),
                    replicas_per_domain: 1,
                }))
            }
        }
    }

    /// The volume with this index, unless it was deleted.
    pub(super) fn volume_numbered(&self, index: usize) -> Option<VolumeId> {
        let name = format!("v{}", index + 1);
        let mut volumes = self.kvdb.catalog().volumes.iter();
        let found = volumes.find(|(_, record)| record.name == name);
        found.map(|(volume, _)| *volume)
    }

    /// The facts at the node that the operator asks, if one reaches a majority.
    pub(super) fn operators_facts(&mut self) -> Option<Facts> {
        let members = 0..self.scenario.world.nodes();
        let asker = if self.scenario.world.planners_refuse {
            let able = Vec::from_iter(members.filter(|it| self.reaches_majority(*it)));
            *able.get(self.operator.random.below(able.len().max(1) as u64) as usize)?
        } else {
            let reach = |asker: &usize| {
                members
                    .clone()
                    .filter(|it| self.can_ask(*asker, *it))
                    .count()
            };
            members.clone().max_by_key(reach)?
        };
        Some(self.confirmed_facts(asker, self.kvdb.catalog()))
    }

    /// A planner's result, unless it is a refusal.
    pub(super) fn unless_refused<T>(&mut self, planned: Result<T, Rejection>) -> Option<T> {
        if let Err(rejection) = &planned {
            self.summary.refused += 1;
            self.note("operator", || format!("is refused: {:?}", rejection.error));
        }
        planned.ok()
    }

    fn deactivate(&mut self, domain: DomainId, accept_data_loss: bool) {
        let Some(facts) = self.operators_facts() else {
            return;
        };
        let change = DomainChange {
            accept_data_loss,
            ..DomainChange::default()
        };
        let is_retry = !self.scenario.world.planners_refuse;
        let planned = deactivation(&facts, facts.domain_name(domain), change, is_retry);
        let Some(decision) = self.unless_refused(planned) else {
            return;
        };
        let Some(command) = decision.command else {
            return;
        };
        // Without a plan, kvdb is going to refuse.
        let is_vouched_for = !is_retry
            && !decision.answer.plan.is_empty()
            && facts.catalog.domains[&domain].role == DomainRole::Data;
        if accept_data_loss {
            self.checkers.accepts_loss(domain);
        } else if is_vouched_for && let Err(what) = self.check_site_loss(&facts.catalog, domain) {
            let what = format!("{domain} is deactivated without an accepted loss, but {what}");
            self.fail("deactivation", what);
        }
        self.ask_kvdb(command);
    }

    fn activate(&mut self, domain: DomainId) {
        let (catalog, is_retry) = (self.kvdb.catalog(), !self.scenario.world.planners_refuse);
        let name = catalog.domains.get(&domain).map(|it| it.name.clone());
        let planned = activation(
            catalog,
            name.unwrap_or_default(),
            DomainChange::default(),
            is_retry,
        );
        if let Some(command) = self.unless_refused(planned).and_then(|it| it.command) {
            self.ask_kvdb(command);
        }
    }

    /// Does what the cluster leaves to an operator.
    pub(super) fn operator_looks(&mut self, catalog: &Arc<Catalog>) {
        self.name_replicas(catalog);
        if self.operator.heals {
            self.activate_all(catalog);
        }
    }

    fn activate_all(&mut self, catalog: &Catalog) {
        // What the policy takes back is left to it.
        let failover = self.scenario.world.failover;
        let is_left = |domain: DomainId| {
            failover.is_some_and(|plan| plan.auto_activate)
                && catalog.is_failed_over_by_policy(domain)
        };
        let pending: Vec<DomainId> = catalog
            .domains
            .iter()
            .filter(|(id, domain)| domain.state == DomainState::Inactive && !is_left(**id))
            .map(|(id, _)| *id)
            .collect();
        for domain in pending {
            if self.random.below(SECOND) < LOOK {
                self.activate(domain);
            }
        }
    }
}
