//! A node that was removed from the cluster is refused by its certificate. Both sides say so.

use isthmus_advice::problems;
use isthmus_api::{NodeProblem, NodeProblemKind};
use isthmus_catalog::{AccessCommand, Cause, Command};
use isthmus_config::Config;
use isthmus_engine::NodeId;
use isthmus_kvdb::Kvdb;
use isthmus_transport::Transport;
use isthmusd_data_path::clock::now_ms;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A removed node tries every second. It is recorded and logged once in this time.
const RECORDED_EVERY: Duration = Duration::from_secs(3600);
/// What no peer has said for so long no longer counts.
const TOLD_FOR: Duration = Duration::from_secs(30);
/// How often a removed node's vote is looked at.
const PERIOD: Duration = Duration::from_millis(200);

/// What a node knows of removals.
pub struct Removals {
    config: Config,
    kvdb: Kvdb,
    recorded: Mutex<BTreeMap<NodeId, Instant>>,
    /// When a peer last refused this node.
    told: Mutex<Option<Instant>>,
}

impl Removals {
    /// Those of this node's cluster.
    pub fn new(config: &Config, kvdb: &Kvdb) -> Arc<Removals> {
        Arc::new(Removals {
            config: config.clone(),
            kvdb: kvdb.clone(),
            recorded: Mutex::default(),
            told: Mutex::default(),
        })
    }

    /// Tells the transport whom to refuse, until it is dropped.
    pub async fn follow(self: Arc<Removals>, transport: Arc<Transport>) {
        let (mut news, mut refused) = (self.kvdb.watch(), BTreeSet::new());
        loop {
            let removed = news.newest().access.removed.clone();
            let is_due =
                |node: &&NodeId| refused.contains(*node) || !self.is_needed(**node, &transport);
            let due: BTreeSet<NodeId> = removed.iter().filter(is_due).copied().collect();
            if due != refused {
                transport.set_removed(&due);
                refused = due;
            }
            if refused != removed || news.changed().await.is_err() {
                tokio::time::sleep(PERIOD).await;
            }
        }
    }

    /// Whether kvdb would lose its majority without this node. Its vote could then never be taken away.
    fn is_needed(&self, node: NodeId, transport: &Transport) -> bool {
        let (kvdb, catalog, me) = (
            self.kvdb.metrics(),
            self.kvdb.catalog(),
            self.config.node_id(),
        );
        let stays = |it: &&NodeId| {
            !catalog.access.removed.contains(*it)
                && (**it == me || transport.connected(**it).is_some())
        };
        let are_enough = kvdb.voters.iter().filter(stays).count() * 2 > kvdb.voters.len();
        kvdb.voters.contains(&node) && (kvdb.is_changing || !are_enough)
    }

    /// Puts a refusal into the audit trail.
    pub async fn record(self: Arc<Removals>, node: NodeId, from: SocketAddr) {
        {
            let mut recorded = self.recorded.lock();
            if recorded
                .get(&node)
                .is_some_and(|at| at.elapsed() < RECORDED_EVERY)
            {
                return;
            }
            recorded.insert(node, Instant::now());
        }
        let member = self.config.members.iter().find(|it| it.id == node.0);
        let name = member.map_or_else(|| node.to_string(), |it| it.name.clone());
        tracing::warn!(node = name, %from, "refused a node that was removed from the cluster");
        let cause = Cause {
            who: format!("node {name} from {}", from.ip().to_canonical()),
            why: "its certificate is that of a node that was removed from the cluster".to_owned(),
            at_ms: now_ms(),
        };
        let what = format!("{} refused a session", self.config.node);
        let command = Command::Access(AccessCommand::NoteDenial { what });
        if let Err(error) = self.kvdb.propose_boxed(command, cause).await {
            tracing::warn!(%error, "a refusal is missing from the audit trail");
            self.recorded.lock().remove(&node);
        }
    }

    /// A peer has refused this node. It does not exit on one peer's word, which may be of another generation.
    pub fn note_told(&self) {
        let before = self.told.lock().replace(Instant::now());
        if before.is_none_or(|at| at.elapsed() > TOLD_FOR) {
            let problem = self.own_removal();
            tracing::error!(
                "node {}: {}; {}",
                problem.node,
                problem.reason,
                problem.next
            );
        }
    }

    /// That this node was removed, if it was.
    pub fn problem(&self) -> Option<NodeProblem> {
        let is_told = self.told.lock().is_some_and(|at| at.elapsed() <= TOLD_FOR);
        let is_listed = self
            .kvdb
            .catalog()
            .access
            .removed
            .contains(&self.config.node_id());
        (is_told || is_listed).then(|| self.own_removal())
    }

    fn own_removal(&self) -> NodeProblem {
        let node = &self.config.node;
        let reason = "it was removed from the cluster, and the other nodes refuse its certificate";
        let next = format!(
            "stop {node}; to use its machine again, add it as a new node with isthmusd join or isthmusd config new-node"
        );
        problems::problem(node, NodeProblemKind::Removed, reason.to_owned(), next)
    }
}
