//! All that the workers need of their node. `isthmusd` and the simulator each implement these traits.

use crate::secrets::SecretKey;
use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use http::StatusCode;
use isthmus_advice::observation::Observations;
use isthmus_catalog::{Answer, Catalog, JobId, Request, RequestId};
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use isthmus_host::{ClientRequest, ImageRequest, ImageStatus, Outcome, OwnMark};
use isthmus_repository::Connector;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// One implementation of each seam.
#[allow(missing_docs, reason = "the traits are documented")]
pub struct Seams {
    pub kvdb: Box<dyn Kvdb>,
    pub volumes: Box<dyn Volumes>,
    pub sessions: Box<dyn Sessions>,
    pub link: Box<dyn PeerLink>,
    pub machine: Box<dyn Machine>,
}

/// kvdb, as this node reaches it.
#[async_trait]
pub trait Kvdb: Send + Sync {
    /// The catalog as this node has applied it; it may be old.
    fn catalog(&self) -> Arc<Catalog>;

    /// The same, once it is not `seen` any more. None if kvdb has stopped on this node.
    async fn changed(&self, seen: &Arc<Catalog>) -> Option<Arc<Catalog>>;

    /// The catalog as a majority has it, or why that is not known in time.
    async fn confirm(&self, within: Duration) -> Result<Arc<Catalog>, String>;

    /// A new request id.
    fn next_request(&self) -> RequestId;

    /// Commits a request. A repeated one is applied once.
    async fn propose(&self, request: Request, within: Duration) -> Result<Answer, ProposeError>;
}

/// Why kvdb has not answered a request. The texts are for people.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ProposeError {
    /// It may have been applied, or may still be.
    #[error("{0}")]
    Unavailable(String),
    /// It can never be applied.
    #[error("{0}")]
    TooLarge(String),
}

/// This node's replicas.
#[async_trait]
pub trait Volumes: Send + Sync {
    /// The snapshots that they hold of these volumes.
    async fn images(&self, volumes: Vec<VolumeId>) -> Vec<(VolumeId, ImageStatus)>;

    /// Asks a replica about one of them.
    async fn ask_image(
        &self,
        volume: VolumeId,
        snapshot: SnapshotId,
        request: ImageRequest,
    ) -> Outcome;

    /// Submits a request of the worker with this job and fencing number. The request is queued before this returns.
    fn submit_for_job(
        &self,
        volume: VolumeId,
        worker: (JobId, u64),
        request: ClientRequest,
    ) -> BoxFuture<'_, Outcome>;

    /// How far this node's replica has committed.
    async fn mark(&self, volume: VolumeId) -> Option<OwnMark>;

    /// The counters of all of them.
    async fn counts(&self) -> BTreeMap<VolumeId, Counts>;
}

/// A replica's counters.
#[derive(Clone, Copy, Debug)]
pub struct Counts {
    /// Requests answered here.
    pub served: u64,
    /// The end of the log. A secondary answers no requests, and sees clients' writes only as records.
    pub records: u64,
}

/// The other nodes of this cluster.
#[async_trait]
pub trait Sessions: Send + Sync {
    /// Whether this node has a session with that one.
    fn is_connected(&self, node: NodeId) -> bool;

    /// Has that node's [`crate::services::answer`] answer a request.
    async fn call(
        &self,
        node: NodeId,
        service: Service,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, String>;
}

/// What one node's workers ask another's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// See [`crate::images`].
    Images,
    /// See [`crate::transfers::calls`].
    Transfers,
    /// See [`crate::repositories::calls`].
    Repositories,
    /// See [`crate::repositories::peers`]. Far copies also relay their requests by it.
    DataNodes,
}

/// The telemetry of this cluster's nodes, without their replicas.
#[async_trait]
pub trait Observer: Send + Sync {
    /// Asks all nodes.
    async fn observe(&self) -> Observations;

    /// Their last answers.
    fn heard(&self) -> Observations;
}

/// The way to other clusters.
pub trait PeerLink: Send + Sync {
    /// The certificate authorities by which peers recognize this cluster, as PEM. Empty if they can't be read.
    fn own_authority(&self, catalog: &Catalog) -> String;

    /// A client that trusts only this authority.
    ///
    /// # Errors
    /// Why the authority is not usable.
    fn client(&self, authority: &str) -> Result<Box<dyn Https>, String>;
}

/// An HTTPS client that keeps its connections.
#[async_trait]
pub trait Https: Send + Sync {
    /// Posts JSON with a bearer token. The caller bounds the wait.
    async fn post(
        &self,
        address: &str,
        path: &str,
        token: &str,
        body: Bytes,
    ) -> Result<Response, String>;
}

/// A peer's response.
pub struct Response {
    /// Its status.
    pub status: StatusCode,
    /// Its body. An error says why it broke off.
    pub body: BoxStream<'static, Result<Bytes, String>>,
}

/// This node's threads and files.
#[async_trait]
pub trait Machine: Send + Sync {
    /// Runs a task on the threads of a pool.
    ///
    /// # Errors
    /// If those threads can't be started.
    fn spawn(&self, pool: Pool, task: BoxFuture<'static, ()>) -> Result<(), String>;

    /// The ids of its keys for the secrets in the catalog.
    fn key_ids(&self) -> Vec<u64>;

    /// The key with this id.
    fn key(&self, id: u64) -> Option<SecretKey>;

    /// Stores a key durably.
    async fn store_key(&self, key: SecretKey) -> Result<(), String>;

    /// The folder of all repositories' caches. It may be deleted at any time.
    fn cache_folder(&self) -> PathBuf;

    /// Why its disk counts as failed or hung, if it does. For people.
    fn disk_problem(&self) -> Option<String> {
        None
    }

    /// Replaces the stores that repositories' URLs name.
    fn connector(&self) -> Option<Connector> {
        None
    }
}

/// The kinds of threads.
#[derive(Clone, Copy, Debug)]
pub enum Pool {
    /// They have a lower priority, so that clients' requests come first.
    Jobs,
    /// For calls with a time limit.
    Calls,
}
