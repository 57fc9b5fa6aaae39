//! The NBD clients that have a volume open.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// One NBD connection. A program may have several.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NbdClient {
    /// The volume's name.
    pub volume: String,
    /// The snapshot that the client reads; omitted if it opened the volume itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
    /// The node that serves the client.
    pub node: String,
    /// The node that the client is connected to, if that node forwards the connection.
    pub via: Option<String>,
    /// The client's address, as seen by the node that it is connected to.
    pub address: String,
    /// The holder of the client's certificate, or `node NAME` for a cluster member; null on plain NBD.
    pub holder: Option<String>,
    /// Whether it asked for `VOLUME?shared`.
    pub shared: bool,
    /// When it opened the volume, in ms since 1970.
    pub since_ms: u64,
}

/// The NBD connections that have a volume open.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NbdClientList {
    /// The connections, by volume and age; at most 4096.
    pub items: Vec<NbdClient>,
    /// The number of further connections that are not listed.
    pub omitted: u64,
    /// Nodes whose clients are missing: they did not answer, or their version does not report clients.
    pub unknown_at: Vec<String>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

impl NbdClientList {
    /// Items in one answer: as many as one node can have.
    pub const ITEMS_MAX: usize = 4096;
}
