//! Why something is in its state, which rule holds it there, and what would change it.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// An action that changes a state, and its consequence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Remedy {
    /// A command to run, or an instruction if there is no such command.
    pub command: String,
    /// What the action causes.
    pub consequence: String,
}

/// Why a volume or a cluster domain is in its state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Explanation {
    /// The explained object, such as `volume db` or `clusterdomain site-a`.
    pub subject: String,
    /// Its state, as lists show it.
    pub state: String,
    /// When it entered this state, in ms since 1970; null if unknown.
    pub since_ms: Option<u64>,
    /// The relevant facts, the most important first.
    pub facts: Vec<String>,
    /// The guarantee that keeps it in this state; empty if there is none.
    pub rule: String,
    /// Actions that change the state; empty if no change is needed.
    pub remedies: Vec<Remedy>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}
