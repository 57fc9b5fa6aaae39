//! The audit trail: who did what, when and why.

use crate::links::{LinkChange, LinkState};
use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// A change made by an operator or a node, or a refused request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Event {
    /// Its position in the order of all changes; increasing.
    pub revision: u64,
    /// When it happened, in ms since 1970 by the clock of the node that took the request.
    pub at_ms: u64,
    /// The authenticated caller (`oncall from 10.0.9.4 (token 5d41402abc4b)`); or `operator` with the caller's self-reported name; or a node's name.
    pub who: String,
    /// The reason that the caller gave; may be empty.
    pub why: String,
    /// What was done.
    pub what: String,
    /// The BLAKE3 of the previous digest and this event, in hex; omitted for refusals, and for events from before digests existed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// Whether this is a refusal. Refusals are outside the chain of digests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refused: bool,
}

/// A state change of a link between two data domains. Only the measuring node remembers it, for a week.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LinkEvent {
    /// The node that measures it.
    pub from: String,
    /// The other node.
    pub to: String,
    /// What happened.
    #[serde(flatten)]
    pub change: LinkChange,
}

/// The kind of an event that a node observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum SeenKind {
    /// Another node does not answer: it died, or is cut off.
    NodeDown,
    /// That node answers again.
    NodeBack,
    /// A volume's requests wait.
    IoFrozen,
    /// A volume's requests are answered again.
    IoThawed,
    /// The waiting requests were aborted, because the node is no longer the primary.
    IoGivenUp,
    /// A node presents another certificate, or trusts other authorities.
    CertificateChanged,
    /// A certificate expires soon, or something else is wrong with it.
    CertificateWarning,
    /// A token expires soon.
    TokenExpiring,
    /// The network drops some of what is sent to or from a node.
    PathFault,
    /// A site has no in-sync replica of a volume. kvdb remembers this kind and the next.
    VolumeUnprotected,
    /// It has one again.
    VolumeProtected,
    /// A kind that only a newer version knows.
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
            SeenKind::TokenExpiring => format!("a token of {subject} expires soon"),
            SeenKind::CertificateWarning => format!("certificate warning for {subject}"),
            SeenKind::PathFault => format!("network fault on the link to {subject}"),
            SeenKind::VolumeUnprotected => format!("volume {subject} is at one site only"),
            SeenKind::VolumeProtected => format!("volume {subject} is at both sites again"),
            SeenKind::Other => format!("{subject}: unknown event from a newer version"),
        }
    }
}

/// Something that happened to a node or volume. Only the observing node remembers it, for a week.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SeenEvent {
    /// When it happened, in ms since 1970 by the observing node's clock.
    pub at_ms: u64,
    /// The observing node.
    pub from: String,
    /// What happened.
    pub kind: SeenKind,
    /// The name of the node or volume to which it happened.
    pub subject: String,
    /// When the node was first considered down, or the requests began to wait, by the same clock.
    pub since_ms: u64,
    /// The cause, as text for people; may be empty.
    pub reason: String,
}

/// Events, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct EventList {
    /// The events.
    pub items: Vec<Event>,
    /// The list is complete from this revision on; older events are no longer kept.
    pub complete_from: u64,
    /// Link changes that the reachable nodes have seen, oldest first. With `after`, only the latest since the nodes started.
    #[serde(default)]
    pub links: Vec<LinkEvent>,
    /// Node and volume events that the reachable nodes have seen, and the last 256 intervals at one site; oldest first.
    /// With `after`, only the last 256 events since the nodes started.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seen: Vec<SeenEvent>,
    /// The revision of the first event that does not match its digest or follow its predecessor; null if the trail is intact.
    #[serde(default)]
    pub broken_at: Option<u64>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}
