//! Deletes the packs that no snapshot needs. Packs that are partly used are left to `restic prune`.

use crate::backup::notes;
use crate::error::Error;
use crate::id::Id;
use crate::index::file::{self, BLOBS_MAX};
use crate::index::{DAMAGED, Index};
use crate::lock::Lock;
use crate::meter::Meter;
use crate::pack::{self, Kind, Pack};
use crate::probe::PROBES;
use crate::repository::Repository;
use crate::snapshot;
use crate::store::UNFINISHED;
use crate::task::blocking;
use crate::tree::reader::{self, Walk};
use futures_util::future::try_join_all;
use std::collections::HashSet;
use std::mem::take;
use std::sync::Arc;

/// Notes, probes and unfinished files of this age are abandoned.
const LEFTOVER_AGE_MS: i64 = 24 * 3_600_000;
/// The lock is confirmed again after that many deletions.
const DELETIONS_MAX: usize = 256;

/// What a prune did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PruneReport {
    /// The number of packs that were deleted.
    pub deleted_packs: u64,
    /// Their size.
    pub freed_bytes: u64,
    /// The number of packs that remain.
    pub kept_packs: u64,
    /// Their size.
    pub kept_bytes: u64,
}

impl Repository {
    /// Deletes unused packs under an exclusive lock. Deletes nothing if a snapshot, a tree or an index file is unreadable.
    pub async fn prune(&self, meter: &Meter) -> Result<PruneReport, Error> {
        self.with_reserve(|| self.try_prune(meter)).await
    }

    async fn try_prune(&self, meter: &Meter) -> Result<PruneReport, Error> {
        let lock = Lock::exclusive(self).await?;
        let outcome = Box::pin(
            Run {
                repository: self,
                lock: &lock,
                meter,
            }
            .run(),
        )
        .await;
        lock.release(outcome).await
    }
}

struct Run<'a> {
    repository: &'a Repository,
    lock: &'a Lock,
    meter: &'a Meter,
}

impl Run<'_> {
    async fn run(&self) -> Result<PruneReport, Error> {
        let index = Index::load_uncached(self.repository, self.meter).await?;
        if let Some((_, error)) = index.unreadable.first() {
            return Err(error.clone());
        }
        self.repository.delete_void().await?;
        let used = self.used_packs(&index).await?;
        let (mut report, mut kept, mut doomed) = (
            PruneReport::default(),
            HashSet::new(),
            index.unindexed.clone(),
        );
        for (pack, is_used) in index.packs.iter().zip(used) {
            if is_used {
                kept.insert(pack.id);
                report.kept_packs += 1;
                report.kept_bytes = report.kept_bytes.saturating_add(pack.bytes.unwrap_or(0));
            } else {
                doomed.extend(pack.bytes.map(|bytes| (pack.id, bytes)));
            }
        }
        report.deleted_packs = doomed.len() as u64;
        report.freed_bytes = doomed.iter().map(|it| it.1).fold(0, u64::saturating_add);
        self.meter.planned(report.freed_bytes);
        let path = |(id, bytes): &(Id, u64)| (pack::path(*id), *bytes);
        let (unindexed, indexed) = doomed.split_at(index.unindexed.len());
        // These make room for the new index.
        self.delete(unindexed.iter().map(path).collect()).await?;
        let replaced = self.rewrite_index(&index, &kept).await?;
        self.delete(
            replaced
                .iter()
                .map(|id| (format!("{}/{id}", file::FOLDER), 0))
                .collect(),
        )
        .await?;
        self.delete(indexed.iter().map(path).collect()).await?;
        let marks = index.marked.iter().filter(|id| !kept.contains(id));
        let mut leftovers = Vec::from_iter(marks.map(|id| (format!("{DAMAGED}/{id}"), 0)));
        let now_ms = self.lock.confirm().await?;
        for folder in [notes::FOLDER, PROBES, UNFINISHED] {
            let mut old = self.repository.store.list(folder).await?;
            old.retain(|it| now_ms.saturating_sub(it.modified_ms) > LEFTOVER_AGE_MS);
            leftovers.extend(old.iter().map(|it| (format!("{folder}/{}", it.name), 0)));
        }
        self.delete(leftovers).await?;
        self.repository.sweep_staged(self.lock, None).await?;
        Ok(report)
    }

    /// For each pack, whether any snapshot needs it.
    async fn used_packs(&self, index: &Arc<Index>) -> Result<Vec<bool>, Error> {
        let (mut walk, mut used) = (Walk::default(), vec![false; index.packs.len()]);
        for id in self.repository.store.list_ids(snapshot::FOLDER).await? {
            // Nobody may remove a snapshot under our lock, and `restic tag` would have written another.
            walk.add(&[self
                .repository
                .read_snapshot(id)
                .await?
                .ok_or(Error::LockLost)?
                .tree])?;
            self.meter.tick();
        }
        while let Some(id) = walk.pop() {
            let (tree, index) = (
                reader::read(self.repository, index, id, self.meter).await?,
                index.clone(),
            );
            walk.add(&tree.subtrees)?;
            let marked = blocking(move || {
                mark_used(&index, id, Kind::Tree, &mut used)?;
                let mut previous = None;
                for item in tree.content.iter_from(0) {
                    let (_, id) = item?;
                    if previous.replace(id) != Some(id) {
                        mark_used(&index, id, Kind::Data, &mut used)?;
                    }
                }
                Ok(used)
            });
            used = marked.await?;
        }
        Ok(used)
    }

    /// Writes index files without the unused packs, and returns the files that they replace. Small files are merged.
    async fn rewrite_index(&self, index: &Index, kept: &HashSet<Id>) -> Result<Vec<Id>, Error> {
        // An interrupted prune leaves packs in two files. Old restic versions may have split a pack over two.
        let key = |pack: &Pack| {
            (
                pack.id,
                pack.blobs.len(),
                pack.blobs.iter().map(|it| it.offset).min(),
            )
        };
        let (mut seen, mut replaced) = (HashSet::new(), Vec::new());
        let (mut waiting, mut waiting_blobs, mut is_changed) = (Vec::new(), 0, false);
        for &id in &index.files {
            let mut packs = file::read(self.repository, id, true)
                .await?
                .ok_or(Error::LockLost)?;
            let count = packs.len();
            packs.retain(|it| kept.contains(&it.id) && seen.insert(key(it)));
            self.meter.tick();
            if packs.len() == count
                && packs.iter().map(|it| it.blobs.len()).sum::<usize>() >= BLOBS_MAX / 2
            {
                continue;
            }
            is_changed |= packs.len() < count || !replaced.is_empty();
            replaced.push(id);
            for pack in packs {
                waiting_blobs += pack.blobs.len();
                waiting.push(pack);
                if waiting_blobs >= BLOBS_MAX {
                    self.write_index(take(&mut waiting)).await?;
                    waiting_blobs = 0;
                }
            }
        }
        if !is_changed {
            return Ok(Vec::new());
        }
        if !waiting.is_empty() {
            self.write_index(waiting).await?;
        }
        Ok(replaced)
    }

    async fn write_index(&self, packs: Vec<Pack>) -> Result<(), Error> {
        self.lock.confirm().await?;
        self.meter
            .stored(file::write(self.repository, self.lock, packs).await?.1);
        Ok(())
    }

    /// Deletes objects, each with the bytes to count as done.
    async fn delete(&self, objects: Vec<(String, u64)>) -> Result<(), Error> {
        for objects in objects.chunks(DELETIONS_MAX) {
            self.lock.confirm().await?;
            for objects in objects.chunks(8) {
                let deletions =
                    Vec::from_iter(objects.iter().map(|it| self.repository.store.delete(&it.0)));
                try_join_all(deletions).await?;
                self.meter
                    .done(objects.iter().map(|it| it.1).fold(0, u64::saturating_add));
            }
        }
        Ok(())
    }
}

/// Keeps every sound copy. A damaged or missing pack is kept only for blobs that have no other.
fn mark_used(index: &Index, id: Id, kind: Kind, used: &mut [bool]) -> Result<(), Error> {
    let places = index.places(id, kind)?;
    // A pack outside the index may hold it, and `restic repair index` would find it there.
    let best = places.first().ok_or_else(|| {
        Error::unreadable(
            format!("blob {id:.8}"),
            "a snapshot needs it, but it is not in the index",
        )
    })?;
    for place in places
        .iter()
        .filter(|it| it.pack.is_sound == best.pack.is_sound)
    {
        used[place.pack_number as usize] = true;
    }
    Ok(())
}
