//! The operator, who deactivates and activates sites at any time, also the wrong one, also against what was asked just before.

use super::control::LOOK;
use super::node::id_of;
use super::{Event, Simulation};
use crate::scenario::{WITNESS, Wish};
use crate::schedule::{MICROSECOND, SECOND};
use isthmus_catalog::{
    Catalog, Command, DomainCommand, DomainState, ReplicaCommand, VolumeCommand, VolumePolicy,
};
use isthmus_control::Detail;
use isthmus_control::places::removal;
use isthmus_engine::{BLOCK_BYTES, DomainId, Epoch, NodeId, Seq, Standing, VolumeId};
use isthmus_host::OlderCopy;
use std::collections::BTreeSet;

/// The operator's side of the cluster.
#[derive(Debug, Default)]
pub(super) struct Operator {
    /// Faults are over: everything is to be active.
    pub heals: bool,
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
            Wish::Activate { domain } => self.ask_kvdb(Command::Domain(DomainCommand::Activate {
                domain: DomainId(domain),
                name: None,
            })),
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
                    let reports = self.reports(asked, Detail::Replicas);
                    self.ask_kvdb(removal(self.kvdb.catalog(), &reports, volume, id_of(node)));
                }
            }
            Wish::TakeSnapshot { volumes } => self.wish_snapshot(index, volumes),
            Wish::DeleteSnapshot { volume, age } => self.wish_deletion(volume, age),
            Wish::CloneVolume { volume, age, to } => self.wish_clone(volume, age, to),
            Wish::RestoreVolume { volume, age } => self.wish_restore(index, volume, age),
            Wish::FinishUpgrade { late_us } => self.finish_upgrade(late_us),
            Wish::ForceGeneration { node, off_for_us } => self.force_generation(node, off_for_us),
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

    /// As `isthmusd` asks: where a loss is accepted, it says which of the replicas that are left holds the most.
    fn deactivate(&mut self, domain: DomainId, accept_data_loss: bool) {
        let answering = self.answering();
        let catalog = self.kvdb.catalog();
        let plan = catalog.plan_deactivation(domain, &answering, |_, _| true);
        let newest = plan.map(|plan| plan.newest(|node, volume| self.last_record(node, volume)));
        self.ask_kvdb(Command::Domain(DomainCommand::Deactivate {
            domain,
            answering,
            accepted_loss: accept_data_loss.then(|| newest.unwrap_or_default()),
            name: None,
        }));
    }

    /// The last record that a node's replica holds, if that one is able to serve, and is whole or has an older copy.
    fn last_record(&self, node: NodeId, volume: VolumeId) -> Option<(Epoch, Seq)> {
        let node = self.nodes.by_id(node)?;
        let status = node
            .host
            .as_ref()?
            .status(node.clock.at(self.schedule.now()));
        let status = status.into_iter().find(|status| status.volume == volume)?;
        let is_able = !matches!(status.standing, Standing::Unable(_) | Standing::Damaged(_));
        let last = match status.images.older_copy {
            Some(OlderCopy::Kept { last, .. }) => Some((last.epoch, last.seq)),
            _ => status.whole.then_some((status.end_epoch, status.end)),
        };
        last.filter(|_| is_able)
    }

    /// The nodes that answer, as whoever leads kvdb knows.
    fn answering(&self) -> BTreeSet<NodeId> {
        let nodes = self.nodes.iter();
        let answering = nodes.filter(|node| node.answers() && node.reaches_kvdb && node.registered);
        let answering = answering.map(|node| node.id);
        answering.chain([id_of(WITNESS)]).collect()
    }

    /// Does what the cluster leaves to an operator.
    pub(super) fn operator_looks(&mut self, catalog: &Catalog) {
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
                self.ask_kvdb(Command::Domain(DomainCommand::Activate {
                    domain,
                    name: None,
                }));
            }
        }
    }
}
