//! The cluster's level: which commands, rules, frames and files all of its nodes know.
//!
//! A cluster is changed to a new version node by node. Until its level rises, everything is written as the oldest version that may still be in it reads it,
//! so that each node can go back. [`LevelPlan`] says whether it may rise, and what that waits for; `Command::RaiseLevel` does it.

use crate::command::{Command, Refusal};
use crate::record::{Catalog, starts_counted};
use isthmus_engine::NodeId;
use isthmus_mutation::Mutation;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A number that rises with what nodes have to know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Level(pub u16);

impl Level {
    /// That of the first release, whose nodes do not speak of levels.
    pub const FIRST: Level = Level(1);
    /// The newest that this version knows.
    pub const NEWEST: Level = Level(2);

    /// The one after it.
    #[must_use]
    pub fn next(self) -> Level {
        Level(self.0.saturating_add(1))
    }
}

impl Default for Level {
    fn default() -> Level {
        Level::FIRST
    }
}

impl fmt::Display for Level {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

/// What the cluster has to know of a node that runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeTerms {
    /// The newest level that its version knows.
    pub newest: Level,
    /// For how long its grants last, in ms.
    pub lease_ms: u32,
}

/// What a node has said of itself, and since which start that holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    /// How often its store was started ([`starts_counted`]).
    pub starts: u64,
    /// What it says.
    pub terms: NodeTerms,
}

/// Whether the level may rise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LevelPlan {
    /// Where to: the newest that all nodes know; the present one where that is none above it.
    pub to: Level,
    /// The nodes that keep it from rising to [`Level::NEWEST`], and why.
    pub waits_for: BTreeMap<NodeId, Obstacle>,
}

/// Why a node keeps the level from rising.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// It says nothing now: it may run any version.
    Silent,
    /// Its version knows nothing newer than this.
    Older(Level),
}

impl Command {
    /// The first level at which the command is known.
    #[must_use]
    pub fn level(&self) -> Level {
        match self {
            Command::RaiseLevel { .. }
            | Command::MendVolume { .. }
            | Command::NodeStartedWith { .. }
            | Command::FormAt { .. }
            | Command::Start(_)
            | Command::ShrinkAt { .. }
            | Command::ReleaseAt { .. }
            | Command::NoteMarks { .. }
            | Command::WentOnWithout { .. }
            | Command::Agrees { .. } => Level(2),
            _ => Level::FIRST,
        }
    }
}

impl Catalog {
    /// Whether the level may rise, by what the nodes say now. Those that an operator has declared off need not say anything, nor those that were never
    /// started: if they come with an older version, they are refused.
    #[must_use]
    pub fn plan_level(&self, reports: &BTreeMap<NodeId, NodeReport>) -> LevelPlan {
        let mut newest = Level::NEWEST;
        let mut waits_for = BTreeMap::new();
        for (id, node) in &self.nodes {
            if node.incarnation.is_none() || self.declared_off.contains(id) {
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
        let longest = self.leases.values().max();
        longest.map(|lease_ms| Duration::from_millis(u64::from(*lease_ms)))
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
}
