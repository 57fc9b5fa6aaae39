//! Keeps one task running for each thing that the catalog gives this node to do.

use crate::own_state::OwnState;
use isthmus_catalog::Catalog;
use std::collections::BTreeMap;
use tokio::task::JoinSet;

/// Starts a task when `wanted` first lists its key, and aborts it when the key goes. Never returns: a node goes on serving when its
/// kvdb has stopped, and other nodes then get the tasks.
pub async fn follow<K: Ord>(
    own: &OwnState,
    wanted: impl Fn(&Catalog) -> Vec<K>,
    start: impl Fn(&Catalog, &K) -> Option<JoinSet<()>>,
) {
    // A set aborts its one task when it is dropped.
    let mut tasks: BTreeMap<K, JoinSet<()>> = BTreeMap::new();
    let mut news = own.kvdb.watch();
    loop {
        let (catalog, mut before) = (news.newest(), std::mem::take(&mut tasks));
        for key in wanted(&catalog) {
            if let Some(task) = before.remove(&key).or_else(|| start(&catalog, &key)) {
                tasks.insert(key, task);
            }
        }
        drop(before);
        if news.changed().await.is_err() {
            break;
        }
    }
    drop(tasks);
    std::future::pending::<()>().await;
}
