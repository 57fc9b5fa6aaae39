//! Putting a volume back to a snapshot, in place.

use crate::progress::Progress;
use serde::{Deserialize, Serialize};

/// Asks for a volume to be put back to one of its snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestoreVolume {
    /// The snapshot's name.
    pub snapshot: String,
    /// Disconnect its clients, and end its attachments and its publication.
    #[serde(default)]
    pub force: bool,
    /// Why, for the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A restore has begun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreBegun {
    /// The volume's name.
    pub volume: String,
    /// The snapshot that it goes back to.
    pub snapshot: String,
    /// The snapshot that keeps what it held before.
    pub before: String,
    /// When, in ms since 1970. It tells this restore from others of the volume.
    pub since_ms: u64,
}

/// A restore that is under way. The volume takes no clients meanwhile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restoring {
    /// The snapshot that it goes back to.
    pub snapshot: String,
    /// The snapshot that keeps what it held before.
    pub before: String,
    /// Since when, in ms since 1970.
    pub since_ms: u64,
    /// How far it is; none while no primary says.
    pub progress: Option<Progress>,
}

/// How a volume's last restore ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreEnded {
    /// When it began, in ms since 1970.
    pub since_ms: u64,
    /// Why it failed; none if it succeeded.
    pub failure: Option<String>,
}
