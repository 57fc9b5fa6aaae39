//! The end of a run: faults stop, everything heals, and within a bounded time the cluster must be well again. Every volume is opened
//! at one replica until all are in sync, and read whole; then at each other replica, and read whole: all must show the same, and
//! nothing that was acknowledged may be missing (which the reads' checker says). `restoring`: what to do about blocks without a good copy.
//! `snapshots`: what follows where there are any. `operations`: what must end first.

mod operations;
mod restoring;
mod snapshots;

use super::node::{Input, id_of, index_of};
use super::{Event, Simulation};
use crate::checkers::Kind;
use crate::content::SECTOR_BYTES;
use crate::schedule::{MILLISECOND, SECOND};
use isthmus_catalog::VolumeRecord;
use isthmus_engine::VolumeId;
use isthmus_host::{ClientError, Outcome};
use restoring::Restoring;
pub(super) use snapshots::Awaited;
use snapshots::Stage;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const LOOK: u64 = 100 * MILLISECOND;
/// How long clients have to finish what they do.
const CLIENTS_TIME_MAX: u64 = 40 * SECOND;
/// How long jobs and schedules have: they may first wait for a site and its resyncs.
const OPERATIONS_TIME_MAX: u64 = 60 * SECOND;
/// How long each visit may take, from the end of the one before to the last byte read.
const VISIT_TIME_MAX: u64 = 60 * SECOND;
const READ_SECTORS: u64 = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Visit {
    Away,
    Attaching(u64),
    /// Waits until all replicas are in sync.
    Attached,
    Reading,
    Done,
}

/// One volume's inspection.
#[derive(Debug)]
struct Inspection {
    sectors: u64,
    node: usize,
    visit: Visit,
    reads: BTreeSet<u64>,
    /// Where it was read whole.
    seen: BTreeSet<usize>,
    restoring: Restoring,
}

/// How far settling is.
#[derive(Debug)]
pub(super) struct Settling {
    since: u64,
    visits_since: Option<u64>,
    stage: Stage,
    inspections: BTreeMap<VolumeId, Inspection>,
    waiting: BTreeMap<u64, VolumeId>,
}

impl Inspection {
    /// The next replica's node after the present one, round and round, at which nothing was read yet; whether there is one.
    fn go_on(&mut self, volume: &VolumeRecord) -> bool {
        let holders = volume.replicas.iter().map(|id| index_of(*id));
        let next = holders
            .filter(|node| !self.seen.contains(node))
            .min_by_key(|node| (*node <= self.node, *node));
        self.node = next.unwrap_or(self.node);
        next.is_some()
    }
}

impl Simulation {
    /// Faults end, everything heals.
    pub(super) fn settle(&mut self) {
        let now = self.schedule.now();
        self.note("FAULT", || "faults end".into());
        self.operator.heals = true;
        self.clients.go_home = true;
        self.heal_all();
        self.at_kvdb(super::kvdb::Event::Up);
        for index in self.nodes.indexes() {
            self.at_kvdb(super::kvdb::Event::Reachable(index));
            self.set_slowness(index, 1);
            self.mend_disk(index);
            self.nodes[index].disk_mut().heal();
            self.nodes[index].dies_at = None;
            self.nodes[index].dies_in_resync = None;
            if let Some(since) = self.nodes[index].slow_since {
                self.find_fast(index, since);
            }
            if let Some(pause) = self.nodes[index].paused {
                self.resume(index, pause);
            }
            if self.nodes[index].host.is_none() {
                self.schedule
                    .after(self.random.below(SECOND), Event::Start(index));
            }
        }
        // `regions` has its own way to end a run.
        if self.is_region() {
            return;
        }
        let inspections = self.plan_inspections();
        let stage = match self.scenario.has_snapshots() {
            true => Stage::Inspecting,
            false => Stage::Over,
        };
        self.settling = Some(Settling {
            since: now,
            visits_since: None,
            stage,
            inspections,
            waiting: BTreeMap::new(),
        });
        self.schedule.after(LOOK, Event::Settling);
    }

    fn plan_inspections(&mut self) -> BTreeMap<VolumeId, Inspection> {
        let mut inspections = BTreeMap::new();
        for (volume, record) in &self.kvdb.catalog().clone().volumes {
            let first = self.random.below(record.replicas.len() as u64) as usize;
            let first = record.replicas.iter().nth(first);
            let inspection = Inspection {
                sectors: record.bytes / SECTOR_BYTES,
                node: first.map_or(0, |id| index_of(*id)),
                visit: Visit::Away,
                reads: BTreeSet::new(),
                seen: BTreeSet::new(),
                restoring: Restoring::default(),
            };
            inspections.insert(*volume, inspection);
        }
        inspections
    }

    pub(super) fn look_at_settling(&mut self) {
        self.schedule.after(LOOK, Event::Settling);
        let now = self.schedule.now();
        let home = self.clients.all_are_home();
        let catalog = Arc::clone(self.kvdb.catalog());
        let Some(Settling {
            stage,
            visits_since,
            ..
        }) = self.settling
        else {
            return;
        };
        if matches!(stage, Stage::Reading | Stage::Deleting { .. }) {
            return self.look_at_snapshots(stage);
        }
        let is_calm = visits_since.is_some() || self.restores_are_over();
        if visits_since.is_none() && home && self.scenario.has_operations() {
            if let Some((rule, what)) = self.settle_operations() {
                if now - self.scenario.faults_end() > OPERATIONS_TIME_MAX {
                    self.not_well(rule, &what);
                }
                return;
            }
            // Volumes have moved, and come back.
            let inspections = self.plan_inspections();
            if let Some(settling) = &mut self.settling {
                settling.inspections = inspections;
            }
        }
        let kept = catalog.volumes.keys().copied();
        let kept: BTreeSet<VolumeId> = kept.filter(|it| !self.is_given_up(&catalog, *it)).collect();
        let Some(settling) = &mut self.settling else {
            return;
        };
        // A deletion that was asked for before may be committed now.
        let inspections = &mut settling.inspections;
        inspections.retain(|volume, _| kept.contains(volume));
        let Some(visits_since) = settling.visits_since else {
            if home && is_calm {
                settling.visits_since = Some(now);
                self.checkers.all_is_well();
            } else if now - settling.since > CLIENTS_TIME_MAX {
                let what = match home {
                    true => "a restore or a deletion does not end",
                    false => "clients still wait for answers",
                };
                self.not_well("liveness", what);
            }
            return;
        };
        if settling
            .inspections
            .values()
            .all(|inspection| inspection.visit == Visit::Done)
        {
            let mut is_over = true;
            for (volume, inspection) in &mut settling.inspections {
                inspection.seen.insert(inspection.node);
                if inspection.go_on(&catalog.volumes[volume]) {
                    inspection.visit = Visit::Away;
                    is_over = false;
                }
            }
            settling.visits_since = Some(now);
            if is_over {
                match stage {
                    Stage::Over => self.finished = true,
                    _ => self.look_at_snapshots(stage),
                }
                return;
            }
        } else if now - visits_since > VISIT_TIME_MAX {
            self.not_well("liveness", "a volume is not well");
            return;
        }
        let volumes: Vec<VolumeId> = self
            .settling
            .as_ref()
            .map(|settling| settling.inspections.keys().copied().collect())
            .unwrap_or_default();
        for volume in volumes {
            self.inspect(volume);
        }
    }

    fn look_at_snapshots(&mut self, stage: Stage) {
        let now = self.schedule.now();
        let (stage, awaited) = self.settle_snapshots(stage);
        let again = (stage == Stage::Over).then(|| self.plan_inspections());
        let Some(settling) = &mut self.settling else {
            return;
        };
        settling.stage = stage;
        if let Some(inspections) = again {
            settling.inspections = inspections;
            settling.visits_since = Some(now);
        } else if let Some((rule, what)) = awaited
            && settling
                .visits_since
                .is_some_and(|since| now - since > VISIT_TIME_MAX)
        {
            self.not_well(rule, &what);
        }
    }

    fn inspect(&mut self, volume: VolumeId) {
        let number = self.clients.number();
        let all_in_sync = self
            .kvdb
            .catalog()
            .volumes
            .get(&volume)
            .is_some_and(|record| record.opened && record.in_sync.len() == record.replicas.len());
        let Some(settling) = &mut self.settling else {
            return;
        };
        let Some(inspection) = settling.inspections.get_mut(&volume) else {
            return;
        };
        // A removal that was asked for before may be committed now.
        let holds = |record: &VolumeRecord| record.replicas.contains(&id_of(inspection.node));
        let record = self.kvdb.catalog().volumes.get(&volume);
        if inspection.visit != Visit::Done
            && let Some(record) = record.filter(|record| !holds(record))
        {
            inspection.reads.clear();
            inspection.visit = match inspection.go_on(record) {
                true => Visit::Away,
                false => Visit::Done,
            };
        }
        let (node, sectors) = (inspection.node, inspection.sectors);
        match inspection.visit {
            Visit::Away if self.nodes[node].host.is_some() => {
                inspection.visit = Visit::Attaching(number);
                settling.waiting.insert(number, volume);
                let came_to = self.entry_node(volume, node);
                self.send_to(
                    node,
                    0,
                    Input::Attach {
                        volume,
                        came_to,
                        number,
                    },
                );
            }
            Visit::Attached if all_in_sync && !inspection.restoring.is_wanted => {
                inspection.visit = Visit::Reading;
                let mut first = 0;
                while first < sectors {
                    let number = self.clients.number();
                    if let Some(settling) = &mut self.settling {
                        settling.waiting.insert(number, volume);
                        if let Some(inspection) = settling.inspections.get_mut(&volume) {
                            inspection.reads.insert(number);
                        }
                    }
                    let count = READ_SECTORS.min(sectors - first);
                    let life = self.nodes[node].life;
                    self.submit(node, life, volume, (number, Kind::Read, first, count));
                    first += count;
                }
            }
            Visit::Attached => self.restore(volume),
            _ => {}
        }
    }

    fn inspection(&mut self, volume: VolumeId) -> Option<&mut Inspection> {
        self.settling.as_mut()?.inspections.get_mut(&volume)
    }

    pub(super) fn settling_hears(&mut self, node: usize, number: u64, outcome: Outcome) {
        let Some(settling) = &mut self.settling else {
            return;
        };
        let Some(volume) = settling.waiting.remove(&number) else {
            return;
        };
        if self.restoring_hears(node, volume, number, &outcome) {
            return;
        }
        let Some(settling) = &mut self.settling else {
            return;
        };
        let Some(inspection) = settling.inspections.get_mut(&volume) else {
            return;
        };
        if inspection.visit == Visit::Attaching(number) {
            inspection.visit = match &outcome {
                Outcome::Attached => Visit::Attached,
                _ => {
                    // The set may not hold this replica yet: whoever is in it brings it back.
                    if let Some(record) = self.kvdb.catalog().volumes.get(&volume)
                        && inspection.seen.is_empty()
                    {
                        inspection.go_on(record);
                    }
                    Visit::Away
                }
            };
            self.note("inspect", || {
                format!("{volume} at n{}: {outcome:?}", node + 1)
            });
            return;
        }
        let is_rotten = self.checkers.may_be_unreadable(volume);
        if is_rotten && matches!(outcome, Outcome::Failed(ClientError::Unreadable(_))) {
            // The primary may not have heard yet that the other one is in the set, and has its good copies: all is read again.
            inspection.reads.clear();
            inspection.visit = Visit::Attached;
            inspection.restoring.is_wanted = true;
            self.checkers.failed(number);
            return;
        }
        let catalog = self.kvdb.catalog();
        let record = catalog.volumes.get(&volume);
        let is_removed = record.is_none_or(|record| !record.replicas.contains(&id_of(node)));
        // A deactivation that was asked for during the faults may commit only now. The operator then activates the domain again.
        let is_deactivated = !catalog.in_active_domain(id_of(node))
            && matches!(outcome, Outcome::Failed(ClientError::NotServed(_)));
        if is_deactivated || (is_removed && matches!(outcome, Outcome::Failed(_))) {
            // It is read elsewhere or later, and that visit may have begun.
            if inspection.node == node {
                inspection.reads.clear();
                inspection.visit = Visit::Away;
            }
            self.checkers.failed(number);
            return;
        }
        inspection.reads.remove(&number);
        let all_read = inspection.reads.is_empty() && inspection.visit == Visit::Reading;
        if all_read {
            inspection.visit = Visit::Done;
        }
        if matches!(outcome, Outcome::Failed(_)) {
            self.fail(
                "liveness",
                format!(
                    "a healthy {volume} can't be read at n{}: {outcome:?}",
                    node + 1
                ),
            );
            return;
        }
        self.operation_ends(node, volume, number, outcome);
        self.checkers.inspected(node, number);
        if all_read {
            self.send_to(node, 0, Input::Detach(volume));
        }
    }

    pub(super) fn settling_demoted(&mut self, node: usize, volume: VolumeId) {
        let Some(settling) = &mut self.settling else {
            return;
        };
        let Some(inspection) = settling.inspections.get_mut(&volume) else {
            return;
        };
        if inspection.node == node && matches!(inspection.visit, Visit::Attached | Visit::Reading) {
            inspection.visit = Visit::Away;
            inspection.reads.clear();
            self.send_to(node, 0, Input::Detach(volume));
        }
    }

    /// Nothing dies while all heals, but who meets a newer generation starts anew, who is too old for the cluster, and who went back.
    pub(super) fn settling_lost(&mut self, node: usize) {
        let follows = self.kvdb.is_of_earlier_generation(node)
            || self.kvdb.needs_newest(node)
            || self.rollbacks.is_unnoticed(node);
        let Some(settling) = &mut self.settling else {
            return;
        };
        assert!(follows, "nothing dies while all heals");
        let inspections = settling.inspections.values_mut();
        for inspection in inspections.filter(|inspection| inspection.node == node) {
            if inspection.visit != Visit::Done {
                inspection.visit = Visit::Away;
                inspection.reads.clear();
            }
        }
    }

    fn not_well(&mut self, rule: &'static str, what: &str) {
        let now = self.schedule.now();
        let mut text = format!(
            "{what} though all faults ended {} s ago",
            (now - self.scenario.faults_end()) / SECOND
        );
        for node in self.nodes.iter() {
            text.push_str(&format!(
                "\n  {} (sessions {:?}, registered {}):",
                node.id, node.sessions, node.registered
            ));
            for status in node
                .host
                .iter()
                .flat_map(|host| host.status(node.clock.at(now)))
            {
                text.push_str(&format!("\n    {status:?}"));
            }
        }
        for (volume, record) in &self.kvdb.catalog().volumes {
            text.push_str(&format!("\n  kvdb {volume}: {record:?}"));
        }
        for (domain, record) in &self.kvdb.catalog().domains {
            text.push_str(&format!("\n  kvdb {domain}: {record:?}"));
        }
        text.push_str(&format!("\n  kvdb: {:?}", self.kvdb.catalog().nodes));
        for (snapshot, record) in self.kvdb.catalog().snapshots.iter() {
            text.push_str(&format!("\n  kvdb snapshot {}: {record:?}", snapshot.0));
        }
        text.push_str(&self.kvdb.describe_members());
        self.fail(rule, text);
    }
}
