//! What the controllers and the periodic tasks share.

use isthmus_resources::Error;
use kube::{Resource, ResourceExt};
use std::fmt::Display;
use std::time::Duration;
use tokio::task::JoinHandle;

/// How long to wait before something that failed is tried again.
pub const RETRY_AFTER: Duration = Duration::from_secs(1);
/// How often a step looks at what it waits for.
pub const LOOK_EVERY: Duration = Duration::from_millis(250);

/// A task that ends when this is dropped.
#[derive(Debug)]
pub struct Task(JoinHandle<()>);

impl Task {
    /// Starts it.
    pub fn spawn(work: impl Future<Output = ()> + Send + 'static) -> Task {
        Task(tokio::spawn(work))
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Logs a trouble when it begins or changes, not at every try.
#[derive(Debug, Default)]
pub struct Complaint(String);

impl Complaint {
    /// Notes how a try ended, and returns its value.
    pub fn note<T>(&mut self, subject: &str, outcome: Result<T, impl Display>) -> Option<T> {
        let trouble = outcome
            .as_ref()
            .err()
            .map(ToString::to_string)
            .unwrap_or_default();
        if !trouble.is_empty() && trouble != self.0 {
            tracing::warn!(subject, trouble, "will try again");
        }
        self.0 = trouble;
        outcome.ok()
    }
}

/// `Kind NAMESPACE/NAME`, for logs.
pub fn subject<K: Resource<DynamicType = ()>>(object: &K) -> String {
    let namespace = object
        .namespace()
        .map(|name| name + "/")
        .unwrap_or_default();
    format!("{} {namespace}{}", K::kind(&()), object.name_any())
}

/// Does the work again and again, with this pause before each time. It never returns.
pub async fn repeat<F>(subject: &str, pause: Duration, work: impl Fn() -> F)
where
    F: Future<Output = Result<(), Error>>,
{
    let mut complaint = Complaint::default();
    loop {
        tokio::time::sleep(pause).await;
        complaint.note(subject, work().await);
    }
}

/// Tries the work until it succeeds, with this pause after each failure.
pub async fn retry<F>(subject: &str, pause: Duration, work: impl Fn() -> F)
where
    F: Future<Output = Result<(), Error>>,
{
    let mut complaint = Complaint::default();
    while complaint.note(subject, work().await).is_none() {
        tokio::time::sleep(pause).await;
    }
}
