//! Volumes as block devices of the nodes' machines.

use serde::{Deserialize, Serialize};

/// A machine's right to use a volume as a block device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attachment {
    /// Its client opens the NBD export `VOLUME?attachment=ID`.
    pub id: String,
    /// The name of the machine's node.
    pub node: String,
    /// Since when, in ms since 1970.
    pub since_ms: u64,
    /// Whether it admits other shared attachments.
    pub shared: bool,
    /// Whether its device only reads.
    pub read_only: bool,
}

/// Asks for an attachment. It replaces the node's earlier one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AttachVolume {
    /// The node's name.
    pub node: String,
    /// Whether it admits other shared attachments.
    #[serde(default)]
    pub shared: bool,
    /// Whether its device only reads.
    #[serde(default)]
    pub read_only: bool,
    /// The ids of attachments that end in the same step.
    #[serde(default)]
    pub replaces: Vec<String>,
    /// Ends every attachment that is in the way, even a connected one.
    #[serde(default)]
    pub force: bool,
}

/// Ends an attachment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DetachVolume {
    /// Its id.
    pub id: String,
    /// Ends it even while the volume has clients.
    #[serde(default)]
    pub force: bool,
}
