//! Reads the chunks that a plan lacks, and hands the new ones to the uploader.

use super::plan::{Plan, UNKNOWN};
use super::uploader::Uploader;
use crate::chunks::{Grid, IdList};
use crate::error::Error;
use crate::id::Id;
use crate::index::Index;
use crate::meter::Meter;
use crate::pack::{Kind, Sealed};
use crate::repository::Repository;
use crate::task::blocking;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use isthmus_transfer::{Image, VolumeError};
use std::ops::Range;
use std::sync::Arc;

/// Larger reads would delay clients' requests.
const READ_BYTES_MAX: u64 = 1 << 20;
const READS_MAX: usize = 6;

pub(super) struct Copier<'a> {
    pub repository: &'a Repository,
    pub index: &'a Arc<Index>,
    pub meter: &'a Meter,
}

/// A chunk's id, and its blob unless the repository has it.
type Prepared = (Id, Option<Sealed>);

impl Copier<'_> {
    pub async fn copy_volume(
        &self,
        uploader: &mut Uploader<'_>,
        number: usize,
        image: &impl Image,
        plan: &Plan,
    ) -> Result<(), Error> {
        let grid = plan.chunks.grid;
        for length in plan.zero_lengths.clone() {
            self.copy_bytes(uploader, vec![0; length as usize].into(), length)
                .await?;
        }
        let (mut runs, mut reads) = (unknown_runs(plan), FuturesOrdered::new());
        loop {
            while reads.len() < READS_MAX {
                let Some(run) = runs.next() else { break };
                reads.push_back(self.read_run(image, grid, run?));
            }
            let read = tokio::select! {
                biased;
                read = reads.next() => read,
                // Progress is recorded even while the volume is slow.
                uploaded = uploader.next_upload() => {
                    uploaded?;
                    uploader.checkpoint_if_due().await?;
                    continue;
                }
            };
            let Some(read) = read else { return Ok(()) };
            let (run, prepared) = read?;
            for (chunk, (id, sealed)) in run.zip(prepared) {
                if let Some(sealed) = sealed {
                    uploader.add(sealed).await?;
                }
                let at = plan.chunks.position(chunk).expect("it was planned");
                plan.chunks.ids.set(at, id)?;
                uploader
                    .note
                    .chunks
                    .push((number, grid.chunk_bytes, chunk, id));
                uploader.note.counts.read_bytes += grid.length(chunk);
                self.meter.done(grid.length(chunk));
            }
            uploader.checkpoint_if_due().await?;
        }
    }

    /// Stores data from memory, and returns its chunks.
    pub async fn copy_bytes(
        &self,
        uploader: &mut Uploader<'_>,
        data: Bytes,
        chunk_bytes: u64,
    ) -> Result<IdList, Error> {
        let grid = Grid {
            bytes: data.len() as u64,
            chunk_bytes,
        };
        let ids = IdList {
            file: Arc::new(self.repository.cache.scratch()?),
            range: 0..grid.count(),
        };
        for chunk in 0..grid.count() {
            let range = grid.range(chunk);
            for (id, sealed) in self
                .prepare(
                    data.slice(range.start as usize..range.end as usize),
                    chunk_bytes,
                )
                .await?
            {
                ids.set(chunk, id)?;
                if let Some(sealed) = sealed {
                    uploader.add(sealed).await?;
                }
            }
        }
        Ok(ids)
    }

    async fn read_run(
        &self,
        image: &impl Image,
        grid: Grid,
        run: Range<u64>,
    ) -> Result<(Range<u64>, Vec<Prepared>), Error> {
        let range = grid.range(run.start).start..grid.range(run.end - 1).end;
        let data = read_image(image, range, self.meter).await?;
        Ok((run, self.prepare(data, grid.chunk_bytes).await?))
    }

    async fn prepare(&self, data: Bytes, chunk_bytes: u64) -> Result<Vec<Prepared>, Error> {
        let (index, key) = (self.index.clone(), self.repository.key.clone());
        blocking(move || {
            let prepare = |chunk| {
                let id = Id::of(chunk);
                Ok((
                    id,
                    (!index.can_reuse(id, Kind::Data)?).then(|| Sealed::new(&key, id, chunk)),
                ))
            };
            data.chunks(chunk_bytes as usize).map(prepare).collect()
        })
        .await
    }
}

/// Reads a range in small requests, within the rate limit.
pub(crate) async fn read_image(
    image: &impl Image,
    range: Range<u64>,
    meter: &Meter,
) -> Result<Bytes, Error> {
    let mut pieces = Vec::new();
    for offset in range.clone().step_by(READ_BYTES_MAX as usize) {
        let length = READ_BYTES_MAX.min(range.end - offset);
        meter.pace(length).await;
        let piece = image.read(offset, length).await?;
        if piece.len() as u64 != length {
            return Err(VolumeError::Failed(format!(
                "a read of {length} bytes at {offset} returned {}",
                piece.len()
            ))
            .into());
        }
        pieces.push(piece);
    }
    Ok(if pieces.len() == 1 {
        pieces.remove(0)
    } else {
        pieces.concat().into()
    })
}

/// The bytes that the plan still has to read. Blocks.
pub(super) fn unknown_bytes(plan: &Plan) -> Result<u64, Error> {
    let bytes = |run: Range<u64>| {
        plan.chunks.grid.range(run.end - 1).end - plan.chunks.grid.range(run.start).start
    };
    unknown_runs(plan).map(|run| run.map(bytes)).sum()
}

/// Adjacent unknown chunks, as many as one read takes.
fn unknown_runs(plan: &Plan) -> impl Iterator<Item = Result<Range<u64>, Error>> + Send + use<> {
    let grid = plan.chunks.grid;
    let run_max = READ_BYTES_MAX / grid.chunk_bytes;
    let mut ids = plan.chunks.iter();
    std::iter::from_fn(move || {
        let mut run: Option<Range<u64>> = None;
        for item in ids.by_ref() {
            match item {
                Err(error) => return Some(Err(error)),
                Ok((chunk, UNKNOWN)) => {
                    let run = run.get_or_insert(chunk..chunk);
                    run.end += 1;
                    // The next segment with data need not be adjacent.
                    if run.end - run.start >= run_max || grid.locate(run.end).1 == 0 {
                        break;
                    }
                }
                Ok(_) if run.is_some() => break,
                Ok(_) => {}
            }
        }
        run.map(Ok)
    })
}
