//! kvdb, as the cluster meets it. Either its members as they ship, or an atomic stand-in: the scenario says which. The rest of the
//! simulation knows this file only.
//!
//! Modules: `replicated` (a [`crate::group::Group`] whose data members live and die with the cluster's nodes), `forced` (one goes on alone),
//! `versions`, `rollbacks`, `stand_in`, `leading` (who leads, and what each member knows).

mod forced;
mod leading;
mod replicated;
mod rollbacks;
mod stand_in;
mod versions;

use super::Simulation;
use super::node::index_of;
use super::nodes::Nodes;
use crate::group::MEMBERS_MAX;
use crate::group::forming::domain_of;
use crate::scenario::{KvdbKind, Scenario, WITNESS};
use crate::schedule::SECOND;
use isthmus_catalog::{AuditRecord, Catalog, Command, DomainState, Durability, Level, LossCause};
use isthmus_engine::{NodeId, Proposal, ReplicaId, Time, VolumeId};
pub(super) use leading::Leader;
use replicated::{Replicated, WitnessEnding};
use std::collections::BTreeMap;
use std::sync::Arc;

/// After how long an asker gives up.
const PATIENCE: u64 = 5 * SECOND;

/// What happens at kvdb.
#[derive(Debug)]
pub(super) enum Event {
    /// A request arrives at the leader. The answer goes to a node's process, if one waits for it.
    Apply {
        command: Command,
        from: Option<(usize, u64)>,
        answer: Option<(usize, u64, VolumeId)>,
    },
    /// A linearizable read.
    Read { node: usize, life: u64, begun: Time },
    /// A node's process asks again to be noted.
    Register { node: usize, life: u64 },
    /// Nodes can be reached again.
    Reachable(usize),
    /// kvdb has a leader again.
    Up,
    /// Something happens inside the group.
    Group,
    /// A node hears of the newest generation.
    MeetsNewest(usize),
    /// The operator's upgrade is finished at a member, by what was known some time before.
    Rise { asked: usize, command: Box<Command> },
    /// A member's process gets today's version, if it still is the one of this life.
    Renewal { member: usize, life: u64 },
    /// Something that befell the witness, or its ways, is over.
    Witness(WitnessEnding),
}

/// kvdb.
#[derive(Debug)]
pub(super) struct Kvdb {
    versions: Vec<Arc<Catalog>>,
    /// The stand-in's requests so far.
    requests: u64,
    /// Processes up to this life of each node have nothing on its way to the stand-in any more.
    forgotten: [u64; MEMBERS_MAX],
    /// Who served each volume last.
    served_by: BTreeMap<VolumeId, NodeId>,
    /// Nobody reaches anybody.
    pub is_down: bool,
    replicated: Option<Box<Replicated>>,
}

impl Kvdb {
    /// A formed cluster with its volumes, all nodes registered once (before their first real start).
    pub fn new(scenario: &Scenario, nodes: &Nodes) -> (Kvdb, Vec<(VolumeId, u64)>) {
        match scenario.world.kvdb {
            KvdbKind::Replicated => Replicated::form(scenario, nodes),
            KvdbKind::StandIn => Kvdb::stand_in(scenario, nodes),
        }
    }

    /// Whether a node's store belongs to a generation from which the newest one was forced.
    pub fn is_of_earlier_generation(&self, index: usize) -> bool {
        let replicated = self.replicated.as_ref();
        replicated.is_some_and(|replicated| replicated.is_of_earlier_generation(index))
    }

    /// Whether two nodes can have a session.
    pub fn are_of_one_generation(&self, [one, other]: [usize; 2]) -> bool {
        let replicated = self.replicated.as_ref();
        replicated.is_none_or(|replicated| replicated.are_of_one_generation(one, other))
    }

    pub fn is_stand_in(&self) -> bool {
        self.replicated.is_none()
    }

    /// All versions, oldest first.
    pub fn versions(&self) -> &[Arc<Catalog>] {
        &self.versions
    }

    /// The newest version.
    pub fn catalog(&self) -> &Arc<Catalog> {
        self.versions.last().expect("there is a first version")
    }
}

impl Simulation {
    /// A node's host proposes.
    pub(super) fn propose(&mut self, index: usize, volume: VolumeId, proposal: Proposal) {
        if self.kvdb.replicated.is_some() {
            self.propose_to_group(index, volume, &proposal);
        } else {
            self.propose_to_stand_in(index, volume, proposal);
        }
    }

    /// A node's host wants a linearizable read.
    pub(super) fn confirm(&mut self, index: usize) {
        if self.kvdb.replicated.is_some() {
            self.confirm_at_group(index);
        } else {
            self.confirm_at_stand_in(index);
        }
    }

    /// A node's process has started.
    pub(super) fn register(&mut self, index: usize) {
        if self.kvdb.replicated.is_some() {
            self.start_member(index);
        } else {
            self.register_at_stand_in(index);
        }
    }

    /// The operator asks for something.
    pub(super) fn ask_kvdb(&mut self, command: Command) {
        if self.kvdb.replicated.is_some() {
            self.ask_group(command);
        } else {
            self.ask_stand_in(command);
        }
    }

    /// A node says something that needs no answer.
    pub(super) fn tell_kvdb(&mut self, index: usize, command: Command) {
        if self.kvdb.replicated.is_some() {
            self.propose_at(index, replicated::Asked::Nobody, command);
        } else {
            self.tell_stand_in(index, command);
        }
    }

    pub(super) fn at_kvdb(&mut self, event: Event) {
        if self.kvdb.replicated.is_some() {
            self.at_group(event);
        } else {
            self.at_stand_in(event);
        }
    }

    /// What the node that leads kvdb has confirmed of the catalog, for its controllers.
    pub(super) fn leaders_catalog(&mut self) -> Option<Arc<Catalog>> {
        if self.kvdb.replicated.is_some() {
            self.groups_leaders_catalog()
        } else {
            (!self.kvdb.is_down).then(|| Arc::clone(self.kvdb.catalog()))
        }
    }

    /// Whether kvdb knows each node's present disk, and would survive the loss of one.
    pub(super) fn all_disks_are_known(&self) -> bool {
        let now = self.schedule.now();
        let replicated = self.kvdb.replicated.as_ref();
        replicated.is_none_or(|group| group.survives_a_lost_disk(now))
            && self.disks_are_registered()
    }

    /// Whether kvdb knows each node's present disk.
    pub(super) fn disks_are_registered(&self) -> bool {
        let catalog = self.kvdb.catalog();
        self.nodes.iter().all(|node| {
            catalog
                .nodes
                .get(&node.id)
                .is_some_and(|record| record.incarnation == Some(node.store.incarnation))
        })
    }

    /// Whether kvdb still counts on a disk that was replaced.
    pub(crate) fn has_unreported_disk_loss(&self) -> bool {
        let catalog = self.kvdb.catalog();
        self.nodes.iter().any(|node| {
            let known = catalog.nodes.get(&node.id).and_then(|it| it.incarnation);
            known.is_some_and(|it| it != node.store.incarnation)
        })
    }

    /// What the node's processes have asked so far and is still on its way never arrives.
    pub(super) fn forget_requests_of(&mut self, index: usize) {
        self.kvdb.forgotten[index] = self.nodes[index].life;
    }

    fn committed(&mut self, before: &Catalog, after: &Catalog) {
        // The checkers of `regions` know the content of a region's snapshots and restores.
        if !self.is_region() {
            self.follow_snapshots(before, after);
        }
        self.follow_half_restores(before, after);
        self.follow_rollbacks(before, after);
        self.follow_deletions(before, after);
        if !self.is_region() {
            self.follow_schedule(before, after);
        }
        self.follow_upkeep(before, after);
        self.follow_jobs(before, after);
        self.follow_owners(before, after);
        let newest = |catalog: &Catalog| catalog.failovers.back().cloned();
        if let Some(report) = newest(after).filter(|report| report.automatic)
            && newest(before).is_none_or(|before| before.name != report.name)
        {
            self.summary.failed_over += 1;
        }
        for (volume, record) in &after.volumes {
            let Some(old) = before.volumes.get(volume) else {
                self.checkers.created(*volume);
                continue;
            };
            let changed = record.replicas.symmetric_difference(&old.replicas);
            self.summary.replicas_changed += changed.count() as u64;
            let goes_on = before.lineage == after.lineage;
            // From level 3 on, only a loss that the catalog announces is excused (I17).
            // Two losses at the same record look alike, because simulated nodes do not date their commands.
            let is_audited = |entry: &AuditRecord| {
                before.audit.back() != Some(entry) && entry.what.starts_with("LOSS")
            };
            let is_repeated = old.compares_logs()
                && !record.compares_logs()
                && after.audit.back().is_some_and(is_audited);
            let is_announced = (record.loss != old.loss || is_repeated)
                && (record.loss.as_ref())
                    .is_some_and(|it| matches!(it.cause, LossCause::Caches { .. }));
            let is_silent =
                after.level < Level::THIRD && has_lost_all_kernels(before, after, *volume);
            self.check_promotion(*volume, old, record, after.level);
            if goes_on && is_silent {
                self.checkers.rewinding.forget(*volume);
            }
            if goes_on && (is_announced || is_silent) {
                self.checkers.all_kernels_lost(*volume);
                self.summary.kernels_lost += 1;
            }
            if record.opened
                && !old.opened
                && let Some(primary) = record.primary
            {
                self.summary.opened += 1;
                let before = self.kvdb.served_by.insert(*volume, primary.node);
                let is_mate = |before: NodeId| {
                    before != primary.node
                        && domain_of(index_of(before)) == domain_of(index_of(primary.node))
                };
                self.summary.taken_over += u64::from(before.is_some_and(is_mate));
                self.checkers.opened(*volume, record.epoch, primary.node);
                self.ask_originals(*volume, record.epoch);
            }
            if record.opened
                && old.opened
                && record.primary.is_some()
                && record.primary == old.primary
            {
                self.summary.shrunk += u64::from(record.in_sync.len() < old.in_sync.len());
                self.summary.grown += u64::from(record.in_sync.len() > old.in_sync.len());
            }
        }
        for node in self.nodes.indexes() {
            let domain = self.nodes[node].domain;
            let state = |catalog: &Catalog| catalog.domains.get(&domain).map(|domain| domain.state);
            if state(before) != state(after) {
                let inactive = state(after) == Some(DomainState::Inactive);
                let proven = inactive && state(before) == Some(DomainState::Deactivating);
                // The first node stands for its site.
                self.summary.deactivated += u64::from(proven && node < WITNESS);
                self.checkers
                    .domain_state(self.nodes[node].id, state(after));
            }
        }
    }
}

/// Whether the last member of a set that had not lost power has: then what nobody flushed may be gone.
fn has_lost_all_kernels(before: &Catalog, after: &Catalog, volume: VolumeId) -> bool {
    let (Some(old), Some(record)) = (before.volumes.get(&volume), after.volumes.get(&volume))
    else {
        return false;
    };
    record.policy.durability == Durability::Flush
        && after.nodes.iter().any(|(node, now)| {
            let boots = before.nodes.get(node).and_then(|it| it.boot).zip(now.boot);
            let replica = |catalog: &Catalog| {
                let incarnation = catalog.nodes.get(node)?.incarnation?;
                Some(ReplicaId {
                    node: *node,
                    incarnation,
                })
            };
            boots.is_some_and(|(known, boot)| known != boot)
                && replica(before) == replica(after)
                && replica(after).is_some_and(|replica| {
                    old.opened_set.contains(&replica) && !after.is_rebooted(volume, replica)
                })
        })
}
