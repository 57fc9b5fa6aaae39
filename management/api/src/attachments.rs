//! Volumes as block devices of the nodes' machines.

use serde::{Deserialize, Serialize};

/// A machine's right to use a volume as a block device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Attachment {
    /// The attachment's ID. Its client opens the NBD export `VOLUME?attachment=ID`.
    pub id: String,
    /// The name of the machine's node.
    pub node: String,
    /// When the volume was attached, in ms since 1970.
    pub since_ms: u64,
    /// Whether other shared attachments are allowed.
    pub shared: bool,
    /// Whether the device is read-only.
    pub read_only: bool,
}

/// Attaches a volume at a node. The node's earlier attachment ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AttachVolume {
    /// The node's name.
    pub node: String,
    /// Allow other shared attachments.
    #[serde(default)]
    pub shared: bool,
    /// Make the device read-only.
    #[serde(default)]
    pub read_only: bool,
    /// The ids of attachments that end in the same step.
    #[serde(default)]
    pub replaces: Vec<String>,
    /// Take the volume over: evict every other holder, even a connected one. Refused while the volume can't be served.
    #[serde(default)]
    pub force: bool,
    /// With `force`: the id of the node's attachment, which then goes on instead of a new one. Needs level 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keeps: Option<String>,
    /// Join the present holder, for a live migration. Not with `force`. Needs level 4.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hand_over: bool,
}

/// The first holder of a hand-over will resend no acknowledged write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ConfirmHandOver {
    /// The id of the second holder's attachment.
    pub id: String,
}

/// The owner of a volume that is attached or published.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Ownership {
    /// `machine/NAME`, `kubernetes/ID`, or `site/NAME` for an orchestrator that is known only by its site.
    pub owner: String,
    /// The owners that a take-over keeps out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evicted: Vec<String>,
    /// The id of a hand-over's second attachment, while that waits for the first holder's confirmation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unconfirmed: Option<String>,
}

/// Ends an attachment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DetachVolume {
    /// The attachment's ID.
    pub id: String,
    /// End the attachment even while the volume has clients.
    #[serde(default)]
    pub force: bool,
}
