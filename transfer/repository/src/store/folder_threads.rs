//! A folder as a store: its blocking calls run on a few threads.

use super::folder::Folder;
use crate::error::Error;
use crate::object::{Object, ObjectStore, Part, time_for, within};
use crate::task::blocking;
use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Seek;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::Semaphore;

#[async_trait]
impl ObjectStore for Folder {
    async fn get(&self, path: &str, part: &Part) -> Result<Option<Bytes>, Error> {
        let bytes = match part {
            Part::Whole { bytes_max } => *bytes_max,
            Part::Range(range) => range.end - range.start,
        };
        let (path, part) = (path.to_owned(), part.clone());
        on_disk(self, bytes.min(8 << 20), move |it| it.get(&path, &part)).await
    }

    async fn put(&self, path: &str, data: Bytes, if_absent: bool) -> Result<bool, Error> {
        let (path, bytes) = (path.to_owned(), data.len() as u64);
        on_disk(self, bytes, move |it| it.put(&path, &data[..], if_absent)).await
    }

    async fn put_file(&self, path: &str, file: &Arc<File>, bytes: u64) -> Result<(), Error> {
        let (path, mut file) = (path.to_owned(), Arc::clone(file));
        file.rewind().map_err(Error::cache)?;
        on_disk(self, bytes, move |it| it.put(&path, file, false).map(drop)).await
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        let path = path.to_owned();
        on_disk(self, 0, move |it| it.delete(&path)).await
    }

    async fn list(&self, folder: &str) -> Result<Vec<Object>, Error> {
        // A file server needs minutes for the attributes of many packs.
        const LISTING_BYTES: u64 = 16 << 20;
        let folder = folder.to_owned();
        on_disk(self, LISTING_BYTES, move |it| it.list(&folder)).await
    }

    async fn prepare(&self) -> Result<(), Error> {
        on_disk(self, 0, Folder::prepare).await
    }

    fn established(&self) -> Option<Arc<dyn ObjectStore>> {
        Some(Arc::new(Folder {
            root: self.root.clone(),
            is_established: true,
        }))
    }

    fn is_folder(&self) -> bool {
        true
    }
}

/// A hung mount keeps the thread, but not the caller.
async fn on_disk<T: Send + 'static>(
    folder: &Folder,
    bytes: u64,
    work: impl FnOnce(&Folder) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let folder = folder.clone();
    let work = async move {
        let permit = threads_for(&folder.root).acquire_owned().await;
        blocking(move || {
            let _permit = permit;
            work(&folder)
        })
        .await
    };
    within(time_for(bytes), work).await?
}

/// The threads that one folder may keep, so that it leaves some to the other repositories.
fn threads_for(root: &Path) -> Arc<Semaphore> {
    const THREADS_MAX: usize = 4;
    static IN_USE: Mutex<BTreeMap<PathBuf, Arc<Semaphore>>> = Mutex::new(BTreeMap::new());
    let mut in_use = IN_USE.lock();
    in_use.retain(|_, it| Arc::strong_count(it) > 1);
    let threads = in_use.entry(root.to_owned());
    Arc::clone(threads.or_insert_with(|| Arc::new(Semaphore::new(THREADS_MAX))))
}
