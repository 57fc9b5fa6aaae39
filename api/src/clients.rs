//! The NBD clients that have a volume open.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// One connection. A program may have several.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NbdClient {
    /// The volume's name.
    pub volume: String,
    /// The snapshot that it reads, if it has not opened the volume itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
    /// The node that serves it.
    pub node: String,
    /// The node that it is connected to, if that one forwards it.
    pub via: Option<String>,
    /// Its address, as the node that it is connected to sees it.
    pub address: String,
    /// The holder of its certificate, or `node NAME` for a member's own; none on plain NBD.
    pub holder: Option<String>,
    /// Whether it asked for `VOLUME?shared`.
    pub shared: bool,
    /// When it opened the volume, in ms since 1970.
    pub since_ms: u64,
}

/// Clients, by volume and age.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NbdClientList {
    /// At most [`NbdClientList::ITEMS_MAX`].
    pub items: Vec<NbdClient>,
    /// How many more there are.
    pub omitted: u64,
    /// Nodes whose clients are missing: they did not answer, or their version does not tell.
    pub unknown_at: Vec<String>,
    /// How far this can be trusted.
    pub observed: Observed,
}

impl NbdClientList {
    /// Items in one answer: as many as one node can have.
    pub const ITEMS_MAX: usize = 4096;
}
