//! Each backup has a receipt, which Isthmus deletes with it. A receipt without its backup stands for a file that may come back, from a
//! mirror or an older version in the bucket. So a prune spares that backup's data for a while (I22).

use crate::error::Error;
use crate::id::Id;
use crate::repository::Repository;
use crate::snapshot;
use isthmus_mutation::Mutation;
use serde::{Deserialize, Serialize};

pub(crate) const FOLDER: &str = "isthmus/receipts";
/// An object's time here is when a prune first missed the backup with its name.
const MISSED: &str = "isthmus/missed";
/// `restic forget` leaves receipts too, so they must expire.
const SPARED_FOR_MS: i64 = 30 * 24 * 3_600_000;
const FILE_BYTES_MAX: u64 = 4096;
const UNKNOWN_TREE: Id = Id([0; 32]);

#[derive(Serialize, Deserialize)]
struct Receipt {
    tree: Id,
}

impl Repository {
    pub(crate) async fn write_receipt(&self, backup: &str, tree: Id) -> Result<(), Error> {
        self.store
            .put(
                &format!("{FOLDER}/{backup}"),
                self.encode(&Receipt { tree }),
            )
            .await
    }

    /// Makes prunes spare a backup that the caller misses, even if its receipt is missing too.
    pub async fn spare(&self, backup: &str) -> Result<(), Error> {
        let receipts = self.store.list_ids(FOLDER).await?;
        if Id::parse(backup).is_none_or(|it| receipts.contains(&it)) {
            return Ok(());
        }
        self.write_receipt(backup, UNKNOWN_TREE).await
    }

    /// Lets the next prune delete the data of all missing backups. Returns their number.
    pub async fn forget_missing(&self) -> Result<usize, Error> {
        // A receipt is written after its backup, so this order spares one that is being written.
        let mut absent = self.store.list_ids(FOLDER).await?;
        let present = self.store.list_ids(snapshot::FOLDER).await?;
        absent.retain(|it| present.binary_search(it).is_err());
        for id in &absent {
            self.store.delete(&format!("{FOLDER}/{id}")).await?;
        }
        Ok(absent.len())
    }

    /// The root trees of the backups that are not `present`, and are still spared. It needs the exclusive lock.
    pub(crate) async fn absent_trees(&self, present: &[Id], now_ms: i64) -> Result<Vec<Id>, Error> {
        let mut absent = self.store.list_ids(FOLDER).await?;
        absent.retain(|it| {
            present.binary_search(it).is_err() && !Mutation::PruneAbsentBackups.is_on()
        });
        let missed = self.store.list_files(MISSED).await?;
        for returned in missed
            .iter()
            .filter(|it| absent.binary_search(&it.id).is_err())
        {
            self.store
                .delete(&format!("{MISSED}/{}", returned.id))
                .await?;
        }
        let mut trees = Vec::new();
        for id in absent {
            let path = format!("{FOLDER}/{id}");
            match missed.binary_search_by_key(&id, |it| it.id) {
                Err(_) => {
                    self.store
                        .put(&format!("{MISSED}/{id}"), "missed".into())
                        .await?
                }
                Ok(at) if now_ms.saturating_sub(missed[at].modified_ms) > SPARED_FOR_MS => {
                    self.store.delete(&path).await?;
                    continue;
                }
                Ok(_) => {}
            }
            trees.push(self.read_receipt(&path).await?);
        }
        Ok(trees)
    }

    /// `restic tag` gives a backup another id. This deletes the receipts that backups with these trees have left under their old ones.
    pub(crate) async fn delete_old_receipts(
        &self,
        present: &[Id],
        trees: &[Id],
    ) -> Result<(), Error> {
        for id in self.store.list_ids(FOLDER).await? {
            let path = format!("{FOLDER}/{id}");
            if present.binary_search(&id).is_err()
                && self
                    .read_receipt(&path)
                    .await
                    .is_ok_and(|it| trees.contains(&it))
            {
                self.store.delete(&path).await?;
            }
        }
        Ok(())
    }

    async fn read_receipt(&self, path: &str) -> Result<Id, Error> {
        let sealed = self.store.get_range(path, 0..FILE_BYTES_MAX).await?;
        let json = self
            .unseal(&sealed, FILE_BYTES_MAX)
            .map_err(|why| Error::unreadable(path, why))?;
        let receipt: Receipt =
            serde_json::from_slice(&json).map_err(|why| Error::unreadable(path, why))?;
        Ok(receipt.tree)
    }
}
