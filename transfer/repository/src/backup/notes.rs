//! Progress notes: the chunks that an attempt has read, so that the next attempt need not read them.

use super::plan::{Plan, UNKNOWN};
use crate::error::Error;
use crate::id::Id;
use crate::index::Index;
use crate::meter::Meter;
use crate::object::Object;
use crate::pack::Kind;
use crate::repository::Repository;
use crate::snapshot::Backup;
use crate::task::blocking;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::sync::Arc;

/// Holds files named `JOB-RANDOM`. Keys that can't delete leave empty ones.
pub(crate) const FOLDER: &str = "isthmus/progress";
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The work since the previous note. Its blobs need not be stored yet: the next attempt looks each one up.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Note {
    /// The volume's position in the request, the chunk's size and number, and its id.
    pub chunks: Vec<(usize, u64, u64, Id)>,
    pub counts: Counts,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub read_bytes: u64,
    pub stored_bytes: u64,
    pub metadata_bytes: u64,
}

/// The notes of one job.
#[derive(Clone)]
pub(super) struct Notes {
    pub repository: Repository,
    /// A hash of the token, the snapshot and the volumes.
    pub job: Id,
}

impl Notes {
    pub async fn write(&self, note: Note) -> Result<(), Error> {
        let repository = self.repository.clone();
        let file = blocking(move || Ok(repository.encode(&note))).await?;
        let path = format!("{FOLDER}/{}-{:.16}", self.job, Id::random());
        self.repository.store.put(&path, file).await
    }

    /// Fills in the chunks that earlier attempts have stored, and returns those attempts' counts.
    pub async fn apply(
        &self,
        listed: &[Object],
        plans: &[Plan],
        index: &Arc<Index>,
        meter: &Meter,
    ) -> Result<Counts, Error> {
        let mut sum = Counts::default();
        for path in Vec::from_iter(self.own(listed).map(path)) {
            let note: Note = match self.repository.load(path, FILE_BYTES_MAX).await {
                Ok(Some(note)) => note,
                Ok(None) | Err(Error::Unreadable { .. }) => continue,
                Err(error) => return Err(error),
            };
            sum.add(note.counts);
            let (plans, index) = (plans.to_vec(), index.clone());
            let applied = blocking(move || {
                for (volume, chunk_bytes, chunk, id) in note.chunks {
                    let plan = plans
                        .get(volume)
                        .filter(|it| it.chunks.grid.chunk_bytes == chunk_bytes);
                    if let Some(plan) = plan
                        && let Some(at) = plan.chunks.position(chunk)
                        && plan.chunks.ids.get(at)? == UNKNOWN
                        && index.can_reuse(id, Kind::Data)?
                    {
                        plan.chunks.ids.set(at, id)?;
                    }
                }
                Ok(())
            });
            applied.await?;
            meter.tick();
        }
        Ok(sum)
    }

    /// Removes the job's notes, except the `kept` ones. Pruning removes those that this leaves.
    pub async fn remove(&self, kept: &[Object]) -> Result<(), Error> {
        let store = &self.repository.store;
        let kept = HashSet::<&String>::from_iter(kept.iter().map(|it| &it.name));
        let listed = store.list(FOLDER).await?;
        for note in Vec::from_iter(self.own(&listed).filter(|it| !kept.contains(&it.name))) {
            store.discard(&path(note)).await?;
        }
        Ok(())
    }

    fn own<'a>(&self, files: &'a [Object]) -> impl Iterator<Item = &'a Object> {
        let job = self.job.to_string();
        files
            .iter()
            .filter(move |it| it.bytes > 0 && it.name.starts_with(&job))
    }
}

pub(crate) fn path(file: &Object) -> String {
    format!("{FOLDER}/{}", file.name)
}

impl Counts {
    pub fn copy_to(self, backup: &mut Backup) {
        backup.read_bytes = self.read_bytes;
        backup.stored_bytes = self.stored_bytes;
        backup.metadata_bytes = self.metadata_bytes;
    }

    pub fn add(&mut self, other: Self) {
        self.read_bytes = self.read_bytes.saturating_add(other.read_bytes);
        self.stored_bytes = self.stored_bytes.saturating_add(other.stored_bytes);
        self.metadata_bytes = self.metadata_bytes.saturating_add(other.metadata_bytes);
    }
}
