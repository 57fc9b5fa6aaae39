//! Which node leads kvdb, which members reach each other, and what each knows of kvdb.

use super::super::node::id_of;
use super::super::{Event as Happening, NAMES, Simulation};
use super::Event;
use super::replicated::Asked;
use crate::scenario::WITNESS;
use isthmus_advice::problems::problem;
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_api::{KvdbView, NodeProblemKind};
use isthmus_catalog::{Catalog, Command, starts_counted};
use isthmus_control::report::answering;
use isthmus_control::{Reports, Turn};
use isthmus_engine::{NodeId, Time};
use std::collections::BTreeSet;
use std::sync::Arc;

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

    /// Whether a member's process runs and is not paused.
    pub(in super::super) fn is_running(&self, member: usize) -> bool {
        match &self.kvdb.replicated {
            Some(kvdb) => kvdb.group.answers(member),
            None => self.nodes.get(member).is_none_or(|node| node.answers()),
        }
    }

    /// Whether a linearizable read at this member would succeed now.
    pub(crate) fn reaches_majority(&self, member: usize) -> bool {
        let Some(leader) = self.leader().filter(|_| self.is_running(member)) else {
            return false;
        };
        let Some(voters) = leader.voters else {
            return !self.kvdb.is_down && self.can_ask(WITNESS, member);
        };
        let members = 0..self.scenario.world.nodes();
        let reached =
            members.filter(|it| voters.contains(&id_of(*it)) && self.can_ask(leader.member, *it));
        self.can_ask(member, leader.member)
            && !self.kvdb.is_of_earlier_generation(member)
            && reached.count() * 2 > voters.len()
    }

    /// The catalog as far as a member has applied it.
    pub(in super::super) fn catalog_at(&self, member: usize) -> Arc<Catalog> {
        match (&self.kvdb.replicated, self.nodes.get(member)) {
            (Some(kvdb), _) => kvdb.group.catalog(member).unwrap_or_default(),
            (None, Some(node)) => Arc::clone(&node.known),
            (None, None) => Arc::clone(self.kvdb.catalog()),
        }
    }

    /// kvdb as a member sees it.
    pub(in super::super) fn kvdb_view(&self, member: usize) -> KvdbView {
        let catalog = self.catalog_at(member);
        let (leader, voters) = match &self.kvdb.replicated {
            Some(kvdb) => kvdb
                .group
                .metrics(member)
                .map(|it| (it.leader, it.voters))
                .unwrap_or_default(),
            None => {
                let all = catalog.nodes.keys().copied().collect();
                (Some(id_of(WITNESS)), catalog.voters(&all, &BTreeSet::new()))
            }
        };
        KvdbView {
            leader: leader.map(|node| node.0),
            voters: voters.iter().map(|node| node.0).collect(),
            revision: catalog.revision,
            ..KvdbView::default()
        }
    }

    /// Whether a member answers another one's questions.
    pub(crate) fn can_ask(&self, asker: usize, member: usize) -> bool {
        match &self.kvdb.replicated {
            Some(kvdb) => asker == member || kvdb.group.can_ask(asker, member),
            None => self
                .nodes
                .get(member)
                .is_none_or(|node| node.answers() && node.reaches_kvdb),
        }
    }

    /// The part of a member's telemetry that is about its process and its kvdb.
    pub(in super::super) fn process_of(&self, member: usize) -> NodeTelemetry {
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
        let probed = self
            .probed_problem(member)
            .map(|kind| problem(NAMES[member], kind, "its probe fails".into(), String::new()));
        let kind = NodeProblemKind::KvdbStopped;
        let stopped = || {
            problem(
                NAMES[member],
                kind,
                "its kvdb has stopped".into(),
                String::new(),
            )
        };
        NodeTelemetry {
            incarnation: incarnation.to_string(),
            starts: starts_counted(starts),
            acted_on_revision: node.map_or(applied, |node| node.acted_on),
            kvdb: self.kvdb_view(member),
            problems: (!has_kvdb)
                .then(stopped)
                .into_iter()
                .chain(probed)
                .collect(),
            ..NodeTelemetry::default()
        }
    }

    /// Those to which a member believes to have a session.
    pub(crate) fn peers_of(&self, member: usize) -> BTreeSet<NodeId> {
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
