//! A node finds out that its store went back in time, or that another process has taken its place (I13, decision 34).
//!
//! A process has one incarnation from its start to its end. So a store that went back takes a new one, and the node starts anew.

use crate::store::Store;
use crate::store::knows_this_start;
use isthmus_advice::rollbacks::outvoted;
use isthmus_catalog::{Finding, Renewal};
use isthmus_kvdb::{Kvdb, to_beat};
use isthmusd_data_path::alarm::{Alarm, Alarms};
use isthmusd_data_path::clock::now_ms;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Holds the time at which the node last ran, in ms since 1970 (8 bytes, little-endian): a copy of the data directory is as old as that.
const STAMP_FILE: &str = "in-use";
const STAMP_PERIOD: Duration = Duration::from_millis(500);
const LOOK_PERIOD: Duration = Duration::from_millis(50);
const LOOK_PERIOD_ACCEPTED: Duration = Duration::from_millis(200);
/// What is found so soon after kvdb accepted a start is put down to the disk that the node started on. Later, its memory may have gone back, too.
const YOUTH: Duration = Duration::from_secs(60);

/// How the node goes on, in a new process.
pub enum Sequel {
    /// With a new incarnation.
    Renewed(Renewal),
    /// As it is: it then stays out of the cluster.
    Apart,
}

/// Watches over one process.
pub struct Lookout {
    kvdb: Kvdb,
    store: Store,
    alarms: Alarms,
    holds_replicas: bool,
    stamp: PathBuf,
    /// The stamp that the start found.
    found_ms: u64,
    /// Whether the store took its incarnation a moment ago: that its log is short is no news then.
    is_returning: bool,
    accepted: Option<Instant>,
}

impl Lookout {
    /// To be made before kvdb hears anything.
    pub fn new(
        folder: &Path,
        store: &Store,
        kvdb: &Kvdb,
        alarms: &Alarms,
        holds_replicas: bool,
    ) -> Lookout {
        let stamp = folder.join(STAMP_FILE);
        let mut found = [0; 8];
        let read = File::open(&stamp).and_then(|file| file.read_exact_at(&mut found, 0));
        let catalog = kvdb.catalog();
        let known = catalog
            .nodes
            .get(&store.node)
            .and_then(|node| node.incarnation);
        Lookout {
            kvdb: kvdb.clone(),
            store: store.clone(),
            alarms: alarms.clone(),
            holds_replicas,
            stamp,
            found_ms: read.map_or(0, |()| u64::from_le_bytes(found)),
            is_returning: store.renewal.is_some() && known != Some(store.incarnation),
            accepted: None,
        }
    }

    /// Tells whether the roll call has found something against this store: its start must not be registered then.
    pub fn objection(&self) -> impl Fn() -> Option<Finding> + Send + use<> {
        let (kvdb, is_returning) = (self.kvdb.clone(), self.is_returning);
        move || (kvdb.finding()).filter(|finding| *finding != Finding::Log || !is_returning)
    }

    /// Returns when this process must end.
    ///
    /// # Errors
    /// One line for the operator, where no other process is to follow.
    pub async fn watch(mut self) -> anyhow::Result<Sequel> {
        let mut stamping = tokio::task::JoinSet::new();
        let (mut stands_apart, mut news) = (false, self.kvdb.watch());
        loop {
            let pause = self
                .accepted
                .map_or(LOOK_PERIOD, |_| to_beat(LOOK_PERIOD_ACCEPTED));
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                Ok(()) = news.changed() => {}
                () = self.alarms.is_raised(), if self.alarms.raised().is_none() => {}
            }
            let catalog = self.kvdb.catalog();
            let name = || catalog.node_name(self.store.node);
            anyhow::ensure!(
                stamping.try_join_next().is_none(),
                "the data directory of node {} was removed while it ran: new writes would be lost. Put the directory back, or create an empty one, and start the node again",
                name()
            );
            let alarm = self.alarms.raised();
            match alarm.or(self.objection()().map(Alarm::WentBack)) {
                Some(Alarm::WentBack(Finding::Outvoted)) if self.holds_replicas => {
                    if self.accepted.is_some() {
                        return Ok(Sequel::Apart);
                    }
                    if !std::mem::replace(&mut stands_apart, true) {
                        tracing::error!("{}", outvoted(&name()));
                    }
                }
                Some(Alarm::WentBack(finding)) => {
                    let found = catalog.describe_finding(self.store.node, finding);
                    tracing::warn!("{found}; the node restarts as a new replica");
                    return Ok(Sequel::Renewed(self.renewal(finding)));
                }
                Some(Alarm::RunsTwice(peer)) => anyhow::bail!(
                    "node {} is already running: {} is connected to another instance of it, so one of the two is a clone. Stop one of them; to add a node, use: isthmusd config new-node",
                    name(),
                    catalog.node_name(peer)
                ),
                None if knows_this_start(&catalog, &self.store) => {
                    if self.accepted.is_none() {
                        self.accepted = Some(Instant::now());
                        stamping.spawn(keep_stamping(self.stamp.clone()));
                    }
                }
                None => anyhow::ensure!(
                    self.accepted.is_none() || !catalog.nodes.contains_key(&self.store.node),
                    "the cluster has accepted a later start of node {}: this process is a clone, or its machine was reverted. If the node is not running anywhere else, start it again",
                    name()
                ),
            }
        }
    }

    fn renewal(&self, finding: Finding) -> Renewal {
        let is_young = self.accepted.is_none_or(|at| at.elapsed() < YOUTH);
        Renewal {
            former: self.store.incarnation,
            seat: self.store.seat(),
            finding,
            copied_ms: if is_young && finding != Finding::Outvoted {
                self.found_ms
            } else {
                0
            },
            with_all: is_young && self.kvdb.started_with_all(),
        }
    }
}

/// Never synced: it only dates a copy for people. Returns when the data directory is gone.
async fn keep_stamping(path: PathBuf) {
    loop {
        let path = path.clone();
        let stamp = move || {
            let file = File::options()
                .write(true)
                .create(true)
                .truncate(false)
                .open(path)?;
            file.write_all_at(&now_ms().to_le_bytes(), 0)
        };
        if let Ok(Err(error)) = tokio::task::spawn_blocking(stamp).await {
            if error.kind() == std::io::ErrorKind::NotFound {
                return;
            }
            tracing::debug!(%error, "the data directory was not stamped");
        }
        tokio::time::sleep(to_beat(STAMP_PERIOD)).await;
    }
}
