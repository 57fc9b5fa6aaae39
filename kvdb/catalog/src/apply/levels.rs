//! The cluster's level rises; nodes say what they know when they start.

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::level::{Level, LevelPlan, NodeReport, NodeTerms, Obstacle};
use crate::record::{Catalog, starts_counted};
use isthmus_engine::NodeId;
use isthmus_mutation::Mutation;
use std::collections::BTreeMap;
use std::time::Duration;

impl Catalog {
    /// Whether the level may rise, by what the nodes say now. Those that an operator has declared off need not say anything, nor those that were never
    /// started: if they come with an older version, they are refused.
    #[must_use]
    pub fn plan_level(&self, reports: &BTreeMap<NodeId, NodeReport>) -> LevelPlan {
        let mut newest = Level::NEWEST;
        let mut waits_for = BTreeMap::new();
        for (id, node) in &self.nodes {
            if node.incarnation.is_none() || node.is_declared_off {
                continue;
            }
            let report = reports.get(id);
            let report = report.filter(|report| {
                report.starts == starts_counted(node.starts)
                    || Mutation::BelieveEarlierStarts.is_on()
            });
            let known = report.map_or(Level::FIRST, |report| report.terms.newest);
            newest = newest.min(known);
            match report {
                None => waits_for.insert(*id, Obstacle::Silent),
                Some(_) if known < Level::NEWEST => waits_for.insert(*id, Obstacle::Older(known)),
                Some(_) => None,
            };
        }
        LevelPlan {
            to: newest.max(self.level),
            waits_for,
        }
    }

    /// Refuses a level to which the cluster can't rise.
    ///
    /// # Errors
    /// What it waits for, by name.
    pub fn check_rise(
        &self,
        to: Level,
        reports: &BTreeMap<NodeId, NodeReport>,
    ) -> Result<(), Refusal> {
        let plan = self.plan_level(reports);
        if to <= plan.to {
            return Ok(());
        }
        let names: Vec<String> = plan
            .waits_for
            .iter()
            .map(|(node, obstacle)| match obstacle {
                Obstacle::Silent => format!("{} does not answer", self.node_name(*node)),
                Obstacle::Older(level) => {
                    format!("{} knows level {level}", self.node_name(*node))
                }
            })
            .collect();
        Err(Refusal::Invalid(format!(
            "the cluster stays at level {}: {}; each node must run a version that knows level {to} first, or be declared off: domain-ctl fence node NAME --i-know-it-is-off",
            self.level,
            names.join(", ")
        )))
    }

    /// For how long a grant may last that any node of the cluster has: the longest of all leases, as far as the cluster's level lets it know them.
    #[must_use]
    pub fn lease_max(&self) -> Option<Duration> {
        if Mutation::ForgetLongestLease.is_on() {
            return None;
        }
        let longest = self.nodes.values().filter_map(|node| node.lease_ms).max();
        longest.map(|lease_ms| Duration::from_millis(u64::from(lease_ms)))
    }

    /// Why a node with an older version may not take part.
    pub(crate) fn check_version(&self, node: NodeId, newest: Level) -> Result<(), Refusal> {
        if newest >= self.level {
            return Ok(());
        }
        Err(Refusal::Invalid(format!(
            "node {} runs a version of isthmusd that knows level {newest}, and the cluster is at level {}: install the version that the other nodes run; its replicas are kept",
            self.node_name(node),
            self.level
        )))
    }

    pub(super) fn raise_level(
        &mut self,
        to: Level,
        reports: &BTreeMap<NodeId, NodeReport>,
    ) -> Result<Outcome, Refusal> {
        if to <= self.level {
            return Ok(Outcome::Unchanged(Answer::Done));
        }
        self.check_rise(to, reports)?;
        if self.level < Level::THIRD && to >= Level::THIRD {
            self.assume_choices();
        }
        let reaches_fourth = self.level < Level::FOURTH && to >= Level::FOURTH;
        if reaches_fourth {
            self.date_points();
        }
        self.level = to;
        if reaches_fourth {
            self.doubt_copies_set_back();
            self.doubt_earlier_marks();
            self.stop_cutting_points();
        }
        // Whoever has said nothing is off, or never was on.
        for (id, node) in &mut self.nodes {
            let report = reports.get(id).filter(|_| !node.is_declared_off);
            node.lease_ms = report.map(|report| report.terms.lease_ms);
        }
        Ok(Outcome::Audited(
            Answer::Done,
            format!("the cluster is at level {to}"),
        ))
    }

    /// A start is accepted: from now on its lease is the one that counts. The process before is gone, and with it the rights that it had.
    pub(super) fn note_terms(&mut self, node: NodeId, terms: NodeTerms) {
        if let Some(node) = self.nodes.get_mut(&node) {
            node.lease_ms = Some(terms.lease_ms);
        }
    }
}
