//! Runs one [`Reconciler`] for each object of a kind, on kube's `Controller`.
//!
//! * A reconciler gets the object as the API server has it now, because the watch may lack the last status.
//! * It is cancelled when its object is gone. An object that is created again under the same name gets a new one.
//! * An error is logged once, and retried.

mod finalizer;

pub use finalizer::Finalizer;

use crate::workers::{Complaint, LOOK_EVERY, RETRY_AFTER, subject};
use futures_util::StreamExt;
use isthmus_resources::cluster::SILENCE_MAX;
use isthmus_resources::kind::Kind;
use isthmus_resources::{Cluster, Error};
use kube::core::{ClusterResourceScope, NamespaceResourceScope};
use kube::runtime::controller::{self, Action, Controller};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::utils::Backoff;
use kube::runtime::watcher;
use kube::{Api, Resource, ResourceExt};
use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The server ends each watch after this, so that a cut link can't pass for a quiet one.
const WATCH_SECONDS: u32 = 10;
const _: () = assert!((WATCH_SECONDS as u64) < SILENCE_MAX.as_secs());

/// Looks after one object. Its fields only save work or measure time: a restarted operator does without them.
pub trait Reconciler: Send + Sync + 'static {
    /// The kind.
    type Object: Kind<Scope: Scope>;

    /// Whether there is nothing to reconcile, so that not even the object need be read.
    fn is_idle(&self, _: &Self::Object) -> bool {
        false
    }

    /// Its finalizer, if it ever has one.
    fn finalizer(&self, _: &Self::Object) -> Option<Finalizer> {
        None
    }

    /// Takes the object a step further. It has its finalizer, if that is wanted.
    fn reconcile(
        &mut self,
        object: Self::Object,
    ) -> impl Future<Output = Result<Next, Error>> + Send;

    /// Cleans up after an object that is deleted, or no longer wants its finalizer. [`Next::Done`] removes the finalizer.
    fn finalize(&mut self, _: Self::Object) -> impl Future<Output = Result<Next, Error>> + Send {
        async { Ok(Next::Done) }
    }

    /// A turn has failed, possibly before the object could be read.
    fn on_error(&mut self) {}
}

/// When to reconcile again. A change of the spec, or a deletion, never waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// When the object changes, with a new reconciler.
    Done,
    /// When the object changes, but not before the first time, and at the second in any case.
    Between(Duration, Duration),
}

impl Next {
    /// At once.
    pub const NOW: Next = Next::after(Duration::ZERO);

    /// After this pause, which our own writes to the status don't cut short.
    pub const fn after(pause: Duration) -> Next {
        Next::Between(pause, pause)
    }

    /// At the next change, or after this time.
    pub const fn within(limit: Duration) -> Next {
        Next::Between(Duration::ZERO, limit)
    }
}

/// Reconciles the objects in one namespace, or in all. It never returns; dropping it cancels all reconcilers.
pub async fn run<R: Reconciler>(
    cluster: &Cluster,
    namespace: Option<&str>,
    new: impl Fn(&R::Object) -> R + Send + Sync + 'static,
) {
    let config = watcher::Config::default().timeout(WATCH_SECONDS);
    let controller =
        Controller::new(Scope::api(cluster, namespace), config).trigger_backoff(SteadyRetry);
    let context = Arc::new(Context {
        cluster: cluster.clone(),
        cache: controller.store(),
        new: Box::new(new),
        slots: Mutex::default(),
    });
    let never = |_, error: &Infallible, _| match *error {};
    let mut outcomes = controller.run(turn, never, Arc::clone(&context)).boxed();
    let plural = R::Object::plural(&());
    let (watching, mut complaint) = (format!("watching {plural}"), Complaint::default());
    while let Some(outcome) = outcomes.next().await {
        match outcome {
            Err(controller::Error::QueueError(error)) => {
                complaint.note::<()>(&watching, Err(cause(error)));
            }
            // Each slot has a turn pending, which ends this way once its object is gone.
            Err(controller::Error::ObjectNotFound(gone)) => {
                let mut key = ObjectRef::new(&gone.name);
                key.namespace = gone.namespace;
                let mut slots = context.slots.lock().await;
                if context.cache.get(&key).is_none() {
                    slots.remove(&key);
                }
            }
            _ => {}
        }
    }
}

type Constructor<R> = Box<dyn Fn(&<R as Reconciler>::Object) -> R + Send + Sync>;

struct Context<R: Reconciler> {
    cluster: Cluster,
    cache: Store<R::Object>,
    new: Constructor<R>,
    /// The reconcilers between their turns.
    slots: Mutex<HashMap<ObjectRef<R::Object>, Slot<R>>>,
}

struct Slot<R> {
    uid: Option<String>,
    reconciler: R,
    complaint: Complaint,
    /// The end of the pause, and the generation that it is for. An edit of the spec or a deletion raises that.
    pause: (Instant, Option<i64>),
}

async fn turn<R: Reconciler>(
    cached: Arc<R::Object>,
    context: Arc<Context<R>>,
) -> Result<Action, Infallible> {
    let (key, generation) = (ObjectRef::from_obj(&*cached), cached.meta().generation);
    let slot = context.slots.lock().await.remove(&key);
    let mut slot = slot
        .filter(|it| it.uid == cached.uid())
        .unwrap_or_else(|| Slot {
            uid: cached.uid(),
            reconciler: (context.new)(&cached),
            complaint: Complaint::default(),
            pause: (Instant::now(), None),
        });
    let mut requeue_after = slot.pause.0.saturating_duration_since(Instant::now());
    if requeue_after.is_zero() || generation > slot.pause.1 {
        let outcome = tokio::select! {
            outcome = step(&context.cluster, &mut slot.reconciler, &cached) => outcome,
            () = until_gone(&context.cache, &key, &slot.uid) => Ok(Next::Done),
        };
        if outcome.is_err() {
            slot.reconciler.on_error();
        }
        let next = slot.complaint.note(&subject(&*cached), outcome);
        let Next::Between(earliest, latest) = next.unwrap_or(Next::after(RETRY_AFTER)) else {
            return Ok(Action::await_change());
        };
        (slot.pause, requeue_after) = ((Instant::now() + earliest, generation), latest);
    }
    context.slots.lock().await.insert(key, slot);
    Ok(Action::requeue(requeue_after))
}

async fn step<R: Reconciler>(
    cluster: &Cluster,
    reconciler: &mut R,
    cached: &R::Object,
) -> Result<Next, Error> {
    let has_work = |object: &R::Object| {
        let finalizer = reconciler.finalizer(object);
        !reconciler.is_idle(object) || finalizer.is_some_and(|it| !it.is_settled(object))
    };
    if !has_work(cached) {
        return Ok(Next::Done);
    }
    let api: Api<R::Object> = Scope::api(cluster, cached.namespace().as_deref());
    let newest = api.get_opt(&cached.name_any()).await?;
    let Some(object) = newest.filter(|it| it.uid() == cached.uid() && has_work(it)) else {
        return Ok(Next::Done);
    };
    match reconciler.finalizer(&object) {
        Some(finalizer) => finalizer.guard(&api, reconciler, object).await,
        None => reconciler.reconcile(object).await,
    }
}

async fn until_gone<K: Kind>(cache: &Store<K>, key: &ObjectRef<K>, uid: &Option<String>) {
    let mut ticks = tokio::time::interval(LOOK_EVERY);
    while cache.get(key).is_some_and(|it| it.uid() == *uid) {
        ticks.tick().await;
    }
}

/// The scope of a kind.
pub trait Scope: Sized {
    /// The kind in one namespace, or in the whole cluster.
    fn api<K: Kind<Scope = Self>>(cluster: &Cluster, namespace: Option<&str>) -> Api<K>;
}

impl Scope for NamespaceResourceScope {
    fn api<K: Kind<Scope = Self>>(cluster: &Cluster, namespace: Option<&str>) -> Api<K> {
        namespace.map_or_else(|| cluster.all(), |it| cluster.within(it))
    }
}

impl Scope for ClusterResourceScope {
    fn api<K: Kind<Scope = Self>>(cluster: &Cluster, _: Option<&str>) -> Api<K> {
        cluster.all()
    }
}

/// kube's own back-off grows to 30 s, by when a failover has given up on this operator.
struct SteadyRetry;

impl Iterator for SteadyRetry {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        Some(RETRY_AFTER)
    }
}

impl Backoff for SteadyRetry {
    fn reset(&mut self) {}
}

fn cause(error: watcher::Error) -> Error {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    match error {
        InitialListFailed(error) | WatchStartFailed(error) | WatchFailed(error) => error.into(),
        WatchError(status) => Error::Api(status),
        other => Error::Refused(other.to_string()),
    }
}
