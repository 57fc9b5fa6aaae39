//! Decides which chunks of a volume have to be read.

use super::request::BackupVolume;
use crate::chunks::{Grid, IdList};
use crate::error::Error;
use crate::id::Id;
use crate::index::Index;
use crate::meter::Meter;
use crate::repository::Repository;
use crate::task::blocking;
use isthmus_transfer::{Image, VolumeError};
use std::io::{BufWriter, Write};
use std::sync::Arc;

/// Stands for a chunk that has to be read.
pub(super) const UNKNOWN: Id = Id([0; 32]);
/// A grown volume keeps its parent's chunk size, until a first backup's would be more than this much larger.
const GROWTH_MAX: u64 = 4;

/// A volume in its parent backup.
pub(super) struct Base {
    pub snapshot_id: u64,
    pub grid: Grid,
    pub chunks: IdList,
}

#[derive(Clone)]
pub(super) struct Plan {
    pub grid: Grid,
    pub chunks: IdList,
    /// The lengths of the chunks of zeroes that were found without reading.
    pub zero_lengths: Vec<u64>,
}

/// What the changes say about a chunk.
#[derive(Clone, Copy, PartialEq)]
enum Touch {
    Unchanged,
    PartlyZeroed,
    Zeroed,
    Written,
}

pub(super) async fn plan<I: Image>(
    repository: &Repository,
    index: &Arc<Index>,
    volume: &BackupVolume<I>,
    mut base: Option<Base>,
    meter: &Meter,
) -> Result<Plan, Error> {
    let mut grid = Grid::for_volume(volume.image.bytes());
    base = base.filter(|it| it.grid.chunk_bytes * GROWTH_MAX >= grid.chunk_bytes);
    // Even if the base snapshot is gone, equal chunks need not be stored again.
    grid.chunk_bytes = base
        .as_ref()
        .map_or(grid.chunk_bytes, |it| it.grid.chunk_bytes);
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
        let (zeroes, mut zero_lengths) = (grid.zeroes(), Vec::new());
        let old_zeroes = base.as_ref().map(|it| it.grid.zeroes());
        let mut old_ids = base.iter().flat_map(|it| it.chunks.iter_from(0));
        let mut ids = BufWriter::with_capacity(1 << 16, file);
        for (chunk, touch) in (0..).zip(touches) {
            let old = old_ids.next().transpose()?.map(|it| it.1);
            let old_data = old.filter(|id| Some(*id) != old_zeroes.map(|it| it.id(chunk)));
            let is_as_long = base
                .as_ref()
                .is_some_and(|it| it.grid.length(chunk) == grid.length(chunk));
            let id = match (touch, old_data) {
                (Touch::Zeroed, _) | (Touch::Unchanged | Touch::PartlyZeroed, None) => {
                    if !zero_lengths.contains(&grid.length(chunk)) {
                        zero_lengths.push(grid.length(chunk));
                    }
                    zeroes.id(chunk)
                }
                (Touch::Unchanged, Some(old)) if is_as_long && index.can_reuse(old)? => old,
                _ => UNKNOWN,
            };
            ids.write_all(&id.0).map_err(Error::cache)?;
        }
        let file = Arc::new(
            ids.into_inner()
                .map_err(|it| Error::cache(it.into_error()))?,
        );
        Ok(Plan {
            grid,
            chunks: IdList {
                file,
                range: 0..grid.count(),
            },
            zero_lengths,
        })
    })
    .await
}

async fn touches(
    image: &impl Image,
    base: Option<u64>,
    grid: Grid,
    meter: &Meter,
) -> Result<Vec<Touch>, VolumeError> {
    let mut touches = vec![Touch::Unchanged; grid.count() as usize];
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
                let (range, touch) = (grid.range(chunk), &mut touches[chunk as usize]);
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
