//! Work on other threads.

use crate::error::Error;
use isthmus_runtime::{Stopped, Task};

/// Runs work that blocks or computes. It starts at once, and goes on if the future is dropped.
pub(crate) fn blocking<T, F>(work: F) -> impl Future<Output = Result<T, Error>> + Send + use<T, F>
where
    T: Send + 'static,
    F: FnOnce() -> Result<T, Error> + Send + 'static,
{
    let task = isthmus_runtime::blocking(work);
    async { joined(task.await) }
}

/// Runs a future to its end, even if the caller is dropped.
pub(crate) async fn detached<T: Send + 'static>(
    work: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, Error> {
    joined(Task::detached(work).await)
}

pub(crate) fn joined<T>(outcome: Result<Result<T, Error>, Stopped>) -> Result<T, Error> {
    outcome.unwrap_or_else(|Stopped| Err(Error::Unreachable("this node is shutting down".into())))
}
