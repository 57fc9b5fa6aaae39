//! Commands about join tokens.

use crate::record::{Credential, Fingerprint, JoinRights, NodeEntry};
use isthmus_engine::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// About [`crate::Joining`]. Stored as it is, so new variants go last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinCommand {
    /// Accepts a join token from now on.
    Invite(Fingerprint, Credential, JoinRights),
    /// Adds a node, and counts the use of its token.
    Join(Joiner),
}

/// A node that joins. Its token decides its domain and role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Joiner {
    /// Its token.
    pub token: Fingerprint,
    /// See [`crate::Joining::attempts`].
    pub attempt: Fingerprint,
    /// An id that was never used, or that of its earlier attempt.
    pub node: NodeId,
    /// See [`NodeEntry`].
    pub name: String,
    /// See [`NodeEntry`].
    pub peer_address: String,
    /// See [`NodeEntry`].
    pub api_address: String,
    /// See [`NodeEntry`].
    pub nbd_address: Option<String>,
    /// Its first labels.
    pub labels: BTreeMap<String, String>,
}

impl Joiner {
    pub(crate) fn entry(&self, rights: JoinRights) -> NodeEntry {
        NodeEntry {
            name: self.name.clone(),
            domain: rights.domain,
            peer_address: self.peer_address.clone(),
            api_address: self.api_address.clone(),
            nbd_address: self.nbd_address.clone(),
        }
    }
}
