//! A backup can vanish without leaving a receipt, but its root tree stays in a pack. So Isthmus records the trees of the backups that it
//! deletes, and any other root without a snapshot, an *orphan*, counts as a missing backup (I22).

use crate::error::Error;
use crate::id::Id;
use crate::index::{Index, Place};
use crate::meter::Meter;
use crate::pack::Kind;
use crate::repository::Repository;
use crate::snapshot::OWN_FOLDER;
use crate::task::blocking;
use crate::tree::reader::{self, Walk};
use std::collections::HashSet;
use std::sync::Arc;

const DELETED: &str = "isthmus/deleted";

impl Repository {
    pub(crate) async fn record_deletion(&self, tree: Id) -> Result<(), Error> {
        self.store
            .put(&format!("{DELETED}/{tree}"), "deleted".into())
            .await
    }

    /// The orphans among the trees that `walk` has not been given.
    pub(crate) async fn orphans(
        &self,
        index: &Arc<Index>,
        mut walk: Walk,
        meter: &Meter,
    ) -> Result<Vec<Id>, Error> {
        walk.add(&self.store.list_ids(DELETED).await?)?;
        while walk.pop().is_some() {}
        let all = Arc::clone(index);
        let mut walk =
            blocking(move || all.for_each_tree(|id| walk.add(&[id])).map(|()| walk)).await?;
        let mut orphans = Vec::new();
        while let Some(id) = walk.pop() {
            match reader::read(self, index, id, meter).await {
                Ok(tree) if tree.folder(OWN_FOLDER).is_some() => orphans.push(id),
                Ok(_) | Err(Error::Unreadable { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(orphans)
    }

    /// The paths of the records whose trees are in none of the `kept` packs.
    pub(crate) async fn needless_deletion_records(
        &self,
        index: &Index,
        kept: &HashSet<Id>,
    ) -> Result<Vec<String>, Error> {
        let (mut paths, is_kept) = (Vec::new(), |it: &Place| kept.contains(&it.pack.id));
        for tree in self.store.list_ids(DELETED).await? {
            if !index.places(tree, Kind::Tree)?.iter().any(is_kept) {
                paths.push(format!("{DELETED}/{tree}"));
            }
        }
        Ok(paths)
    }
}
