//! Where each blob is. Every operation builds its own index from the files that the store lists at that moment.

pub(crate) mod file;
mod headers;
mod loading;
mod reader;
mod table;

use crate::error::Error;
use crate::id::Id;
use crate::lock::Lock;
use crate::marks::DAMAGED;
use crate::meter::Meter;
use crate::pack::{Blob, Kind, Pack};
use crate::repository::Repository;
use crate::store::listed::Listed;
use reader::PackReader;

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use table::Table;

pub(crate) struct Index {
    table: Table,
    /// By their numbers.
    pub packs: Vec<PackState>,
    /// Where the lists of their blobs came from.
    pub sources: Vec<Source>,
    /// The index files that had to be left out.
    pub unreadable: Vec<(Id, Error)>,
    /// Packs that no index file names, and whose headers can't be read.
    pub headless: Vec<Listed>,
    /// The names in [`DAMAGED`], sorted.
    pub marked: Vec<Id>,
    pub reader: PackReader,
    has_used_headers: AtomicBool,
}

#[derive(Clone, Copy)]
pub(crate) enum Source {
    File(Listed),
    /// That of a pack whose index file is lost, or not written yet.
    Header(Listed),
}

#[derive(Clone, Copy)]
pub(crate) struct PackState {
    pub id: Id,
    /// None if it is missing.
    pub bytes: Option<u64>,
    /// It exists, is not too short, and is not marked as damaged.
    pub is_sound: bool,
    /// Whether an index file names it. restic finds only those.
    pub is_indexed: bool,
}

/// One copy of a blob.
#[derive(Clone, Copy)]
pub(crate) struct Place {
    pub blob: Blob,
    pub pack: PackState,
    pub pack_number: u32,
    /// Unique, and below [`Index::place_count`].
    pub number: usize,
}

impl Index {
    /// The copies of a blob that a snapshot needs, best first.
    pub fn places(&self, id: Id, kind: Kind) -> Result<Vec<Place>, Error> {
        let places = self.find(id, kind)?;
        if places.first().is_some_and(|it| !it.pack.is_indexed) {
            self.has_used_headers.store(true, Relaxed);
        }
        Ok(places)
    }

    /// Visits each copy of each tree. It blocks.
    pub fn for_each_tree(
        &self,
        mut visit: impl FnMut(Id) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.table.for_each(|blob| match blob.kind {
            Kind::Tree => visit(blob.id),
            Kind::Data => Ok(()),
        })
    }

    pub fn pack_ids(&self) -> impl Iterator<Item = Id> {
        let headless = self.headless.iter().map(|it| it.id);
        self.packs.iter().map(|it| it.id).chain(headless)
    }

    /// The packs that no index file names.
    pub fn strays(&self) -> impl Iterator<Item = Id> {
        let unindexed = self.packs.iter().filter(|it| !it.is_indexed);
        let headless = self.headless.iter().map(|it| it.id);
        unindexed.map(|it| it.id).chain(headless)
    }

    pub fn place_count(&self) -> usize {
        self.table.records
    }

    /// Whether a new backup may refer to the blob.
    pub fn can_reuse(&self, id: Id, kind: Kind) -> Result<bool, Error> {
        Ok(self.find(id, kind)?.first().is_some_and(Place::is_reusable))
    }

    /// Reads one of the `sources` again, usually from the cache.
    pub async fn packs_in(
        &self,
        repository: &Repository,
        source: Source,
    ) -> Result<Vec<Pack>, Error> {
        let packs = match source {
            Source::File(it) => file::read(repository, it, true).await?,
            Source::Header(it) => headers::read(repository, &self.reader, it)
                .await?
                .map(|it| vec![it]),
        };
        packs.ok_or(Error::LockLost)
    }

    /// Whether an index file has gone since loading, as happens in a prune.
    pub async fn is_outdated(&self, repository: &Repository) -> Result<bool, Error> {
        let now = repository.store.list_ids(file::FOLDER).await?;
        Ok(self
            .sources
            .iter()
            .any(|it| matches!(it, Source::File(it) if now.binary_search(&it.id).is_err())))
    }

    /// Whether the index files have lacked a blob that a snapshot needs.
    pub fn needs_repair(&self) -> bool {
        self.has_used_headers.load(Relaxed)
    }

    /// Indexes the packs that no index file names, and returns their number.
    pub async fn repair(
        &self,
        repository: &Repository,
        lock: &Lock,
        meter: &Meter,
    ) -> Result<u64, Error> {
        repository.list_strays(self).await?;
        let mut headers = self.sources.clone();
        headers.retain(|it| matches!(it, Source::Header(_)));
        let mut writer = file::Writer::new(repository, lock, meter);
        for &source in &headers {
            for pack in self.packs_in(repository, source).await? {
                writer.add(pack).await?;
            }
        }
        writer.flush().await?;
        tracing::warn!(
            repository = repository.id(),
            packs = headers.len(),
            "rebuilt a repository's index from its packs"
        );
        Ok(headers.len() as u64)
    }

    /// After a repair, deletes the unreadable index files. Returns false if one stays, as it does if it may describe a pack without a header.
    pub async fn delete_unreadable(&self, repository: &Repository) -> Result<bool, Error> {
        for (id, _) in &self.unreadable {
            if !self.headless.is_empty() {
                return Ok(false);
            }
            match repository
                .store
                .delete(&format!("{}/{id}", file::FOLDER))
                .await
            {
                Err(error) if error.forbids_writing() => return Ok(false),
                deleted => deleted?,
            }
        }
        Ok(true)
    }

    /// Tells the meter of the damage that loading and reading have met, and marks the packs that were read in vain.
    pub async fn report_damage(&self, repository: &Repository, meter: &Meter) -> Result<(), Error> {
        let (bad, is_new) = (self.reader.bad_packs(), |id: &Id| {
            self.marked.binary_search(id).is_err()
        });
        let unsound = self.packs.iter().filter(|it| !it.is_sound).map(|it| it.id);
        let pack = bad
            .iter()
            .copied()
            .chain(unsound)
            .min_by_key(|it| !is_new(it));
        // Without a lock, a prune may have taken the packs.
        if let Some(pack) = pack
            && !match self.is_outdated(repository).await {
                // Nothing but a mark would lead a check to the packs that were read in vain.
                Err(_) if !bad.is_empty() => false,
                known => known?,
            }
        {
            meter.note_damage(self.reader.describe(pack), is_new(&pack));
            let new = Vec::from_iter(bad.into_iter().filter(is_new));
            repository.mark(DAMAGED, new, meter).await?;
        }
        for (id, _) in &self.unreadable {
            meter.note_damage(
                format!("index file {id:.8} is unreadable; a check rebuilds it"),
                is_new(id),
            );
        }
        Ok(())
    }

    fn find(&self, id: Id, kind: Kind) -> Result<Vec<Place>, Error> {
        let place = |(blob, pack_number, number)| Place {
            blob,
            pack: self.packs[pack_number as usize],
            pack_number,
            number,
        };
        let mut places = Vec::from_iter(self.table.find(id, kind)?.into_iter().map(place));
        // Indexed packs have the lower numbers.
        places.sort_by_key(|it| (!it.pack.is_sound, it.pack_number, it.blob.offset));
        places.dedup_by_key(|it| (it.pack_number, it.blob.offset));
        Ok(places)
    }
}

impl Place {
    /// Whether the pack reaches to the blob's end.
    pub fn exists(&self) -> bool {
        self.pack
            .bytes
            .is_some_and(|bytes| self.blob.range().end <= bytes)
    }

    pub fn is_reusable(&self) -> bool {
        self.pack.is_sound && self.pack.is_indexed
    }
}
