//! The cluster as this node reaches it: kvdb and its peers behind [`ClusterAccess`].

pub mod pages;

use crate::api::access::{ClusterAccess, Observation, Observations, Unavailable, now_ms};
use crate::diagnosis;
use crate::founding::meeting::Founding;
use crate::generation::{Change, Generation};
use crate::limits::needs::Needs;
use crate::limits::placing::{self, Objections, Question};
use crate::links::Links;
use crate::metrics::{Metrics, events};
use crate::neighbours::Neighbours;
use crate::peers::{Outlet, SERVICE_RUNTIME};
use crate::rollback::Alarms;
use crate::serve::DataPath;
use crate::store::Store;
use crate::store::space::StoreSpace;
use crate::updates_waiting::UpdatesWaiting;
use isthmus_api::{KvdbView, LinkAction, NodeProblem, NodeRuntime};
use isthmus_catalog::{
    Answer, Catalog, Cause, Command, Lineage, NodeTerms, Request, RequestId, starts_counted,
};
use isthmus_engine::NodeId;
use isthmus_kvdb::{Admission, Kvdb};
use pages::Span;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const PROPOSE_WITHIN: Duration = Duration::from_secs(5);
const OBSERVE_WITHIN: Duration = Duration::from_millis(500);
/// So much longer for each replica of the node: one commit can give all of them work, and a node that is busy with that is not dead.
const OBSERVE_PER_REPLICA: Duration = Duration::from_micros(100);

/// Why a node does not answer that belongs to another cluster.
const OF_OTHER_CLUSTER: &str = "it belongs to another cluster with the same id: decide which one counts, stop the nodes of the other one, and empty their data directories";

/// What this node says about itself.
pub struct OwnState {
    /// Its name.
    pub name: String,
    /// Its way to the others.
    pub outlet: Outlet,
    /// The others.
    pub neighbours: Neighbours,
    /// Its store.
    pub store: Store,
    /// Its generation of the cluster.
    pub generation: Generation,
    /// How its cluster comes to be, and which one that is.
    pub founding: Arc<Founding>,
    /// Since when it runs.
    pub since: Instant,
    /// kvdb here.
    pub kvdb: Kvdb,
    /// Its data path.
    pub data_path: Arc<dyn DataPath>,
    /// What its domain updates wait for, while it leads kvdb.
    pub waiting: UpdatesWaiting,
    /// What it needs of its machine.
    pub needs: Needs,
    /// Its data directory.
    pub data_dir: PathBuf,
    /// How much room its data directory has.
    pub space: StoreSpace,
    /// Its links to the other nodes.
    pub links: Links,
    /// What its version can do.
    pub terms: NodeTerms,
    /// Where to say that this process must not go on.
    pub alarms: Alarms,
}

impl OwnState {
    /// What this node says about itself now.
    pub async fn runtime(&self, span: Span) -> NodeRuntime {
        let state = self.data_path.state(span).await;
        let space = self.space.now();
        NodeRuntime {
            node: self.store.node.0,
            name: self.name.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            incarnation: self.store.incarnation.to_string(),
            starts: starts_counted(self.store.starts),
            uptime_seconds: self.since.elapsed().as_secs(),
            observed_at_ms: now_ms(),
            kvdb: self.kvdb_view(),
            acted_on_revision: state.acted_on_revision,
            volumes: state.volumes,
            freezes: state.freezes,
            sessions: Some(self.sessions()),
            updates_waiting: self.waiting.list(),
            store_bytes_total: space.map(|space| space.total_bytes),
            store_bytes_free: space.map(|space| space.free_bytes),
            links: self.links.runtime(&self.outlet),
            problems: self.problems(),
            terms: Some(isthmus_api::Terms {
                level: self.terms.newest.0,
                lease_ms: self.terms.lease_ms,
            }),
        }
    }
}

impl OwnState {
    fn problems(&self) -> Vec<NodeProblem> {
        let (name, mut problems) = (&self.name, Vec::new());
        if let Some(transport) = self.outlet.transport() {
            problems.extend(diagnosis::certificate(name, transport.validity(), now_ms()));
            let catalog = self.kvdb.catalog();
            if let Some((agreed, own)) =
                catalog.nodes.get(&self.store.node).zip(transport.address())
            {
                problems.extend(diagnosis::moved(name, &agreed.peer_address, own));
            }
        }
        problems.extend(self.troubles());
        problems
    }

    /// What kvdb can't write here, and the limits at which the node is.
    pub fn troubles(&self) -> Vec<NodeProblem> {
        let (name, kvdb) = (&self.name, self.kvdb.metrics());
        let stopped = kvdb.stopped.map(|why| diagnosis::kvdb_stopped(name, &why));
        let snapshot = (kvdb.snapshot_unwritten).map(|why| diagnosis::kvdb_snapshot(name, &why));
        let shortages = self.needs.shortages(self.space.now());
        stopped.or(snapshot).into_iter().chain(shortages).collect()
    }

    fn sessions(&self) -> Vec<u32> {
        let Some(transport) = self.outlet.transport() else {
            return Vec::new();
        };
        let peers = self.neighbours.now().into_keys();
        let connected = peers.filter(|peer| transport.connected(*peer).is_some());
        connected.map(|peer| peer.0).collect()
    }

    fn kvdb_view(&self) -> KvdbView {
        let (metrics, generation) = (self.kvdb.metrics(), &self.generation);
        let strangers = generation.strangers().into_iter();
        KvdbView {
            leader: metrics.leader.map(|node| node.0),
            term: metrics.term,
            voters: metrics.voters.iter().map(|node| node.0).collect(),
            revision: self.kvdb.catalog().revision,
            generation: generation.lineage().to_string(),
            strangers: strangers
                .map(|(node, lineage)| (node.0, lineage.to_string()))
                .collect(),
            of_other_cluster: (self.founding.elsewhere().iter())
                .map(|node| node.0)
                .collect(),
            waits_for: self.founding.waits_for(),
            outvoted: self.kvdb.admission() == Admission::Outvoted,
            behind: self.kvdb.admission() == Admission::CatchingUp,
            clones: (self.outlet.transport().iter())
                .flat_map(|transport| transport.twins())
                .map(|(node, address)| (node.0, address.to_string()))
                .collect(),
        }
    }
}

/// The cluster as this node reaches it.
pub struct Cluster {
    own: Arc<OwnState>,
    metrics: Arc<Metrics>,
    /// What each said last, without its replicas.
    last: Mutex<Observations>,
}

impl Cluster {
    /// The cluster of which this node is a member, or wants to be.
    pub fn new(own: Arc<OwnState>, metrics: Arc<Metrics>) -> Cluster {
        Cluster {
            own,
            metrics,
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
) -> Result<(NodeRuntime, u64), String> {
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
) -> Result<NodeRuntime, String> {
    let answer = outlet
        .call(peer, SERVICE_RUNTIME, page.encode(), within)
        .await;
    let answer = answer.map_err(|error| error.to_string())?;
    let runtime: NodeRuntime = serde_json::from_slice(&answer)
        .map_err(|error| format!("its answer makes no sense: {error}"))?;
    if runtime.node != peer.0 {
        return Err(format!("it says that it is node n{}", runtime.node));
    }
    Ok(runtime)
}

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
        events::note_commit(begun.elapsed(), answer.is_ok());
        answer.map_err(|error| Unavailable(error.to_string()))
    }

    async fn confirmed(&self, within: Duration) -> Result<Arc<Catalog>, Unavailable> {
        let catalog = self.own.kvdb.confirm_within(within).await;
        catalog.map_err(|error| Unavailable(error.to_string()))
    }

    fn local(&self) -> Arc<Catalog> {
        self.own.kvdb.catalog()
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
                    observation.obstacle = transport.and_then(|transport| transport.obstacle(node));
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

    async fn own_runtime(&self) -> NodeRuntime {
        self.own.runtime(Span::ALL).await
    }

    async fn metrics(&self) -> Arc<str> {
        self.metrics.page().await
    }

    async fn objections(&self, nodes: BTreeSet<NodeId>, question: Question) -> Objections {
        placing::ask(&self.own, nodes, question).await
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
