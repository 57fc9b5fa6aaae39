//! A listing that shows a loss changes the cluster's claims about its backups (I20).

use crate::commit::Patience;
use crate::node::Node;
use isthmus_catalog::{Catalog, Cause, Command, Level, RepositoryCommand};
use isthmus_repository::{Backup, Error, Listing};
use isthmus_runtime::{now_ms, timeout};
use std::collections::BTreeSet;
use std::time::Duration;

/// A listing also works without a majority.
const REPORT_WITHIN: Duration = Duration::from_secs(1);

/// The ids of the volumes' newest backups that are not among `backups`, and that none has replaced. The catalog must be older than that list.
pub fn vanished<'a>(
    catalog: &'a Catalog,
    repository: &str,
    backups: &[Backup],
) -> BTreeSet<&'a str> {
    let known = catalog
        .repositories
        .get(repository)
        .into_iter()
        .flat_map(|it| &it.volumes);
    let ids = BTreeSet::from_iter(backups.iter().map(|it| &it.id));
    let lost = known.filter_map(|(volume, known)| {
        let newest = known
            .newest
            .as_ref()
            .filter(|it| !ids.contains(&it.id) && !catalog.is_deleting_backup(&it.id))?;
        let is_replaced = backups.iter().any(|it| {
            it.time_ms >= newest.at_ms
                && it.snapshot.cluster_id == catalog.cluster_id
                && it.volumes.iter().any(|it| it.id == volume.0)
        });
        (!is_replaced).then_some(newest.id.as_str())
    });
    lost.collect()
}

/// Records the loss that a whole listing shows, if any. `before` is the catalog from before it.
pub(super) async fn report(
    own: &Node,
    before: &Catalog,
    name: &str,
    listed: &Result<Listing, Error>,
) {
    let now = own.kvdb.catalog();
    let damage = match listed {
        Ok(listing) => vanished(before, name, &listing.backups)
            .into_iter()
            .find(|it| !now.is_deleting_backup(it))
            .map(|id| format!("backup {id:.8} is missing or unreadable")),
        Err(error @ (Error::Unreadable { .. } | Error::WrongPassword | Error::NoRepository(_))) => {
            Some(format!("at {}: {error}", own.name))
        }
        Err(_) => None,
    };
    let is_news = now
        .repositories
        .get(name)
        .is_some_and(|it| it.damage().is_none() && !it.volumes.is_empty());
    if let Some(damage) = damage.filter(|_| is_news && now.level >= Level::FOURTH) {
        let cause = Cause {
            who: own.name.clone(),
            why: String::new(),
            at_ms: now_ms(),
        };
        let command = Command::Repository(Box::new(RepositoryCommand::SuspectByListing {
            name: name.to_owned(),
            damage,
        }));
        // The next listing repeats it.
        let _ = timeout(REPORT_WITHIN, own.commit(cause, command, Patience::Brief)).await;
    }
}
