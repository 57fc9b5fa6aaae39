//! Fetches the keys that this node lacks, deletes the caches of removed repositories, and has ended jobs' locks removed.

use crate::left_locks::LeftLocks;
use crate::node::Node;
use crate::repositories::peers;
use isthmus_catalog::Catalog;
use isthmus_runtime::{blocking, sleep};
use std::sync::Arc;
use std::time::Duration;

const KEYS_PERIOD: Duration = Duration::from_secs(2);

/// Runs until it is dropped.
pub async fn run(own: &Arc<Node>) {
    let (mut cached, mut locks) = (None, LeftLocks::default());
    loop {
        sleep(KEYS_PERIOD).await;
        let catalog = own.kvdb.catalog();
        if !catalog.is_data_node(own.id) {
            continue;
        }
        for record in catalog.repositories.values() {
            peers::key(own, record.settings.secrets.key).await;
        }
        for record in catalog.far.peers.values() {
            peers::key(own, record.pairing.token.key).await;
        }
        locks.follow(own, &catalog);
        own.open_backups.close_idle();
        let ids = repository_ids(&catalog);
        if cached
            .replace(ids.clone())
            .is_some_and(|before| before.iter().any(|it| !ids.contains(it)))
        {
            let folder = own.machine.cache_folder();
            // A cache that stays costs only space.
            let _ = blocking(move || {
                let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
                let unused = entries.filter(|it| ids.iter().all(|id| it.file_name() != **id));
                unused.for_each(|it| _ = std::fs::remove_dir_all(it.path()));
            })
            .await;
        }
    }
}

fn repository_ids(catalog: &Catalog) -> Vec<String> {
    (catalog
        .repositories
        .values()
        .map(|it| it.settings.id.clone()))
    .collect()
}
