//! One task for each object of a kind, from when it appears until it is deleted.

use futures_util::StreamExt;
use isthmus_resources::Error;
use isthmus_resources::cluster::SILENCE_MAX;
use isthmus_resources::kind::Kind;
use kube::runtime::watcher::{self, Event};
use kube::{Api, ResourceExt};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// How long to wait before something that failed is tried again.
pub const RETRY_AFTER: Duration = Duration::from_secs(1);
/// How often a step looks at what it waits for.
pub const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The server ends each watch after this, so that a cut link can't pass for a quiet one.
const WATCH_SECONDS: u32 = 10;
const _: () = assert!((WATCH_SECONDS as u64) < SILENCE_MAX.as_secs());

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

/// The object that a task works on, as last seen.
#[derive(Debug)]
pub struct Watched<K>(watch::Receiver<K>);

impl<K: Clone> Watched<K> {
    /// The newest version seen.
    pub fn latest(&mut self) -> K {
        self.0.borrow_and_update().clone()
    }

    /// Waits until it differs from [`Watched::latest`], but no longer than `limit`.
    pub async fn changed_within(&mut self, limit: Duration) {
        if let Ok(Err(_)) = tokio::time::timeout(limit, self.0.changed()).await {
            // It was deleted, and the task is about to be ended.
            std::future::pending::<()>().await;
        }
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
pub fn subject<K: Kind>(object: &K) -> String {
    let namespace = object
        .namespace()
        .map(|name| name + "/")
        .unwrap_or_default();
    format!("{} {namespace}{}", K::kind(&()), object.name_any())
}

/// Runs `work` once for each object. It never returns; dropping it ends all tasks.
pub async fn keep<K: Kind, F>(api: Api<K>, work: impl Fn(Watched<K>) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let mut workers: BTreeMap<Option<String>, (watch::Sender<K>, Task)> = BTreeMap::new();
    let mut listed = BTreeSet::new();
    let mut complaint = Complaint::default();
    let config = watcher::Config::default().timeout(WATCH_SECONDS);
    let mut events = watcher::watcher(api, config).boxed();
    while let Some(event) = events.next().await {
        let event = match event {
            // A list that fails begins with this event each time.
            Ok(Event::Init) => Some(Event::Init),
            event => complaint.note(
                &format!("watching {}", K::plural(&())),
                event.map_err(cause),
            ),
        };
        let object = match event {
            Some(Event::Apply(object)) => object,
            Some(Event::InitApply(object)) => {
                listed.insert(object.uid());
                object
            }
            Some(Event::Init) => {
                listed.clear();
                continue;
            }
            Some(Event::InitDone) => {
                workers.retain(|uid, _| listed.contains(uid));
                continue;
            }
            Some(Event::Delete(object)) => {
                workers.remove(&object.uid());
                continue;
            }
            None => {
                tokio::time::sleep(RETRY_AFTER).await;
                continue;
            }
        };
        if let Some((sender, _)) = workers.get(&object.uid()) {
            sender.send_replace(object);
        } else {
            let uid = object.uid();
            let (sender, receiver) = watch::channel(object);
            workers.insert(uid, (sender, Task::spawn(work(Watched(receiver)))));
        }
    }
}

fn cause(error: watcher::Error) -> Error {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    match error {
        InitialListFailed(error) | WatchStartFailed(error) | WatchFailed(error) => error.into(),
        WatchError(status) => Error::Api(status),
        other => Error::Refused(other.to_string()),
    }
}
