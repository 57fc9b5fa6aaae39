//! The state that all workers of one node share.

use crate::mailbox::Mailbox;
use crate::open_backups::OpenBackups;
use crate::seams::Https;
use crate::seams::{Kvdb, Machine, PeerLink, Pool, Seams, Sessions, Volumes};
use crate::transfer_reports::Transfers;
use isthmus_catalog::{Cause, JobId, Pairing};
use isthmus_engine::NodeId;
use isthmus_runtime::{Instant, Task, now_ms};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use tokio::sync::Semaphore;

/// One process of a node, as its workers see it.
pub struct Node {
    /// The jobs whose data it moves.
    pub transfers: Transfers,
    /// Its threads and files.
    pub machine: Box<dyn Machine>,
    pub(crate) id: NodeId,
    pub(crate) name: String,
    /// When the process started.
    pub(crate) since: Instant,
    pub(crate) kvdb: Box<dyn Kvdb>,
    pub(crate) volumes: Box<dyn Volumes>,
    pub(crate) sessions: Box<dyn Sessions>,
    pub(crate) link: Box<dyn PeerLink>,
    /// The connections to each paired cluster, by its id. They are shared until the pairing changes.
    pub(crate) peers: Mutex<BTreeMap<u64, (Pairing, Arc<PeerConnections>)>>,
    /// By a peer's id: the node that has reached it when this one could not, and since when.
    pub(crate) relays: Mutex<BTreeMap<u64, (NodeId, Instant)>>,
    /// By a peer's id.
    mailboxes: Mutex<BTreeMap<u64, Arc<Mailbox>>>,
    /// The peers' calls that this node answers at once.
    pub(crate) callbacks: Arc<Semaphore>,
    /// The nodes before this one that have a session with it, but can't take their turn with far copies.
    pub(crate) unable_nodes: Mutex<BTreeSet<NodeId>>,
    /// The requests to peers that other nodes make for this one. They share the sessions with `transfer_calls`.
    pub(crate) relayed_calls: Semaphore,
    /// Bounds the reads of all jobs, so that a client's request finds little ahead of it. A permit stands for 256 KiB of a local
    /// read, or for half of that on the link: 4 MiB or 2 MiB in all, and 16 small reads.
    pub(crate) reads: Semaphore,
    /// The calls that move data to and from other nodes. A session carries 64 calls at once, and kvdb needs its share.
    pub(crate) transfer_calls: Semaphore,
    /// Opening a repository takes tens of megabytes for a moment, and anyone who may read can cause it.
    pub(crate) repository_calls: Arc<Semaphore>,
    /// The backups that clients read in ranges.
    pub(crate) open_backups: OpenBackups,
    /// For each restore that can't use its store: how far it had got when that began here, and when.
    pub(crate) outages: Mutex<BTreeMap<JobId, (u64, Instant)>>,
}

/// The way to one peer's nodes.
pub(crate) struct PeerConnections {
    pub http: Box<dyn Https>,
    pub addresses: Vec<String>,
    pub token: String,
    /// The place of the address that is tried first.
    pub first: AtomicUsize,
    /// How many addresses have failed in a row.
    pub failures: AtomicUsize,
    /// Held while a task tries the addresses again.
    pub probe: Semaphore,
    pub mailbox: Arc<Mailbox>,
}

impl Node {
    /// A process that has just started. [`crate::supervisor::run`] gives it work.
    pub fn new(id: NodeId, name: String, seams: Seams) -> Arc<Node> {
        Arc::new(Node {
            transfers: Transfers::default(),
            machine: seams.machine,
            id,
            name,
            since: Instant::now(),
            kvdb: seams.kvdb,
            volumes: seams.volumes,
            sessions: seams.sessions,
            link: seams.link,
            peers: Mutex::default(),
            relays: Mutex::default(),
            open_backups: OpenBackups::default(),
            outages: Mutex::default(),
            mailboxes: Mutex::default(),
            callbacks: Arc::new(Semaphore::new(64)),
            unable_nodes: Mutex::default(),
            relayed_calls: Semaphore::new(16),
            reads: Semaphore::new(16),
            transfer_calls: Semaphore::new(24),
            repository_calls: Arc::new(Semaphore::new(4)),
        })
    }

    /// Starts a task on the threads of a pool, or says why those can't be started.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        pool: Pool,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<Task<T>, String> {
        let (task, work) = Task::new(work);
        self.machine.spawn(pool, work).map(|()| task)
    }

    /// The mailbox for the peer with this cluster id.
    pub(crate) fn mailbox(&self, peer: u64) -> Arc<Mailbox> {
        let (catalog, mut all) = (self.kvdb.catalog(), self.mailboxes.lock());
        all.retain(|id, it| catalog.far.peer_with_id(*id).is_some() || Arc::strong_count(it) > 1);
        Arc::clone(all.entry(peer).or_default())
    }

    /// The cause of a command that this node proposes as the worker of a job.
    pub(crate) fn cause_of(&self, job: JobId) -> Cause {
        Cause {
            who: self.name.clone(),
            why: format!("job {job}"),
            at_ms: now_ms(),
        }
    }
}
