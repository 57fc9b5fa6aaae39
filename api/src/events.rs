//! The audit trail: who did what, when and why.

use crate::links::{LinkChange, LinkState};
use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// Something that an operator, or a node by itself, changed; or a request that was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Its place in the order of all changes; rises.
    pub revision: u64,
    /// When, in ms since 1970 by the clock of the node that was asked.
    pub at_ms: u64,
    /// Who was authenticated (`oncall from 10.0.9.4 (token 5d41402abc4b)`); else `operator` with what the caller says of itself, or a node's name.
    pub who: String,
    /// Why, as they said; empty when they did not.
    pub why: String,
    /// What was done.
    pub what: String,
    /// BLAKE3 of the digest of the event before and of this one, in hex; none for what was before events had digests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// Whether this is a refusal. Refusals are outside the chain of digests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refused: bool,
}

/// A link between two data domains went over into another state. Measured by a node, and kept by nobody else.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkEvent {
    /// The node that measures it.
    pub from: String,
    /// The other node.
    pub to: String,
    /// What happened.
    #[serde(flatten)]
    pub change: LinkChange,
}

/// What a node saw happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SeenKind {
    /// Another node does not answer: it died, or is cut off.
    NodeDown,
    /// It answers again.
    NodeBack,
    /// A volume's requests wait.
    IoFrozen,
    /// They are answered again.
    IoThawed,
    /// They wait no longer, because the node is primary no more.
    IoGivenUp,
    /// A node shows another certificate, or trusts other authorities.
    CertificateChanged,
    /// A certificate expires soon, or something else is wrong with it.
    CertificateWarning,
    /// Something that only a later version knows.
    #[serde(other)]
    Other,
}

impl SeenKind {
    /// What a change of a link says of the node at its other end.
    #[must_use]
    pub fn of_link(before: LinkState, now: LinkState) -> Option<SeenKind> {
        match (before == LinkState::Down, now == LinkState::Down) {
            (false, true) => Some(SeenKind::NodeDown),
            (true, false) => Some(SeenKind::NodeBack),
            (false, false) | (true, true) => None,
        }
    }

    /// For people, of the node or volume with this name.
    #[must_use]
    pub fn words(self, subject: &str) -> String {
        match self {
            SeenKind::NodeDown => format!("node {subject} is down or cut off"),
            SeenKind::NodeBack => format!("node {subject} is back"),
            SeenKind::IoFrozen => format!("I/O of volume {subject} froze"),
            SeenKind::IoThawed => format!("I/O of volume {subject} thawed"),
            SeenKind::IoGivenUp => format!("frozen I/O of volume {subject} was aborted"),
            SeenKind::CertificateChanged => format!("certificates of node {subject} changed"),
            SeenKind::CertificateWarning => format!("certificate warning for {subject}"),
            SeenKind::Other => format!("{subject}: unknown event from a newer version"),
        }
    }
}

/// Something that happened to a node or a volume. Seen by one node, and kept by nobody else.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenEvent {
    /// When, in ms since 1970 by the clock of the node that saw it.
    pub at_ms: u64,
    /// That node.
    pub from: String,
    /// What happened.
    pub kind: SeenKind,
    /// The name of the node or volume to which it happened.
    pub subject: String,
    /// Since when the node counted as down, or the requests waited, by the same clock.
    pub since_ms: u64,
    /// Why, for people; may be empty.
    pub reason: String,
}

/// Events, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventList {
    /// The events.
    pub items: Vec<Event>,
    /// The oldest revision from which nothing is missing: what was before it is no longer kept.
    pub complete_from: u64,
    /// Changes of the links between the data domains, as the nodes that answer have seen them since they were started, oldest first.
    #[serde(default)]
    pub links: Vec<LinkEvent>,
    /// The last that the nodes that answer saw happen to nodes and volumes since they were started, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seen: Vec<SeenEvent>,
    /// The revision of the first event that is not what its digest says, or does not follow the one before it; none: the trail is whole.
    #[serde(default)]
    pub broken_at: Option<u64>,
    /// How far this can be trusted.
    pub observed: Observed,
}
