//! A snapshot when the log has many bytes: Raft counts only entries.

use std::time::Duration;

use crate::log_store::LogStore;
use crate::machine::Raft;
use crate::runtime::Runtime;
use crate::watch::CatalogWatch;

/// Raft passes over the wish while it makes a snapshot, so it is repeated.
const AGAIN_AFTER: Duration = Duration::from_millis(200);

/// Runs until it is dropped, or finds that Raft has ended.
pub(crate) async fn run<R: Runtime>(raft: Raft<R>, log: LogStore<R>, mut applied: CatalogWatch<R>) {
    loop {
        log.until_large().await;
        if raft.trigger().snapshot().await.is_err()
            || applied.changed_or_after(AGAIN_AFTER).await.is_err()
        {
            return;
        }
    }
}
