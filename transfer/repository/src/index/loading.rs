//! Builds an index from the index files, and from the headers of the packs that those lack.

use super::reader::PackReader;
use super::table::TableBuilder;
use super::{Index, PackState, Source, file, headers};
use crate::cache::Cache;
use crate::error::Error;
use crate::id::Id;
use crate::marks::DAMAGED;
use crate::meter::Meter;
use crate::pack::Pack;
use crate::repository::Repository;
use crate::store::listed::Listed;
use crate::task::blocking;
use futures_util::StreamExt;
use futures_util::future::{try_join, try_join_all};
use futures_util::stream::FuturesOrdered;
use isthmus_mutation::Mutation;
use std::collections::HashMap;
use std::sync::Arc;

/// Loading starts again if a prune replaces index files meanwhile.
const LOADS_MAX: usize = 10;
const READS_MAX: usize = 32;
/// Many small index files are read at once, large ones alone.
const READING_BYTES_MAX: u64 = 2 << 20;
const PACKS_MAX: usize = 2_000_000;

#[derive(Default)]
struct Builder {
    table: TableBuilder,
    numbers: HashMap<Id, u32>,
    /// Each pack with the size that it needs.
    packs: Vec<(Id, u64)>,
    sources: Vec<Source>,
    unreadable: Vec<(Id, Error)>,
}

impl Index {
    pub async fn load(repository: &Repository, meter: &Meter) -> Result<Arc<Self>, Error> {
        Self::build(repository, meter, true).await
    }

    /// Reads every index file from the store.
    pub async fn load_uncached(repository: &Repository, meter: &Meter) -> Result<Arc<Self>, Error> {
        Self::build(repository, meter, false).await
    }

    async fn build(
        repository: &Repository,
        meter: &Meter,
        use_cache: bool,
    ) -> Result<Arc<Self>, Error> {
        for _ in 0..LOADS_MAX {
            if let Some(index) = Box::pin(load(repository, meter, use_cache)).await? {
                return Ok(Arc::new(index));
            }
        }
        Err(Error::LockLost)
    }
}

/// None if an index file has vanished meanwhile.
async fn load(
    repository: &Repository,
    meter: &Meter,
    use_cache: bool,
) -> Result<Option<Index>, Error> {
    let store = &repository.store;
    let (marked, files) =
        try_join(repository.marks(DAMAGED), store.list_files(file::FOLDER)).await?;
    let is_cached = |id| use_cache && marked.binary_search(&id).is_err();
    let Some(mut builder) = read_files(repository, &files, is_cached, meter).await? else {
        return Ok(None);
    };
    // Packs are listed after the index, because they are written before it.
    let mut stored = store.list_files("data").await?;
    if builder.packs.iter().any(|it| size(&stored, it.0).is_none()) {
        // One wrong listing must not turn into damage.
        stored.extend(store.list_files("data").await?);
        stored.sort_by_key(|it| it.id);
        stored.dedup_by_key(|it| it.id);
    }
    meter.tick();
    let (reader, indexed, mut headless) = (
        PackReader::new(store, &stored),
        builder.packs.len(),
        Vec::new(),
    );
    let unindexed = Vec::from_iter(
        stored
            .iter()
            .copied()
            .filter(|it| !builder.numbers.contains_key(&it.id)),
    );
    for batch in unindexed.chunks(READS_MAX) {
        let reads = Vec::from_iter(
            batch
                .iter()
                .map(|it| headers::read(repository, &reader, *it)),
        );
        for (&listed, pack) in batch.iter().zip(try_join_all(reads).await?) {
            match pack.filter(|_| !Mutation::TrustIndexAlone.is_on()) {
                Some(pack) => {
                    builder = builder
                        .with(repository, Source::Header(listed), vec![pack])
                        .await?
                }
                None => headless.push(listed),
            }
        }
        meter.tick();
    }
    let cache = repository.cache.clone();
    blocking(move || {
        cache.retain(file::FOLDER, &files);
        cache.retain(headers::FOLDER, &unindexed);
        let packs = builder
            .packs
            .iter()
            .enumerate()
            .map(|(number, &(id, needed))| {
                let bytes = size(&stored, id);
                PackState {
                    id,
                    bytes,
                    is_sound: bytes >= Some(needed) && marked.binary_search(&id).is_err(),
                    is_indexed: number < indexed,
                }
            });
        Ok(Some(Index {
            packs: packs.collect(),
            table: builder.table.finish(&cache)?,
            sources: builder.sources,
            unreadable: builder.unreadable,
            headless,
            marked,
            reader,
            has_used_headers: false.into(),
        }))
    })
    .await
}

async fn read_files(
    repository: &Repository,
    files: &[Listed],
    is_cached: impl Fn(Id) -> bool,
    meter: &Meter,
) -> Result<Option<Builder>, Error> {
    let (mut builder, mut reads, mut waiting, mut reading_bytes) =
        (Builder::default(), FuturesOrdered::new(), files.iter(), 0);
    loop {
        while reads.len() < READS_MAX
            && reading_bytes < READING_BYTES_MAX
            && let Some(&listed) = waiting.next()
        {
            let read = file::read(repository, listed, is_cached(listed.id));
            reads.push_back(async move { (listed, read.await) });
            reading_bytes += listed.bytes;
        }
        let Some((listed, read)) = reads.next().await else {
            return Ok(Some(builder));
        };
        reading_bytes -= listed.bytes;
        meter.tick();
        match read {
            Ok(Some(packs)) => {
                builder = builder
                    .with(repository, Source::File(listed), packs)
                    .await?
            }
            Ok(None) => return Ok(None),
            Err(error @ Error::Unreadable { .. }) => builder.unreadable.push((listed.id, error)),
            Err(error) => return Err(error),
        }
    }
}

fn size(sorted: &[Listed], id: Id) -> Option<u64> {
    let at = sorted.binary_search_by_key(&id, |it| it.id).ok()?;
    Some(sorted[at].bytes)
}

impl Builder {
    async fn with(
        mut self,
        repository: &Repository,
        source: Source,
        packs: Vec<Pack>,
    ) -> Result<Self, Error> {
        self.sources.push(source);
        let cache = repository.cache.clone();
        blocking(move || self.add(&cache, packs).map(|()| self)).await
    }

    fn add(&mut self, cache: &Cache, packs: Vec<Pack>) -> Result<(), Error> {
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
        Ok(())
    }
}
