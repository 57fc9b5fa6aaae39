//! The node's place on the network: what peers can be asked, and the way to them.

use bytes::Bytes;
use isthmus_engine::NodeId;
use isthmus_kvdb::peers::PeerAnswer;
use isthmus_transport::Transport;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// kvdb's messages.
pub const SERVICE_KVDB: u8 = 1;
/// What the node says about itself and a [`crate::pages::Span`] of its replicas: JSON of `NodeTelemetry`.
pub const SERVICE_RUNTIME: u8 = 2;
/// A node's latencies of the last week.
pub const SERVICE_LATENCIES: u8 = 21;
/// A node's events of the last week: JSON of a list of `NodeEvent`. Versions before 0.4 answer nothing.
pub const SERVICE_EVENTS: u8 = 24;
/// About the snapshots that a node holds: JSON of the workers' `ImageQuestion`. Earlier versions answer nothing.
pub const SERVICE_IMAGES: u8 = 22;
/// Starts a scrub of a volume (its id, 8 bytes, little-endian): JSON of [`isthmus_api::ScrubOutcome`]. Earlier versions answer nothing.
pub const SERVICE_SCRUB: u8 = 23;
/// Reads a snapshot or writes a volume for a job: see the workers' `transfers::calls`. Needs level 3.
pub const SERVICE_TRANSFERS: u8 = 30;
/// Opens or lists a repository: JSON of the workers' `RepositoryCall`. Needs level 3.
pub const SERVICE_REPOSITORIES: u8 = 31;
/// Keys and probes between data nodes: see the workers' `repositories::peers`. Needs level 3.
pub const SERVICE_DATA_NODES: u8 = 32;
/// The applied catalog, if it is newer than the revision asked with (8 bytes, little-endian).
pub const SERVICE_CATALOG: u8 = 3;
/// The catalog by a linearizable read.
pub const SERVICE_CONFIRM: u8 = 4;
/// Link probes. The answer is empty, unless a large one is asked for (the node's `links::answer`).
pub const SERVICE_PROBE: u8 = 5;
/// The end of a client that the node forwards (its number, 8 bytes, little-endian). Asked only through whose tunnel a client was told of.
pub const SERVICE_CLIENT: u8 = 6;
/// About clients and their certificates: JSON of the node's `visitors::errand::Errand`. Earlier versions answer nothing.
pub const SERVICE_VISITORS: u8 = 15;
/// About certificates: JSON of the node's `certificates::call::Call`. Earlier versions answer nothing.
pub const SERVICE_CERTIFICATES: u8 = 12;
/// The node's part of a support bundle: JSON of [`isthmus_api::Diagnostics`]. Earlier versions answer nothing.
pub const SERVICE_DIAGNOSTICS: u8 = 20;
/// About a new replica: JSON of the node's `api::access::Question`. Earlier versions answer nothing.
pub const SERVICE_PLACING: u8 = 9;
/// What a node that belongs to no cluster asks: JSON of its `founding::question::Question`. Earlier versions answer nothing.
pub const SERVICE_FOUNDING: u8 = 7;

/// The way out, for those who are there before the transport is. Clones are the same one.
#[derive(Clone, Default)]
pub struct Outlet(Arc<OnceLock<Arc<Transport>>>);

impl Outlet {
    /// The transport, once it runs.
    pub fn transport(&self) -> Option<&Arc<Transport>> {
        self.0.get()
    }

    /// Opens the way out.
    ///
    /// # Panics
    /// At the second call.
    pub fn open(&self, transport: Arc<Transport>) {
        assert!(self.0.set(transport).is_ok(), "a node has one transport");
    }

    /// Calls a peer.
    ///
    /// # Errors
    /// When it does not answer within `limit`; it may have acted all the same.
    pub async fn call(
        &self,
        to: NodeId,
        service: u8,
        request: Bytes,
        limit: Duration,
    ) -> io::Result<Bytes> {
        let transport = self
            .transport()
            .ok_or_else(|| io::Error::other("this node is starting"))?;
        transport
            .call(to, service, request, limit)
            .await
            .map_err(io::Error::other)
    }
}

/// kvdb's way to its peers.
pub struct KvdbPeers(pub Outlet);

impl isthmus_kvdb::Peers for KvdbPeers {
    fn call(&self, to: NodeId, request: Bytes, within: Duration) -> PeerAnswer<'_> {
        Box::pin(self.0.call(to, SERVICE_KVDB, request, within))
    }

    fn connected(&self) -> Vec<NodeId> {
        self.0
            .transport()
            .map(|it| it.sessions())
            .unwrap_or_default()
    }
}

/// What is to be known of another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Neighbour {
    /// Its name.
    pub name: String,
    /// Where it is reached: `host:port`.
    pub address: String,
    /// Whether volumes may have replicas at both ends of the link to it, in different data domains.
    pub across: bool,
}

/// All of them, by their ids.
pub type Known = BTreeMap<NodeId, Neighbour>;
