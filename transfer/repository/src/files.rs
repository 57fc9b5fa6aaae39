//! Reads a client's files from a backup. Each part has a list of its blobs, so no tree is read.

use crate::access::require;
use crate::error::Error;
use crate::fetch::fetch;
use crate::id::Id;
use crate::index::Index;
use crate::meter::Meter;
use crate::pack::Kind;
use crate::repository::Repository;
use crate::staging::{JSON_BYTES_MAX, PART_BYTES_MAX, PARTS_MAX, Texts};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const INDEX_KEPT_FOR: Duration = Duration::from_secs(120);

/// The last index of each cache folder, for the next part. An outdated one does no harm, because every blob is verified.
static INDEXES: Mutex<BTreeMap<PathBuf, Arc<Index>>> = Mutex::new(BTreeMap::new());

impl Repository {
    /// One part of a backup's files as it was staged, and whether another follows. It takes no lock.
    pub async fn files(&self, backup_id: &str, part: usize) -> Result<(Texts, bool), Error> {
        let lists = self.find_stored(backup_id).await?.manifest.file_lists;
        require(
            !lists.is_empty(),
            "this backup has only volumes. Choose one that was made with files",
        )?;
        require(
            part < lists.len() && lists.len() <= PARTS_MAX,
            "the backup's files have no such part",
        )?;
        let has_more = part + 1 < lists.len();
        let kept = INDEXES.lock().get(&self.cache.0).cloned();
        if let Some(index) = kept {
            match self.read_part(&index, lists[part]).await {
                Err(Error::Unreadable { .. }) => {}
                files => return Ok((files?, has_more)),
            }
        }
        let index = Index::load(self, &Meter::default()).await?;
        INDEXES.lock().insert(self.cache.0.clone(), index.clone());
        let expiring = Arc::downgrade(&index);
        isthmus_runtime::detach(async move {
            isthmus_runtime::sleep(INDEX_KEPT_FOR).await;
            INDEXES
                .lock()
                .retain(|_, it| !expiring.ptr_eq(&Arc::downgrade(it)));
        });
        Ok((self.read_part(&index, lists[part]).await?, has_more))
    }

    async fn read_part(&self, index: &Index, list: Id) -> Result<Texts, Error> {
        let lost = |what: &str| {
            Error::unreadable(format!("{what:.300}"), "its data is damaged or missing")
        };
        let fetched = fetch(self, index, vec![list], JSON_BYTES_MAX).await?;
        let pieces = fetched
            .blobs
            .get(&list)
            .and_then(|it| serde_json::from_slice(it).ok());
        let pieces: BTreeMap<String, Option<Id>> =
            pieces.ok_or_else(|| lost("the list of files"))?;
        let (ids, mut bytes) = (Vec::from_iter(pieces.values().flatten().copied()), 0);
        for id in &ids {
            let copies = index.places(*id, Kind::Data)?.into_iter();
            bytes += copies
                .map(|it| it.blob.length.max(it.blob.uncompressed_length))
                .max()
                .map_or(0, u64::from);
        }
        if bytes > JSON_BYTES_MAX {
            return Err(Error::unreadable(
                "the list of files",
                "it names too much data",
            ));
        }
        let blobs = fetch(self, index, ids, PART_BYTES_MAX as u64).await?.blobs;
        let read = |(path, id): (String, Option<Id>)| {
            let text = id.map_or(Some(""), |id| str::from_utf8(blobs.get(&id)?).ok());
            let text = text.ok_or_else(|| lost(&format!("file {path}")))?;
            Ok((path, text.to_owned()))
        };
        pieces.into_iter().map(read).collect()
    }
}
