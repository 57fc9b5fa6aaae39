//! The seam between the admin API (and the controllers' loop) and the cluster.

use crate::certificates::call::{Call, Reply};
use crate::visitors::errand::{Errand, Outcome};
use async_trait::async_trait;
use isthmus_advice::observation::Observations;
use isthmus_advice::rejection::Unavailable;
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_advice::timeline::NodeEvent;
use isthmus_api::{Diagnostics, LatencySeries, NodeProblem, ScrubOutcome};
use isthmus_api::{KvdbView, LinkAction};
use isthmus_catalog::{Answer, Catalog, Cause, Command, Lineage, RequestId};
use isthmus_engine::{NodeId, VolumeId};
use isthmusd_data_path::pages::Span;
use isthmusd_workers::Node;
use isthmusd_workers::repositories::messages::{RepositoryCall, RepositoryReply};
use isthmusd_workers::seams::Observer;
use serde::Deserialize;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub use isthmusd_workers::images::{ImageAnswer, ImageQuestion};
pub use isthmusd_workers::transfers::export::{ByteStream, ExportOrder};

/// What is shown says whether it is confirmed, so it does not wait long.
pub const SHOWN_WITHIN: Duration = Duration::from_secs(1);
/// What is to be changed is decided on a confirmed catalog. A site is mostly deactivated just after it died, with kvdb's leader as like as
/// not: this is longer than the election of the next one.
pub const DECIDED_WITHIN: Duration = Duration::from_secs(3);

/// All that the API needs of the cluster. Every method answers or gives up within a bounded time.
#[async_trait]
pub trait ClusterAccess: Send + Sync + 'static {
    /// Has a command applied, once per id, wherever kvdb's leader is. Gives up after about 5 s.
    async fn propose(
        &self,
        id: RequestId,
        cause: Cause,
        command: Command,
    ) -> Result<Answer, Unavailable>;

    /// The catalog as a majority has it now or later.
    async fn confirmed(&self, within: Duration) -> Result<Arc<Catalog>, Unavailable>;

    /// The catalog as this node has applied it; may be old.
    fn local(&self) -> Arc<Catalog>;

    /// The catalog as this node has applied it, once it `is_so` or the time is over.
    async fn awaited(&self, within: Duration, is_so: &Condition<'_>) -> Arc<Catalog>;

    /// kvdb as this node sees it.
    fn kvdb(&self) -> KvdbView;

    /// Asks all nodes of the catalog, and waits about half a second for the slowest.
    async fn observe(&self) -> Observations;

    /// Asks these nodes about a new replica.
    async fn objections(&self, nodes: BTreeSet<NodeId>, question: Question) -> Objections;

    /// Asks a node about the snapshots that it holds; none if it does not answer.
    async fn about_images(&self, node: NodeId, question: ImageQuestion) -> Option<ImageAnswer>;

    /// Has a data node open or list a repository; none if it does not answer.
    async fn about_repository(
        &self,
        _node: NodeId,
        _call: RepositoryCall,
    ) -> Option<RepositoryReply> {
        None
    }

    /// Works on an export's job, and returns its stream. The job fails if the stream is dropped before its end.
    fn export(&self, _order: ExportOrder) -> ByteStream {
        Box::pin(futures_util::stream::empty())
    }

    /// Works on an import's job until the stream is written, or the job has failed for the returned reason. It takes as long as the
    /// stream, but gives up if that stalls.
    async fn import(
        &self,
        _job: isthmus_catalog::JobId,
        _stream: ByteStream,
    ) -> Result<(), String> {
        Err("this node holds no data".to_owned())
    }

    /// The paths of this node's PEM files, if it has any.
    fn certificate_files(&self) -> Option<isthmus_api::CertificateFiles> {
        None
    }

    /// This node's configuration tables that all nodes should share, as TOML.
    fn shared_settings(&self) -> String {
        String::new()
    }

    /// Whether this node belongs to the cluster.
    fn membership(&self) -> isthmus_api::NodeMembership {
        isthmus_api::NodeMembership::Member
    }

    /// This node's workers, which answer peers and call them.
    fn workers(&self) -> Option<&Arc<Node>> {
        None
    }

    /// Has a node do something about certificates.
    async fn about_certificates(&self, node: NodeId, call: Call) -> Reply;

    /// As [`ClusterAccess::observe`] where only some replicas matter: others may be left out.
    async fn observe_some(&self, _span: Span) -> Observations {
        self.observe().await
    }

    /// What the nodes said when they were last asked, without their replicas.
    fn heard(&self) -> Observations;

    /// The latencies of a volume, or else of the nodes and their links.
    async fn latencies(&self, volume: Option<VolumeId>) -> Vec<LatencySeries>;

    /// The events of the last week that the nodes have saved.
    async fn past_events(&self) -> Vec<NodeEvent>;

    /// Has a node start a pass of the scrub over its replica of a volume.
    async fn scrub(&self, node: NodeId, volume: VolumeId) -> ScrubOutcome;

    /// Asks these nodes about clients. Those that do not answer are left out.
    async fn errand(&self, _nodes: Vec<NodeId>, _errand: Errand) -> BTreeMap<NodeId, Outcome> {
        BTreeMap::new()
    }

    /// What this node tells Prometheus.
    async fn metrics(&self) -> Arc<str>;

    /// What this node says about itself.
    async fn own_runtime(&self) -> NodeTelemetry;

    /// A node's part of a support bundle, or why it gives none.
    async fn diagnostics(&self, node: NodeId) -> Result<Diagnostics, String>;

    /// What this node does about links that are too slow.
    fn link_action(&self) -> LinkAction;

    /// For how long this node has deleted volumes kept.
    fn keep_deleted(&self) -> Duration;

    /// Which node this is.
    fn this_node(&self) -> NodeId;

    /// The generation of the cluster that this node belongs to.
    fn lineage(&self) -> Lineage;

    /// The cluster's id, as this node's store has it.
    fn cluster_id(&self) -> u64;

    /// Tells this node to go on in another generation, which it does by starting anew. False when it was told already.
    fn change_generation(&self, change: Change) -> bool;
}

/// The cluster's telemetry, for the workers.
pub struct Telemetry(pub Arc<dyn ClusterAccess>);

#[async_trait]
impl Observer for Telemetry {
    async fn observe(&self) -> Observations {
        self.0.observe_some(Span::NONE).await
    }

    fn heard(&self) -> Observations {
        self.0.heard()
    }
}

/// A test of the catalog.
pub type Condition<'a> = dyn Fn(&Catalog) -> bool + Sync + 'a;

/// What is asked.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Question {
    /// Whether there is room for another replica.
    Room,
    /// Whether the replica of this volume was made, if the node is to hold one.
    Made(VolumeId),
    /// Whether its disk has room for what a snapshot will keep.
    Space,
    /// Whether its disk completes a durable write now. Version 0.3 does not answer this.
    Disk,
}

/// What stands against it at each node that has answered.
pub type Objections = BTreeMap<NodeId, Vec<NodeProblem>>;

/// How this node goes on in another generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// It goes on alone, by the operator's word.
    Force {
        /// Its lineage.
        lineage: Lineage,
        /// For the audit trail.
        cause: Cause,
        /// What to begin with instead of what this node holds: a catalog that was saved.
        catalog: Option<Arc<Catalog>>,
    },
    /// It follows a node that did.
    Follow(Lineage),
}
