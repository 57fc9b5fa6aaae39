//! Drills, and what they have proven.

use serde::{Deserialize, Serialize};

/// One of a volume's copies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DrillTarget {
    /// The kind of copy.
    pub kind: CopyKind,
    /// The name of the cluster domain, the protection or the repository.
    pub name: String,
}

/// The kinds of copies that a drill can read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CopyKind {
    /// The replicas at one site.
    Site,
    /// The newest point that a protection has received.
    FarCopy,
    /// The newest backup in a repository.
    Backup,
}

/// The results of the drills of one copy of a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Proof {
    /// The copy.
    pub copy: DrillTarget,
    /// When a drill last passed, in ms since 1970; for a drill of an older snapshot, the time of that.
    pub passed_ms: Option<u64>,
    /// When a drill failed, if none has passed since.
    pub failed_ms: Option<u64>,
    /// Why it failed; else empty.
    pub problem: String,
    /// What to do about that; else empty.
    pub next: String,
}

/// Begins the built-in drill, which reads all data of one copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BeginDrill {
    /// The copy.
    pub copy: DrillTarget,
    /// The volumes' names; at most 256. By default, all that have such a copy.
    #[serde(default)]
    pub volumes: Vec<String>,
    /// Chooses the volumes by their labels instead.
    #[serde(default)]
    pub selector: Option<String>,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default)]
    pub reason: String,
}

/// Records a drill that a client has run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RecordDrill {
    /// The copy that it used.
    pub copy: DrillTarget,
    /// Whether it ran a user's check. A scheduled drill does not clear such a failure.
    pub had_check: bool,
    /// The time of its snapshot, if that is older than the drill. A pass then counts for that time, and clears no later failure.
    #[serde(default)]
    pub data_ms: Option<u64>,
    /// One for each volume that it has judged.
    #[cfg_attr(feature = "schema", schemars(length(max = 256)))]
    pub results: Vec<DrillResult>,
}

/// The result for one volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DrillResult {
    /// The volume's ID.
    pub volume_id: u64,
    /// Why it failed; null if it passed.
    pub problem: Option<String>,
}

/// A drill was recorded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DrillRecorded {
    /// When, in ms since 1970.
    pub at_ms: u64,
}

impl std::fmt::Display for DrillTarget {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let kind = match self.kind {
            CopyKind::Site => "site",
            CopyKind::FarCopy => "far copy",
            CopyKind::Backup => "backup in",
        };
        write!(out, "{kind} {}", self.name)
    }
}
