//! The cluster's level: which commands, rules, frames and files all of its nodes know.
//!
//! A cluster is changed to a new version node by node. Until its level rises, everything is written as the oldest version that may still be in it reads it,
//! so that each node can go back. [`LevelPlan`] says whether it may rise, and what that waits for; `ClusterCommand::RaiseLevel` does it.

use isthmus_engine::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A number that rises with what nodes have to know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Level(pub u16);

impl Level {
    /// That of the first release, whose nodes do not speak of levels.
    pub const FIRST: Level = Level(1);
    /// The level of version 0.2.
    pub const SECOND: Level = Level(2);
    /// The level of version 0.3.
    pub const THIRD: Level = Level(3);
    /// The level of version 0.4.
    pub const FOURTH: Level = Level(4);
    /// The newest that this version knows.
    pub const NEWEST: Level = Level::FOURTH;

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
    /// How often its store was started ([`crate::starts_counted`]).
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
