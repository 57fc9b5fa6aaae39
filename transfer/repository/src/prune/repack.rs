//! Copies the used blobs of sparse packs into new ones.

use super::usage::{ENTRY_BYTES, REPACKED_BYTES_MAX, Usage};
use crate::error::Error;
use crate::id::Id;
use crate::index::Index;
use crate::meter::Meter;
use crate::pack::{self, Blob, Kind, OpenPack, Pack, Sealed, Tag};
use crate::repository::Repository;
use crate::strays::SWEEP;
use crate::task::blocking;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::Arc;

pub(super) struct Repacker<'a> {
    repository: &'a Repository,
    meter: &'a Meter,
    /// None before the first upload.
    tag: Option<Tag>,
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
            tag: None,
            open: Default::default(),
            written: Vec::new(),
        }
    }

    /// Returns false, and copies nothing, if it meets damage. A pack that is known to be damaged comes with its `listed` blobs, and only
    /// the used ones must be intact.
    pub async fn drain(
        &mut self,
        index: &Arc<Index>,
        usage: &Arc<Usage>,
        number: u32,
        listed: Option<Vec<Blob>>,
    ) -> Result<bool, Error> {
        let (pack, repository) = (index.packs[number as usize], self.repository);
        let read = || async {
            self.meter.pace(pack.bytes.unwrap_or(0)).await;
            let file = index
                .reader
                .read(pack.id, 0..pack.bytes.unwrap_or(0))
                .await?;
            let (repository, index, usage) = (repository.clone(), index.clone(), usage.clone());
            let listed = listed.clone();
            blocking(move || used_blobs(&repository, &index, &usage, number, &file, listed)).await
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
            let tag = match self.tag {
                Some(tag) => tag,
                None => *self.tag.insert(self.repository.note_start(SWEEP).await?),
            };
            let (pack, file) = blocking(move || Ok(open.close(&key, tag))).await?;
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

/// The index's entries for the damaged ones of these packs, whose headers may be unreadable.
pub(super) async fn blobs_of_damaged(
    repository: &Repository,
    index: &Index,
    numbers: &BTreeSet<u32>,
) -> Result<BTreeMap<Id, Vec<Blob>>, Error> {
    let packs = numbers.iter().map(|it| index.packs[*it as usize]);
    let mut wanted = BTreeSet::from_iter(packs.filter(|it| !it.is_sound).map(|it| it.id));
    let (mut sources, mut found) = (index.sources.iter(), BTreeMap::new());
    while !wanted.is_empty()
        && let Some(&source) = sources.next()
    {
        let packs = index.packs_in(repository, source).await?.into_iter();
        found.extend(
            packs
                .filter(|it| wanted.remove(&it.id))
                .map(|it| (it.id, it.blobs)),
        );
    }
    Ok(found)
}

fn is_intact(repository: &Repository, blob: Blob, sealed: &[u8]) -> bool {
    u64::from(blob.uncompressed_length) <= REPACKED_BYTES_MAX
        && blob.open(&repository.key, sealed).is_some()
}

/// None unless the file has an intact copy of every used blob that the index finds in it.
fn used_blobs(
    repository: &Repository,
    index: &Index,
    usage: &Usage,
    number: u32,
    file: &[u8],
    listed: Option<Vec<Blob>>,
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
    let is_damaged = listed.is_some();
    for blob in listed.or_else(header).unwrap_or_default() {
        let places = index.places(blob.id, blob.kind)?;
        if places
            .iter()
            .any(|it| (it.pack_number, it.blob.offset) == (number, blob.offset) && usage.has(it))
            && let Some(data) = file.get(blob.range().start as usize..blob.range().end as usize)
            && (!is_damaged || is_intact(repository, blob, data))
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
