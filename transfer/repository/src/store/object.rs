//! What both kinds of store say about objects.

use crate::error::Error;
use std::ops::Range;
use std::time::Duration;

/// An entry of a listing.
pub(crate) struct Object {
    /// The last part of its path.
    pub name: String,
    pub bytes: u64,
    /// By the store's clock.
    pub modified_ms: i64,
}

/// What to read of an object.
#[derive(Clone)]
pub(crate) enum Part {
    /// All of it. A larger object is unreadable.
    Whole { bytes_max: u64 },
    /// The result is shorter if the object ends early.
    Range(Range<u64>),
}

/// Bounds the memory of a listing. That many packs hold 15 TiB.
pub(super) const LISTED_MAX: usize = 2_000_000;

pub(super) fn too_many(folder: &str) -> Error {
    Error::Unsupported(format!(
        "the repository has more than {LISTED_MAX} files in {folder}. Use several repositories"
    ))
}

pub(super) fn too_large(path: &str) -> Error {
    Error::unreadable(path, "it is too large")
}

/// Fails if the work takes longer than `limit`.
pub(crate) async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, Error> {
    let late = |_| Error::Unreachable(format!("no answer within {} s", limit.as_secs()));
    tokio::time::timeout(limit, work).await.map_err(late)
}

/// How long one request may take: a minute, and the transfer at 32 KiB/s.
pub(super) fn time_for(bytes: u64) -> Duration {
    Duration::from_secs(60 + (bytes >> 15))
}
