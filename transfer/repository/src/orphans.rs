//! A backup can vanish without leaving a receipt, but its root tree stays in a pack. So Isthmus records the trees of the backups that it
//! deletes, and any other root without a snapshot, an *orphan*, counts as a missing backup (I22).

use crate::error::Error;
use crate::id::Id;
use crate::index::{Index, Place};
use crate::meter::Meter;
use crate::pack::Kind;
use crate::repository::Repository;
use crate::roster::{self, Expected};
use crate::snapshot::OWN_FOLDER;
use crate::task::blocking;
use crate::tree::reader::{self, Walk};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

const DELETED: &str = "isthmus/deleted";
const HEX_BYTES: u64 = 64;

impl Repository {
    /// The record names the tree of the backup that replaces this one, which no roster has yet.
    pub(crate) async fn record_deletion(
        &self,
        tree: Id,
        replacement: Option<Id>,
    ) -> Result<(), Error> {
        let text = replacement.map_or("deleted".to_owned(), |it| it.to_string());
        self.store
            .put(&format!("{DELETED}/{tree}"), text.into())
            .await
    }

    pub(crate) async fn deleted_trees(&self) -> Result<Vec<Id>, Error> {
        self.store.list_ids(DELETED).await
    }

    /// The trees that deletion records name as replacements.
    pub(crate) async fn replacements(&self) -> Result<Vec<Id>, Error> {
        let (mut trees, records) = (Vec::new(), self.store.list_files(DELETED).await?);
        for record in records.into_iter().filter(|it| it.bytes == HEX_BYTES) {
            let path = format!("{DELETED}/{}", record.id);
            let text = self.store.get_range(&path, 0..HEX_BYTES).await?;
            trees.extend(str::from_utf8(&text).ok().and_then(Id::parse));
        }
        Ok(trees)
    }

    /// The orphans among the trees that `walk` has not been given, and the rosters in those trees. Its waiting trees are roots.
    ///
    /// An unreadable tree may be a root too, unless known roots in its pack explain it: each has one folder beside it.
    pub(crate) async fn orphans(
        &self,
        index: &Arc<Index>,
        mut walk: Walk,
        meter: &Meter,
    ) -> Result<(Vec<Id>, Vec<Id>), Error> {
        walk.add(&self.deleted_trees().await?)?;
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
        let (mut orphans, mut rosters, mut unreadable) = (Vec::new(), Vec::new(), Vec::new());
        while let Some(id) = walk.pop() {
            let places = count(id, 1)?;
            match reader::read(self, index, id, meter).await {
                Ok(tree) if tree.folder(OWN_FOLDER).is_some() => orphans.push(id),
                Ok(tree) => rosters.extend(roster::id_in(&tree)?),
                Err(Error::Unreadable { .. }) => unreadable.push((id, places)),
                Err(error) => return Err(error),
            }
        }
        unreadable.retain(|(_, places)| places.iter().all(|it| unexplained[&it.pack_number] > 0));
        orphans.extend(unreadable.iter().map(|it| it.0));
        Ok((orphans, rosters))
    }

    /// The paths of the records whose trees are in none of the `kept` packs, and not `expected` by any roster.
    pub(crate) async fn needless_deletion_records(
        &self,
        index: &Index,
        kept: &HashSet<Id>,
        expected: &Expected,
    ) -> Result<Vec<String>, Error> {
        let (mut paths, is_kept) = (Vec::new(), |it: &Place| kept.contains(&it.pack.id));
        for tree in self.deleted_trees().await? {
            if !expected.has(tree) && !index.places(tree, Kind::Tree)?.iter().any(is_kept) {
                paths.push(format!("{DELETED}/{tree}"));
            }
        }
        Ok(paths)
    }
}
