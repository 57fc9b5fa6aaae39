//! What this node says about itself.

use crate::certificates::keeper::Keeper;
use crate::certificates::removed::Removals;
use crate::certificates::report;
use crate::diagnosis;
use crate::founding::meeting::Founding;
use crate::generation::Generation;
use crate::history::History;
use crate::job_progress::JobProgress;
use crate::limits::needs::Needs;
use crate::links::Links;
use crate::neighbours::Neighbours;
use crate::store::Store;
use crate::store::probe::DiskProbe;
use crate::store::space::StoreSpace;
use crate::updates_waiting::UpdatesWaiting;
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_advice::telemetry::replica::{self, Moment};
use isthmus_api::{KvdbView, NodeProblem, VolumeRuntime};
use isthmus_catalog::{NodeTerms, starts_counted};
use isthmus_kvdb::{Admission, Kvdb};
use isthmusd_data_path::alarm::Alarms;
use isthmusd_data_path::clock::now_ms;
use isthmusd_data_path::pages::Span;
use isthmusd_data_path::peers::Outlet;
use isthmusd_data_path::serve::{DataPath, DataPathState};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What this node says about itself.
pub struct OwnState {
    /// Its name.
    pub name: String,
    /// Where it serves HTTPS.
    pub https_url: Option<String>,
    /// The same by its other names.
    pub https_aliases: Vec<String>,
    /// The latencies and events of the last week.
    pub history: Arc<History>,
    /// Where it serves NBD over TLS.
    pub nbds_address: Option<String>,
    /// The failover policy in its configuration.
    pub failover: isthmus_api::FailoverPolicy,
    /// Its PEM files.
    pub tls: isthmus_config::Tls,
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
    /// How far the jobs are, while it leads kvdb.
    pub job_progress: JobProgress,
    /// Its workers of backups, far copies and streams.
    pub workers: Arc<isthmusd_workers::Node>,
    /// What it needs of its machine.
    pub needs: Needs,
    /// Its data directory.
    pub data_dir: PathBuf,
    /// Whether its disk works.
    pub probe: Arc<DiskProbe>,
    /// How much room its data directory has.
    pub space: StoreSpace,
    /// Whether its data directory was on dm-crypt when it started, if that is known.
    pub encrypted: Option<bool>,
    /// Its links to the other nodes.
    pub links: Links,
    /// Its certificates.
    pub keeper: Arc<Keeper>,
    /// Which nodes were removed.
    pub removals: Arc<Removals>,
    /// What its version can do.
    pub terms: NodeTerms,
    /// Where to say that this process must not go on.
    pub alarms: Alarms,
}

impl OwnState {
    /// What this node says about itself now.
    pub async fn runtime(&self, span: Span) -> NodeTelemetry {
        let state = self.data_path.state(span).await;
        let volumes = self.replicas(&state, span);
        let space = self.space.now();
        let front = self.data_path.front();
        let clients = front.map_or(0, |it| it.entrance.attendance().count());
        NodeTelemetry {
            node: self.store.node.0,
            name: self.name.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            incarnation: self.store.incarnation.to_string(),
            starts: starts_counted(self.store.starts),
            uptime_seconds: self.since.elapsed().as_secs(),
            observed_at_ms: now_ms(),
            kvdb: self.kvdb_view(),
            acted_on_revision: state.acted_on_revision,
            https_url: self.https_url.clone(),
            https_aliases: self.https_aliases.clone(),
            nbds_address: self.nbds_address.clone(),
            clients: u32::try_from(clients).ok(),
            volumes,
            freezes: state.freezes,
            snapshots_read: state.snapshots_read.iter().map(|it| it.0).collect(),
            transfers: self.workers.transfers.list(),
            encrypted: self.encrypted,
            secret_keys: self.workers.machine.key_ids(),
            failover: Some(self.failover),
            sessions: Some(self.sessions()),
            updates_waiting: self.waiting.list(),
            store_bytes_total: space.map(|space| space.total_bytes),
            store_bytes_free: space.map(|space| space.free_bytes),
            store_bytes_used: space.map(|space| space.used_bytes),
            links: match span.has_links {
                true => self.links.runtime(&self.outlet),
                false => Vec::new(),
            },
            certificates: Some(Box::new(report::runtime(&self.keeper))),
            problems: self.problems(state.disk_hangs_for),
            terms: Some(isthmus_api::Terms {
                level: self.terms.newest.0,
                lease_ms: self.terms.lease_ms,
            }),
        }
    }

    /// The first replicas of the span, open or not, in the order of their volumes' ids.
    fn replicas(&self, state: &DataPathState, span: Span) -> Vec<VolumeRuntime> {
        let (catalog, time, wall_ms) = (self.kvdb.catalog(), state.at, now_ms());
        let open = |it| replica::runtime(it, self.store.node, &catalog, Moment { time, wall_ms });
        let mut volumes = Vec::from_iter(state.open.iter().map(open));
        volumes.extend(
            state
                .closed
                .iter()
                .map(|(id, why)| replica::closed(*id, why)),
        );
        volumes.sort_by_key(|it| it.volume);
        volumes.truncate(span.count);
        volumes
    }

    fn problems(&self, disk_hangs_for: Option<Duration>) -> Vec<NodeProblem> {
        let (name, mut problems) = (&self.name, Vec::new());
        let hangs_for = disk_hangs_for.max(self.kvdb.metrics().log_hangs_for);
        problems.extend(self.disk_problem(hangs_for));
        problems.extend(self.removals.problem());
        problems.extend(report::warnings(&self.keeper).into_iter().map(|it| it.1));
        problems.extend(
            report::token_warnings(&self.keeper)
                .into_iter()
                .map(|it| it.1),
        );
        if let Some(transport) = self.outlet.transport() {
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

    /// The disk's fault, from the probe and from the age of any other operation that hangs.
    pub fn disk_problem(&self, hangs_for: Option<Duration>) -> Option<NodeProblem> {
        match hangs_for.max(self.probe.hangs_for()) {
            Some(time) => Some(diagnosis::disk_hangs(&self.name, time)),
            None => Some(diagnosis::disk_fails(&self.name, &self.probe.error()?)),
        }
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

    /// kvdb as this node sees it.
    pub fn kvdb_view(&self) -> KvdbView {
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
