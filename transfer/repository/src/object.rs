//! The seam to a store of objects.

use crate::error::Error;
use async_trait::async_trait;
use bytes::Bytes;
use std::fs::File;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// A folder or a bucket. Paths are relative to the repository's root. Each call is one attempt, and bounds its own time.
#[async_trait]
pub trait ObjectStore: Send + Sync {
    /// None if the object is missing.
    async fn get(&self, path: &str, part: &Part) -> Result<Option<Bytes>, Error>;

    /// Writes durably. Returns false if `if_absent` is set and the object exists.
    async fn put(&self, path: &str, data: Bytes, if_absent: bool) -> Result<bool, Error>;

    /// Writes a file of this size, which need not fit in memory.
    async fn put_file(&self, path: &str, file: &Arc<File>, bytes: u64) -> Result<(), Error>;

    /// Succeeds if the object is missing.
    async fn delete(&self, path: &str) -> Result<(), Error>;

    /// The objects below a folder, at any depth.
    async fn list(&self, folder: &str) -> Result<Vec<Object>, Error>;

    /// Makes room for a new repository.
    async fn prepare(&self) -> Result<(), Error> {
        Ok(())
    }

    /// The store to use once it is known to hold a repository, if that is another.
    fn established(&self) -> Option<Arc<dyn ObjectStore>> {
        None
    }

    /// Whether it is a file system. That may need free space to delete, and its calls are not retried.
    fn is_folder(&self) -> bool {
        false
    }
}

/// An entry of a listing.
pub struct Object {
    /// The last part of its path.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// By the store's clock.
    pub modified_ms: i64,
}

/// What to read of an object.
#[derive(Clone)]
pub enum Part {
    /// All of it. A larger object is unreadable.
    Whole {
        /// The limit.
        bytes_max: u64,
    },
    /// The result is shorter if the object ends early.
    Range(Range<u64>),
}

/// Bounds the memory of a listing. That many packs hold 15 TiB.
pub(crate) const LISTED_MAX: usize = 2_000_000;

pub(crate) fn too_many(folder: &str) -> Error {
    Error::Unsupported(format!(
        "the repository has more than {LISTED_MAX} files in {folder}. Use several repositories"
    ))
}

pub(crate) fn too_large(path: &str) -> Error {
    Error::unreadable(path, "it is too large")
}

/// Fails if the work takes longer than `limit`.
pub(crate) async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, Error> {
    let late = |_| Error::Unreachable(format!("no answer within {} s", limit.as_secs()));
    isthmus_runtime::timeout(limit, work).await.map_err(late)
}

/// How long one request may take: a minute, and the transfer at 32 KiB/s.
pub(crate) fn time_for(bytes: u64) -> Duration {
    Duration::from_secs(60 + (bytes >> 15))
}
