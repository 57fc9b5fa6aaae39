//! Join tokens, and the nodes that have used one (decision 92).

use super::access::Fingerprint;
use isthmus_engine::{DomainId, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Empty below level 4.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Joining {
    /// The credentials that are join tokens. Their expiry and revocation are in [`crate::Access`].
    pub tokens: BTreeMap<Fingerprint, JoinRights>,
    /// The digest of each joined node's secret, by which it can repeat its request until its first start.
    pub attempts: BTreeMap<NodeId, Fingerprint>,
}

impl Joining {
    /// Join tokens that are kept, and the uses of one.
    pub const TOKENS_MAX: usize = 256;
}

/// The nodes that a token may add.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinRights {
    /// Their domain. In a witness domain, they are witnesses.
    pub domain: DomainId,
    /// Whether they are diskless.
    pub is_diskless: bool,
    /// How many more. Only a token for diskless nodes may have no limit.
    pub uses_left: Option<u32>,
}
