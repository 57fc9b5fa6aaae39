//! The workers of each data node. They start, pause and die with the node's process.

use super::seams::{Adapter, View};
use super::world::{Place, World};
use crate::Simulation;
use crate::group::forming::NAMES;
use crate::schedule::MILLISECOND;
use futures_util::future::BoxFuture;
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_engine::{Incarnation, NodeId, SnapshotId};
use isthmus_runtime::Runtime;
use isthmus_simulated_disk::Random;
use isthmus_simulated_runtime::timing::{SimulatedInstant, Sleep};
use isthmus_simulated_runtime::{Executor, SimulatedRuntime};
use isthmusd_workers::secrets::SecretKey;
use isthmusd_workers::{Node, supervisor};
use openraft::rt::{AsyncRuntime, Instant};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::oneshot;

/// A node's keys, by their ids.
pub type Keys = Arc<Mutex<BTreeMap<u64, SecretKey>>>;

/// The workers of one process.
pub struct Process {
    pub id: NodeId,
    /// Differs for all processes of a run.
    pub token: u64,
    life: u64,
    is_paused: bool,
    tasks: Tasks,
    node: Arc<Node>,
    adapter: Adapter,
}

/// The workers' files on their nodes' disks.
pub struct Disks {
    /// The repositories' caches are real files. They change nothing but the requests to the store.
    pub caches: TempDir,
    keys: BTreeMap<(Place, Incarnation), Keys>,
    /// Whether each cluster's nodes report that their disks are nearly full.
    pub are_nearly_full: [Arc<AtomicBool>; 2],
    /// By cluster and snapshot: the true time since which its nodes report a reader.
    pub readers: Arc<Mutex<BTreeMap<(usize, SnapshotId), u64>>>,
}

/// Tasks on simulated time, with random numbers from a seed.
pub struct Tasks {
    executor: Executor,
    runtime: Arc<dyn Runtime>,
}

struct Seeded {
    token: u64,
    wall_origin_ms: u64,
    random: Mutex<Random>,
}

impl World {
    /// Runs work in a node's process. The channel closes if that does not run, or ends first.
    pub fn run_at<T: Send + 'static, F: Future<Output = T> + Send>(
        &self,
        place: Place,
        work: impl FnOnce(Arc<Node>, Adapter) -> F + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (sender, result) = oneshot::channel();
        if let Some(process) = self.processes.get(&place) {
            let (node, adapter) = (Arc::clone(&process.node), process.adapter.clone());
            process
                .tasks
                .spawn(async { drop(sender.send(work(node, adapter).await)) });
        }
        result
    }

    /// Whether the process with this token still runs.
    pub fn is_alive(&self, place: Place, token: u64) -> bool {
        self.processes
            .get(&place)
            .is_some_and(|it| it.token == token)
    }

    pub(super) fn follow_processes(&mut self, end: usize) {
        for index in self.ends[end].cluster.scenario().world.data_nodes() {
            let (place, running) = ((end, index), self.ends[end].cluster.running(index));
            match (self.processes.get_mut(&place), running) {
                (Some(process), Some(running)) if process.life == running.life => {
                    process.is_paused = running.is_paused;
                    process.adapter.view.publish(running.catalog);
                }
                (_, Some(_)) => self.start_process(place),
                (Some(_), None) => self.end_process(place),
                (None, None) => {}
            }
        }
    }

    /// Whether no running node of a cluster has the key to its peer's token.
    pub fn lacks_peer_key(&self, end: usize) -> bool {
        let mut peers = self.catalog(end).far.peers.values();
        peers.any(|it| self.lacks_key(end, it.pairing.token.key))
    }

    /// Whether no running node of a cluster has the secret key with this id.
    pub fn lacks_key(&self, end: usize, id: u64) -> bool {
        let mut processes = self.processes.iter().filter(|(place, _)| place.0 == end);
        processes.all(|(_, it)| it.node.machine.key(id).is_none())
    }

    /// A point's readers last while any node of their cluster runs.
    fn end_process(&mut self, place: Place) {
        self.processes.remove(&place);
        if self.processes.keys().all(|it| it.0 != place.0) {
            self.disks.readers.lock().retain(|it, _| it.0 != place.0);
        }
    }

    fn start_process(&mut self, place @ (end, index): Place) {
        let (token, wall_origin_ms) = (self.random.next_u64(), self.wall_origin_ms(end));
        let cluster = &mut self.ends[end].cluster;
        let Some(running) = cluster.running(index) else {
            return;
        };
        let (life, is_paused, disk) = (running.life, running.is_paused, running.incarnation);
        let adapter = Adapter {
            place,
            token,
            world: self.handle.clone(),
            view: Arc::new(View::new(running.catalog)),
            keys: Arc::clone(self.disks.keys.entry((place, disk)).or_default()),
            cache_folder: self.disks.cache_folder(&format!("{end}-{index}-{disk}")),
            bucket: self.bucket.clone(),
        };
        let (id, tasks) = (
            NodeId(index as u32 + 1),
            Tasks::new(token, self.now, wall_origin_ms),
        );
        let node = tasks.enter(|| Node::new(id, NAMES[index].to_owned(), adapter.seams()));
        tasks.spawn(supervisor::run(
            Arc::clone(&node),
            Arc::new(adapter.clone()),
        ));
        let (reporting, is_nearly_full) = (
            Arc::clone(&node),
            Arc::clone(&self.disks.are_nearly_full[end]),
        );
        let readers = Arc::clone(&self.disks.readers);
        let reporter = move |telemetry: &mut NodeTelemetry| {
            telemetry.snapshots_read = readers
                .lock()
                .keys()
                .filter(|it| it.0 == end)
                .map(|it| it.1.0)
                .collect();
            telemetry.transfers = reporting.transfers.list();
            telemetry.secret_keys = reporting.machine.key_ids();
            telemetry.https_url = Some(super::link::address(place));
            if is_nearly_full.load(Relaxed) {
                telemetry.store_bytes_free = Some(1 << 20);
            }
        };
        cluster.report_by(index, Box::new(reporter));
        let process = Process {
            id,
            token,
            life,
            is_paused,
            tasks,
            node,
            adapter,
        };
        self.processes.insert(place, process);
    }
}

impl Process {
    pub fn next_timer(&self) -> Option<u64> {
        self.tasks.next_timer().filter(|_| !self.is_paused)
    }

    /// Returns whether any task has run.
    pub fn run_if_due(&self, now: u64, cluster: &Simulation, index: usize) -> bool {
        if self.is_paused || !self.tasks.is_due(now) {
            return false;
        }
        *self.adapter.view.sessions.lock() = cluster.peers_of(index);
        self.tasks.run_if_due(now)
    }
}

impl Disks {
    pub fn new() -> Disks {
        Disks {
            caches: TempDir::new().expect("there is a folder for temporary files"),
            keys: BTreeMap::new(),
            are_nearly_full: Default::default(),
            readers: Arc::default(),
        }
    }

    pub fn cache_folder(&self, owner: &str) -> PathBuf {
        self.caches.path().join(owner)
    }
}

impl Tasks {
    /// Their monotonic clock is true time. `wall_origin_ms` is their wall clock when that began.
    pub fn new(seed: u64, now: u64, wall_origin_ms: u64) -> Tasks {
        let random = Mutex::new(Random::new(!seed));
        Tasks {
            executor: Executor::new(seed, now),
            runtime: Arc::new(Seeded {
                token: seed,
                wall_origin_ms,
                random,
            }),
        }
    }

    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.executor.spawn(task);
    }

    pub fn next_timer(&self) -> Option<u64> {
        self.executor.next_timer()
    }

    /// Returns whether any task has run.
    pub fn run_if_due(&self, now: u64) -> bool {
        let is_due = self.is_due(now);
        if is_due {
            self.enter(|| self.executor.run(now));
        }
        is_due
    }

    fn is_due(&self, now: u64) -> bool {
        self.executor.is_ready() || self.next_timer().is_some_and(|at| at <= now)
    }

    fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        isthmus_runtime::enter(Arc::clone(&self.runtime), || self.executor.enter(work))
    }
}

impl Drop for Tasks {
    fn drop(&mut self) {
        self.enter(|| self.executor.end());
    }
}

/// True time in nanoseconds, inside a task.
pub fn now() -> u64 {
    SimulatedInstant::now().0
}

impl Runtime for Seeded {
    fn now(&self) -> Duration {
        Duration::from_nanos(now())
    }

    fn now_ms(&self) -> u64 {
        self.wall_origin_ms + now() / MILLISECOND
    }

    fn sleep_until(&self, time: Duration) -> BoxFuture<'static, ()> {
        // As in tokio, a wait ends at a whole millisecond. Else a loop that waits for a tiny rest would never advance.
        let at = (time.as_nanos() as u64 / MILLISECOND + 1) * MILLISECOND;
        Box::pin(Sleep::until(SimulatedInstant(at)))
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        drop(SimulatedRuntime::spawn(task));
    }

    fn fill(&self, bytes: &mut [u8]) {
        let mut random = self.random.lock();
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&random.next_u64().to_le_bytes()[..chunk.len()]);
        }
    }

    fn process(&self) -> u64 {
        self.token
    }
}
