//! Volumes as block devices of the nodes' machines.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A machine's right to use a volume as a block device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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
    /// End every conflicting attachment, even a connected one.
    #[serde(default)]
    pub force: bool,
}

/// Ends an attachment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DetachVolume {
    /// The attachment's ID.
    pub id: String,
    /// End the attachment even while the volume has clients.
    #[serde(default)]
    pub force: bool,
}
