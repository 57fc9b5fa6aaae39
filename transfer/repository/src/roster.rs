//! All files of a backup can be missing at once, in a mirror for example. So each backup has a *roster*, which names the backups that
//! came before it. One that has neither a file nor a deletion record counts as missing (I22).

use crate::error::Error;
use crate::fetch::fetch;
use crate::id::Id;
use crate::index::Index;
use crate::repository::Repository;
use crate::snapshot::{MANIFEST_BYTES_MAX, Stored};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// In a backup's own folder. It is one blob.
pub(crate) const FILE_NAME: &str = "earlier.json";
/// That many fit in the blob.
const BACKUPS_MAX: usize = 90_000;
const READS_MAX: usize = 32;

/// The first 32 bits of a backup's root tree. A collision can only hide a missing backup from the rosters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct TreePrefix(u32);

impl TreePrefix {
    pub fn of(Id([a, b, c, d, ..]): Id) -> Self {
        Self(u32::from_be_bytes([a, b, c, d]))
    }

    /// Stands for the tree in records. No pack has it.
    pub fn padded(self) -> Id {
        let mut id = [0; 32];
        id[..4].copy_from_slice(&self.0.to_be_bytes());
        Id(id)
    }
}

#[derive(Serialize, Deserialize)]
struct Roster {
    /// `restic copy` may take a backup to a repository that never had the others.
    repository: String,
    trees: Vec<TreePrefix>,
}

impl Repository {
    /// The roster of a new backup. It passes on the names in the last one, so that a backup stays known while it is missing.
    pub(crate) async fn new_roster(
        &self,
        index: &Index,
        backups: &[Stored],
        receipts: &[Id],
    ) -> Result<Bytes, Error> {
        let with_roster = backups.iter().filter(|it| it.manifest.roster.is_some());
        let last = with_roster.max_by_key(|it| it.manifest.backup.begun_ms);
        let mut trees = self.read_rosters(index, last).await?;
        // Version 0.3 records no deletions, so its backups are left out until a check gives them receipts.
        let has_receipt = |it: &&Stored| {
            Id::parse(&it.manifest.backup.id).is_some_and(|id| receipts.binary_search(&id).is_ok())
        };
        for tree in self.deleted_trees().await? {
            trees.remove(&TreePrefix::of(tree));
        }
        let present = backups.iter().filter(has_receipt);
        trees.extend(present.map(|it| TreePrefix::of(it.tree)));
        let roster = Roster {
            repository: self.id().to_owned(),
            trees: trees.into_iter().take(BACKUPS_MAX).collect(),
        };
        Ok(serde_json::json!(roster).to_string().into())
    }

    /// The backups that the rosters of these ones name, and those that have replaced deleted ones.
    pub(crate) async fn expected_backups(
        &self,
        index: &Index,
        backups: &[Stored],
    ) -> Result<BTreeSet<TreePrefix>, Error> {
        let mut trees = self.read_rosters(index, backups).await?;
        trees.extend(self.replacements().await?.into_iter().map(TreePrefix::of));
        Ok(trees)
    }

    /// Those of the `expected` backups that are neither `known` nor deleted.
    pub(crate) async fn unaccounted(
        &self,
        mut expected: BTreeSet<TreePrefix>,
        known: Vec<Id>,
    ) -> Result<Vec<Id>, Error> {
        for tree in self.deleted_trees().await?.into_iter().chain(known) {
            expected.remove(&TreePrefix::of(tree));
        }
        Ok(expected.into_iter().map(TreePrefix::padded).collect())
    }

    /// A damaged roster is skipped. The index notes its pack.
    async fn read_rosters<'a>(
        &self,
        index: &Index,
        backups: impl IntoIterator<Item = &'a Stored>,
    ) -> Result<BTreeSet<TreePrefix>, Error> {
        let ids = Vec::from_iter(backups.into_iter().filter_map(|it| it.manifest.roster));
        let mut trees = BTreeSet::new();
        for ids in ids.chunks(READS_MAX) {
            let fetched = fetch(self, index, ids.to_vec(), MANIFEST_BYTES_MAX as u64).await?;
            let parse = |json: &Bytes| serde_json::from_slice::<Roster>(json).ok();
            let rosters = fetched.blobs.values().filter_map(parse);
            let own = rosters.filter(|it| it.repository == self.id());
            trees.extend(own.flat_map(|it| it.trees));
        }
        Ok(trees)
    }
}
