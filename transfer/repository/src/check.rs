//! Checks that every backup can be restored.

mod packs;

use crate::chunks::{Grid, IdList, add_range};
use crate::error::Error;
use crate::id::Id;
use crate::index::{self, DAMAGED, Index, Place};
use crate::lock::Lock;
use crate::meter::Meter;
use crate::pack::Kind;
use crate::repository::Repository;
use crate::snapshot::{self, Stored};
use crate::task::blocking;
use crate::tree::{self, Tree};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use isthmus_runtime::random;
use std::collections::{HashMap, HashSet};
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
    /// were damaged before. Later backups store the data of damaged packs again, which also repairs older backups.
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
        let outcome = Box::pin(check(self, read_data_per_mille, meter)).await;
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
    per_mille: u32,
    meter: &Meter,
) -> Result<CheckReport, Error> {
    // Snapshots are listed first, so that the index covers them even while backups run.
    let snapshots = repository.store.list_ids(snapshot::FOLDER).await?;
    let index = Index::load_uncached(repository, meter).await?;
    let report = CheckReport {
        packs: index.packs.len() as u64,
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
    for (id, error) in &index.unreadable {
        run.report.problem(error);
        index::mark_damaged(repository, *id).await?;
    }
    for pack in index.packs.iter().filter(|it| it.bytes.is_none()) {
        run.report.problem(format!("pack {} is missing", pack.id));
    }
    run.read_packs(per_mille).await?;
    for id in snapshots {
        match run.check_snapshot(id).await {
            Err(Error::Unreadable { what, why }) => run
                .report
                .problem(format!("snapshot {id:.8}: {what} is unreadable: {why}")),
            checked => checked?,
        }
    }
    if !run.report.is_ok() && index.is_outdated(repository).await? {
        return Err(Error::LockLost);
    }
    Ok(run.report)
}

impl Run<'_> {
    async fn read_packs(&mut self, per_mille: u32) -> Result<(), Error> {
        let (repository, index) = (self.repository, self.index.clone());
        let mut chosen = choose(&index, per_mille);
        self.report.read_packs = chosen.len() as u64;
        self.report.read_bytes = chosen.values().map(|it| it.1).fold(0, u64::saturating_add);
        self.meter.planned(self.report.read_bytes);
        let (mut files, mut waiting) = (index.files.iter(), Vec::new());
        let (mut reads, mut bad_blobs) = (FuturesUnordered::new(), HashSet::new());
        loop {
            while waiting.is_empty() && !chosen.is_empty() {
                let Some(&file) = files.next() else { break };
                if index.unreadable.iter().all(|it| it.0 != file) {
                    waiting = index::file::read(repository, file, true)
                        .await?
                        .ok_or(Error::LockLost)?;
                }
            }
            if reads.len() < READS_MAX
                && let Some(pack) = waiting.pop()
            {
                if let Some((number, bytes)) = chosen.remove(&pack.id) {
                    let verdict = packs::verify(repository, pack, bytes, self.meter);
                    reads.push(async move { (number, verdict.await) });
                }
                continue;
            }
            let Some((number, verdict)) = reads.next().await else {
                break;
            };
            let verdict = verdict?;
            bad_blobs.extend(verdict.bad_blobs.iter().map(|offset| (number, *offset)));
            if !verdict.is_intact {
                self.report
                    .problem(format!("pack {} is damaged", verdict.pack));
                index::mark_damaged(repository, verdict.pack).await?;
            } else if index.marked.binary_search(&verdict.pack).is_ok() {
                // Somebody has put a good copy back. If the mark stays, that only costs space.
                let _ = repository
                    .store
                    .delete(&format!("{DAMAGED}/{}", verdict.pack))
                    .await;
            }
        }
        self.bad_blobs = Arc::new(bad_blobs);
        Ok(())
    }

    async fn check_snapshot(&mut self, id: Id) -> Result<(), Error> {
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
        let root = tree::reader::read(repository, &index, stored.tree, self.meter).await;
        if let Ok(_) | Err(Error::Unreadable { .. }) = &root {
            self.check_volumes(&stored, root.as_ref().ok()).await?;
        }
        self.check_files(&root?).await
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
        let grid = Grid {
            bytes: content.len(),
            chunk_bytes: 1,
        };
        match self.lost_ranges(grid, content).await?.is_empty() {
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
            let ranges = match root.and_then(|root| stored.chunks(root, number).ok()) {
                Some(chunks) => self.lost_ranges(stored.grid(number), chunks).await?,
                None => Vec::from_iter(Some(0..volume.bytes)),
            };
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
    async fn lost_ranges(&self, grid: Grid, chunks: IdList) -> Result<Vec<Range<u64>>, Error> {
        let (index, bad_blobs) = (self.index.clone(), self.bad_blobs.clone());
        self.meter.tick();
        blocking(move || {
            let is_good =
                |it: &Place| it.exists() && !bad_blobs.contains(&(it.pack_number, it.blob.offset));
            let (zeroes, mut ranges) = (grid.zeroes(), Vec::new());
            for item in chunks.iter_from(0) {
                let (chunk, id) = item?;
                if id != zeroes.id(chunk) && !index.places(id, Kind::Data)?.iter().any(is_good) {
                    add_range(&mut ranges, grid.range(chunk));
                }
            }
            Ok(ranges)
        })
        .await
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
