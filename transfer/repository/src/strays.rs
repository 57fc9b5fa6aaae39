//! A pack that no index file names is a *stray*. An interrupted job leaves strays, and its progress notes explain them. Any other stray may
//! belong to a backup whose other files a mirror has yet to copy. So prunes hold it for as long as they spare a missing backup (I22).

use crate::backup::notes::{self, Note};
use crate::error::Error;
use crate::id::Id;
use crate::index::{Index, Source};
use crate::pack::Tag;
use crate::receipts::SPARED_FOR_MS;
use crate::repository::Repository;
use futures_util::future::try_join_all;
use std::collections::HashSet;

/// Holds lists of strays, so that they stay known once the index is rebuilt.
const FOLDER: &str = "isthmus/strays";
const LIST_PACKS_MAX: usize = 50_000;
const LIST_BYTES_MAX: u64 = 8 << 20;
/// Stands for the job in the names of a prune's notes.
pub(crate) const SWEEP: &str = "sweep";
/// Parts of notes' names. A tag follows the first, and the second marks a list of unused packs.
const START: &str = "-start-";
const UNUSED: &str = "-unused-";
const READS_MAX: usize = 32;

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

fn start_path(job: &str, Tag(tag): Tag) -> String {
    format!(
        "{}/{job}{START}{:08x}",
        notes::FOLDER,
        u32::from_be_bytes(tag)
    )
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
        let new = self.unexplained_strays(index, listed).await?;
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
    pub(crate) async fn give_up_strays(&self, index: &Index) -> Result<(), Error> {
        self.note_unused(index.strays().collect()).await?;
        for id in self.store.list_ids(FOLDER).await? {
            self.store.delete(&format!("{FOLDER}/{id}")).await?;
        }
        Ok(())
    }

    /// Writes the note that explains an attempt's packs, in case it never indexes them. Returns their tag.
    pub(crate) async fn note_start(&self, job: &str) -> Result<Tag, Error> {
        let (tag, file) = (
            Tag(isthmus_runtime::random()),
            self.encode(&Note::default()),
        );
        self.store.put(&start_path(job, tag), file).await?;
        Ok(tag)
    }

    /// Removes that note, once all of the attempt's packs are indexed.
    pub(crate) async fn note_end(&self, job: &str, tag: Tag) -> Result<(), Error> {
        self.store.discard(&start_path(job, tag)).await
    }

    /// Explains these packs until a prune has finished.
    pub(crate) async fn note_unused(&self, packs: Vec<Id>) -> Result<(), Error> {
        for packs in packs.chunks(LIST_PACKS_MAX) {
            let file = self.encode(&packs);
            let path = format!("{}/{SWEEP}{UNUSED}{:.16}", notes::FOLDER, Id::of(&file));
            self.store.put(&path, file).await?;
        }
        Ok(())
    }

    /// The strays that are not `known`, and that no note names by id or by tag. Files' times prove nothing, because a mirror changes them.
    async fn unexplained_strays(
        &self,
        index: &Index,
        mut known: HashSet<Id>,
    ) -> Result<Vec<Id>, Error> {
        let (mut tags, mut files) = (HashSet::new(), self.store.list(notes::FOLDER).await?);
        files.retain(|it| it.bytes > 0);
        for note in files {
            if let Some((_, tag)) = note.name.split_once(START) {
                tags.extend(u32::from_str_radix(tag, 16).map(|it| Tag(it.to_be_bytes())));
            } else if note.name.contains(UNUSED) {
                match self
                    .load::<Vec<Id>>(notes::path(&note), LIST_BYTES_MAX)
                    .await
                {
                    Err(Error::Unreadable { .. }) => {}
                    packs => known.extend(packs?.into_iter().flatten()),
                }
            }
        }
        let mut sources = index.sources.clone();
        sources.retain(|it| {
            !tags.is_empty() && matches!(it, Source::Header(it) if !known.contains(&it.id))
        });
        for batch in sources.chunks(READS_MAX) {
            let reads = Vec::from_iter(batch.iter().map(|it| self.read_tag(index, *it)));
            let found = try_join_all(reads).await?.into_iter().flatten();
            known.extend(found.filter(|it| tags.contains(&it.1)).map(|it| it.0));
        }
        Ok(index.strays().filter(|it| !known.contains(it)).collect())
    }

    /// A stray's id and tag. None if it can't be read.
    async fn read_tag(&self, index: &Index, stray: Source) -> Result<Option<(Id, Tag)>, Error> {
        let Some(pack) = index.packs_in(self, stray).await?.pop() else {
            return Ok(None);
        };
        let start = pack.blobs.last().map_or(0, |it| it.range().end);
        let range = start..start + size_of::<Tag>() as u64;
        let bytes = index.reader.read(pack.id, range).await?;
        Ok(bytes.first_chunk().map(|it| (pack.id, Tag(*it))))
    }
}
