//! Restores the volumes of a backup, each in ascending order.

mod batch;

use crate::chunks::{BLOCK_BYTES, Grid, Zeroes, add_range};
use crate::error::Error;
use crate::id::Id;
use crate::index::{Index, Place};
use crate::lock::Lock;
use crate::meter::Meter;
use crate::pack::Kind;
use crate::repository::Repository;
use crate::segments::Chunks;
use crate::snapshot::{Backup, Stored};
use crate::task::blocking;
use crate::tree::{self, Tree};
use batch::{Batch, Chunk, Source, Step};
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use isthmus_runtime::timeout;
use isthmus_transfer::{Image, Target, VolumeError};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

const BATCH_BYTES: u64 = 4 << 20;
const BATCHES_MAX: usize = 4;
/// How often a restore follows prunes that move its blobs.
pub(crate) const RELOADS_MAX: usize = 20;
/// A store that takes no writes may be slow to say so.
const LOCK_WITHIN: Duration = Duration::from_secs(5);

/// A volume to restore.
pub struct RestoreRequest<'a, I> {
    /// The volume's name in the backup.
    pub volume: String,
    /// Where to resume: an offset that was passed to [`Target::reached`], or zero.
    pub from_offset: u64,
    /// The target's content, for a restore in place. It may be larger than the backup. Without it, the target must read as zeroes.
    pub present: Option<&'a I>,
    /// Whether damaged ranges become zeroes, instead of failing the restore.
    pub accept_damage: bool,
}

/// An open backup. Its index and its tree are read once, for all its volumes.
pub struct Restorer<'a> {
    repository: &'a Repository,
    meter: &'a Meter,
    lock: Option<Lock>,
    stored: Stored,
    index: Arc<Index>,
    root: Option<Tree>,
    reloads: usize,
    /// By volume: the bytes that the meter expects already.
    announced: BTreeMap<String, u64>,
}

impl Repository {
    /// Opens the backup with this id, or with a unique start of it. That needs only read access.
    pub async fn open_backup<'a>(
        &'a self,
        id: &str,
        meter: &'a Meter,
    ) -> Result<Restorer<'a>, Error> {
        // The lock only keeps prunes away. Every blob is verified, so a restore can do without it.
        let lock = timeout(LOCK_WITHIN, Lock::shared(self))
            .await
            .ok()
            .and_then(Result::ok);
        let (stored, index) = (self.find_stored(id).await?, Index::load(self, meter).await?);
        Ok(Restorer {
            repository: self,
            meter,
            lock,
            stored,
            index,
            root: None,
            reloads: 0,
            announced: BTreeMap::new(),
        })
    }

    /// The chunks of one volume in a backup, and the index that has them. This takes no lock.
    pub(crate) async fn chunks_of(
        &self,
        id: &str,
        volume: &str,
    ) -> Result<(Chunks, Arc<Index>), Error> {
        let meter = Meter::new(None);
        let stored = self.find_stored(id).await?;
        let volumes = &stored.manifest.backup.volumes;
        let number = volumes.iter().position(|it| it.name == volume);
        let number = number
            .ok_or_else(|| Error::Invalid(format!("backup {id:.8} has no volume {volume:.100}")))?;
        let mut restorer = Restorer {
            repository: self,
            meter: &meter,
            lock: None,
            stored,
            index: Index::load(self, &meter).await?,
            root: None,
            reloads: 0,
            announced: BTreeMap::new(),
        };
        let chunks = restorer.chunks(number).await?;
        Ok((chunks, restorer.index))
    }
}

impl Restorer<'_> {
    /// The backup.
    pub fn backup(&self) -> &Backup {
        &self.stored.manifest.backup
    }

    /// Adds a volume that will be restored later to the meter's total, so that a group's time left is known from the start.
    pub async fn announce(&mut self, volume: &str) -> Result<(), Error> {
        let Some(number) = self
            .backup()
            .volumes
            .iter()
            .position(|it| it.name == volume)
        else {
            return Ok(());
        };
        let (grid, ids) = match self.chunks(number).await {
            // Its restore reports the damage.
            Err(Error::Unreadable { .. }) => return Ok(()),
            ids => (self.stored.grid(number), ids?),
        };
        let chunks = chunks_from(ids, (grid, grid.zeroes()), Arc::default(), 0);
        let bytes = blocking(move || chunks.map(|it| Ok(grid.length(it?.number))).sum()).await?;
        self.meter.planned(bytes);
        self.announced.insert(volume.to_owned(), bytes);
        Ok(())
    }

    /// Restores a volume, flushes the target, and returns the damaged ranges that were accepted.
    ///
    /// [`Target::reached`] never passes a damaged range, so a resumed restore reports all of them too.
    pub async fn restore<I: Image>(
        &mut self,
        request: RestoreRequest<'_, I>,
        target: &mut impl Target,
    ) -> Result<Vec<Range<u64>>, Error> {
        let outcome =
            Box::pin(async { Run::start(self, &request).await?.finish(target).await }).await;
        if matches!(outcome.as_deref(), Ok([_, ..]) | Err(Error::Damaged { .. })) {
            self.meter.note_damage(
                format!(
                    "backup {:.8} lacks data of volume {}",
                    self.backup().id,
                    request.volume
                ),
                !self.backup().is_damaged,
            );
        }
        outcome
    }

    /// Reports the damage that was met, and releases the lock.
    pub async fn close<T>(self, outcome: Result<T, Error>) -> Result<T, Error> {
        if let Err(error) = self.index.report_damage(self.repository, self.meter).await {
            tracing::warn!(%error, "can't mark a pack as damaged");
        }
        if self.index.needs_repair() {
            self.meter.note_damage(
                "its index is incomplete; a check rebuilds it from the packs".into(),
                false,
            );
        }
        match self.lock {
            Some(lock) => lock.release(outcome).await,
            None => outcome,
        }
    }

    async fn chunks(&mut self, volume: usize) -> Result<Chunks, Error> {
        loop {
            if let Some(root) = &self.root {
                return self.stored.chunks(root, volume).await;
            }
            match tree::reader::read(self.repository, &self.index, self.stored.tree, self.meter)
                .await
            {
                Err(Error::Unreadable { .. }) if self.follow_prune().await? => {}
                root => self.root = Some(root?),
            }
        }
    }

    /// Loads the index again if a prune explains missing blobs, and returns whether it does. Fails if the backup is gone too.
    async fn follow_prune(&mut self) -> Result<bool, Error> {
        if !self.index.is_outdated(self.repository).await? {
            return Ok(false);
        }
        let found = self.repository.find_stored(&self.backup().id).await?;
        self.reloads += 1;
        if self.reloads > RELOADS_MAX || found.tree != self.stored.tree {
            return Err(Error::LockLost);
        }
        self.index = Index::load(self.repository, self.meter).await?;
        Ok(true)
    }
}

struct Run<'a, 'b, I> {
    source: &'a mut Restorer<'b>,
    request: &'a RestoreRequest<'a, I>,
    meter: &'a Meter,
    grid: Grid,
    zeroes: Zeroes,
    ids: Chunks,
    /// For each chunk, whether the target has data there. Empty unless the restore is in place.
    occupied: Arc<[bool]>,
    damaged: Vec<Range<u64>>,
    bad_packs: BTreeSet<Id>,
}

impl<'a, 'b, I: Image> Run<'a, 'b, I> {
    async fn start(
        source: &'a mut Restorer<'b>,
        request: &'a RestoreRequest<'a, I>,
    ) -> Result<Self, Error> {
        crate::access::require(
            request.from_offset.is_multiple_of(BLOCK_BYTES as u64),
            "a restore resumes at a multiple of 4 KiB",
        )?;
        let (backup, meter) = (source.backup(), source.meter);
        let number = backup
            .volumes
            .iter()
            .position(|it| it.name == request.volume)
            .ok_or_else(|| {
                let names =
                    Vec::from_iter(backup.volumes.iter().map(|it| it.name.as_str())).join(", ");
                Error::Invalid(format!(
                    "backup {:.8} has no volume {}. It has: {names}",
                    backup.id, request.volume
                ))
            })?;
        let grid = source.stored.grid(number);
        let ids = source.chunks(number).await.map_err(|error| match error {
            Error::Unreadable { what, why } => Error::Damaged {
                volume: request.volume.clone(),
                ranges: Vec::from_iter(Some(0..grid.bytes)),
                why: format!("nothing can be restored without {what}, and {why}"),
            },
            error => error,
        })?;
        let occupied = match request.present {
            Some(present) => occupied(present, grid, meter).await?.into(),
            None => Arc::default(),
        };
        let (zeroes, damaged, bad_packs) = (grid.zeroes(), Vec::new(), BTreeSet::new());
        Ok(Self {
            source,
            request,
            meter,
            grid,
            zeroes,
            ids,
            occupied,
            damaged,
            bad_packs,
        })
    }

    async fn finish<T: Target>(mut self, target: &mut T) -> Result<Vec<Range<u64>>, Error> {
        let (request, grid) = (self.request, self.grid);
        let is_complete = self.survey().await?;
        // If blobs are known to be missing, the target is not touched unless it can do without them.
        if !is_complete && !request.accept_damage {
            self.pass(None::<&mut T>).await?;
        }
        if self.damaged.is_empty() {
            self.pass(Some(target)).await?;
        }
        if !self.damaged.is_empty() && !request.accept_damage {
            let why = match (self.bad_packs.first(), self.bad_packs.len()) {
                (None, _) => "no pack has its data".into(),
                (Some(pack), 1) => self.source.index.reader.describe(*pack),
                (Some(pack), count) => {
                    format!(
                        "{}, like {} others",
                        self.source.index.reader.describe(*pack),
                        count - 1
                    )
                }
            };
            return Err(Error::Damaged {
                volume: request.volume.clone(),
                ranges: self.damaged,
                why,
            });
        }
        let (tail, end) = (
            grid.bytes.max(request.from_offset),
            request.present.map_or(0, Image::bytes),
        );
        if tail < end {
            target.zero(tail, end - tail).await?;
        }
        if self.damaged.is_empty() {
            target.reached(tail.max(end)).await?;
        }
        target.flush().await?;
        Ok(self.damaged)
    }

    /// Counts the work, and returns whether every blob has a place.
    async fn survey(&self) -> Result<bool, Error> {
        let (index, grid, zeroes) = (self.source.index.clone(), self.grid, self.zeroes);
        let chunks = self.chunks_from(self.request.from_offset / grid.chunk_bytes);
        let counted = blocking(move || {
            let (mut bytes, mut is_complete) = (0_u64, true);
            for chunk in chunks {
                let Chunk { number, id, .. } = chunk?;
                bytes += grid.length(number);
                is_complete &= id == zeroes.id(number)
                    || index.places(id, Kind::Data)?.iter().any(Place::exists);
            }
            Ok((bytes, is_complete))
        });
        let (bytes, is_complete) = counted.await?;
        let announced = self.source.announced.get(&self.request.volume);
        self.meter
            .planned(bytes.saturating_sub(announced.copied().unwrap_or(0)));
        Ok(is_complete)
    }

    /// Goes through the volume once. Without a target, and after damage that is not accepted, it only looks for damage.
    async fn pass(&mut self, mut target: Option<&mut impl Target>) -> Result<(), Error> {
        let (repository, request, meter, grid) =
            (self.source.repository, self.request, self.meter, self.grid);
        let mut first = request.from_offset / grid.chunk_bytes;
        'reload: loop {
            let index = self.source.index.clone();
            let source = Source {
                repository,
                index: &index,
                grid,
                zeroes: self.zeroes,
                accepts_damage: request.accept_damage,
                present: request.present,
                meter,
            };
            let (mut chunks, mut batches) = (self.chunks_from(first), FuturesOrdered::new());
            loop {
                while batches.len() < BATCHES_MAX {
                    let batch = chunks
                        .by_ref()
                        .take((BATCH_BYTES / grid.chunk_bytes) as usize);
                    match batch.collect::<Result<Vec<_>, _>>()? {
                        batch if batch.is_empty() => break,
                        batch => batches.push_back(source.prepare(batch)),
                    }
                }
                let Some(batch) = batches.next().await.transpose()? else {
                    return Ok(());
                };
                let is_damaged = batch
                    .steps
                    .iter()
                    .any(|it| matches!(it, Step::Damaged { .. }));
                if (is_damaged || !batch.bad_packs.is_empty()) && self.source.follow_prune().await?
                {
                    first = batch.chunks[0].number;
                    continue 'reload;
                }
                if is_damaged && !request.accept_damage {
                    target = None;
                }
                self.apply(batch, target.as_deref_mut()).await?;
            }
        }
    }

    async fn apply(
        &mut self,
        batch: Batch,
        mut target: Option<&mut impl Target>,
    ) -> Result<(), Error> {
        self.bad_packs.extend(batch.bad_packs);
        self.meter.tick();
        // The first chunk may begin below the offset to resume at.
        let from = self.request.from_offset;
        for step in batch.steps {
            if let Step::Damaged { range, .. } = &step {
                add_range(&mut self.damaged, range.clone());
            }
            let Some(target) = target.as_deref_mut() else {
                continue;
            };
            match step {
                Step::Write(offset, data) if offset + data.len() as u64 > from => {
                    let data = data.slice(from.saturating_sub(offset) as usize..);
                    self.meter.pace(data.len() as u64).await;
                    target.write(offset.max(from), data).await?;
                }
                Step::Zero(range)
                | Step::Damaged {
                    range,
                    is_occupied: true,
                } if range.end > from => {
                    let start = range.start.max(from);
                    target.zero(start, range.end - start).await?;
                }
                Step::Write(..) | Step::Zero(_) | Step::Damaged { .. } => {}
            }
        }
        if let (Some(target), Some(last)) = (target, batch.chunks.last()) {
            self.meter.done(
                batch
                    .chunks
                    .iter()
                    .map(|it| self.grid.length(it.number))
                    .sum(),
            );
            if self.damaged.is_empty() {
                target
                    .reached(self.grid.range(last.number).end.max(from))
                    .await?;
            }
        }
        Ok(())
    }

    fn chunks_from(&self, first: u64) -> Box<dyn Iterator<Item = Result<Chunk, Error>> + Send> {
        chunks_from(
            self.ids.clone(),
            (self.grid, self.zeroes),
            self.occupied.clone(),
            first,
        )
    }
}

/// The chunks that hold data, in the backup or in the target.
fn chunks_from(
    ids: Chunks,
    (grid, zeroes): (Grid, Zeroes),
    occupied: Arc<[bool]>,
    first: u64,
) -> Box<dyn Iterator<Item = Result<Chunk, Error>> + Send> {
    let mut segments = Vec::from_iter(grid.locate(first).0..grid.segments().end);
    segments.retain(|it| {
        let chunks = grid.chunks_in(*it);
        let marks = occupied.get(chunks.start as usize..chunks.end as usize);
        ids.positions.contains_key(it) || marks.is_some_and(|it| it.contains(&true))
    });
    let chunk = move |(number, id): (u64, Id)| {
        let is_occupied = occupied.get(number as usize) == Some(&true);
        (number >= first && (is_occupied || id != zeroes.id(number))).then_some(Chunk {
            number,
            id,
            is_occupied,
        })
    };
    Box::new(
        segments
            .into_iter()
            .flat_map(move |it| ids.segment(it))
            .filter_map(move |item| item.map(&chunk).transpose()),
    )
}

async fn occupied(
    present: &impl Image,
    grid: Grid,
    meter: &Meter,
) -> Result<Vec<bool>, VolumeError> {
    let (mut occupied, mut next) = (vec![false; grid.count() as usize], Some(0));
    while let Some(offset) = next.filter(|it| *it < grid.bytes.min(present.bytes())) {
        let page = present.changes(None, offset).await?;
        if page.next.is_some_and(|it| it <= offset) {
            return Err(VolumeError::Failed(
                "the list of changes does not advance".into(),
            ));
        }
        for change in page
            .ranges
            .iter()
            .filter(|it| !it.is_zero && it.offset < grid.bytes)
        {
            let end = change.offset.saturating_add(change.length).min(grid.bytes);
            occupied[(change.offset / grid.chunk_bytes) as usize
                ..end.div_ceil(grid.chunk_bytes) as usize]
                .fill(true);
        }
        next = page.next;
        meter.tick();
    }
    Ok(occupied)
}
