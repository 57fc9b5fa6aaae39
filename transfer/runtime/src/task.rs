//! Tasks that end with their handles, and work that blocks.

use crate::replacement::current;
use futures_util::future::BoxFuture;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::oneshot;

/// A task's output. Dropping it cancels the task.
#[must_use = "a dropped task is cancelled"]
pub struct Task<T>(oneshot::Receiver<T>);

/// A task has ended without an output.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("this node is stopping")]
pub struct Stopped;

/// Starts a task.
pub fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> Task<T> {
    let (task, work) = Task::new(work);
    detach(work);
    task
}

/// Starts a task that runs to its end, unless its process is stopping.
pub fn detach(work: impl Future<Output = ()> + Send + 'static) {
    if let Some(runtime) = current() {
        runtime.spawn(Box::pin(work));
    } else if let Ok(runtime) = tokio::runtime::Handle::try_current() {
        runtime.spawn(work);
    }
}

/// Runs work that blocks or computes. It starts at once, and can't be cancelled.
pub fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Task<T> {
    let (sender, output) = oneshot::channel();
    let work = move || drop(sender.send(work()));
    match current() {
        Some(runtime) => runtime.spawn(Box::pin(async { work() })),
        None => drop(tokio::task::spawn_blocking(work)),
    }
    Task(output)
}

impl<T: Send + 'static> Task<T> {
    /// A task, and the future that the caller has to run for it.
    pub fn new(work: impl Future<Output = T> + Send + 'static) -> (Self, BoxFuture<'static, ()>) {
        let ((mut sender, output), work) = (oneshot::channel(), Box::pin(work));
        let work = async move {
            tokio::select! {
                biased;
                () = sender.closed() => {}
                result = work => drop(sender.send(result)),
            }
        };
        (Task(output), Box::pin(work))
    }

    /// Starts a task that goes on if its handle is dropped.
    pub fn detached(work: impl Future<Output = T> + Send + 'static) -> Self {
        let (sender, output) = oneshot::channel();
        detach(async { drop(sender.send(work.await)) });
        Task(output)
    }
}

impl<T> Future for Task<T> {
    type Output = Result<T, Stopped>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map_err(|_| Stopped)
    }
}
