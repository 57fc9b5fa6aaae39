//! Removes volumes from a backup, so that the volumes that stay do not keep the others' data from being pruned.

use super::copier::Copier;
use super::draft::Draft;
use super::notes::{Counts, Notes};
use super::uploader::Uploader;
use crate::error::Error;
use crate::heads::Set;
use crate::id::Id;
use crate::index::Index;
use crate::lock::Lock;
use crate::meter::Meter;
use crate::pack::Tag;
use crate::repository::Repository;
use crate::snapshot::{OWN_FOLDER, Stored, image_name};
use crate::tree;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

impl Repository {
    /// Replaces backups of the set, or of no set, by ones that have only the named volumes. Returns how many; one whose tree is damaged
    /// stays as it is.
    pub async fn narrow(
        &self,
        set: Option<&Set>,
        kept: &BTreeMap<String, BTreeSet<String>>,
        meter: &Meter,
    ) -> Result<usize, Error> {
        self.with_reserve(|| self.try_narrow(set, kept, meter))
            .await
    }

    async fn try_narrow(
        &self,
        set: Option<&Set>,
        kept: &BTreeMap<String, BTreeSet<String>>,
        meter: &Meter,
    ) -> Result<usize, Error> {
        let lock = Lock::shared(self).await?;
        let outcome = Box::pin(async {
            let (backups, _) = self.read_backups("").await?;
            let (index, mut count) = (Index::load(self, meter).await?, 0);
            let copier = Copier {
                repository: self,
                index: &index,
                meter,
            };
            if let Some(set) = set {
                self.claim(&set.name, &set.writer).await?;
            }
            for stored in backups {
                let Some(names) = kept.get(&stored.manifest.backup.id) else {
                    continue;
                };
                match replace(&copier, &lock, stored, names).await {
                    Ok(()) => count += 1,
                    Err(Error::Unreadable { .. }) => index.report_damage(self, meter).await?,
                    Err(error) => return Err(error),
                }
            }
            Ok(count)
        })
        .await;
        lock.release(outcome).await
    }
}

async fn replace(
    copier: &Copier<'_>,
    lock: &Lock,
    Stored { tree, mut manifest }: Stored,
    kept: &BTreeSet<String>,
) -> Result<(), Error> {
    let Copier {
        repository,
        index,
        meter,
    } = *copier;
    let root = tree::reader::read(repository, index, tree, meter).await?;
    let own = root
        .folder(OWN_FOLDER)
        .ok_or_else(|| Error::unreadable(OWN_FOLDER, "it is missing"))?;
    let own = tree::reader::read(repository, index, own, meter)
        .await?
        .entries();
    let (mut root, old_id) = (root.entries(), take(&mut manifest.backup.id));
    root.remove(OWN_FOLDER);
    manifest.backup.former_ids.push(old_id.clone());
    for (volume, chunk_bytes) in take(&mut manifest.backup.volumes)
        .into_iter()
        .zip(take(&mut manifest.chunk_bytes))
    {
        if kept.contains(&volume.name) {
            manifest.backup.volumes.push(volume);
            manifest.chunk_bytes.push(chunk_bytes);
        } else {
            root.remove(&image_name(&volume.name));
        }
    }
    let notes = Notes {
        repository: repository.clone(),
        job: Id::random(),
    };
    let tag = Tag(isthmus_runtime::random());
    let mut uploader = Uploader::new(lock, &notes, tag, Counts::default(), meter);
    let draft = Draft {
        manifest,
        root,
        own,
    };
    let new_tree = draft.write_trees(copier, &mut uploader, Vec::new()).await?;
    let new = draft.write_snapshot(repository, lock, new_tree).await?;
    repository
        .write_receipt(&new.manifest.backup.id, new_tree)
        .await?;
    lock.confirm().await?;
    repository
        .delete_backup(&old_id, Some(tree), Some(new_tree), true)
        .await
}
