//! A pack that no index file names is a *stray*. An interrupted job leaves strays, and its progress notes explain them. Any other stray may
//! belong to a backup whose other files a mirror has yet to copy. So prunes hold it for as long as they spare a missing backup (I22).

use crate::backup::notes;
use crate::error::Error;
use crate::id::Id;
use crate::index::{Index, Source};
use crate::object::Object;
use crate::receipts::SPARED_FOR_MS;
use crate::repository::Repository;
use std::collections::HashSet;

/// Holds lists of strays, so that they stay known once the index is rebuilt.
const FOLDER: &str = "isthmus/strays";
const LIST_PACKS_MAX: usize = 50_000;
const LIST_BYTES_MAX: u64 = 8 << 20;
/// A progress note that also explains all older strays.
const SWEEP: &str = "sweep";
/// A note explains the packs that follow within this time. Backups write one each minute.
const EXPLAINS_FOR_MS: i64 = 10 * 60_000;

pub(crate) struct StrayList {
    id: Id,
    /// By the store's clock. None if it is new.
    written_ms: Option<i64>,
    pub packs: Vec<Id>,
}

impl StrayList {
    pub fn path(&self) -> String {
        format!("{FOLDER}/{}", self.id)
    }

    pub fn has_expired(&self, now_ms: i64) -> bool {
        self.written_ms
            .is_some_and(|it| now_ms.saturating_sub(it) > SPARED_FOR_MS)
    }
}

impl Repository {
    /// Adds the strays that are neither explained nor listed yet, and returns all lists.
    pub(crate) async fn list_strays(&self, index: &Index) -> Result<Vec<StrayList>, Error> {
        let (mut lists, mut listed) = (Vec::new(), HashSet::<Id>::new());
        for file in self.store.list_files(FOLDER).await? {
            let path = format!("{FOLDER}/{}", file.id);
            let packs = match self.load::<Vec<Id>>(path, LIST_BYTES_MAX).await {
                Ok(Some(packs)) => {
                    listed.extend(&packs);
                    packs
                }
                // It may name any pack.
                Ok(None) | Err(Error::Unreadable { .. }) => Vec::from_iter(index.pack_ids()),
                Err(error) => return Err(error),
            };
            lists.push(StrayList {
                id: file.id,
                written_ms: Some(file.modified_ms),
                packs,
            });
        }
        let mut new = self.unexplained_strays(index).await?;
        new.retain(|it| !listed.contains(it));
        for packs in new.chunks(LIST_PACKS_MAX).map(<[Id]>::to_vec) {
            let file = self.encode(&packs);
            let list = StrayList {
                id: Id::of(&file),
                written_ms: None,
                packs,
            };
            self.store.put(&list.path(), file).await?;
            lists.push(list);
        }
        Ok(lists)
    }

    /// Lets the next prune delete the unused data of all strays.
    pub(crate) async fn give_up_strays(&self) -> Result<(), Error> {
        self.note_sweep().await?;
        for id in self.store.list_ids(FOLDER).await? {
            self.store.delete(&format!("{FOLDER}/{id}")).await?;
        }
        Ok(())
    }

    /// Records that the strays which are not listed by now are unused.
    pub(crate) async fn note_sweep(&self) -> Result<(), Error> {
        self.store.put(&sweep_path(), SWEEP.into()).await
    }

    async fn unexplained_strays(&self, index: &Index) -> Result<Vec<Id>, Error> {
        let mut strays = index.headless.clone();
        strays.extend(index.sources.iter().filter_map(|it| match it {
            Source::Header(pack) => Some(*pack),
            Source::File(_) => None,
        }));
        let mut files = self.store.list(notes::FOLDER).await?;
        files.sort_unstable_by_key(|it| it.modified_ms);
        let (barriers, notes): (Vec<_>, Vec<_>) = files.into_iter().partition(notes::is_barrier);
        let swept_ms = notes.iter().find(|it| it.name == SWEEP);
        let swept_ms = swept_ms.map(|it| it.modified_ms);
        let last_ms = |files: &[Object], until_ms: i64| {
            let before = &files[..files.partition_point(|it| it.modified_ms <= until_ms)];
            before.last().map(|it| it.modified_ms)
        };
        strays.retain(|pack| {
            let barrier_ms = last_ms(&barriers, pack.modified_ms.saturating_sub(1));
            let is_explained = last_ms(&notes, pack.modified_ms).is_some_and(|note_ms| {
                Some(note_ms) >= barrier_ms
                    && pack.modified_ms.saturating_sub(note_ms) <= EXPLAINS_FOR_MS
            });
            Some(pack.modified_ms) > swept_ms && !is_explained
        });
        Ok(Vec::from_iter(strays.iter().map(|it| it.id)))
    }
}

pub(crate) fn sweep_path() -> String {
    format!("{}/{SWEEP}", notes::FOLDER)
}
