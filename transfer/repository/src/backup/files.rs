//! Turns staged files into blobs and trees. Paths ascend, so only the folders of the current path are in memory.

use super::copier::Copier;
use super::uploader::Uploader;
use crate::access::require;
use crate::chunks::IdList;
use crate::error::Error;
use crate::id::Id;
use crate::index::Index;
use crate::pack::{Kind, Sealed};
use crate::repository::Repository;
use crate::staging::{COUNT_MAX, Staged, Texts};
use crate::task::blocking;
use crate::tree::writer::{Entry, TreePack};
use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

/// In our own folder: a line for each part, which maps paths to blobs. Each line is a blob.
pub(super) const LISTS_NAME: &str = "files.jsonl";
/// The time of all files in folders, so that an unchanged folder has the same tree in each backup.
const TIME: &str = "1970-01-01T00:00:00Z";
/// Their trees fit one pack's header and one index file.
const FOLDERS_MAX: usize = 200_000;
/// With the volumes, these are fewer than the nodes that the tree parser names.
const TOP_NAMES_MAX: usize = 512;

type Entries = BTreeMap<String, Entry>;

/// The stored files of a backup.
#[derive(Default)]
pub(super) struct Files {
    pub labels: Texts,
    pub count: usize,
    /// For the backup's root.
    pub top: Entries,
    /// The lines of [`LISTS_NAME`], and the file that keeps them from being pruned.
    pub lists: Vec<Id>,
    pub lists_file: Option<Entry>,
}

struct Builder {
    repository: Repository,
    index: Arc<Index>,
    trees: TreePack,
    /// The blobs of all files so far.
    ids: IdList,
    /// The folders of the last path, outermost first.
    open: Vec<(String, Entries)>,
    last_path: String,
    folders: usize,
    lists_bytes: u64,
    /// New blobs of the current part.
    blobs: Vec<Sealed>,
    files: Files,
}

pub(super) async fn store(
    copier: &Copier<'_>,
    uploader: &mut Uploader<'_>,
    staged: Staged,
) -> Result<Files, Error> {
    let repository = copier.repository;
    let mut builder = Builder {
        repository: repository.clone(),
        index: copier.index.clone(),
        trees: TreePack::new(repository.clone())?,
        ids: IdList {
            file: Arc::new(repository.cache.scratch()?),
            range: 0..0,
        },
        open: Vec::new(),
        last_path: String::new(),
        folders: 0,
        lists_bytes: 0,
        blobs: Vec::new(),
        files: Files::default(),
    };
    // The totals in the id came from the client.
    let mut totals = Staged::empty();
    for number in 0..staged.parts {
        let part = repository.staged_part(staged, number).await?;
        totals.add(&part)?;
        builder.files.labels.extend(part.labels);
        builder = blocking(move || builder.add_part(part.files).map(|()| builder)).await?;
        for blob in take(&mut builder.blobs) {
            uploader.add(blob).await?;
        }
        copier.meter.tick();
        uploader.checkpoint_if_due().await?;
    }
    let tag = uploader.tag;
    let finished = blocking(move || {
        builder.close_folders(0)?;
        require(
            builder.files.top.len() <= TOP_NAMES_MAX,
            "a backup has at most 512 files and folders at its top. Move them into a folder",
        )?;
        let (bytes, content) = (
            builder.lists_bytes,
            builder.append(&builder.files.lists.clone())?,
        );
        builder.files.lists_file = Some(Entry::File { bytes, content });
        Ok((builder.files, builder.trees.finish(tag)?))
    });
    let (files, (pack, file)) = finished.await?;
    // In a pack with volume data, the files would keep that data from being pruned.
    uploader.flush().await?;
    if !pack.blobs.is_empty() {
        uploader.add_trees(pack, file).await?;
    }
    Ok(files)
}

impl Builder {
    fn add_part(&mut self, files: Texts) -> Result<(), Error> {
        let mut list = BTreeMap::new();
        for (path, text) in files {
            let id = (!text.is_empty())
                .then(|| self.add_blob(&text))
                .transpose()?;
            self.add_piece(&path, id, text.len() as u64)?;
            list.insert(path, id);
        }
        let line = format!("{}\n", serde_json::json!(list));
        let id = self.add_blob(&line)?;
        self.files.lists.push(id);
        self.lists_bytes += line.len() as u64;
        Ok(())
    }

    fn add_blob(&mut self, text: &str) -> Result<Id, Error> {
        let id = Id::of(text.as_bytes());
        if !self.index.can_reuse(id, Kind::Data)? {
            self.blobs
                .push(Sealed::new(&self.repository.key, id, text.as_bytes()));
        }
        Ok(id)
    }

    fn add_piece(&mut self, path: &str, id: Option<Id>, bytes: u64) -> Result<(), Error> {
        require(
            *path >= *self.last_path,
            "the staged parts are out of order. Stage files in ascending order of their paths",
        )?;
        path.clone_into(&mut self.last_path);
        let mut folders = Vec::from_iter(path.split('/'));
        let name = folders.pop().unwrap_or_default();
        let shared = self
            .open
            .iter()
            .zip(&folders)
            .take_while(|(open, name)| open.0 == **name)
            .count();
        self.close_folders(shared)?;
        self.folders += folders.len() - shared;
        self.open.extend(
            folders[shared..]
                .iter()
                .map(|it| ((*it).to_owned(), Entries::new())),
        );
        let content = self.append(id.as_slice())?;
        if let Some(Entry::File {
            bytes: total,
            content: earlier,
        }) = self.innermost().get_mut(name)
        {
            (*total, earlier.range.end) = (*total + bytes, content.range.end);
            return Ok(());
        }
        self.files.count += 1;
        require(
            self.files.count <= COUNT_MAX && self.folders <= FOLDERS_MAX,
            "a backup holds at most 100,000 files in 200,000 folders. Split it into several backups",
        )?;
        self.insert(name, Entry::File { bytes, content })
    }

    fn close_folders(&mut self, kept: usize) -> Result<(), Error> {
        while self.open.len() > kept
            && let Some((name, entries)) = self.open.pop()
        {
            let id = self.trees.add_unless_stored(&entries, TIME, &self.index)?;
            self.insert(&name, Entry::Folder(id))?;
        }
        Ok(())
    }

    fn insert(&mut self, name: &str, entry: Entry) -> Result<(), Error> {
        match self.innermost().insert(name.to_owned(), entry) {
            None => Ok(()),
            Some(_) => Err(Error::Invalid(
                "a staged path is both a file and a folder. Rename one of them".into(),
            )),
        }
    }

    fn innermost(&mut self) -> &mut Entries {
        self.open
            .last_mut()
            .map_or(&mut self.files.top, |it| &mut it.1)
    }

    fn append(&mut self, ids: &[Id]) -> Result<IdList, Error> {
        let start = self.ids.len();
        self.ids.range.end += ids.len() as u64;
        for (at, id) in (start..).zip(ids) {
            self.ids.set(at, *id)?;
        }
        Ok(IdList {
            file: self.ids.file.clone(),
            range: start..self.ids.len(),
        })
    }
}
