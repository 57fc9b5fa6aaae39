//! The data path as the rest of the node sees it: volumes, their clients, and the frames between replicas.

use crate::pages::Span;
use bytes::Bytes;
use isthmus_catalog::{BootId, Catalog, JobId};
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use isthmus_host::{
    ClientError, ClientRequest, ImageRequest, ImageStatus, Outcome, OwnMark, ScrubStart,
    VolumeFigures,
};
use isthmus_kvdb::Kvdb;
use isthmus_nbd::Entrance;
use isthmus_transport::{Lane, SessionId, Tunnel};
use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use tokio::sync::watch;

/// A boxed future, as trait objects need it.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// What the data path says about itself.
#[derive(Clone, Debug, Default)]
pub struct DataPathState {
    /// It has acted on the catalog up to this revision: no volume serves by an older one, and no grant is renewed to a primary
    /// that was replaced by then.
    pub acted_on_revision: u64,
    /// When the replicas were read.
    pub at: isthmus_engine::Time,
    /// The open replicas that were asked for, in the order of their volumes' ids.
    pub open: Vec<isthmus_host::VolumeStatus>,
    /// The same for replicas that could not be opened, with the reasons.
    pub closed: Vec<(VolumeId, String)>,
    /// The last times that I/O froze and thawed here.
    pub freezes: Vec<isthmus_api::SeenEvent>,
    /// The snapshots that clients have open on this node's replicas.
    pub snapshots_read: Vec<isthmus_engine::SnapshotId>,
    /// For how long its disk has hung, while it does.
    pub disk_hangs_for: Option<std::time::Duration>,
}

/// Some volumes in figures.
#[derive(Debug, Default)]
pub struct FiguresPage {
    /// Those that were asked for, in the order of their ids.
    pub rows: Vec<VolumeFigures>,
    /// Replicas that could not be opened, in all.
    pub closed: u64,
}

/// The side of a data path that faces NBD clients.
#[derive(Clone)]
pub struct Front {
    /// The way into its NBD server over TLS.
    pub entrance: Entrance,
    /// The newest catalog that it has heard of; of revision 0 until kvdb has noted this start of the node.
    pub catalogs: watch::Receiver<Arc<Catalog>>,
}

/// The data path of a node. The first three methods are called on the transport's thread, in the order that
/// [`isthmus_transport::Handler`] promises, and must not block.
pub trait DataPath: Send + Sync + 'static {
    /// A session with a peer is there.
    fn session_up(&self, _peer: NodeId, _session: SessionId) {}
    /// It is over.
    fn session_down(&self, _peer: NodeId, _session: SessionId) {}
    /// A frame came; its content is the peer's word.
    fn frame(&self, peer: NodeId, _session: SessionId, lane: Lane, _frame: Bytes) {
        tracing::debug!(%peer, ?lane, "received a frame for a replica, but this node holds none");
    }
    /// The peer has opened a tunnel: what comes through it is the peer's word. Called as the three above.
    fn tunnel(&self, peer: NodeId, tunnel: Tunnel) {
        drop(tunnel);
        tracing::debug!(%peer, "a client was forwarded to this node, which serves nothing");
    }
    /// What is known of the end of a client that this node forwards, by the number that it told the primary: as `forwarding` encodes it.
    fn client(&self, _number: u64) -> BoxFuture<'_, Bytes> {
        Box::pin(async { Bytes::new() })
    }
    /// The id of its cache (decision 16); none where it holds no replicas.
    fn cache_id(&self) -> Option<BootId> {
        None
    }
    /// None where it has no NBD server.
    fn front(&self) -> Option<Front> {
        None
    }
    /// The links to these peers are too slow for replicas behind them to stay in sync, those to all others are not. Must not block.
    fn slow_peers(&self, _slow: BTreeSet<NodeId>) {}
    /// What it does now. Must answer within about 300 ms, also while volumes are frozen: fences are proven by it.
    fn state(&self, span: Span) -> BoxFuture<'_, DataPathState>;
    /// The figures of up to `count` volumes behind `after`.
    fn figures(&self, _after: Option<VolumeId>, _count: usize) -> BoxFuture<'_, FiguresPage> {
        Box::pin(async { FiguresPage::default() })
    }
    /// Starts a pass of the scrub over its replica of a volume.
    fn scrub(&self, _volume: VolumeId) -> BoxFuture<'_, ScrubStart> {
        Box::pin(async { ScrubStart::Unable })
    }
    /// The snapshots that its replicas of these volumes hold.
    fn images(&self, _volumes: Vec<VolumeId>) -> BoxFuture<'_, Vec<(VolumeId, ImageStatus)>> {
        Box::pin(async { Vec::new() })
    }

    /// Asks a replica about one of them.
    fn ask_image(
        &self,
        _volume: VolumeId,
        _snapshot: SnapshotId,
        _request: ImageRequest,
    ) -> BoxFuture<'_, Outcome> {
        Box::pin(async { Outcome::Failed(ClientError::NoReplica) })
    }

    /// How far this node's replica has committed.
    fn mark(&self, _volume: VolumeId) -> BoxFuture<'_, Option<OwnMark>> {
        Box::pin(async { None })
    }

    /// Submits a request of a job's worker, which is named by the job and its fencing number. The request is queued before this returns.
    fn submit_for_job(
        &self,
        _volume: VolumeId,
        _worker: (JobId, u64),
        _request: ClientRequest,
    ) -> BoxFuture<'_, Outcome> {
        Box::pin(async { Outcome::Failed(ClientError::NoReplica) })
    }

    /// Ends it: primaries release their volumes where they can, clients are told, the journal is left in order.
    fn stop(&self) -> BoxFuture<'_, ()>;
}

/// The data path of a node that holds no replicas: a witness.
pub struct NoReplicas {
    kvdb: Kvdb,
}

impl NoReplicas {
    /// One that acts on the catalog, by doing nothing, as soon as kvdb has it here.
    pub fn new(kvdb: Kvdb) -> NoReplicas {
        NoReplicas { kvdb }
    }
}

impl DataPath for NoReplicas {
    fn state(&self, _span: Span) -> BoxFuture<'_, DataPathState> {
        let acted_on_revision = self.kvdb.catalog().revision;
        Box::pin(async move {
            DataPathState {
                acted_on_revision,
                ..DataPathState::default()
            }
        })
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

/// Clients of a node at a time: a few for each of a thousand volumes.
pub const CLIENTS_MAX: usize = 4096;
