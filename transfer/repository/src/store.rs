//! The objects of a repository, in a folder or a bucket, with timeouts and retries.

mod bucket;
mod folder;
mod folder_threads;
pub(crate) mod listed;
mod trust;

pub(crate) use folder::UNFINISHED;

use crate::access::{Access, Location};
use crate::error::Error;
use crate::id::Id;
use crate::object::{Object, ObjectStore, Part};
use crate::task::blocking;
use bucket::Bucket;
use bytes::Bytes;
use folder::Folder;
use isthmus_runtime::{Instant, random};
use std::fs::File;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

#[derive(Clone)]
pub(crate) struct Store {
    objects: Arc<dyn ObjectStore>,
    /// How long a request to a bucket is retried.
    patience: Duration,
    is_unconditional: bool,
}

impl Store {
    /// A store that may hold no repository yet. It gives up soon, because a person waits.
    pub async fn connect(access: &Access) -> Result<Self, Error> {
        access.check()?;
        let (access, is_unconditional) = (access.clone(), access.is_unconditional);
        let objects = match (&access.connector, Location::parse(&access.url)?) {
            (Some(connect), _) => connect(&access),
            (None, Location::Folder(root)) => Arc::new(Folder {
                root,
                is_established: false,
            }),
            (None, Location::Bucket { name, prefix }) => {
                Arc::new(blocking(move || Bucket::new(&access, name, prefix)).await?)
            }
        };
        Ok(Self {
            objects,
            patience: Duration::from_secs(2),
            is_unconditional,
        })
    }

    /// The same store, once it is known to hold a repository. It waits for a server that restarts.
    pub fn established(mut self) -> Self {
        self.objects = self.objects.established().unwrap_or(self.objects);
        self.patience = Duration::from_secs(30);
        self
    }

    pub fn is_folder(&self) -> bool {
        self.objects.is_folder()
    }

    pub async fn prepare(&self) -> Result<(), Error> {
        self.objects.prepare().await
    }

    pub async fn get(&self, path: &str, bytes_max: u64) -> Result<Option<Bytes>, Error> {
        self.read(path, Part::Whole { bytes_max }).await
    }

    /// The result is short or empty if the object is short or missing.
    pub async fn get_range(&self, path: &str, range: Range<u64>) -> Result<Bytes, Error> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        Ok(self
            .read(path, Part::Range(range))
            .await?
            .unwrap_or_default())
    }

    pub async fn put(&self, path: &str, data: Bytes) -> Result<(), Error> {
        self.write(path, data, false).await.map(drop)
    }

    /// Writes unless the object exists, and returns whether it now holds `data`, which must be unique.
    pub async fn create(&self, path: &str, data: Bytes) -> Result<bool, Error> {
        if self.is_unconditional {
            if self.get_range(path, 0..1).await?.is_empty() {
                self.put(path, data.clone()).await?;
            }
            return Ok(self.get_range(path, 0..data.len() as u64 + 1).await? == data);
        }
        // A repeated request may have met the object that its first attempt wrote.
        Ok(self.write(path, data.clone(), true).await?
            || self.get_range(path, 0..data.len() as u64 + 1).await? == data)
    }

    /// Fails if [`Store::create`] would overwrite an object. It leaves one at `path`.
    pub async fn check_conditions(&self, path: &str) -> Result<(), Error> {
        let write = || self.write(path, Bytes::from_static(b"probe"), true);
        match !self.is_unconditional && write().await? && write().await? {
            true => Err(Error::NoConditionalWrites),
            false => Ok(()),
        }
    }

    /// Deletes a lock, a mark, a note or a probe. If the keys can't delete, it is emptied, which counts the same; if they can't do that, it stays.
    pub async fn discard(&self, path: &str) -> Result<(), Error> {
        match self.delete(path).await {
            Err(Error::Refused(_)) => match self.put(path, Bytes::new()).await {
                Err(Error::Refused(_)) => Ok(()),
                emptied => emptied,
            },
            deleted => deleted,
        }
    }

    pub async fn put_file(&self, path: &str, file: File, bytes: u64) -> Result<(), Error> {
        let file = Arc::new(file);
        self.retry(|| self.objects.put_file(path, &file, bytes))
            .await
    }

    /// Succeeds if the object is missing.
    pub async fn delete(&self, path: &str) -> Result<(), Error> {
        self.retry(|| self.objects.delete(path)).await
    }

    pub async fn list(&self, path: &str) -> Result<Vec<Object>, Error> {
        self.retry(|| self.objects.list(path)).await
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

    async fn read(&self, path: &str, part: Part) -> Result<Option<Bytes>, Error> {
        self.retry(|| self.objects.get(path, &part)).await
    }

    async fn write(&self, path: &str, data: Bytes, if_absent: bool) -> Result<bool, Error> {
        self.retry(|| self.objects.put(path, data.clone(), if_absent))
            .await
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
                    if !self.is_folder()
                        && first_failure.get_or_insert_with(Instant::now).elapsed() + pause
                            < self.patience => {}
                result => return result,
            }
            let jitter = 0.5 + f64::from(random::<1>()[0]) / 512.0;
            isthmus_runtime::sleep(pause.mul_f64(jitter)).await;
            pause = PAUSE_MAX.min(pause * 2);
        }
    }
}
