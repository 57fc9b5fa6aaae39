//! Copies the used blobs of sparse packs into new ones.

use super::usage::{ENTRY_BYTES, Usage};
use crate::error::Error;
use crate::id::Id;
use crate::index::Index;
use crate::meter::Meter;
use crate::pack::{self, Kind, OpenPack, Pack, Sealed};
use crate::repository::Repository;
use crate::task::blocking;
use std::mem::take;
use std::sync::Arc;

pub(super) struct Repacker<'a> {
    repository: &'a Repository,
    meter: &'a Meter,
    /// restic keeps data and trees apart.
    open: [OpenPack; 2],
    /// Uploaded, but in no index file yet.
    pub written: Vec<Pack>,
}

impl<'a> Repacker<'a> {
    pub fn new(repository: &'a Repository, meter: &'a Meter) -> Self {
        Self {
            repository,
            meter,
            open: Default::default(),
            written: Vec::new(),
        }
    }

    /// Returns false, and copies nothing, if the pack is damaged.
    pub async fn drain(
        &mut self,
        index: &Arc<Index>,
        usage: &Arc<Usage>,
        number: u32,
    ) -> Result<bool, Error> {
        let (pack, repository) = (index.packs[number as usize], self.repository);
        let read = || async {
            self.meter.pace(pack.bytes.unwrap_or(0)).await;
            let file = index
                .reader
                .read(pack.id, 0..pack.bytes.unwrap_or(0))
                .await?;
            let (repository, index, usage) = (repository.clone(), index.clone(), usage.clone());
            blocking(move || used_blobs(&repository, &index, &usage, number, &file)).await
        };
        let Some(blobs) = index.reader.insist(pack.id, read, Option::is_some).await? else {
            return Ok(false);
        };
        for sealed in blobs {
            let kind = sealed.blob.kind;
            if !self.open[kind as usize].has_room_for(&sealed) {
                self.upload(kind).await?;
            }
            self.open[kind as usize].add(&sealed);
        }
        self.meter.tick();
        Ok(true)
    }

    pub async fn flush(&mut self) -> Result<(), Error> {
        self.upload(Kind::Data).await?;
        self.upload(Kind::Tree).await
    }

    async fn upload(&mut self, kind: Kind) -> Result<(), Error> {
        let (open, key) = (
            take(&mut self.open[kind as usize]),
            self.repository.key.clone(),
        );
        if !open.is_empty() {
            let (pack, file) = blocking(move || Ok(open.close(&key))).await?;
            self.repository
                .store
                .put(&pack::path(pack.id), file.into())
                .await?;
            self.meter.stored(pack.bytes());
            self.written.push(pack);
        }
        Ok(())
    }
}

/// None unless the file is intact, and its header has every blob that the index finds in it.
fn used_blobs(
    repository: &Repository,
    index: &Index,
    usage: &Usage,
    number: u32,
    file: &[u8],
) -> Result<Option<Vec<Sealed>>, Error> {
    let header = || {
        let (rest, length) = file
            .split_last_chunk()
            .filter(|_| Id::of(file) == index.packs[number as usize].id)?;
        pack::parse_header(
            &repository.key,
            &rest[rest
                .len()
                .checked_sub(u32::from_le_bytes(*length) as usize)?..],
        )
    };
    let mut used = Vec::new();
    for blob in header().unwrap_or_default() {
        let places = index.places(blob.id, blob.kind)?;
        if places
            .iter()
            .any(|it| (it.pack_number, it.blob.offset) == (number, blob.offset) && usage.has(it))
            && let Some(data) = file.get(blob.range().start as usize..blob.range().end as usize)
        {
            used.push(Sealed {
                blob,
                data: data.to_vec(),
            });
        }
    }
    let bytes: u64 = used
        .iter()
        .map(|it| it.data.len() as u64 + ENTRY_BYTES)
        .sum();
    Ok((bytes == usage.used_bytes[number as usize]).then_some(used))
}
