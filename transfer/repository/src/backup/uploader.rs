//! Collects new blobs into packs, uploads these, and records the progress in index files and notes.

use super::notes::{Counts, Note, Notes};
use crate::error::Error;
use crate::id::Id;
use crate::index;
use crate::lock::Lock;
use crate::meter::Meter;
use crate::pack::{self, OpenPack, Pack, Sealed, Tag};
use crate::repository::Repository;
use crate::task::{blocking, joined};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use isthmus_runtime::{Instant, Task, spawn};
use std::collections::HashSet;
use std::fs::File;
use std::mem::take;
use std::time::Duration;

const UPLOADS_MAX: usize = 3;
/// Checkpoints follow after 1, 2, 4 and more packs, up to this many.
const CHECKPOINT_PACKS_MAX: usize = 128;
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);
/// That many new blobs are remembered at least. A repetition further apart is stored again, which restic allows.
const RECENT_BLOBS: usize = 200_000;

pub(super) struct Uploader<'a> {
    repository: &'a Repository,
    lock: &'a Lock,
    notes: &'a Notes,
    meter: &'a Meter,
    pub tag: Tag,
    open: OpenPack,
    uploads: FuturesUnordered<Task<Result<Pack, Error>>>,
    /// Uploaded, but in no index file yet.
    unindexed: Vec<Pack>,
    recent: [HashSet<Id>; 2],
    pub note: Note,
    /// The sum of the notes that are written.
    noted: Counts,
    checkpoint_packs: usize,
    checkpoint_at: Instant,
}

impl<'a> Uploader<'a> {
    pub fn new(
        lock: &'a Lock,
        notes: &'a Notes,
        tag: Tag,
        noted: Counts,
        meter: &'a Meter,
    ) -> Self {
        Self {
            repository: &notes.repository,
            lock,
            notes,
            meter,
            tag,
            open: OpenPack::default(),
            uploads: FuturesUnordered::new(),
            unindexed: Vec::new(),
            recent: Default::default(),
            note: Note::default(),
            noted,
            checkpoint_packs: 1,
            checkpoint_at: Instant::now(),
        }
    }

    pub fn counts(&self) -> Counts {
        let mut counts = self.noted;
        counts.add(self.note.counts);
        counts
    }

    pub async fn add(&mut self, sealed: Sealed) -> Result<(), Error> {
        if self.recent[1].contains(&sealed.blob.id) || !self.recent[0].insert(sealed.blob.id) {
            return Ok(());
        }
        if self.recent[0].len() >= RECENT_BLOBS {
            self.recent.swap(0, 1);
            self.recent[0].clear();
        }
        if !self.open.has_room_for(&sealed) {
            self.close_pack().await?;
        }
        self.open.add(&sealed);
        Ok(())
    }

    /// Waits for an upload to end; forever if none runs. It may be cancelled.
    pub async fn next_upload(&mut self) -> Result<(), Error> {
        match self.uploads.next().await {
            Some(upload) => self.uploaded(joined(upload)?),
            None => std::future::pending().await,
        }
        Ok(())
    }

    pub async fn checkpoint_if_due(&mut self) -> Result<(), Error> {
        while let Some(upload) = self.uploads.next().now_or_never().flatten() {
            self.uploaded(joined(upload)?);
        }
        if self.checkpoint_at.elapsed() > CHECKPOINT_INTERVAL {
            self.flush().await?;
        } else if self.unindexed.len() < self.checkpoint_packs
            && self.note.chunks.len() < index::file::BLOBS_MAX
        {
            return Ok(());
        }
        self.checkpoint_packs = CHECKPOINT_PACKS_MAX.min(self.checkpoint_packs * 2);
        self.checkpoint().await
    }

    /// Indexes the packs that are uploaded, and writes a note.
    pub async fn checkpoint(&mut self) -> Result<(), Error> {
        self.write_index().await?;
        self.noted = self.counts();
        self.checkpoint_at = Instant::now();
        self.notes.write(take(&mut self.note)).await
    }

    /// Uploads all blobs that were added.
    pub async fn flush(&mut self) -> Result<(), Error> {
        self.close_pack().await?;
        self.wait_for_uploads(0).await
    }

    pub async fn add_trees(&mut self, pack: Pack, file: File) -> Result<(), Error> {
        self.repository
            .store
            .put_file(&pack::path(pack.id), file, pack.bytes())
            .await?;
        self.note.counts.metadata_bytes += pack.bytes();
        self.uploaded(pack);
        Ok(())
    }

    pub async fn write_index(&mut self) -> Result<(), Error> {
        if self.unindexed.is_empty() {
            return Ok(());
        }
        // Without the lock, a prune may have deleted these packs.
        self.lock.confirm().await?;
        let (_, bytes) =
            index::file::write(self.repository, self.lock, take(&mut self.unindexed)).await?;
        self.note.counts.metadata_bytes += bytes;
        self.stored(bytes);
        Ok(())
    }

    async fn close_pack(&mut self) -> Result<(), Error> {
        if self.open.is_empty() {
            return Ok(());
        }
        self.wait_for_uploads(UPLOADS_MAX - 1).await?;
        let (open, tag) = (take(&mut self.open), self.tag);
        let (key, store) = (self.repository.key.clone(), self.repository.store.clone());
        self.uploads.push(spawn(async move {
            let (pack, data) = blocking(move || Ok(open.close(&key, tag))).await?;
            store.put(&pack::path(pack.id), data.into()).await?;
            Ok(pack)
        }));
        Ok(())
    }

    async fn wait_for_uploads(&mut self, left_max: usize) -> Result<(), Error> {
        while self.uploads.len() > left_max {
            if let Some(upload) = self.uploads.next().await {
                self.uploaded(joined(upload)?);
            }
        }
        Ok(())
    }

    fn uploaded(&mut self, pack: Pack) {
        self.stored(pack.bytes());
        self.unindexed.push(pack);
    }

    fn stored(&mut self, bytes: u64) {
        self.note.counts.stored_bytes += bytes;
        self.meter.stored(bytes);
    }
}
