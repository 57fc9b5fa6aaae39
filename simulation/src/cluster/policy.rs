//! The failover policy, on the node that leads kvdb. What it decides is what ships ([`isthmus_catalog::failover`]); around it is here what
//! `node/src/failover/driver.rs` does: who looks, by which clock, and that one thing is asked for at a time.

use super::Simulation;
use super::kvdb::Leader;
use crate::schedule::SECOND;
use isthmus_catalog::failover::Watch;
use isthmus_catalog::{Catalog, Command, starts_counted};
use isthmus_engine::{DomainId, NodeId};
use std::collections::BTreeSet;

/// After how long without an answer the leader asks again, at most.
const PATIENCE: u64 = 5 * SECOND;

/// What the leader knows.
#[derive(Debug, Default)]
pub(super) struct Policy {
    watch: Watch,
    /// Which process leads.
    leader: Option<(usize, u64)>,
    /// Until when it waits for kvdb's answer.
    waits_until: Option<u64>,
}

impl Policy {
    /// kvdb has answered.
    pub fn is_answered(&mut self) {
        self.waits_until = None;
    }
}

impl Simulation {
    /// The leader is another one, or could not confirm that it leads: whoever leads counts anew.
    pub(super) fn policy_begins_anew(&mut self) {
        self.operator.policy = Policy::default();
        self.checkers.failing_over.begins_anew();
    }

    /// The leader looks whether a site is lost, or back.
    pub(super) fn look_after_sites(&mut self, catalog: &Catalog) {
        let Some(plan) = self.scenario.world.failover else {
            return;
        };
        let Some(leader) = self.leader(catalog) else {
            self.policy_begins_anew();
            return;
        };
        if self.operator.policy.leader != Some((leader.member, leader.life)) {
            self.policy_begins_anew();
            self.operator.policy.leader = Some((leader.member, leader.life));
        }
        let now = self.schedule.now();
        if self
            .operator
            .policy
            .waits_until
            .is_some_and(|until| now < until)
        {
            return;
        }
        let heard = self.heard_domains(catalog, &leader);
        self.checkers
            .failing_over
            .looks(leader.now, heard.into_iter());
        let policy = plan.policy();
        let watch = &mut self.operator.policy.watch;
        let findings = watch.look(catalog, &leader.hearing, leader.now, policy);
        for (command, why) in findings.commands {
            self.note("policy", || format!("{command:?}: {why}"));
            if let Command::FailOver { domain, .. } = command
                && let Err(what) =
                    (self.checkers.failing_over).gives_up(leader.now, domain, policy.after)
            {
                self.fail("failover", what);
            }
            self.operator.policy.waits_until = Some(now + PATIENCE);
            self.ask_as_leader(leader.member, command);
        }
    }

    /// The domains of which some node answers the leader, or has a session with one that does.
    fn heard_domains(&self, catalog: &Catalog, leader: &Leader) -> BTreeSet<DomainId> {
        let sessions = leader.hearing.sessions.iter();
        let heard = sessions.flat_map(|(id, others)| others.iter().flatten().chain([id]));
        let domain_of = |id: &NodeId| catalog.nodes.get(id).map(|node| node.domain);
        heard.filter_map(domain_of).collect()
    }

    /// Whether a node runs with the store, and in the life, that kvdb knows.
    pub(super) fn is_as_kvdb_knows_it(&self, catalog: &Catalog, id: NodeId) -> bool {
        let Some(node) = self.nodes.by_id(id) else {
            return catalog.nodes.contains_key(&id);
        };
        catalog.nodes.get(&id).is_some_and(|record| {
            record.incarnation == Some(node.store.incarnation)
                && starts_counted(record.starts) == starts_counted(node.store.starts)
        })
    }
}
