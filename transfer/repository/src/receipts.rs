//! Each backup has a receipt, which Isthmus deletes with it. A receipt without its backup stands for a file that may come back, from a
//! mirror or an older version in the bucket. So a prune spares that backup's data for a while (I22).

use crate::error::Error;
use crate::id::Id;
use crate::index::Index;
use crate::meter::Meter;
use crate::repository::Repository;
use crate::roster::Expected;
use crate::snapshot;
use crate::tree::reader::Walk;
use isthmus_mutation::Mutation;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

pub(crate) const FOLDER: &str = "isthmus/receipts";
/// An object's time here is when a prune first missed the backup, or met the orphan, with its name.
const MISSED: &str = "isthmus/missed";
/// Names deleted backups that were a volume's newest. Their cluster may still expect them.
pub(crate) const FORGOTTEN: &str = "isthmus/forgotten";
/// Long enough for a cluster to return after a disaster.
pub(crate) const FORGOTTEN_FOR_MS: i64 = 90 * 24 * 3_600_000;
/// `restic forget` leaves receipts too, so they must expire.
pub(crate) const SPARED_FOR_MS: i64 = 30 * 24 * 3_600_000;
const FILE_BYTES_MAX: u64 = 4096;
const UNKNOWN_TREE: Id = Id([0; 32]);

#[derive(Serialize, Deserialize)]
struct Receipt {
    tree: Id,
}

/// A backup whose snapshot file is missing.
pub(crate) struct Absent {
    /// Its id, or that of its tree if it has no receipt.
    name: Id,
    pub tree: Id,
    pub is_orphan: bool,
}

impl Absent {
    fn without_receipt(tree: Id, is_orphan: bool) -> Self {
        Self {
            name: tree,
            tree,
            is_orphan,
        }
    }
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
        for folder in [FOLDER, FORGOTTEN] {
            let known = self.store.list_ids(folder).await?;
            if Id::parse(backup).is_none_or(|it| known.contains(&it)) {
                return Ok(());
            }
        }
        self.write_receipt(backup, UNKNOWN_TREE).await
    }

    /// Lets the next prune delete the data of all missing backups. Returns their number.
    pub async fn forget_missing(&self, meter: &Meter) -> Result<usize, Error> {
        self.with_reserve(|| self.try_forget_missing(meter)).await
    }

    async fn try_forget_missing(&self, meter: &Meter) -> Result<usize, Error> {
        // Trees are written before their backup, and receipts after it. So one that is being written keeps its receipt.
        let (index, mut absent) = (
            Index::load(self, meter).await?,
            self.store.list_ids(FOLDER).await?,
        );
        let present = self.store.list_ids(snapshot::FOLDER).await?;
        absent.retain(|it| present.binary_search(it).is_err());
        for id in &absent {
            self.give_up(&id.to_string(), None, None, true).await?;
        }
        let (mut walk, backups) = (Walk::default(), self.read_backups("").await?.0);
        let roots = Vec::from_iter(backups.iter().map(|it| it.tree));
        walk.add(&roots)?;
        let (mut trees, rosters) = self.orphans(&index, walk, meter).await?;
        let mut expected = self.expected_backups(&index, &backups, roots).await?;
        trees.extend(
            self.unaccounted(&index, &mut expected, &rosters, &trees)
                .await?,
        );
        for &tree in &trees {
            self.record_deletion(tree, None).await?;
        }
        self.give_up_strays(&index).await?;
        Ok(absent.len() + trees.len())
    }

    /// Ends the protection of a backup whose file is gone. By default, `tree` is the one in its receipt.
    pub(crate) async fn give_up(
        &self,
        backup: &str,
        tree: Option<Id>,
        replacement: Option<Id>,
        may_be_newest: bool,
    ) -> Result<(), Error> {
        if may_be_newest {
            self.store
                .put(&format!("{FORGOTTEN}/{backup}"), "forgotten".into())
                .await?;
        }
        let path = format!("{FOLDER}/{backup}");
        let tree = match tree {
            Some(tree) => Ok(tree),
            None => self.read_receipt(&path).await,
        };
        match tree {
            Ok(tree) => self.record_deletion(tree, replacement).await?,
            Err(Error::Unreadable { .. }) => {}
            Err(error) => return Err(error),
        }
        self.store.delete(&path).await
    }

    /// The backups that are not `present`, and are still spared. `walk` has seen the trees of those that are. It needs the exclusive lock.
    pub(crate) async fn absent_backups(
        &self,
        index: &Arc<Index>,
        present: &[Id],
        mut walk: Walk,
        expected: &mut Expected,
        now_ms: i64,
        meter: &Meter,
    ) -> Result<Vec<Absent>, Error> {
        if Mutation::PruneAbsentBackups.is_on() {
            return Ok(Vec::new());
        }
        let mut absent = Vec::new();
        for name in self.store.list_ids(FOLDER).await? {
            if present.binary_search(&name).is_err() {
                let tree = match self.read_receipt(&format!("{FOLDER}/{name}")).await {
                    Err(Error::Unreadable { .. }) => UNKNOWN_TREE,
                    tree => tree?,
                };
                walk.add(&[tree])?;
                absent.push(Absent {
                    name,
                    tree,
                    is_orphan: false,
                });
            }
        }
        let (orphans, rosters) = self.orphans(index, walk, meter).await?;
        absent.extend(orphans.iter().map(|it| Absent::without_receipt(*it, true)));
        let known = Vec::from_iter(absent.iter().map(|it| it.tree));
        let others = self.unaccounted(index, expected, &rosters, &known).await?;
        absent.extend(others.iter().map(|it| Absent::without_receipt(*it, false)));
        absent.sort_unstable_by_key(|it| it.name);
        self.without_expired(absent, now_ms).await
    }

    /// `absent` is sorted by name.
    async fn without_expired(
        &self,
        absent: Vec<Absent>,
        now_ms: i64,
    ) -> Result<Vec<Absent>, Error> {
        let missed = self.store.list_files(MISSED).await?;
        for mark in &missed {
            if absent.binary_search_by_key(&mark.id, |it| it.name).is_err() {
                self.store.delete(&format!("{MISSED}/{}", mark.id)).await?;
            }
        }
        let mut spared = Vec::new();
        for backup @ Absent { name, tree, .. } in absent {
            match missed.binary_search_by_key(&name, |it| it.id) {
                Err(_) => {
                    self.store
                        .put(&format!("{MISSED}/{name}"), "missed".into())
                        .await?
                }
                Ok(at) if now_ms.saturating_sub(missed[at].modified_ms) > SPARED_FOR_MS => {
                    self.give_up(&name.to_string(), Some(tree), None, name != tree)
                        .await?;
                    continue;
                }
                Ok(_) => {}
            }
            spared.push(backup);
        }
        Ok(spared)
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
