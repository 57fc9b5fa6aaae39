//! Decides which chunks of a volume have to be read.

use super::request::BackupVolume;
use crate::chunks::{Grid, IdList};
use crate::error::Error;
use crate::id::Id;
use crate::index::{Index, Place};
use crate::meter::Meter;
use crate::pack::Kind;
use crate::repository::Repository;
use crate::segments::Chunks;
use crate::task::blocking;
use isthmus_transfer::{Image, VolumeError};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufWriter, Write};
use std::sync::Arc;

/// Stands for a chunk that has to be read.
pub(super) const UNKNOWN: Id = Id([0; 32]);
/// A grown volume keeps its parent's chunk size, until a first backup's would be more than this much larger.
const GROWTH_MAX: u64 = 4;

/// A volume in its parent backup.
pub(super) struct Base {
    pub snapshot_id: u64,
    pub chunks: Chunks,
}

#[derive(Clone)]
pub(super) struct Plan {
    pub chunks: Chunks,
    /// The lengths of the chunks of zeroes that were found without reading.
    pub zero_lengths: BTreeSet<u64>,
}

/// What the changes say about a chunk.
#[derive(Clone, Copy, PartialEq)]
enum Touch {
    Unchanged,
    PartlyZeroed,
    Zeroed,
    Written,
}

/// For the segments that have changes.
type Touches = BTreeMap<u64, Vec<Touch>>;

pub(super) async fn plan<I: Image>(
    repository: &Repository,
    index: &Arc<Index>,
    volume: &BackupVolume<I>,
    mut base: Option<Base>,
    meter: &Meter,
) -> Result<Plan, Error> {
    let mut grid = Grid::for_volume(volume.image.bytes());
    base = base.filter(|it| it.chunks.grid.chunk_bytes * GROWTH_MAX >= grid.chunk_bytes);
    // Even if the base snapshot is gone, equal chunks need not be stored again.
    grid.chunk_bytes = base
        .as_ref()
        .map_or(grid.chunk_bytes, |it| it.chunks.grid.chunk_bytes);
    let touches = match touches(
        &volume.image,
        base.as_ref().map(|it| it.snapshot_id),
        grid,
        meter,
    )
    .await
    {
        Err(VolumeError::NoBase(_)) if base.take().is_some() => {
            touches(&volume.image, None, grid, meter).await?
        }
        touches => touches?,
    };
    let (index, file) = (index.clone(), repository.cache.scratch()?);
    blocking(move || {
        merge(
            &index,
            base.map(|it| it.chunks).as_ref(),
            &touches,
            grid,
            file,
        )
    })
    .await
}

/// Applies the changes to the parent's chunks. Blocks.
fn merge(
    index: &Index,
    parent: Option<&Chunks>,
    touches: &Touches,
    grid: Grid,
    file: File,
) -> Result<Plan, Error> {
    let (zeroes, old_zeroes) = (grid.zeroes(), parent.map(|it| it.grid.zeroes()));
    let (mut zero_lengths, mut positions, mut count) = (BTreeSet::new(), BTreeMap::new(), 0);
    let mut ids = BufWriter::with_capacity(1 << 16, file);
    for segment in grid.segments() {
        let (chunks, touches) = (grid.chunks_in(segment), touches.get(&segment));
        let parent = parent.filter(|it| it.positions.contains_key(&segment));
        let mut old_ids = parent.iter().flat_map(|it| it.segment(segment));
        let (mut new_ids, mut has_data) = (Vec::new(), false);
        if parent.is_none() && touches.is_none() {
            zero_lengths.extend([chunks.start, chunks.end - 1].map(|it| grid.length(it)));
            continue;
        }
        for (within, chunk) in chunks.enumerate() {
            let old = old_ids.next().transpose()?.map(|it| it.1);
            let old_data = old.filter(|id| Some(*id) != old_zeroes.map(|it| it.id(chunk)));
            let is_as_long = parent.is_some_and(|it| it.grid.length(chunk) == grid.length(chunk));
            let id = match (touches.map_or(Touch::Unchanged, |it| it[within]), old_data) {
                (Touch::Zeroed, _) | (Touch::Unchanged | Touch::PartlyZeroed, None) => {
                    zero_lengths.insert(grid.length(chunk));
                    zeroes.id(chunk)
                }
                (Touch::Unchanged, Some(old))
                    if is_as_long
                        && index
                            .places(old, Kind::Data)?
                            .iter()
                            .any(Place::is_reusable) =>
                {
                    old
                }
                _ => UNKNOWN,
            };
            has_data |= id != zeroes.id(chunk);
            new_ids.push(id.0);
        }
        if has_data {
            ids.write_all(new_ids.as_flattened())
                .map_err(Error::cache)?;
            positions.insert(segment, count);
            count += new_ids.len() as u64;
        }
    }
    let file = Arc::new(
        ids.into_inner()
            .map_err(|it| Error::cache(it.into_error()))?,
    );
    let (ids, positions) = (
        IdList {
            file,
            range: 0..count,
        },
        Arc::new(positions),
    );
    Ok(Plan {
        chunks: Chunks {
            grid,
            ids,
            positions,
        },
        zero_lengths,
    })
}

async fn touches(
    image: &impl Image,
    base: Option<u64>,
    grid: Grid,
    meter: &Meter,
) -> Result<Touches, VolumeError> {
    let mut touches = Touches::new();
    // Adjacent ranges of zeroes may cover a chunk together.
    let mut zero_run = 0..0;
    let mut next = Some(0);
    while let Some(offset) = next.filter(|it| *it < grid.bytes) {
        let page = image.changes(base, offset).await?;
        if page.next.is_some_and(|it| it <= offset) {
            return Err(VolumeError::Failed(
                "the list of changes does not advance".into(),
            ));
        }
        for change in page
            .ranges
            .iter()
            .filter(|it| it.length > 0 && it.offset < grid.bytes)
        {
            let end = change.offset.saturating_add(change.length).min(grid.bytes);
            if change.is_zero {
                zero_run = if zero_run.end == change.offset {
                    zero_run.start
                } else {
                    change.offset
                }..end;
            }
            for chunk in change.offset / grid.chunk_bytes..end.div_ceil(grid.chunk_bytes) {
                let (segment, within) = grid.locate(chunk);
                let touches = touches
                    .entry(segment)
                    .or_insert_with(|| vec![Touch::Unchanged; grid.chunks_in(segment).count()]);
                let (range, touch) = (grid.range(chunk), &mut touches[within as usize]);
                *touch = match change.is_zero && *touch != Touch::Written {
                    true if zero_run.start <= range.start && range.end <= zero_run.end => {
                        Touch::Zeroed
                    }
                    true => Touch::PartlyZeroed,
                    false => Touch::Written,
                };
            }
        }
        next = page.next;
        meter.tick();
    }
    Ok(touches)
}
