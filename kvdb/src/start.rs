//! A member is put together and started; the first one forms the cluster.

use futures_util::future::select;
use isthmus_catalog::{
    Answer, Catalog, Cause, ClusterCommand, Command, DomainRecord, Level, NodeEntry,
};
use isthmus_engine::{DomainId, NodeId};
use isthmus_journal::Disk;
use isthmus_mutation::Mutation;
use openraft::entry::RaftEntry as _;
use openraft::{Config, EmptyNode, SnapshotPolicy};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use crate::admission::Gate;
use crate::config::KvdbConfig;
use crate::error::KvdbError;
use crate::handle::{Kvdb, Shared};
use crate::log_store::LogStore;
use crate::machine::{CatalogMachine, Observer, Raft};
use crate::network::Network;
use crate::peers::Peers;
use crate::runtime::{self, Runtime, Tokio, WatchReceiver as _};
use crate::storage::{DiskOwner, Storage};
use crate::{compaction, pulse, roll_call};

/// Entries in one message at most; bytes are bounded apart from that.
const ENTRIES_MAX: u64 = 256;
/// Entries that stay in the log behind a snapshot, for members that are a little late.
const ENTRIES_KEPT: u64 = 64;
/// A member that is further behind gets a snapshot.
const ENTRIES_BEHIND_MAX: u64 = 5000;
/// How long installing a snapshot may take.
const INSTALL_MS_MAX: u64 = 30_000;

impl Kvdb {
    /// Starts kvdb on a store that [`crate::format`] has made. Needs a running tokio runtime. The disk is kvdb's own: it
    /// moves to a thread that does nothing else.
    ///
    /// # Errors
    /// `Store`, when the store is not there, damaged, or can't be read; `Stopped`, when Raft can't start.
    pub fn start<D: Disk + Send + 'static>(
        config: KvdbConfig,
        disk: D,
        peers: Arc<dyn Peers>,
    ) -> impl Future<Output = Result<Kvdb, KvdbError>> + Send {
        let own = |owner: DiskOwner<Tokio>| owner.start_thread(disk);
        Kvdb::start_on_tokio(config, Box::new(own), peers)
    }

    /// Not generic, so that Raft on tokio is compiled here, and not in every crate that starts it.
    fn start_on_tokio(
        config: KvdbConfig,
        own: Own<Tokio>,
        peers: Arc<dyn Peers>,
    ) -> BoxFuture<Result<Kvdb, KvdbError>> {
        Box::pin(async move {
            let (kvdb, upkeep) = Kvdb::start_with(config, own, peers, Box::new(|_, _| {})).await?;
            runtime::spawn::<Tokio>(upkeep);
            Ok(kvdb)
        })
    }
}

/// What begins the owner of a disk.
pub type Own<R> = Box<dyn FnOnce(DiskOwner<R>) -> io::Result<()> + Send>;

/// What every member does by itself: the roll call, its timers, and keeping its log small. It ends with kvdb.
pub type Upkeep = BoxFuture<()>;

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

impl<R: Runtime> Kvdb<R> {
    /// Starts kvdb on any runtime: `own` sees to it that the disk's owner runs, on a thread or in a task. `observe` is told of all
    /// that is applied. The caller runs the [`Upkeep`] in a task.
    ///
    /// # Errors
    /// As [`Kvdb::start`].
    pub async fn start_with(
        config: KvdbConfig,
        own: Own<R>,
        peers: Arc<dyn Peers>,
        observe: Observer,
    ) -> Result<(Kvdb<R>, Upkeep), KvdbError> {
        let (storage, mut recovered) = Storage::start(config.folder.clone(), own).await?;
        let (publisher, published) = runtime::watch::<R, _>(Arc::new(Catalog::default()));
        let snapshot = recovered.snapshot.take();
        let logged = recovered
            .entries
            .iter()
            .rev()
            .find_map(|(it, _)| it.get_membership());
        let membership =
            logged.or_else(|| Some(snapshot.as_ref()?.meta.last_membership.membership().clone()));
        let votes_alone = !Mutation::ElectAloneAtOnce.is_on()
            && membership
                .is_some_and(|it| it.voter_ids().eq([config.member()]) && it.nodes().count() > 1);
        let machine = CatalogMachine::new(snapshot, storage.clone(), publisher, observe)?;
        let log = LogStore::new(recovered, storage.clone());
        let member = config.member();
        let raft_config =
            raft_config(&config).map_err(|error| KvdbError::Store(error.to_string()))?;
        let network = Network {
            peers: peers.clone(),
        };
        let started = Raft::new(member, Arc::new(raft_config), network, log.clone(), machine).await;
        let raft = started.map_err(|error| KvdbError::Stopped(error.to_string()))?;
        let calls_the_roll = published.borrow_watched().level > Level::FIRST;
        // Without a roll call, a sole voter could serve before it hears that a new generation was forced while it was off.
        raft.runtime_config().elect(!calls_the_roll && !votes_alone);
        let shared = Arc::new(Shared {
            gate: Mutex::new(Gate::new(calls_the_roll)),
            config,
            raft,
            peers,
            log,
            assembly: Mutex::new(None),
            leader_heard: Mutex::new(None),
            handed_over: Mutex::new(None),
            storage,
            published,
            requests: AtomicU64::new(0),
        });
        let roll_call = roll_call::attend(Arc::downgrade(&shared));
        let pulse = pulse::keep(Arc::downgrade(&shared));
        let (raft, log) = (shared.raft.clone(), shared.log.clone());
        let delayed = (votes_alone && !calls_the_roll)
            .then(|| (raft.clone(), shared.config.election_timeout * 2));
        let kvdb = Kvdb { shared };
        let compaction = compaction::run(raft, log, kvdb.watch());
        // Each ends only when this member takes no more entries.
        let upkeep = async move {
            if let Some((raft, delay)) = delayed {
                runtime::sleep::<R>(delay).await;
                raft.runtime_config().elect(true);
            }
            select(pin!(roll_call), select(pin!(pulse), pin!(compaction))).await;
        };
        Ok((kvdb, Box::pin(upkeep)))
    }

    /// Whether this node belongs to a Raft group, of which it may be the first and only member.
    ///
    /// # Errors
    /// `Stopped`.
    pub async fn is_initialized(&self) -> Result<bool, KvdbError> {
        self.shared
            .raft
            .is_initialized()
            .await
            .map_err(|error| KvdbError::Stopped(error.to_string()))
    }

    /// Forms the cluster, with this node as its first voter; other nodes become members as they register. Exactly one node of
    /// a new cluster may do this. Repeating it on that node is fine.
    ///
    /// # Errors
    /// Those of [`Kvdb::propose`]; a cluster with another id is an answer.
    pub async fn form(
        &self,
        cluster_name: String,
        cluster_id: u64,
        domains: BTreeMap<DomainId, DomainRecord>,
        nodes: BTreeMap<NodeId, NodeEntry>,
        cause: Cause,
    ) -> Result<Answer, KvdbError> {
        if !self.is_initialized().await? {
            let members = BTreeMap::from([(self.member(), EmptyNode::new())]);
            let begun = self.shared.raft.initialize(members).await;
            begun.map_err(|error| KvdbError::Stopped(error.to_string()))?;
        }
        let command = Command::Cluster(ClusterCommand::Form {
            level: self.shared.config.forms_at,
            cluster_name,
            cluster_id,
            domains: domains.into_iter().collect(),
            nodes: nodes.into_iter().collect(),
        });
        self.propose(command, cause).await
    }
}

fn raft_config(config: &KvdbConfig) -> Result<Config, openraft::ConfigError> {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let raft = Config {
        cluster_name: "isthmus".to_owned(),
        heartbeat_interval: ms(config.heartbeat),
        // openraft adds a time between these two to the longer one: nobody votes for another leader before that is over.
        election_timeout_min: ms(config.election_wait_min()),
        election_timeout_max: ms(config.election_timeout),
        install_snapshot_timeout: INSTALL_MS_MAX,
        max_payload_entries: ENTRIES_MAX,
        replication_lag_threshold: ENTRIES_BEHIND_MAX,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(config.snapshot_entries),
        max_in_snapshot_log_to_keep: ENTRIES_KEPT,
        enable_pre_vote: Some(true),
        // A leader sends entries on while its own disk still writes them, and a crash may lose them there. Leading on in the same
        // term it would give their places to others, which members that hold the first ones could not tell from these.
        enable_leader_restore: Some(false),
        // `pulse` sends them.
        enable_heartbeat: false,
        // The roll call switches it on.
        enable_elect: false,
        // A member that went back gets the log again.
        allow_log_reversion: Some(true),
        ..Config::default()
    };
    raft.validate()
}
