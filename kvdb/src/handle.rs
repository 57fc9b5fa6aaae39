//! What a node holds of kvdb.

use isthmus_catalog::{Catalog, RequestId};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::admission::Gate;
use crate::assembly::Assembly;
use crate::config::KvdbConfig;
use crate::error::KvdbError;
use crate::group::{MemberId, Vote};
use crate::log_store::LogStore;
use crate::machine::Raft;
use crate::metrics::{KvdbMetrics, members};
use crate::peers::Peers;
use crate::runtime::{self, InstantOf, Runtime, Tokio, WatchReceiver as _, WatchReceiverOf};
use crate::storage::Storage;
use crate::watch::CatalogWatch;

/// kvdb on this node. Clones are the same one.
pub struct Kvdb<R: Runtime = Tokio> {
    pub(crate) shared: Arc<Shared<R>>,
}

impl<R: Runtime> Clone for Kvdb<R> {
    fn clone(&self) -> Kvdb<R> {
        Kvdb {
            shared: Arc::clone(&self.shared),
        }
    }
}

pub(crate) struct Shared<R: Runtime> {
    pub(crate) config: KvdbConfig,
    pub(crate) raft: Raft<R>,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) log: LogStore<R>,
    pub(crate) assembly: Mutex<Option<Assembly>>,
    pub(crate) gate: Mutex<Gate<R>>,
    /// When the last append came that Raft took from a leader.
    pub(crate) leader_heard: Mutex<Option<InstantOf<R>>>,
    pub(crate) handed_over: Mutex<Option<HandOver<R>>>,
    pub(crate) storage: Storage<R>,
    pub(crate) published: WatchReceiverOf<R, Arc<Catalog>>,
    pub(crate) requests: AtomicU64,
}

impl<R: Runtime> Drop for Shared<R> {
    fn drop(&mut self) {
        if !R::is_running() {
            return;
        }
        // Raft's own tasks hold on to each other, and to the disk, until they are told to end.
        let (raft, storage) = (self.raft.clone(), self.storage.clone());
        runtime::spawn::<R>(async move {
            drop(raft.shutdown().await);
            storage.stop().await;
        });
    }
}

impl<R: Runtime> Kvdb<R> {
    /// A new request id, for [`Kvdb::propose_request`].
    pub fn next_request(&self) -> RequestId {
        let number = self.shared.requests.fetch_add(1, Ordering::Relaxed);
        RequestId {
            client: self.shared.config.client,
            number,
        }
    }

    /// The catalog as far as it is applied on this node: it may be old.
    pub fn catalog(&self) -> Arc<Catalog> {
        self.shared.catalog()
    }

    /// Shows each new state of the applied catalog; states that come fast may be skipped, the last one never is.
    pub fn watch(&self) -> CatalogWatch<R> {
        CatalogWatch(self.shared.published.clone())
    }

    /// How kvdb is, as this node sees it.
    pub fn metrics(&self) -> KvdbMetrics {
        let mut metrics = KvdbMetrics::of(&self.shared.raft.metrics().borrow_and_update());
        let unwritten = self.shared.storage.unwritten();
        // Raft hears of a failed log only with the next write for which it waits.
        if let Some(why) = unwritten.log {
            metrics.stopped = Some(format!("its log can't be written: {why}"));
        }
        metrics.log_hangs_for = self.shared.storage.hangs_for();
        if metrics.stopped.is_some() || self.shared.stands_aside() {
            (metrics.leader, metrics.is_leader) = (None, false);
        }
        metrics.snapshot_unwritten = unwritten.snapshot;
        metrics
    }

    /// Returns once kvdb's state is so that `is_so`, or after `within`.
    ///
    /// # Errors
    /// `Unavailable`.
    pub async fn wait_until(
        &self,
        within: Duration,
        is_so: impl Fn(&KvdbMetrics) -> bool + Send + Sync,
    ) -> Result<KvdbMetrics, KvdbError> {
        let mut metrics = self.shared.raft.metrics();
        let waiting = async {
            loop {
                let seen = KvdbMetrics::of(&metrics.borrow_and_update());
                if is_so(&seen) {
                    return Ok(seen);
                }
                metrics
                    .changed()
                    .await
                    .map_err(|error| KvdbError::Stopped(error.to_string()))?;
            }
        };
        let late = |_| KvdbError::Unavailable {
            within,
            last: "waited for a state".to_owned(),
        };
        runtime::timeout::<R, _>(within, waiting)
            .await
            .map_err(late)?
    }

    /// Ends kvdb on this node; returns when its disk is given up.
    pub async fn stop(&self) {
        if let Err(error) = self.shared.raft.shutdown().await {
            tracing::warn!(%error, "the Raft task failed");
        }
        self.shared.storage.stop().await;
    }

    /// This node as a member of the Raft group.
    #[must_use]
    pub fn member(&self) -> MemberId {
        self.shared.member()
    }
}

/// The first attempt in a term to hand the leadership over.
pub(crate) struct HandOver<R: Runtime> {
    pub vote: Vote,
    pub to: MemberId,
    pub begun: InstantOf<R>,
}

impl<R: Runtime> Shared<R> {
    pub(crate) fn member(&self) -> MemberId {
        self.config.member()
    }

    pub(crate) fn is_log_stalled(&self) -> bool {
        // A replica leaves a hung disk after 8 s, and that commit may be this log's first write. An election costs little.
        const AFTER: Duration = Duration::from_secs(3);
        self.storage.waited() >= Some(AFTER)
    }

    /// Whether this member's log hangs, and the other voters are a majority without it. It then does not act as leader, and its node gets
    /// the catalog from peers.
    pub(crate) fn stands_aside(&self) -> bool {
        self.is_log_stalled() && {
            let (voters, _) = members(&self.raft.metrics().borrow_watched());
            voters.len() >= 3 || !voters.contains(&self.member())
        }
    }

    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        self.published.borrow_watched().clone()
    }
}
