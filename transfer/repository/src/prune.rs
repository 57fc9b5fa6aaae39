//! Deletes the packs that no snapshot needs, and rewrites those that are partly used.

mod repack;
mod usage;

use crate::access::require;
use crate::backup::notes;
use crate::check::packs::verify;
use crate::error::Error;
use crate::id::Id;
use crate::index::Index;
use crate::index::file::{self, BLOBS_MAX};
use crate::lock::Lock;
use crate::marks::DAMAGED;
use crate::meter::Meter;
use crate::pack::{self, Blob, Pack};
use crate::probe::PROBES;
use crate::receipts::{FORGOTTEN, FORGOTTEN_FOR_MS};
use crate::repository::Repository;
use crate::store::UNFINISHED;
use crate::strays::SWEEP;
use futures_util::future::try_join_all;
use repack::Repacker;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::mem::take;
use std::sync::Arc;
use usage::Usage;

/// A survey is repeated after it has rebuilt the index, or found damage.
const SURVEYS_MAX: usize = 5;
/// A round of repacking writes about as much as the prune has freed so far, within these bounds. So it also works in a full store.
const ROUND_BYTES: (u64, u64) = (4 << 20, 16 << 30);
/// Bounds a round's memory.
const ROUND_BLOBS_MAX: usize = 1 << 20;
/// Notes, probes and unfinished files of this age are abandoned.
const LEFTOVER_AGE_MS: i64 = 24 * 3_600_000;
/// The lock is confirmed again after that many deletions.
const DELETIONS_MAX: usize = 256;

/// What a prune did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PruneReport {
    /// The number of packs that were deleted.
    pub deleted_packs: u64,
    /// Their size, less that of the new packs.
    pub freed_bytes: u64,
    /// The number of packs that remain.
    pub kept_packs: u64,
    /// Their size.
    pub kept_bytes: u64,
    /// The number of deleted packs whose used blobs were copied into new ones.
    pub repacked_packs: u64,
    /// Whether repacking stopped for lack of space.
    pub is_cut_short: bool,
    /// The number of backups whose files are missing, and whose data was kept in case they return.
    pub spared_backups: u64,
    /// The number of packs that were kept because they may belong to a backup whose other files are all missing.
    pub held_packs: u64,
    /// Whether nothing was deleted, because it is unknown which data a missing backup needs.
    pub is_postponed: bool,
}

impl Repository {
    /// Deletes unused data under an exclusive lock. Deletes nothing if a snapshot or a tree is unreadable.
    pub async fn prune(&self, meter: &Meter) -> Result<PruneReport, Error> {
        require(
            self.can_delete().await?,
            "the store's keys may not delete. Prune with keys that may, here or with `restic prune`",
        )?;
        let report = self.with_reserve(|| self.try_prune(meter)).await?;
        if let Err(error) = self.keep_reserve().await {
            tracing::warn!(%error, "can't set space aside in a repository");
        }
        Ok(report)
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
        let (index, mut usage) = self.survey().await?;
        let mut report = PruneReport {
            spared_backups: usage.spared_backups,
            held_packs: usage.held.len() as u64,
            is_postponed: usage.is_uncertain,
            ..PruneReport::default()
        };
        if report.is_postponed {
            return Ok(report);
        }
        let (mut unindexed, mut unused) = (
            BTreeMap::from_iter(index.headless.iter().map(|it| (it.id, it.bytes))),
            BTreeMap::new(),
        );
        unindexed.retain(|id, _| !usage.held.contains(id));
        let (mut kept, needless_lists) = (HashSet::new(), take(&mut usage.needless_lists));
        for (pack, used_bytes) in index.packs.iter().zip(&usage.used_bytes) {
            let bytes = pack.bytes.unwrap_or(0);
            match (used_bytes, pack.is_indexed) {
                (0, false) => _ = unindexed.insert(pack.id, bytes),
                (0, true) => _ = unused.insert(pack.id, bytes),
                _ => {
                    kept.insert(pack.id);
                    report.kept_packs += 1;
                    report.kept_bytes = report.kept_bytes.saturating_add(bytes);
                }
            }
        }
        let (sparse, expected) = (usage.sparse_packs(&index), take(&mut usage.expected));
        let damaged = repack::blobs_of_damaged(self.repository, &index, &sparse).await?;
        let sizes = sparse
            .iter()
            .filter_map(|it| index.packs[*it as usize].bytes);
        self.meter.planned(
            sizes
                .chain(unindexed.values().chain(unused.values()).copied())
                .fold(0, u64::saturating_add),
        );
        // These make room for the new index.
        self.delete_packs(&unindexed, &mut report).await?;
        self.unindex(&unused).await?;
        self.delete_packs(&unused, &mut report).await?;
        self.repack(
            &index,
            &Arc::new(usage),
            sparse,
            damaged,
            &mut kept,
            &mut report,
        )
        .await?;
        let marks = index.marked.iter().filter(|id| !kept.contains(id));
        let mut leftovers = Vec::from_iter(marks.map(|id| (format!("{DAMAGED}/{id}"), 0)));
        let records = self
            .repository
            .needless_deletion_records(&index, &kept, &expected)
            .await?;
        let paths = records.into_iter().chain(needless_lists);
        leftovers.extend(paths.map(|it| (it, 0)));
        let now_ms = self.lock.confirm().await?;
        let abandoned = [notes::FOLDER, PROBES, UNFINISHED].map(|it| (it, LEFTOVER_AGE_MS));
        for (folder, age_ms) in abandoned.into_iter().chain([(FORGOTTEN, FORGOTTEN_FOR_MS)]) {
            let mut old = self.repository.store.list(folder).await?;
            old.retain(|it| {
                it.name.starts_with(SWEEP) || now_ms.saturating_sub(it.modified_ms) > age_ms
            });
            leftovers.extend(old.iter().map(|it| (format!("{folder}/{}", it.name), 0)));
        }
        self.delete(leftovers).await?;
        self.repository.sweep_staged(self.lock, None).await?;
        Ok(report)
    }

    async fn survey(&self) -> Result<(Arc<Index>, Usage), Error> {
        let Self {
            repository,
            lock,
            meter,
        } = *self;
        for _ in 0..SURVEYS_MAX {
            let index = Index::load_uncached(repository, meter).await?;
            let usage = match Usage::survey(repository, &index, lock.confirm().await?, meter).await
            {
                Err(error @ Error::Unreadable { .. }) => {
                    index.report_damage(repository, meter).await?;
                    return Err(error);
                }
                usage => usage?,
            };
            if index.needs_repair() || !index.unreadable.is_empty() {
                index.repair(repository, lock, meter).await?;
                if !index.delete_unreadable(repository).await? {
                    return Err(index.unreadable[0].1.clone());
                }
            } else if self.verify_last_copies(&index, &usage).await? {
                if let Some((pack, _)) = index
                    .packs
                    .iter()
                    .zip(&usage.used_bytes)
                    .find(|(it, used)| !it.is_sound && **used > 0)
                {
                    meter.note_damage(index.reader.describe(pack.id), false);
                }
                return Ok((index, usage));
            } else {
                index.report_damage(repository, meter).await?;
            }
        }
        Err(Error::LockLost)
    }

    /// Reads the packs whose blobs are about to lose their spare copies. Returns whether all are intact.
    async fn verify_last_copies(&self, index: &Index, usage: &Usage) -> Result<bool, Error> {
        let sparse = usage.sparse_packs(index);
        let relied_on = usage
            .spares
            .iter()
            .filter(|(_, spare)| usage.used_bytes[*spare as usize] == 0 || sparse.contains(spare));
        let mut sizes = BTreeMap::from_iter(
            relied_on
                .map(|it| index.packs[it.0 as usize])
                .map(|it| (it.id, it.bytes.unwrap_or(0))),
        );
        let (mut sources, mut is_intact) = (index.sources.iter(), true);
        while !sizes.is_empty()
            && let Some(&source) = sources.next()
        {
            for pack in index.packs_in(self.repository, source).await? {
                if let Some(bytes) = sizes.remove(&pack.id) {
                    is_intact &= verify(self.repository, index, pack, bytes, self.meter)
                        .await?
                        .is_intact;
                }
            }
        }
        Ok(is_intact)
    }

    async fn repack(
        &self,
        index: &Arc<Index>,
        usage: &Arc<Usage>,
        mut sparse: BTreeSet<u32>,
        mut damaged: BTreeMap<Id, Vec<Blob>>,
        kept: &mut HashSet<Id>,
        report: &mut PruneReport,
    ) -> Result<(), Error> {
        let Self {
            repository,
            lock,
            meter,
        } = *self;
        while !sparse.is_empty() {
            let (mut repacker, mut drained) = (Repacker::new(repository, meter), BTreeMap::new());
            let mut budget = report.freed_bytes.clamp(ROUND_BYTES.0, ROUND_BYTES.1);
            let copied = async {
                while budget > 0
                    && repacker
                        .written
                        .iter()
                        .map(|it| it.blobs.len())
                        .sum::<usize>()
                        < ROUND_BLOBS_MAX
                    && let Some(number) = sparse.pop_first()
                {
                    let pack = index.packs[number as usize];
                    if repacker
                        .drain(index, usage, number, damaged.remove(&pack.id))
                        .await?
                    {
                        drained.insert(pack.id, pack.bytes.unwrap_or(0));
                        budget = budget.saturating_sub(usage.used_bytes[number as usize]);
                    } else {
                        meter.note_damage(index.reader.describe(pack.id), pack.is_sound);
                        repository.mark(DAMAGED, [pack.id], meter).await?;
                    }
                }
                repacker.flush().await
            };
            match copied.await {
                Err(Error::Full(_)) => {
                    report.is_cut_short = true;
                    for pack in repacker.written {
                        repository.store.delete(&pack::path(pack.id)).await?;
                    }
                    return Ok(());
                }
                copied => copied?,
            }
            let (mut writer, mut new_bytes) = (file::Writer::new(repository, lock, meter), 0);
            for pack in repacker.written {
                (report.kept_packs, new_bytes) = (report.kept_packs + 1, new_bytes + pack.bytes());
                writer.add(pack).await?;
            }
            writer.flush().await?;
            self.unindex(&drained).await?;
            self.delete_packs(&drained, report).await?;
            drained.keys().for_each(|it| _ = kept.remove(it));
            report.repacked_packs += drained.len() as u64;
            report.kept_packs -= drained.len() as u64;
            report.kept_bytes =
                report.kept_bytes.saturating_add(new_bytes) - drained.values().sum::<u64>();
            report.freed_bytes = report.freed_bytes.saturating_sub(new_bytes);
        }
        Ok(())
    }

    /// Replaces the index files by ones without these packs. Small files are merged.
    async fn unindex(&self, doomed: &BTreeMap<Id, u64>) -> Result<(), Error> {
        let ids = doomed.keys().copied().collect();
        self.repository.note_unused(ids).await?;
        // An interrupted prune leaves packs in two files. Old restic versions may have split a pack over two.
        let key = |pack: &Pack| {
            (
                pack.id,
                pack.blobs.len(),
                pack.blobs.iter().map(|it| it.offset).min(),
            )
        };
        let (mut seen, mut replaced) = (HashSet::new(), Vec::new());
        let (mut writer, mut is_changed) = (
            file::Writer::new(self.repository, self.lock, self.meter),
            false,
        );
        for listed in self.repository.store.list_files(file::FOLDER).await? {
            let mut packs = file::read(self.repository, listed, true)
                .await?
                .ok_or(Error::LockLost)?;
            let count = packs.len();
            packs.retain(|it| !doomed.contains_key(&it.id) && seen.insert(key(it)));
            self.meter.tick();
            if packs.len() == count
                && packs.iter().map(|it| it.blobs.len()).sum::<usize>() >= BLOBS_MAX / 2
            {
                continue;
            }
            is_changed |= packs.len() < count || !replaced.is_empty();
            replaced.push((format!("{}/{}", file::FOLDER, listed.id), 0));
            for pack in packs {
                writer.add(pack).await?;
            }
        }
        if is_changed {
            writer.flush().await?;
            self.delete(replaced).await?;
        }
        Ok(())
    }

    /// A pack of no bytes may be missing, and does not count.
    async fn delete_packs(
        &self,
        sizes: &BTreeMap<Id, u64>,
        report: &mut PruneReport,
    ) -> Result<(), Error> {
        report.deleted_packs += sizes.values().filter(|it| **it > 0).count() as u64;
        report.freed_bytes = sizes
            .values()
            .copied()
            .fold(report.freed_bytes, u64::saturating_add);
        self.delete(
            sizes
                .iter()
                .map(|(id, bytes)| (pack::path(*id), *bytes))
                .collect(),
        )
        .await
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
