//! The cluster as this node reaches it: kvdb and its peers behind [`ClusterAccess`].

pub mod errands;
mod pages;
pub mod placing;

use crate::certificates::signing;
use crate::diagnostics::Collector;
use crate::metrics::Metrics;
use crate::own_state::OwnState;
use crate::{diagnosis, sampling, scrub};
use isthmus_advice::observation::{Observation, Observations};
use isthmus_advice::rejection::Unavailable;
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_api::{
    CertificateFiles, Diagnostics, KvdbView, LatencySeries, LinkAction, NodeMembership,
    ScrubOutcome,
};
use isthmus_catalog::{Answer, Catalog, Cause, Command, Lineage, Request, RequestId};
use isthmus_engine::{NodeId, VolumeId};
use isthmusd_admin::access::{
    ByteStream, Change, ClusterAccess, Condition, ExportOrder, ImageAnswer, ImageQuestion,
    Objections, Question,
};
use isthmusd_admin::certificates::call::{Call, Reply};
use isthmusd_admin::visitors::errand::{Errand, Outcome};
use isthmusd_data_path::clock::now_ms;
use isthmusd_data_path::counters;
use isthmusd_data_path::pages::Span;
use isthmusd_data_path::peers::{Outlet, SERVICE_RUNTIME};
use isthmusd_workers::repositories::messages::{RepositoryCall, RepositoryReply};
use isthmusd_workers::transfers::{export, import};
use isthmusd_workers::{images, repositories};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const PROPOSE_WITHIN: Duration = Duration::from_secs(5);
const OBSERVE_WITHIN: Duration = Duration::from_millis(500);
/// So much longer for each replica of the node: one commit can give all of them work, and a node that is busy with that is not dead.
const OBSERVE_PER_REPLICA: Duration = Duration::from_micros(100);

/// Why a node does not answer that belongs to another cluster.
const OF_OTHER_CLUSTER: &str = "it belongs to another cluster with the same id: decide which one to keep, stop the other one's nodes, and empty their data directories";

/// The cluster as this node reaches it.
pub struct Cluster {
    own: Arc<OwnState>,
    metrics: Arc<Metrics>,
    diagnostics: Arc<Collector>,
    keep_deleted: Duration,
    shared_settings: String,
    /// What each said last, without its replicas.
    last: Mutex<Observations>,
}

impl Cluster {
    /// The cluster of which this node is a member, or wants to be.
    pub fn new(
        own: Arc<OwnState>,
        metrics: Arc<Metrics>,
        diagnostics: Arc<Collector>,
        config: &isthmus_config::Config,
    ) -> Cluster {
        diagnostics.include(&metrics);
        Cluster {
            own,
            metrics,
            diagnostics,
            keep_deleted: config.deletion.keep(),
            shared_settings: crate::setup::settings::shared(config),
            last: Mutex::new(Observations::new()),
        }
    }
}

/// Asks a peer what it says about itself; with how long its first page took, in microseconds.
async fn ask(
    outlet: Outlet,
    peer: NodeId,
    span: Span,
    within: Duration,
) -> Result<(NodeTelemetry, u64), String> {
    let (begun, took, outlet) = (Instant::now(), &OnceLock::new(), &outlet);
    let runtime = pages::gather(span, |page| async move {
        let answer = ask_page(outlet, peer, page, within).await;
        took.get_or_init(|| begun.elapsed());
        answer
    });
    let runtime = runtime.await?;
    let took = took.get().map_or(0, Duration::as_micros);
    Ok((runtime, u64::try_from(took).unwrap_or(u64::MAX)))
}

async fn ask_page(
    outlet: &Outlet,
    peer: NodeId,
    page: Span,
    within: Duration,
) -> Result<NodeTelemetry, String> {
    let answer = outlet
        .call(peer, SERVICE_RUNTIME, page.encode(), within)
        .await;
    let answer = answer.map_err(|error| error.to_string())?;
    let runtime: NodeTelemetry =
        serde_json::from_slice(&answer).map_err(|error| format!("invalid response: {error}"))?;
    if runtime.node != peer.0 {
        return Err(format!("it identifies itself as node n{}", runtime.node));
    }
    Ok(runtime)
}

#[async_trait::async_trait]
impl ClusterAccess for Cluster {
    async fn propose(
        &self,
        id: RequestId,
        cause: Cause,
        command: Command,
    ) -> Result<Answer, Unavailable> {
        let request = Request { id, cause, command };
        let begun = Instant::now();
        let answer = self.own.kvdb.propose_request(request, PROPOSE_WITHIN).await;
        counters::note_commit(begun.elapsed(), answer.is_ok());
        answer.map_err(|error| Unavailable(error.to_string()))
    }

    async fn confirmed(&self, within: Duration) -> Result<Arc<Catalog>, Unavailable> {
        let kvdb = self.own.kvdb.metrics();
        if kvdb.log_hangs_for.is_some() || kvdb.stopped.is_some() {
            // This node's own copy stands still.
            let peers = Arc::new(self.own.outlet.clone());
            let detour = isthmus_kvdb::Detour::new(self.own.kvdb.clone(), peers, Vec::new());
            let catalog = tokio::time::timeout(within, detour.confirm_boxed(within)).await;
            let why = "this node can't write kvdb's log, and no peer has confirmed the catalog";
            return catalog
                .ok()
                .flatten()
                .ok_or_else(|| Unavailable(why.to_owned()));
        }
        let catalog = self.own.kvdb.confirm_within(within).await;
        catalog.map_err(|error| Unavailable(error.to_string()))
    }

    fn local(&self) -> Arc<Catalog> {
        self.own.kvdb.catalog()
    }

    async fn awaited(&self, within: Duration, is_so: &Condition<'_>) -> Arc<Catalog> {
        let mut news = self.own.kvdb.watch();
        let waiting = async { while !is_so(&news.newest()) && news.changed().await.is_ok() {} };
        // The caller sees whether it is so.
        let _ = tokio::time::timeout(within, waiting).await;
        self.local()
    }

    fn kvdb(&self) -> KvdbView {
        self.own.kvdb_view()
    }

    async fn observe(&self) -> Observations {
        self.observe_some(Span::ALL).await
    }

    async fn observe_some(&self, span: Span) -> Observations {
        let catalog = self.local();
        let mut asked = JoinSet::new();
        for peer in self.own.neighbours.now().into_keys() {
            let outlet = self.own.outlet.clone();
            let replicas = u32::try_from(catalog.volumes.replicas_on(peer)).unwrap_or(u32::MAX);
            let within = OBSERVE_WITHIN + OBSERVE_PER_REPLICA * replicas;
            asked.spawn(async move { (peer, ask(outlet, peer, span, within).await) });
        }
        let own = pages::gather(span, |page| async move { Ok(self.own.runtime(page).await) }).await;
        let elsewhere = self.own.founding.elsewhere();
        let mut answers = vec![(self.this_node(), own.map(|own| (own, 0)))];
        while let Some(joined) = asked.join_next().await {
            answers.extend(joined.ok());
        }
        let mut last = self.last.lock();
        // Who is no member any more has nothing to say.
        last.retain(|node, _| answers.iter().any(|(asked, _)| asked == node));
        let mut replicas = Vec::new();
        for (node, answer) in answers {
            let observation = last.entry(node).or_default();
            match answer {
                Ok((mut runtime, round_trip_us)) => {
                    replicas.push((node, std::mem::take(&mut runtime.volumes)));
                    *observation = Observation {
                        runtime: Some(runtime),
                        heard_at_ms: Some(now_ms()),
                        answers: true,
                        reason: String::new(),
                        obstacle: None,
                        round_trip_us: Some(round_trip_us),
                    };
                }
                Err(reason) => {
                    observation.answers = false;
                    observation.reason = match elsewhere.contains(&node) {
                        true => OF_OTHER_CLUSTER.to_owned(),
                        false => reason,
                    };
                    observation.round_trip_us = None;
                    let transport = self.own.outlet.transport();
                    let met = transport.and_then(|transport| transport.obstacle(node));
                    observation.obstacle = met.map(|(what, address)| {
                        diagnosis::obstacle(&catalog.node_name(node), what, address)
                    });
                }
            }
        }
        let mut observations = last.clone();
        for (node, volumes) in replicas {
            if let Some(runtime) = observations
                .get_mut(&node)
                .and_then(|seen| seen.runtime.as_mut())
            {
                runtime.volumes = volumes;
            }
        }
        observations
    }

    async fn own_runtime(&self) -> NodeTelemetry {
        self.own.runtime(Span::ALL).await
    }

    fn heard(&self) -> Observations {
        self.last.lock().clone()
    }

    async fn latencies(&self, volume: Option<VolumeId>) -> Vec<LatencySeries> {
        sampling::gather(&self.own, volume).await
    }

    async fn past_events(&self) -> Vec<isthmus_advice::timeline::NodeEvent> {
        sampling::gather_events(&self.own).await
    }

    async fn scrub(&self, node: NodeId, volume: VolumeId) -> ScrubOutcome {
        scrub::ask(&self.own, node, volume).await
    }

    async fn metrics(&self) -> Arc<str> {
        self.metrics.page().await
    }

    async fn objections(&self, nodes: BTreeSet<NodeId>, question: Question) -> Objections {
        placing::ask(&self.own, nodes, question).await
    }

    async fn about_images(&self, node: NodeId, question: ImageQuestion) -> Option<ImageAnswer> {
        images::ask(&self.own.workers, node, question).await
    }

    async fn about_repository(
        &self,
        node: NodeId,
        call: RepositoryCall,
    ) -> Option<RepositoryReply> {
        repositories::calls::ask(&self.own.workers, node, call).await
    }

    fn shared_settings(&self) -> String {
        self.shared_settings.clone()
    }

    fn membership(&self) -> NodeMembership {
        let own = &self.own;
        if own.removals.problem().is_some() {
            NodeMembership::Removed
        } else if crate::store::knows_this_start(&own.kvdb.catalog(), &own.store) {
            NodeMembership::Member
        } else {
            NodeMembership::Starting
        }
    }

    fn certificate_files(&self) -> Option<CertificateFiles> {
        let path = |it| {
            std::path::absolute(it)
                .ok()?
                .into_os_string()
                .into_string()
                .ok()
        };
        Some(CertificateFiles {
            cluster: format!("{:016x}", self.cluster_id()),
            authority: path(&self.own.tls.authority)?,
            certificate: path(&self.own.tls.certificate)?,
            key: path(&self.own.tls.key)?,
        })
    }

    fn workers(&self) -> Option<&Arc<isthmusd_workers::Node>> {
        Some(&self.own.workers)
    }

    fn export(&self, order: ExportOrder) -> ByteStream {
        export::begin(Arc::clone(&self.own.workers), order)
    }

    async fn import(&self, job: isthmus_catalog::JobId, stream: ByteStream) -> Result<(), String> {
        import::run(Arc::clone(&self.own.workers), job, stream).await
    }

    async fn errand(&self, nodes: Vec<NodeId>, errand: Errand) -> BTreeMap<NodeId, Outcome> {
        errands::ask(&self.own, nodes, errand).await
    }

    async fn diagnostics(&self, node: NodeId) -> Result<Diagnostics, String> {
        self.diagnostics.of(node).await
    }

    async fn about_certificates(&self, node: NodeId, call: Call) -> Reply {
        signing::send(&self.own.keeper, node, call).await
    }

    fn keep_deleted(&self) -> Duration {
        self.keep_deleted
    }

    fn link_action(&self) -> LinkAction {
        self.own.links.action()
    }

    fn this_node(&self) -> NodeId {
        self.own.store.node
    }

    fn lineage(&self) -> Lineage {
        self.own.store.lineage.clone()
    }

    fn cluster_id(&self) -> u64 {
        self.own.store.cluster
    }

    fn change_generation(&self, change: Change) -> bool {
        self.own.generation.begin(change)
    }
}
