//! Putting a volume back to a snapshot, in place.

use crate::progress::Progress;
use serde::{Deserialize, Serialize};

/// Restores a volume to one of its snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RestoreVolume {
    /// The snapshot's name.
    pub snapshot: String,
    /// Disconnect its clients, and end its attachments and its publication.
    #[serde(default)]
    pub force: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A restore has begun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RestoreBegun {
    /// The volume's name.
    pub volume: String,
    /// The snapshot that the volume is restored to.
    pub snapshot: String,
    /// The snapshot that keeps the volume's previous content.
    pub before: String,
    /// When the restore began, in ms since 1970. This identifies it among the volume's restores.
    pub since_ms: u64,
    /// The restore's job; left out below level 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
}

/// Restores several volumes of a snapshot together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RestoreGroup {
    /// The volumes' names; all of the snapshot's if there are none.
    #[cfg_attr(feature = "schema", schemars(length(max = 256)))]
    pub volumes: Vec<String>,
    /// Disconnect their clients, and end their attachments and publications.
    pub force: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A group's restore has begun. None of its volumes takes clients until all are restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupRestoreBegun {
    /// The volumes' names.
    pub volumes: Vec<String>,
    /// The snapshot that they are restored to.
    pub snapshot: String,
    /// The snapshot that keeps their previous content.
    pub before: String,
    /// The restore's job.
    pub job: String,
}

/// Lets clients use a volume that may be half restored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct AcceptHalfRestore {
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A restore that is under way. The volume takes no clients meanwhile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Restoring {
    /// The snapshot that the volume is restored to.
    pub snapshot: String,
    /// The snapshot that keeps the volume's previous content.
    pub before: String,
    /// When this began, in ms since 1970.
    pub since_ms: u64,
    /// Its progress; null while no primary reports it.
    pub progress: Option<Progress>,
    /// Only if the content comes from a backup or an import. `snapshot` is empty then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receiving: Option<Receiving>,
}

/// A job that writes content from outside the cluster to a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Receiving {
    /// The job's ID. The job shows the progress.
    pub job: String,
    /// What happens to the volume, for people: `imported`, or `restored from a backup`.
    pub how: String,
}

/// How a volume's last restore ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RestoreEnded {
    /// When it began, in ms since 1970.
    pub since_ms: u64,
    /// Why it failed; null if it succeeded.
    pub failure: Option<String>,
}
