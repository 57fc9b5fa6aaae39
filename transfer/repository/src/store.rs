//! The objects of a repository, in a folder or a bucket, with timeouts and retries.

mod bucket;
mod folder;
pub(crate) mod object;
mod trust;

pub(crate) use folder::UNFINISHED;

use crate::access::{Access, Location};
use crate::error::Error;
use crate::id::Id;
use crate::task::blocking;
use bucket::Bucket;
use bytes::Bytes;
use folder::Folder;
use isthmus_repository_key::random;
use object::{Object, Part, time_for, within};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Seek;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

#[derive(Clone)]
pub(crate) struct Store {
    kind: Kind,
    /// How long a request to a bucket is retried.
    patience: Duration,
}

#[derive(Clone)]
enum Kind {
    Folder(Folder),
    Bucket(Arc<Bucket>),
}

impl Store {
    /// A store that may hold no repository yet. It gives up soon, because a person waits.
    pub async fn connect(access: &Access) -> Result<Self, Error> {
        access.check()?;
        let access = access.clone();
        let kind = match Location::parse(&access.url)? {
            Location::Folder(root) => Kind::Folder(Folder {
                root,
                is_established: false,
            }),
            Location::Bucket { name, prefix } => Kind::Bucket(Arc::new(
                blocking(move || Bucket::new(&access, name, prefix)).await?,
            )),
        };
        Ok(Self {
            kind,
            patience: Duration::from_secs(2),
        })
    }

    /// The same store, once it is known to hold a repository. It waits for a server that restarts.
    pub fn established(mut self) -> Self {
        if let Kind::Folder(folder) = &mut self.kind {
            folder.is_established = true;
        }
        self.patience = Duration::from_secs(30);
        self
    }

    pub fn is_folder(&self) -> bool {
        matches!(self.kind, Kind::Folder(_))
    }

    pub async fn prepare(&self) -> Result<(), Error> {
        match &self.kind {
            Kind::Folder(folder) => on_disk(folder, 0, Folder::prepare).await,
            Kind::Bucket(_) => Ok(()),
        }
    }

    pub async fn get(&self, path: &str, bytes_max: u64) -> Result<Option<Bytes>, Error> {
        self.read(path, Part::Whole { bytes_max }, bytes_max).await
    }

    /// The result is short or empty if the object is short or missing.
    pub async fn get_range(&self, path: &str, range: Range<u64>) -> Result<Bytes, Error> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let bytes = range.end - range.start;
        Ok(self
            .read(path, Part::Range(range), bytes)
            .await?
            .unwrap_or_default())
    }

    pub async fn put(&self, path: &str, data: Bytes) -> Result<(), Error> {
        self.write(path, data, false).await.map(drop)
    }

    /// Writes unless the object exists, and returns whether it now holds `data`, which must be unique.
    pub async fn create(&self, path: &str, data: Bytes) -> Result<bool, Error> {
        // A repeated request may have met the object that its first attempt wrote.
        Ok(self.write(path, data.clone(), true).await?
            || self.get_range(path, 0..data.len() as u64 + 1).await? == data)
    }

    pub async fn put_file(&self, path: &str, file: File, bytes: u64) -> Result<(), Error> {
        match &self.kind {
            Kind::Folder(folder) => {
                let path = path.to_owned();
                (&file).rewind().map_err(Error::cache)?;
                on_disk(folder, bytes, move |it| {
                    it.put(&path, file, false).map(drop)
                })
                .await
            }
            Kind::Bucket(bucket) => {
                let file = Arc::new(file);
                self.retry(|| bucket.put_file(path, &file, bytes)).await
            }
        }
    }

    /// Succeeds if the object is missing.
    pub async fn delete(&self, path: &str) -> Result<(), Error> {
        match &self.kind {
            Kind::Folder(folder) => {
                let path = path.to_owned();
                on_disk(folder, 0, move |it| it.delete(&path)).await
            }
            Kind::Bucket(bucket) => self.retry(|| bucket.delete(path)).await,
        }
    }

    pub async fn list(&self, path: &str) -> Result<Vec<Object>, Error> {
        // A file server needs minutes for the attributes of many packs.
        const LISTING_BYTES: u64 = 16 << 20;
        match &self.kind {
            Kind::Folder(folder) => {
                let path = path.to_owned();
                on_disk(folder, LISTING_BYTES, move |it| it.list(&path)).await
            }
            Kind::Bucket(bucket) => self.retry(|| bucket.list(path)).await,
        }
    }

    /// The names in a folder that are ids, sorted.
    pub async fn list_ids(&self, path: &str) -> Result<Vec<Id>, Error> {
        let objects = self.list(path).await?;
        let mut ids: Vec<Id> = objects
            .iter()
            .filter_map(|it| Id::parse(&it.name))
            .collect();
        ids.sort_unstable();
        Ok(ids)
    }

    async fn read(&self, path: &str, part: Part, bytes: u64) -> Result<Option<Bytes>, Error> {
        match &self.kind {
            Kind::Folder(folder) => {
                let path = path.to_owned();
                on_disk(folder, bytes.min(8 << 20), move |it| it.get(&path, &part)).await
            }
            Kind::Bucket(bucket) => self.retry(|| bucket.get(path, &part)).await,
        }
    }

    async fn write(&self, path: &str, data: Bytes, if_absent: bool) -> Result<bool, Error> {
        match &self.kind {
            Kind::Folder(folder) => {
                let (path, bytes) = (path.to_owned(), data.len() as u64);
                on_disk(folder, bytes, move |it| it.put(&path, &data[..], if_absent)).await
            }
            Kind::Bucket(bucket) => {
                self.retry(|| bucket.put(path, data.clone(), if_absent))
                    .await
            }
        }
    }

    async fn retry<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        const PAUSE_MAX: Duration = Duration::from_secs(3);
        let (mut pause, mut first_failure) = (Duration::from_millis(50), None);
        loop {
            match attempt().await {
                Err(Error::Unreachable(_) | Error::Throttled(_))
                    if first_failure.get_or_insert_with(Instant::now).elapsed() + pause
                        < self.patience => {}
                result => return result,
            }
            let jitter = 0.5 + f64::from(random::<1>()[0]) / 512.0;
            tokio::time::sleep(pause.mul_f64(jitter)).await;
            pause = PAUSE_MAX.min(pause * 2);
        }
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
