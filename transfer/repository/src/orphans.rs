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
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

const DELETED: &str = "isthmus/deleted";

impl Repository {
    pub(crate) async fn record_deletion(&self, tree: Id) -> Result<(), Error> {
        self.store
            .put(&format!("{DELETED}/{tree}"), "deleted".into())
            .await
    }

    /// The orphans among the trees that `walk` has not been given. Its waiting trees are roots.
    ///
    /// An unreadable tree may be a root too, unless known roots in its pack explain it: each has one folder beside it.
    pub(crate) async fn orphans(
        &self,
        index: &Arc<Index>,
        mut walk: Walk,
        meter: &Meter,
    ) -> Result<Vec<Id>, Error> {
        walk.add(&self.store.list_ids(DELETED).await?)?;
        // For each pack: its unknown trees, less its known roots.
        let mut unexplained = HashMap::<_, i64>::new();
        let mut count = |tree, change| {
            let places = index.places(tree, Kind::Tree)?;
            for place in &places {
                *unexplained.entry(place.pack_number).or_default() += change;
            }
            Ok::<_, Error>(places)
        };
        while let Some(root) = walk.pop() {
            count(root, -1)?;
        }
        let all = Arc::clone(index);
        let mut walk =
            blocking(move || all.for_each_tree(|id| walk.add(&[id])).map(|()| walk)).await?;
        let (mut orphans, mut unreadable) = (Vec::new(), Vec::new());
        while let Some(id) = walk.pop() {
            let places = count(id, 1)?;
            match reader::read(self, index, id, meter).await {
                Ok(tree) if tree.folder(OWN_FOLDER).is_some() => orphans.push(id),
                Ok(_) => {}
                Err(Error::Unreadable { .. }) => unreadable.push((id, places)),
                Err(error) => return Err(error),
            }
        }
        unreadable.retain(|(_, places)| places.iter().all(|it| unexplained[&it.pack_number] > 0));
        orphans.extend(unreadable.iter().map(|it| it.0));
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
