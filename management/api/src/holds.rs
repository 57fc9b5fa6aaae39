//! Holds, which keep snapshots from being deleted.

use crate::fallback;
use crate::work_owner::WorkOwner;
use serde::{Deserialize, Serialize};

/// One hold on a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Hold {
    /// Tells it from the snapshot's other holds.
    pub tag: String,
    /// The user who placed the hold.
    pub who: String,
    /// Their reason; may be empty.
    pub why: String,
    /// The object that it exists for, if one is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<WorkOwner>,
    /// When, in ms since 1970.
    pub since_ms: u64,
}

impl Hold {
    /// Whether it is for this owner and task.
    #[must_use]
    pub fn is_for(&self, owner: &WorkOwner) -> bool {
        fallback::is_for(self.owner.as_ref(), &self.why, owner)
    }
}

/// Places or ends a hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ChangeHold {
    /// Tells it from the snapshot's other holds, and is spelled as a volume's name; `keep` by default.
    pub tag: Option<String>,
    /// The reason to record in the audit trail, and with a new hold; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

impl ChangeHold {
    /// The tag of a hold that was given none.
    pub const USUAL_TAG: &str = "keep";
}

/// A snapshot's holds after a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SnapshotHolds {
    /// The snapshot's name.
    pub name: String,
    /// Its ID, by which clients can open it as `VOLUME@id:ID`.
    pub id: u64,
    /// Its holds, in the order of their tags.
    pub holds: Vec<Hold>,
}
