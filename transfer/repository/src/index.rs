//! Where each blob is. Every operation builds its own index from the files that the store lists at that moment.

pub(crate) mod file;
mod table;

use crate::cache::Cache;
use crate::error::Error;
use crate::id::Id;
use crate::meter::Meter;
use crate::pack::{Blob, Kind, Pack};
use crate::repository::Repository;
use crate::task::blocking;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use std::collections::HashMap;
use std::sync::Arc;
use table::{Table, TableBuilder};

/// An object here has the name of a pack or an index file that was found damaged.
pub(crate) const DAMAGED: &str = "isthmus/damaged";
/// Loading starts again if a prune replaces index files meanwhile.
const LOADS_MAX: usize = 10;

pub(crate) struct Index {
    table: Table,
    /// The indexed packs, by their numbers.
    pub packs: Vec<PackState>,
    /// Packs that no index file names, with their sizes.
    pub unindexed: Vec<(Id, u64)>,
    /// All index files, sorted.
    pub files: Vec<Id>,
    /// The index files that had to be left out.
    pub unreadable: Vec<(Id, Error)>,
    /// The names in [`DAMAGED`], sorted.
    pub marked: Vec<Id>,
}

#[derive(Clone, Copy)]
pub(crate) struct PackState {
    pub id: Id,
    /// None if it is missing.
    pub bytes: Option<u64>,
    /// It exists, is not too short, and is not marked as damaged.
    pub is_sound: bool,
}

/// One copy of a blob.
#[derive(Clone, Copy)]
pub(crate) struct Place {
    pub blob: Blob,
    pub pack: PackState,
    pub pack_number: u32,
}

#[derive(Default)]
struct Builder {
    table: TableBuilder,
    numbers: HashMap<Id, u32>,
    /// Each pack with the size that it needs.
    packs: Vec<(Id, u64)>,
}

impl Index {
    pub async fn load(repository: &Repository, meter: &Meter) -> Result<Arc<Self>, Error> {
        Self::build(repository, meter, true).await
    }

    /// Reads every index file from the store.
    pub async fn load_uncached(repository: &Repository, meter: &Meter) -> Result<Arc<Self>, Error> {
        Self::build(repository, meter, false).await
    }

    /// The copies of a blob, those in sound packs first.
    pub fn places(&self, id: Id, kind: Kind) -> Result<Vec<Place>, Error> {
        let place = |(blob, pack_number)| Place {
            blob,
            pack: self.packs[pack_number as usize],
            pack_number,
        };
        let mut places: Vec<Place> = self.table.find(id, kind)?.into_iter().map(place).collect();
        places.sort_by_key(|it| !it.pack.is_sound);
        Ok(places)
    }

    /// Whether a new backup may refer to the data blob.
    pub fn can_reuse(&self, id: Id) -> Result<bool, Error> {
        Ok(self
            .places(id, Kind::Data)?
            .iter()
            .any(|it| it.pack.is_sound))
    }

    /// Whether an index file has gone since loading, as happens in a prune.
    pub async fn is_outdated(&self, repository: &Repository) -> Result<bool, Error> {
        let now = repository.store.list_ids(file::FOLDER).await?;
        Ok(self.files.iter().any(|id| now.binary_search(id).is_err()))
    }

    async fn build(
        repository: &Repository,
        meter: &Meter,
        use_cache: bool,
    ) -> Result<Arc<Self>, Error> {
        for _ in 0..LOADS_MAX {
            if let Some(index) = Self::try_build(repository, meter, use_cache).await? {
                return Ok(Arc::new(index));
            }
        }
        Err(Error::LockLost)
    }

    async fn try_build(
        repository: &Repository,
        meter: &Meter,
        use_cache: bool,
    ) -> Result<Option<Self>, Error> {
        let marked = repository.store.list_ids(DAMAGED).await?;
        let listed = repository.store.list(file::FOLDER).await?;
        let mut listed: Vec<_> = listed
            .iter()
            .filter_map(|it| Some((Id::parse(&it.name)?, it.bytes)))
            .collect();
        listed.sort_unstable();
        let (mut builder, mut unreadable) = (Builder::default(), Vec::new());
        let (mut reads, mut waiting, mut reading_bytes) = (FuturesOrdered::new(), listed.iter(), 0);
        loop {
            // Many small files are read at once, large ones alone.
            while reads.len() < 4 && reading_bytes < 2 << 20 {
                let Some(&(id, bytes)) = waiting.next() else {
                    break;
                };
                let read = file::read(
                    repository,
                    id,
                    use_cache && marked.binary_search(&id).is_err(),
                );
                reads.push_back(async move { (id, bytes, read.await) });
                reading_bytes += bytes;
            }
            let Some((id, bytes, read)) = reads.next().await else {
                break;
            };
            reading_bytes -= bytes;
            meter.tick();
            match read {
                Ok(Some(packs)) => {
                    let cache = repository.cache.clone();
                    builder = blocking(move || builder.add(&cache, packs)).await?;
                }
                Ok(None) => return Ok(None),
                Err(error @ Error::Unreadable { .. }) => unreadable.push((id, error)),
                Err(error) => return Err(error),
            }
        }
        // Packs are listed after the index, because they are written before it.
        let stored = repository.store.list("data").await?;
        meter.tick();
        let (cache, files) = (
            repository.cache.clone(),
            Vec::from_iter(listed.iter().map(|it| it.0)),
        );
        blocking(move || {
            cache.retain(file::FOLDER, &files);
            let missing = |it: &(Id, u64)| PackState {
                id: it.0,
                bytes: None,
                is_sound: false,
            };
            let (mut packs, mut unindexed) = (
                Vec::from_iter(builder.packs.iter().map(missing)),
                Vec::new(),
            );
            for (id, bytes) in stored
                .iter()
                .filter_map(|it| Some((Id::parse(&it.name)?, it.bytes)))
            {
                match builder.numbers.get(&id).map(|it| *it as usize) {
                    Some(number) => {
                        let is_sound =
                            bytes >= builder.packs[number].1 && marked.binary_search(&id).is_err();
                        packs[number] = PackState {
                            id,
                            bytes: Some(bytes),
                            is_sound,
                        };
                    }
                    None => unindexed.push((id, bytes)),
                }
            }
            let table = builder.table.finish(&cache)?;
            Ok(Some(Self {
                table,
                packs,
                unindexed,
                files,
                unreadable,
                marked,
            }))
        })
        .await
    }
}

impl Place {
    /// Whether the pack reaches to the blob's end.
    pub fn exists(&self) -> bool {
        self.pack
            .bytes
            .is_some_and(|bytes| self.blob.range().end <= bytes)
    }
}

impl Builder {
    fn add(mut self, cache: &Cache, packs: Vec<Pack>) -> Result<Self, Error> {
        const PACKS_MAX: usize = 2_000_000;
        for pack in packs {
            let number = *self.numbers.entry(pack.id).or_insert_with(|| {
                self.packs.push((pack.id, pack.bytes()));
                self.packs.len() as u32 - 1
            });
            if self.packs.len() > PACKS_MAX {
                return Err(Error::unreadable("the index", "it names too many packs"));
            }
            for blob in pack.blobs {
                self.table.add(cache, blob, number)?;
            }
        }
        Ok(self)
    }
}

/// Keeps later backups on all nodes from relying on a damaged file. A read-only store can't have later backups.
pub(crate) async fn mark_damaged(repository: &Repository, id: Id) -> Result<(), Error> {
    match repository
        .store
        .put(&format!("{DAMAGED}/{id}"), Bytes::from_static(b"damaged"))
        .await
    {
        Err(Error::ReadOnly(_) | Error::Refused(_)) => Ok(()),
        written => written,
    }
}
