//! All files of a backup can be missing at once, in a mirror for example. So each backup has a *roster*, which names the backups that
//! came before it. One that has neither a file nor a deletion record counts as missing (I22).

use crate::error::Error;
use crate::fetch::fetch;
use crate::id::Id;
use crate::index::Index;
use crate::repository::Repository;
use crate::snapshot::{MANIFEST_BYTES_MAX, Stored};
use crate::tree::Tree;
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
struct TreePrefix(u32);

impl TreePrefix {
    fn of(Id([a, b, c, d, ..]): Id) -> Self {
        Self(u32::from_be_bytes([a, b, c, d]))
    }

    /// Stands for the tree in records. No pack has it.
    fn padded(self) -> Id {
        let mut id = [0; 32];
        id[..4].copy_from_slice(&self.0.to_be_bytes());
        Id(id)
    }
}

/// The backups that rosters and deletion records name.
#[derive(Default)]
pub(crate) struct Expected {
    trees: BTreeSet<TreePrefix>,
    /// The root trees of the snapshots that are present.
    roots: Vec<Id>,
}

impl Expected {
    pub fn has(&self, tree: Id) -> bool {
        self.trees.contains(&TreePrefix::of(tree))
    }
}

#[derive(Serialize, Deserialize)]
struct Roster {
    /// `restic copy` may take a backup to a repository that never had the others.
    repository: String,
    trees: Vec<TreePrefix>,
}

/// The roster's blob, if `tree` is a backup's own folder.
pub(crate) fn id_in(tree: &Tree) -> Result<Option<Id>, Error> {
    let blobs = tree.file(FILE_NAME).filter(|it| it.len() == 1);
    blobs.map(|it| it.get(0)).transpose()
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
        let last = last.and_then(|it| it.manifest.roster);
        let mut trees = self.read_rosters(index, last.as_slice()).await?.0;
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

    /// The backups that the rosters of `backups` and the deletion records name. `roots` are the root trees of all present snapshots.
    pub(crate) async fn expected_backups(
        &self,
        index: &Index,
        backups: &[Stored],
        roots: Vec<Id>,
    ) -> Result<Expected, Error> {
        let ids = Vec::from_iter(backups.iter().filter_map(|it| it.manifest.roster));
        let (mut trees, unreadable) = self.read_rosters(index, &ids).await?;
        // An unreadable roster may name any backup, so it counts as a missing one.
        let others = self.replacements().await?.into_iter().chain(unreadable);
        trees.extend(others.map(TreePrefix::of));
        Ok(Expected { trees, roots })
    }

    /// Adds the `rosters` of deleted and missing backups, which may be the only ones with a name. Returns the expected backups that are
    /// neither present, nor `known` to be missing, nor deleted.
    pub(crate) async fn unaccounted(
        &self,
        index: &Index,
        expected: &mut Expected,
        rosters: &[Id],
        known: &[Id],
    ) -> Result<Vec<Id>, Error> {
        expected
            .trees
            .extend(self.read_rosters(index, rosters).await?.0);
        let (mut trees, deleted) = (expected.trees.clone(), self.deleted_trees().await?);
        for tree in [&expected.roots, known, &deleted].into_iter().flatten() {
            trees.remove(&TreePrefix::of(*tree));
        }
        Ok(trees.into_iter().map(TreePrefix::padded).collect())
    }

    pub(crate) async fn can_read_roster(&self, index: &Index, id: Id) -> Result<bool, Error> {
        Ok(self.read_rosters(index, &[id]).await?.1.is_empty())
    }

    /// The names in these blobs, and the blobs that can't be read.
    async fn read_rosters(
        &self,
        index: &Index,
        ids: &[Id],
    ) -> Result<(BTreeSet<TreePrefix>, Vec<Id>), Error> {
        let (mut trees, mut unreadable) = (BTreeSet::new(), Vec::new());
        for ids in ids.chunks(READS_MAX) {
            let fetched = fetch(self, index, ids.to_vec(), MANIFEST_BYTES_MAX as u64).await?;
            unreadable.extend(ids.iter().filter(|it| !fetched.blobs.contains_key(it)));
            let parse = |json: &Bytes| serde_json::from_slice::<Roster>(json).ok();
            let rosters = fetched.blobs.values().filter_map(parse);
            let own = rosters.filter(|it| it.repository == self.id());
            trees.extend(own.flat_map(|it| it.trees));
        }
        Ok((trees, unreadable))
    }
}
