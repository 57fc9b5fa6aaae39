//! Asks the other nodes, promises, and founds: what [`plan`](super::plan) and [`answer`](super::answer) say, with this node's store and network.

use crate::founding::answer::Standing;
use crate::founding::origin::Origin;
use crate::founding::plan::{Heard, Next, Plan};
use crate::founding::question::{Question, Said, Wish};
use crate::founding::record::{Record, Stands};
use anyhow::Context;
use bytes::Bytes;
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_catalog::Lineage;
use isthmus_engine::NodeId;
use isthmus_kvdb::Kvdb;
use isthmusd_data_path::peers::{Outlet, SERVICE_FOUNDING, SERVICE_RUNTIME};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::{JoinSet, spawn_blocking};

/// Between two rounds of questions.
const PERIOD: Duration = Duration::from_millis(50);
/// The longest pause of a large cluster, in periods.
const PERIODS_MAX: usize = 200;
/// A promise is written to a disk before it is given.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// For so long a node that would found alone listens whether others know it: they introduce themselves once a second.
const LISTENS: Duration = Duration::from_secs(3);

/// What a node has to do with the founding of its cluster.
pub struct Founding {
    plan: Plan,
    record: Record,
    lineage: Lineage,
    kvdb: Kvdb,
    outlet: Outlet,
    /// What this node waits for, in words; empty once there is a cluster.
    waits_for: Mutex<String>,
    /// Nodes that were reached and belong to another cluster with the same id.
    elsewhere: Mutex<BTreeSet<NodeId>>,
}

impl Founding {
    /// That of this node.
    pub fn new(
        plan: Plan,
        record: Record,
        lineage: Lineage,
        kvdb: &Kvdb,
        outlet: &Outlet,
    ) -> Founding {
        Founding {
            plan,
            record,
            lineage,
            kvdb: kvdb.clone(),
            outlet: outlet.clone(),
            waits_for: Mutex::default(),
            elsewhere: Mutex::default(),
        }
    }

    /// What the transport tells of this node's cluster: 0 while none is known.
    pub fn mark(&self) -> u16 {
        self.record.origin().map_or(0, Origin::mark)
    }

    /// What this node waits for before there is a cluster; empty when there is one.
    pub fn waits_for(&self) -> String {
        self.waits_for.lock().clone()
    }

    /// Nodes that were reached and belong to another cluster with the same id.
    pub fn elsewhere(&self) -> Vec<NodeId> {
        self.elsewhere.lock().iter().copied().collect()
    }

    /// Such a node was reached. There is no session with it, so that neither cluster hears anything of the other.
    pub fn met_elsewhere(&self, peer: NodeId) {
        if self.elsewhere.lock().insert(peer) {
            let formed = self.record.origin().map(|origin| origin.to_string());
            tracing::error!(%peer, cluster = self.plan.file.cluster, formed, "TWO CLUSTERS WITH ONE ID: this node and its peer belong to clusters that were formed separately and ignore each other. Decide which one to keep, stop the other one's nodes, and empty their data directories");
        }
    }

    /// A session with the peer is up: it belongs to this cluster, or to none yet.
    pub fn is_ours(&self, peer: NodeId) {
        self.elsewhere.lock().remove(&peer);
    }

    /// Notes to which cluster this node belongs as soon as kvdb says it here, for this process and the next one.
    pub fn follow(self: &Arc<Self>) {
        let (founding, mut watched) = (Arc::clone(self), self.kvdb.watch());
        tokio::spawn(async move {
            let mut known = None;
            loop {
                let catalog = watched.newest();
                let origin = Origin::of(&catalog).filter(|_| catalog.lineage == founding.lineage);
                if origin != known
                    && let Some(formed) = origin
                {
                    known = origin;
                    founding.belong(formed).await;
                }
                if watched.changed().await.is_err() {
                    return;
                }
            }
        });
    }

    async fn belong(self: &Arc<Self>, formed: Origin) {
        if let Some(transport) = self.outlet.transport() {
            transport.set_founding(formed.mark());
        }
        let founding = Arc::clone(self);
        let noted = spawn_blocking(move || founding.record.belong(formed)).await;
        if let Ok(Err(error)) = noted {
            tracing::warn!(%error, "could not record which cluster this node belongs to; it will ask again at its next start");
        }
    }

    /// Returns once there is a cluster to go to, or once this node has to form it: then true.
    ///
    /// # Errors
    /// kvdb has stopped.
    pub async fn settle(self: &Arc<Self>) -> anyhow::Result<bool> {
        let begun = Instant::now();
        let (mut heard, mut founds) = (BTreeMap::new(), false);
        while !self.kvdb.is_initialized().await? {
            let wish = match founds {
                true => self.wish(&heard).await.map(Some),
                false => Ok(None),
            };
            let refusal = wish.as_ref().err().cloned();
            heard = self.ask_all(wish.unwrap_or_default()).await;
            let has_listened = begun.elapsed() >= LISTENS;
            let next = self.plan.next(self.record.founder(), &heard, has_listened);
            let founded_before = founds;
            let missing = match next {
                Next::Join => break,
                Next::Found if self.record.found() => {
                    self.wait_for("");
                    tracing::info!(
                        "all founding nodes have agreed: this node is forming the cluster"
                    );
                    return Ok(true);
                }
                Next::Found => {
                    founds = true;
                    refusal.unwrap_or_default()
                }
                Next::Gather(missing) => {
                    founds = true;
                    refusal.unwrap_or(missing)
                }
                Next::Wait(missing) => {
                    founds = false;
                    missing
                }
            };
            // Who has just found out that it founds asks for promises at once.
            if founded_before || !founds {
                self.wait_for(&missing);
                // Every node sends the list of all members to all others, so many nodes would crowd out their own answers.
                let crowd = (heard.len().pow(2) / 12).clamp(1, PERIODS_MAX);
                tokio::time::sleep(PERIOD * crowd as u32).await;
            }
        }
        self.wait_for("");
        tracing::info!("found an existing cluster: joining it");
        Ok(false)
    }

    /// Says what is waited for, when it is something else than before.
    fn wait_for(&self, what: &str) {
        let mut waits_for = self.waits_for.lock();
        if *waits_for != what {
            what.clone_into(&mut waits_for);
            if !what.is_empty() {
                tracing::info!("there is no cluster yet: this node waits for {what}");
            }
        }
    }

    /// What this node asks for as the founder, once it has promised itself to itself.
    ///
    /// # Errors
    /// Why it can't.
    async fn wish(self: &Arc<Self>, heard: &BTreeMap<NodeId, Heard>) -> Result<Wish, String> {
        let founder = self.record.founder();
        let follows = |heard: &Heard| matches!(heard, Heard::Said(Said::Free { promised, .. }) if *promised == Some(founder));
        let followers = heard.iter().filter(|(_, heard)| follows(heard));
        let wish = Wish {
            founder,
            left_out: self.plan.left_out(heard),
            followers: followers.map(|(node, _)| *node).collect(),
        };
        self.promise(wish.clone()).await?;
        Ok(wish)
    }

    async fn promise(self: &Arc<Self>, wish: Wish) -> Result<(), String> {
        let founding = Arc::clone(self);
        let promised = spawn_blocking(move || {
            let may = |promised| {
                let standing = Standing {
                    me: founding.plan.me,
                    may_found: founding.plan.may_found(),
                    file: &founding.plan.file,
                    promised,
                };
                standing.may_promise(&wish, |node| founding.is_connected(node))
            };
            founding.record.promise(wish.founder, may)
        });
        promised.await.map_err(|error| error.to_string())?
    }

    fn is_connected(&self, node: NodeId) -> bool {
        let transport = self.outlet.transport();
        transport.is_some_and(|transport| transport.connected(node).is_some())
    }

    /// What all say that can be reached: those that the file names, and others that have introduced themselves.
    async fn ask_all(self: &Arc<Self>, wish: Option<Wish>) -> BTreeMap<NodeId, Heard> {
        let file = self.plan.file.clone();
        let question =
            serde_json::to_vec(&Question { file, wish }).map_or_else(|_| Bytes::new(), Bytes::from);
        let sessions = self
            .outlet
            .transport()
            .map(|transport| transport.sessions());
        let asked: BTreeSet<NodeId> = self
            .plan
            .others()
            .chain(sessions.into_iter().flatten())
            .collect();
        let mut asking = JoinSet::new();
        for peer in asked {
            let (outlet, question) = (self.outlet.clone(), question.clone());
            asking.spawn(async move { (peer, ask(&outlet, peer, question).await) });
        }
        asking.join_all().await.into_iter().collect()
    }

    /// Answers what a node asks that belongs to no cluster. Any bytes get an answer.
    pub async fn answer(self: Arc<Self>, from: NodeId, request: Bytes) -> Bytes {
        let Ok(question) = serde_json::from_slice::<Question>(&request) else {
            return Bytes::new();
        };
        let said = self.say(from, question).await;
        serde_json::to_vec(&said).map_or_else(|_| Bytes::new(), Bytes::from)
    }

    async fn say(self: &Arc<Self>, from: NodeId, question: Question) -> Said {
        if self.belongs().await {
            return Said::Member(self.record.origin());
        }
        if let Some(difference) = self.plan.file.difference(&question.file) {
            return Said::Refuses(difference);
        }
        if let Some(wish) = question.wish {
            if wish.founder.node != from {
                return Said::Refuses(format!("{from} asks for a promise to {}", wish.founder));
            }
            if let Err(why) = self.promise(wish).await {
                return Said::Refuses(why);
            }
            // A cluster may have taken this node in while it promised.
            if self.belongs().await {
                return Said::Member(self.record.origin());
            }
        }
        Said::Free {
            promised: match self.record.stands() {
                Stands::Promised(founder) => Some(founder),
                Stands::Free | Stands::Taken => None,
            },
            waits_for: self.waits_for(),
        }
    }

    /// Whether this node belongs to a cluster, founds one, or can't say it: then it promises nothing.
    async fn belongs(&self) -> bool {
        self.record.stands() == Stands::Taken || self.kvdb.is_initialized().await.unwrap_or(true)
    }
}

/// What a node says; of one of an earlier version, whether it belongs to a cluster.
async fn ask(outlet: &Outlet, peer: NodeId, question: Bytes) -> Heard {
    let Ok(answer) = outlet
        .call(peer, SERVICE_FOUNDING, question, ANSWER_WITHIN)
        .await
    else {
        return Heard::Silence;
    };
    if let Ok(said) = serde_json::from_slice(&answer) {
        return Heard::Said(said);
    }
    let runtime = outlet.call(peer, SERVICE_RUNTIME, Bytes::new(), ANSWER_WITHIN);
    let runtime = runtime.await.context("no answer").and_then(|answer| {
        serde_json::from_slice::<NodeTelemetry>(&answer).context("invalid response")
    });
    match runtime {
        Ok(runtime) if runtime.kvdb.revision > 0 || !runtime.kvdb.voters.is_empty() => {
            Heard::Said(Said::Member(None))
        }
        Ok(_) => Heard::Older,
        Err(_) => Heard::Silence,
    }
}
