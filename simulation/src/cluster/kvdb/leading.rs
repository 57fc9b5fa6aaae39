//! Which node leads kvdb, and what it hears of the others.

use super::super::node::{Node, id_of};
use super::super::{Event as Happening, Simulation};
use super::Event;
use super::replicated::Asked;
use crate::scenario::WITNESS;
use crate::schedule::MILLISECOND;
use isthmus_catalog::{Catalog, Command, starts_counted};
use isthmus_control::report::answering;
use isthmus_control::{Detail, Process, ReplicaReport, Report, Reports, Turn};
use isthmus_engine::{Epoch, NodeId, Standing, Time, VolumeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The node that leads kvdb.
pub(in super::super) struct Leader {
    pub member: usize,
    /// Counts its processes.
    pub life: u64,
    /// Its clock.
    pub now: Time,
    /// The stand-in has none.
    voters: Option<BTreeSet<NodeId>>,
}

impl Leader {
    /// Who votes. The stand-in's votes are always where they should be.
    pub fn voters(&self, catalog: &Catalog, reports: &Reports) -> BTreeSet<NodeId> {
        let wanted = || catalog.voters(&answering(catalog, reports), &BTreeSet::new());
        self.voters.clone().unwrap_or_else(wanted)
    }
}

impl Simulation {
    /// Who leads kvdb, if anybody does. The stand-in is where the witness is.
    pub(in super::super) fn leader(&self) -> Option<Leader> {
        let (member, life, voters) = match self.kvdb.replicated.as_ref() {
            None => (WITNESS, 0, None),
            Some(kvdb) => {
                let member = kvdb.group.leader()?;
                let voters = kvdb.group.metrics(member)?.voters;
                (member, kvdb.group.life(member), Some(voters))
            }
        };
        let now = self.schedule.now();
        let rate = self.scenario.world.drift_millionths[WITNESS];
        let rate = 1_000_000u64.saturating_add_signed(rate);
        let now = match self.nodes.get(member) {
            Some(node) => node.clock.at(now),
            None => Time(now / 1_000 * rate / 1_000),
        };
        Some(Leader {
            member,
            life,
            now,
            voters,
        })
    }

    /// What those say whom a member can ask.
    pub(in super::super) fn reports(&self, asker: usize, detail: Detail) -> Reports {
        let now = self.schedule.now();
        let members = 0..self.scenario.world.nodes();
        let said = members
            .filter(|member| self.can_ask(asker, *member))
            .map(|member| {
                let node = self
                    .nodes
                    .get(member)
                    .filter(|_| detail == Detail::Replicas);
                let report = Report {
                    process: self.process_of(member),
                    heard_at_ms: now / MILLISECOND,
                    // No run lasts the day after which it matters.
                    uptime: Duration::ZERO,
                    clock_ms: None,
                    is_short_of_room: false,
                    is_at_limit: false,
                    space: None,
                    rotation: None,
                    terms: Some(self.kvdb.version(member).terms()),
                    sessions: Some(self.peers_of(member)),
                    replicas: node.map(|node| replicas(node, now)).unwrap_or_default(),
                };
                (id_of(member), report)
            });
        said.collect()
    }

    fn can_ask(&self, asker: usize, member: usize) -> bool {
        match &self.kvdb.replicated {
            Some(kvdb) => asker == member || kvdb.group.can_ask(asker, member),
            None => self
                .nodes
                .get(member)
                .is_none_or(|node| node.answers() && node.reaches_kvdb),
        }
    }

    fn process_of(&self, member: usize) -> Process {
        let node = self.nodes.get(member);
        let store = node.map_or(&self.witness_store, |node| &node.store);
        let ((incarnation, starts), applied, has_kvdb) = match &self.kvdb.replicated {
            None => (
                (store.incarnation, store.starts),
                self.kvdb.catalog().revision,
                true,
            ),
            Some(kvdb) => (
                kvdb.group.started(member),
                kvdb.group.catalog(member).map_or(0, |it| it.revision),
                kvdb.group
                    .metrics(member)
                    .is_some_and(|it| it.stopped.is_none()),
            ),
        };
        Process {
            incarnation: Some(incarnation),
            starts: starts_counted(starts),
            acted_on_revision: node.map_or(applied, |node| node.acted_on),
            has_kvdb,
        }
    }

    /// Those to which a member believes to have a session.
    fn peers_of(&self, member: usize) -> BTreeSet<NodeId> {
        match (&self.kvdb.replicated, self.nodes.get(member)) {
            (Some(kvdb), _) => kvdb.group.sessions_of(member).map(id_of).collect(),
            (None, Some(node)) => {
                let peers = node.sessions.keys().copied();
                peers.chain([WITNESS]).map(id_of).collect()
            }
            (None, None) => self
                .nodes
                .indexes()
                .filter(|node| self.can_ask(WITNESS, *node))
                .map(id_of)
                .collect(),
        }
    }

    /// The node that leads asks for something; the turn goes on when that has come to its end.
    pub(in super::super) fn ask_as_leader(&mut self, member: usize, turn: Turn, command: Command) {
        if !self.kvdb.is_stand_in() {
            if !self.propose_at(member, Asked::Control(turn), command) {
                self.schedule.after(1, Happening::Answered(turn));
            }
            return;
        }
        let delay = self.kvdb_delay();
        let (from, answer) = (None, None);
        let apply = Event::Apply {
            command,
            from,
            answer,
        };
        self.schedule.after(delay, Happening::Kvdb(apply));
        self.schedule.after(delay, Happening::Answered(turn));
    }
}

/// As `node/data-path/src/replicas/report.rs` tells them.
fn replicas(node: &Node, now: u64) -> BTreeMap<VolumeId, ReplicaReport> {
    let Some(host) = &node.host else {
        return BTreeMap::new();
    };
    let open = host.status(node.clock.at(now)).into_iter().map(|status| {
        let report = ReplicaReport {
            epoch: match status.epoch_is_durable {
                true => status.epoch,
                false => Epoch::default(),
            },
            committed: status.committed,
            may_serve: matches!(
                status.standing,
                Standing::Promoting { .. } | Standing::Serving { .. }
            ),
            welcomed: status.welcomed,
            is_whole: status.whole,
            is_broken: matches!(status.standing, Standing::Unable(_) | Standing::Damaged(_)),
            has_fault: status.fault.is_some(),
            restored_bytes: (status.images.restoring).map(|it| it.total_bytes - it.left_bytes),
            ..ReplicaReport::default()
        };
        (status.volume, report)
    });
    let broken = ReplicaReport {
        is_broken: true,
        ..ReplicaReport::default()
    };
    let closed = host.closed().keys().map(|volume| (*volume, broken));
    open.chain(closed).collect()
}
