//! Checks that every backup can be restored.

pub(crate) mod packs;

use crate::chunks::{IdList, add_range};
use crate::error::Error;
use crate::id::Id;
use crate::index::{Index, Place};
use crate::lock::Lock;
use crate::marks::{BROKEN, DAMAGED};
use crate::meter::Meter;
use crate::pack::Kind;
use crate::receipts;
use crate::repository::Repository;
use crate::segments::{Chunks, EMPTY_SEGMENT};
use crate::snapshot::{self, Stored};
use crate::task::blocking;
use crate::tree::{self, Tree};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use isthmus_runtime::random;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

/// Bounds each list in a report.
const FINDINGS_MAX: usize = 1000;
const READS_MAX: usize = 3;
const SOUND_TREES_MAX: usize = 500_000;

/// What a check found. Its lists have at most 1,000 entries each.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckReport {
    /// The number of backups that were checked. Other programs' snapshots are left to restic.
    pub backups: u64,
    /// The number of packs in the index.
    pub packs: u64,
    /// The number of packs whose data was read.
    pub read_packs: u64,
    /// Their size.
    pub read_bytes: u64,
    /// The volumes that can't be restored completely.
    pub damage: Vec<Damage>,
    /// The files that are damaged or missing, for people. They need not affect a backup.
    pub problems: Vec<String>,
    /// All backups that can't be restored completely, each with the ids of its damaged volumes; none if its file is unreadable.
    pub broken: BTreeMap<String, Option<BTreeSet<u64>>>,
    /// The number of packs whose index was rebuilt.
    pub reindexed_packs: u64,
    /// The number of backups that are gone, although Isthmus has not deleted them.
    pub absent_backups: u64,
}

/// A volume in a backup that can't be restored completely.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The backup's id.
    pub backup_id: String,
    /// The volume's name.
    pub volume: String,
    /// In bytes. If there are very many, the last one covers the rest.
    pub ranges: Vec<Range<u64>>,
}

impl CheckReport {
    /// Whether nothing is wrong.
    pub fn is_ok(&self) -> bool {
        self.damage.is_empty() && self.problems.is_empty()
    }

    fn problem(&mut self, text: impl ToString) {
        if self.problems.len() < FINDINGS_MAX {
            self.problems.push(text.to_string());
        }
    }
}

impl Repository {
    /// Checks the index, the backups' trees and the sizes of all packs. It also reads a random share of the packs, and those that
    /// were damaged before. Later backups store the data of damaged packs again, which also repairs older backups. A lost index is rebuilt.
    pub async fn check(
        &self,
        read_data_per_mille: u32,
        meter: &Meter,
    ) -> Result<CheckReport, Error> {
        let lock = match Lock::shared(self).await {
            Ok(lock) => Some(lock),
            Err(error) if error.forbids_writing() => None,
            Err(error) => return Err(error),
        };
        let outcome = Box::pin(check(self, lock.as_ref(), read_data_per_mille, meter)).await;
        match lock {
            Some(lock) => lock.release(outcome).await,
            None => outcome,
        }
    }
}

struct Run<'a> {
    repository: &'a Repository,
    meter: &'a Meter,
    index: Arc<Index>,
    /// By pack number and offset.
    bad_blobs: Arc<HashSet<(u32, u32)>>,
    /// Folders whose files are all present. Backups share most of them.
    sound_trees: HashSet<Id>,
    report: CheckReport,
}

async fn check(
    repository: &Repository,
    lock: Option<&Lock>,
    per_mille: u32,
    meter: &Meter,
) -> Result<CheckReport, Error> {
    let receipts = repository.store.list_ids(receipts::FOLDER).await?;
    // Snapshots are listed first, so that the index covers them even while backups run.
    let snapshots = repository.store.list_ids(snapshot::FOLDER).await?;
    let index = Index::load_uncached(repository, meter).await?;
    let report = CheckReport {
        packs: index.packs.len() as u64,
        absent_backups: receipts
            .iter()
            .filter(|it| snapshots.binary_search(it).is_err())
            .count() as u64,
        ..CheckReport::default()
    };
    let mut run = Run {
        repository,
        meter,
        index: index.clone(),
        bad_blobs: Arc::default(),
        sound_trees: HashSet::new(),
        report,
    };
    let needs_receipt = |id: &Id| lock.is_some() && receipts.binary_search(id).is_err();
    let snapshots = Vec::from_iter(snapshots.iter().map(|id| (*id, needs_receipt(id))));
    if let Err(error) = run.examine(per_mille, snapshots).await {
        // The next attempt may draw other packs.
        let mut found = index.reader.bad_packs();
        found.retain(|it| index.marked.binary_search(it).is_err());
        repository.keep_unwritten(DAMAGED, found);
        return Err(error);
    }
    // This check has examined all marked objects again.
    let unwritten = repository.unwritten_marks_in(DAMAGED);
    repository.unwritten_marks.lock().clear();
    run.mark_findings(&unwritten).await?;
    run.repair_index(lock).await?;
    Ok(run.report)
}

impl Run<'_> {
    /// Each snapshot comes with whether it needs a receipt.
    async fn examine(&mut self, per_mille: u32, snapshots: Vec<(Id, bool)>) -> Result<(), Error> {
        let index = self.index.clone();
        for pack in index.packs.iter().filter(|it| it.bytes.is_none()) {
            self.report.problem(format!("pack {} is missing", pack.id));
        }
        self.read_packs(per_mille).await?;
        for (id, needs_receipt) in snapshots {
            match self.check_snapshot(id, needs_receipt).await {
                Err(Error::Unreadable { what, why }) => {
                    self.report.broken.entry(id.to_string()).or_default();
                    self.report
                        .problem(format!("snapshot {id:.8}: {what} is unreadable: {why}"));
                }
                checked => checked?,
            }
        }
        if !(self.report.is_ok() && index.reader.bad_packs().is_empty())
            && index.is_outdated(self.repository).await?
        {
            return Err(Error::LockLost);
        }
        Ok(())
    }

    async fn repair_index(&mut self, lock: Option<&Lock>) -> Result<(), Error> {
        let (repository, index) = (self.repository, &self.index);
        if !index.needs_repair() && index.unreadable.is_empty() {
            return Ok(());
        }
        let Some(lock) = lock else {
            self.report.problem("its index is incomplete. Restores read the packs' headers instead, and a check with write access rebuilds it");
            return Ok(());
        };
        self.report.reindexed_packs = index.repair(repository, lock, self.meter).await?;
        if !index.delete_unreadable(repository).await? {
            for (id, error) in &index.unreadable {
                self.report.problem(error);
                repository.mark(DAMAGED, [*id], self.meter).await?;
            }
        }
        Ok(())
    }

    async fn mark_findings(&mut self, unwritten: &BTreeSet<Id>) -> Result<(), Error> {
        let (repository, index) = (self.repository, &self.index);
        let mut packs = index.reader.bad_packs();
        packs
            .iter()
            .for_each(|it| self.report.problem(index.reader.describe(*it)));
        packs.extend(
            index
                .packs
                .iter()
                .filter(|it| it.bytes.is_none())
                .map(|it| it.id),
        );
        packs.retain(|it| index.marked.binary_search(it).is_err() || unwritten.contains(it));
        repository.mark(DAMAGED, packs, self.meter).await?;
        let marked = BTreeSet::from_iter(repository.marks(BROKEN).await?);
        let broken = BTreeSet::from_iter(self.report.broken.keys().filter_map(|it| Id::parse(it)));
        repository
            .mark(BROKEN, &broken - &marked, self.meter)
            .await?;
        for id in &marked - &broken {
            repository.unmark(BROKEN, id).await?;
            self.meter.tick();
        }
        Ok(())
    }

    async fn read_packs(&mut self, per_mille: u32) -> Result<(), Error> {
        let (repository, index) = (self.repository, self.index.clone());
        let mut chosen = choose(&index, per_mille);
        self.report.read_packs = chosen.len() as u64;
        self.report.read_bytes = chosen.values().map(|it| it.1).fold(0, u64::saturating_add);
        self.meter.planned(self.report.read_bytes);
        let (mut files, mut waiting) = (index.sources.iter(), Vec::new());
        let (mut reads, mut bad_blobs) = (FuturesUnordered::new(), HashSet::new());
        loop {
            while waiting.is_empty() && !chosen.is_empty() {
                let Some(&file) = files.next() else { break };
                waiting = index.packs_in(repository, file).await?;
            }
            if reads.len() < READS_MAX
                && let Some(pack) = waiting.pop()
            {
                if let Some((number, bytes)) = chosen.remove(&pack.id) {
                    let verdict = packs::verify(repository, &index, pack, bytes, self.meter);
                    reads.push(async move { (number, bytes, verdict.await) });
                }
                continue;
            }
            let Some((number, bytes, verdict)) = reads.next().await else {
                break;
            };
            let verdict = verdict?;
            self.meter.done(bytes);
            bad_blobs.extend(verdict.bad_blobs.iter().map(|offset| (number, *offset)));
            // Somebody has put a good copy back.
            if verdict.is_intact && index.marked.binary_search(&verdict.pack).is_ok() {
                repository.unmark(DAMAGED, verdict.pack).await?;
            }
        }
        self.bad_blobs = Arc::new(bad_blobs);
        Ok(())
    }

    /// Version 0.3 and `restic tag` write no receipts, so the check adds them.
    async fn check_snapshot(&mut self, id: Id, needs_receipt: bool) -> Result<(), Error> {
        let (repository, index) = (self.repository, self.index.clone());
        let Some(mut file) = repository.read_snapshot(id).await? else {
            return Ok(());
        };
        if file.lost_its_manifest() {
            file.isthmus = Some(repository.read_manifest(&index, file.tree).await?);
        }
        let Some(stored) = file.into_backup(id)? else {
            return Ok(());
        };
        self.report.backups += 1;
        if needs_receipt
            && let Err(error) = repository.write_receipt(&id.to_string(), stored.tree).await
            && !error.forbids_writing()
        {
            return Err(error);
        }
        let root = tree::reader::read(repository, &index, stored.tree, self.meter).await;
        if let Ok(_) | Err(Error::Unreadable { .. }) = &root {
            self.check_volumes(&stored, root.as_ref().ok()).await?;
        }
        let checked = self.check_files(&root?).await;
        if checked.is_err() {
            self.report
                .broken
                .entry(id.to_string())
                .or_insert(Some(BTreeSet::new()));
        }
        checked
    }

    /// Checks all files but the volumes.
    async fn check_files(&mut self, root: &Tree) -> Result<(), Error> {
        for content in root.files_without_suffix(&snapshot::image_name("")) {
            self.check_content(content).await?;
        }
        let (mut walk, mut checked) = (tree::reader::Walk::default(), Vec::new());
        walk.add(&root.subtrees)?;
        while let Some(id) = walk.pop() {
            if !self.sound_trees.contains(&id) {
                let tree = tree::reader::read(self.repository, &self.index, id, self.meter).await?;
                walk.add(&tree.subtrees)?;
                self.check_content(tree.content).await?;
                checked.push(id);
            }
        }
        if self.sound_trees.len() < SOUND_TREES_MAX {
            self.sound_trees.extend(checked);
        }
        Ok(())
    }

    async fn check_content(&self, content: IdList) -> Result<(), Error> {
        let has_blob = self.has_blob();
        let is_whole = blocking(move || {
            content
                .iter_from(0)
                .try_fold(true, |is_whole, it| Ok(has_blob(it?.1)? && is_whole))
        });
        match is_whole.await? {
            true => Ok(()),
            false => Err(Error::unreadable(
                "a file",
                "its data is damaged or missing",
            )),
        }
    }

    async fn check_volumes(&mut self, stored: &Stored, root: Option<&Tree>) -> Result<(), Error> {
        let backup = &stored.manifest.backup;
        for (number, volume) in backup.volumes.iter().enumerate() {
            let chunks = match root {
                Some(root) => Some(stored.chunks(root, number).await),
                None => None,
            };
            let ranges = match chunks {
                None | Some(Err(Error::Unreadable { .. })) => Vec::from_iter(Some(0..volume.bytes)),
                Some(chunks) => self.lost_ranges(chunks?).await?,
            };
            if !ranges.is_empty() {
                self.report
                    .broken
                    .entry(backup.id.clone())
                    .or_default()
                    .get_or_insert_default()
                    .insert(volume.id);
            }
            if !ranges.is_empty() && self.report.damage.len() < FINDINGS_MAX {
                self.report.damage.push(Damage {
                    backup_id: backup.id.clone(),
                    volume: volume.name.clone(),
                    ranges,
                });
            }
        }
        Ok(())
    }

    /// Chunks of zeroes count as present, because a restore does not read them.
    async fn lost_ranges(&self, chunks: Chunks) -> Result<Vec<Range<u64>>, Error> {
        let has_blob = self.has_blob();
        blocking(move || {
            let (grid, mut ranges) = (chunks.grid, Vec::new());
            let zeroes = grid.zeroes();
            // restic does read them, so they must be in a rebuilt index.
            for id in [
                zeroes.id(0),
                zeroes.id(grid.count().saturating_sub(1)),
                EMPTY_SEGMENT,
            ] {
                has_blob(id)?;
            }
            for item in chunks.iter() {
                let (chunk, id) = item?;
                if id != zeroes.id(chunk) && !has_blob(id)? {
                    add_range(&mut ranges, grid.range(chunk));
                }
            }
            Ok(ranges)
        })
        .await
    }

    /// A test of whether a data blob has a good copy. It blocks.
    fn has_blob(&self) -> impl Fn(Id) -> Result<bool, Error> + Send + use<> {
        let (index, bad_blobs) = (self.index.clone(), self.bad_blobs.clone());
        self.meter.tick();
        move |id| {
            let is_good =
                |it: &Place| it.exists() && !bad_blobs.contains(&(it.pack_number, it.blob.offset));
            Ok(index.places(id, Kind::Data)?.iter().any(is_good))
        }
    }
}

/// The packs to read, each with its number and size.
fn choose(index: &Index, per_mille: u32) -> HashMap<Id, (u32, u64)> {
    // Ids are hashes, so this order is random.
    let salt = u64::from_ne_bytes(random()) | 1;
    let mut packs: Vec<_> = index
        .packs
        .iter()
        .zip(0..)
        .filter_map(|(it, number)| Some((it, number, it.bytes?)))
        .collect();
    packs.sort_unstable_by_key(|(it, ..)| {
        u64::from_ne_bytes(std::array::from_fn(|at| it.id.0[at])).wrapping_mul(salt)
    });
    let count = (packs.len() * per_mille.min(1000) as usize).div_ceil(1000);
    let chosen = packs
        .into_iter()
        .enumerate()
        .filter(|(at, (pack, ..))| *at < count || !pack.is_sound);
    chosen
        .map(|(_, (pack, number, bytes))| (pack.id, (number, bytes)))
        .collect()
}
