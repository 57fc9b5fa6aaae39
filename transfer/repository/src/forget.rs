//! Deletes backups. Pruning frees their space.

use crate::error::Error;
use crate::heads::Writer;
use crate::id::Id;
use crate::lock::Lock;
use crate::repository::Repository;
use crate::snapshot::{self, Stored};
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, BTreeSet};

impl Repository {
    /// Deletes backups by their full ids. Backups that are gone already are ignored.
    ///
    /// If one belongs to a set with another writer, nothing is deleted.
    pub async fn forget(&self, ids: &[String], writer: &Writer) -> Result<(), Error> {
        self.forget_as(ids, Some(writer)).await
    }

    /// Deletes backups as `restic forget` does, whichever writers their sets have.
    pub async fn forget_unclaimed(&self, ids: &[String]) -> Result<(), Error> {
        self.forget_as(ids, None).await
    }

    /// Whether the keys may delete backups. It asks to delete one that can't exist.
    pub async fn can_delete(&self) -> Result<bool, Error> {
        match self
            .store
            .delete(&format!("{}/{}", snapshot::FOLDER, Id([0; 32])))
            .await
        {
            Err(Error::Refused(_)) => Ok(false),
            deleted => deleted.map(|()| true),
        }
    }

    pub(crate) async fn delete_backup(
        &self,
        id: &str,
        tree: Option<Id>,
        replacement: Option<Id>,
        may_be_newest: bool,
    ) -> Result<(), Error> {
        // If this stops midway, the backup stays protected.
        self.store
            .delete(&format!("{}/{id}", snapshot::FOLDER))
            .await?;
        self.give_up(id, tree, replacement, may_be_newest).await
    }

    async fn forget_as(&self, ids: &[String], writer: Option<&Writer>) -> Result<(), Error> {
        if let Some(id) = ids.iter().find(|id| Id::parse(id).is_none()) {
            return Err(Error::UnknownBackup(id.clone()));
        }
        self.with_reserve(|| self.try_forget(ids, writer)).await
    }

    async fn try_forget(&self, ids: &[String], writer: Option<&Writer>) -> Result<(), Error> {
        let lock = Lock::shared(self).await?;
        let outcome = async {
            let listed = self.read_backups("").await?.0;
            let newest = newest_of_volumes(&listed);
            let listed = listed.into_iter().map(|it| (it.manifest.backup, it.tree));
            let (doomed, trees): (Vec<_>, Vec<_>) =
                listed.filter(|it| ids.contains(&it.0.id)).unzip();
            let present = self.store.list_ids(snapshot::FOLDER).await?;
            let is_other = |id: &&String| {
                doomed.iter().all(|it| it.id != **id)
                    && Id::parse(id).is_some_and(|id| present.contains(&id))
            };
            for id in ids.iter().filter(is_other).filter_map(|it| Id::parse(it)) {
                // restic can't remove a damaged file.
                match self.read_snapshot::<IgnoredAny>(id).await {
                    Err(Error::Unreadable { .. }) => {}
                    Err(error) => return Err(error),
                    Ok(_) => {
                        return Err(Error::Invalid(format!(
                            "snapshot {id:.8} is unreadable, or is not a backup of volumes. Remove it with `restic forget`"
                        )));
                    }
                }
            }
            let sets: BTreeSet<String> = doomed.iter().filter_map(|it| it.set.clone()).collect();
            if let Some(writer) = writer {
                for set in &sets {
                    self.claim(set, writer).await?;
                }
            }
            for id in ids {
                let at = doomed.iter().position(|it| it.id == *id);
                let may_be_newest = at.is_none() || newest.contains(id);
                self.delete_backup(id, at.map(|at| trees[at]), None, may_be_newest)
                    .await?;
            }
            self.delete_old_receipts(&present, &trees).await
        };
        lock.release(outcome.await).await
    }
}

/// The id of each volume's newest backup. `listed` is sorted by time.
fn newest_of_volumes(listed: &[Stored]) -> BTreeSet<String> {
    let mut newest = BTreeMap::new();
    for backup in listed.iter().map(|it| &it.manifest.backup) {
        for volume in &backup.volumes {
            let version = (backup.volume_time_ms(&volume.name), &backup.id);
            let known = newest
                .entry((backup.snapshot.cluster_id, volume.id))
                .or_insert(version);
            if version.0 >= known.0 {
                *known = version;
            }
        }
    }
    newest.into_values().map(|it| it.1.clone()).collect()
}
