//! Turns a few chunks of a backup into the changes that a volume needs.

use crate::backup::copier::read_image;
use crate::chunks::{BLOCK_BYTES, Grid, Zeroes, is_zero};
use crate::error::Error;
use crate::fetch::fetch;
use crate::id::Id;
use crate::index::Index;
use crate::meter::Meter;
use crate::repository::Repository;
use crate::task::blocking;
use bytes::Bytes;
use isthmus_transfer::{Image, VolumeError};
use std::ops::Range;

#[derive(Clone, Copy)]
pub(super) struct Chunk {
    pub number: u64,
    pub id: Id,
    /// Whether the volume has data there now.
    pub is_occupied: bool,
}

pub(super) enum Step {
    Write(u64, Bytes),
    Zero(Range<u64>),
    Damaged {
        range: Range<u64>,
        is_occupied: bool,
    },
}

pub(super) struct Batch {
    pub chunks: Vec<Chunk>,
    /// In ascending order.
    pub steps: Vec<Step>,
    pub bad_packs: Vec<Id>,
}

pub(super) struct Source<'a, I> {
    pub repository: &'a Repository,
    pub index: &'a Index,
    pub grid: Grid,
    pub zeroes: Zeroes,
    pub present: Option<&'a I>,
    /// If so, an earlier attempt may have zeroed any chunk that differs from `present`.
    pub accepts_damage: bool,
    pub meter: &'a Meter,
}

impl<I: Image> Source<'_, I> {
    pub async fn prepare(&self, chunks: Vec<Chunk>) -> Result<Batch, Error> {
        let (grid, zeroes) = (self.grid, self.zeroes);
        let mut differing = Vec::new();
        for chunk in chunks.clone() {
            let mut old = Some(Bytes::new());
            if let Some(present) = self.present.filter(|_| chunk.is_occupied) {
                let range = grid.range(chunk.number);
                let range = range.start..range.end.min(present.bytes());
                // A bad block is a good reason for a restore.
                old = match read_image(present, range, self.meter).await {
                    Err(Error::Volume(VolumeError::Failed(_))) => None,
                    read => Some(read?),
                };
                if let Some(hashed) = old.clone()
                    && blocking(move || Ok(Id::of(&hashed))).await? == chunk.id
                {
                    continue;
                }
                old.take_if(|_| self.accepts_damage);
            }
            differing.push((chunk, old));
        }
        let needed = differing
            .iter()
            .filter(|(it, _)| it.id != zeroes.id(it.number));
        let needed = Vec::from_iter(needed.map(|(it, _)| it.id));
        let fetched = fetch(self.repository, self.index, needed, grid.chunk_bytes).await?;
        blocking(move || {
            let mut steps = Vec::new();
            for (chunk, old) in differing {
                let range = grid.range(chunk.number);
                match fetched.blobs.get(&chunk.id) {
                    _ if chunk.id == zeroes.id(chunk.number) => steps.push(Step::Zero(range)),
                    Some(new) if new.len() as u64 == range.end - range.start => {
                        compare(range.start, old.as_deref(), new, &mut steps)
                    }
                    _ => steps.push(Step::Damaged {
                        range,
                        is_occupied: chunk.is_occupied,
                    }),
                }
            }
            Ok(Batch {
                chunks,
                steps: join_writes(steps),
                bad_packs: fetched.bad_packs,
            })
        })
        .await
    }
}

/// Adds the steps that turn `old`, followed by zeroes, into `new`. Without `old`, the content is unknown.
fn compare(offset: u64, old: Option<&[u8]>, new: &Bytes, steps: &mut Vec<Step>) {
    // None if the block is right already; otherwise whether it has to be zeroed.
    let need = |(number, block): (usize, &[u8])| match old
        .map(|it| it.get(number * BLOCK_BYTES..(number + 1) * BLOCK_BYTES))
    {
        None => Some(is_zero(block)),
        Some(Some(old)) => (old != block).then(|| is_zero(block)),
        Some(None) => (!is_zero(block)).then_some(false),
    };
    let needs: Vec<Option<bool>> = new.chunks(BLOCK_BYTES).enumerate().map(need).collect();
    let mut start = 0;
    for run in needs.chunk_by(|one, next| one == next) {
        let end = start + run.len() * BLOCK_BYTES;
        match run[0] {
            Some(true) => steps.push(Step::Zero(offset + start as u64..offset + end as u64)),
            Some(false) => steps.push(Step::Write(offset + start as u64, new.slice(start..end))),
            None => {}
        }
        start = end;
    }
}

/// Volumes take long sequential writes much faster than short ones.
fn join_writes(steps: Vec<Step>) -> Vec<Step> {
    const WRITE_BYTES: usize = 1 << 20;
    let (mut joined, mut steps) = (Vec::new(), steps.into_iter().peekable());
    while let Some(step) = steps.next() {
        let Step::Write(offset, first) = step else {
            joined.push(step);
            continue;
        };
        let (mut length, mut pieces) = (first.len(), vec![first]);
        while let Some(Step::Write(_, piece)) = steps.next_if(
            |it| matches!(it, Step::Write(at, piece) if *at == offset + length as u64 && length + piece.len() <= WRITE_BYTES),
        ) {
            length += piece.len();
            pieces.push(piece);
        }
        joined.push(Step::Write(
            offset,
            if pieces.len() == 1 {
                pieces.remove(0)
            } else {
                pieces.concat().into()
            },
        ));
    }
    joined
}
