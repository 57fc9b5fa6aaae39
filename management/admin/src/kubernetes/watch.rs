//! Watches: one line of JSON for each change.
//!
//! `kubectl get --watch` exits when its stream ends. So a watch lasts far longer than a stream of events, and checks its caller's
//! credential as it goes.

use super::history;
use super::kind::{API_VERSION, DOMAINS, Kind, UPDATES};
use super::objects::{self, Object};
use super::status::Failure;
use super::view::{View, Watch};
use crate::access::ClusterAccess;
use crate::context::{Api, STREAMS_MAX};
use crate::gather;
use crate::guard::caller::Caller;
use crate::intake::Streamed;
use axum::Extension;
use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::stream;
use isthmus_catalog::Catalog;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep};

/// As long as Kubernetes lets a watch last.
const LIFETIME_MAX: Duration = Duration::from_secs(3600);
/// A changed catalog is noticed within this time.
const LOOK_PERIOD: Duration = Duration::from_millis(100);
/// How the replicas stand is not in the catalog, so nodes are asked this often.
const ASK_PERIOD: Duration = Duration::from_secs(1);
/// Well below the time after which the listener closes a quiet connection.
const KEEP_ALIVE: Duration = Duration::from_secs(2);

/// The type of a change, and the object after it.
type Event = (&'static str, Object);

/// What the client has been told.
enum Position {
    Domains { version: u64, asked: Instant },
    Updates { after: u64, known: Arc<Catalog> },
}

struct Watcher {
    cluster: Arc<dyn ClusterAccess>,
    caller: Caller,
    view: View,
    /// None once the last line is written.
    position: Option<Position>,
    unsent: String,
    ends: Instant,
    _place: OwnedSemaphorePermit,
}

/// Watches the `ClusterDomainsStatus`, which is `now` at present. States that last less than a second may be passed over.
pub(super) fn domains(
    api: &Api,
    caller: Caller,
    view: View,
    asked: Watch,
    now: Object,
) -> Result<Response, Failure> {
    let mut watcher = Watcher::new(api, caller, view, asked)?;
    let version = now.version;
    match asked.after {
        None => watcher.introduce(&DOMAINS, vec![now], version, asked),
        Some(after) if after == version => {}
        Some(_) => watcher.tell(&DOMAINS, vec![("MODIFIED", now)]),
    }
    let asked = Instant::now();
    watcher.position = Some(Position::Domains { version, asked });
    Ok(watcher.into_response())
}

/// Watches the updates: every change once and in order, or an error that makes the client list again.
pub(super) fn updates(
    api: &Api,
    caller: Caller,
    view: View,
    asked: Watch,
    known: Arc<Catalog>,
    confirmed: bool,
) -> Result<Response, Failure> {
    let mut watcher = Watcher::new(api, caller, view, asked)?;
    let revision = known.revision;
    match asked.after {
        None => watcher.introduce(&UPDATES, objects::updates(&known), revision, asked),
        // Only a node that is behind can still reach a version that it lacks.
        Some(after)
            if (confirmed && after > revision) || !history::reaches_back_to(&known, after) =>
        {
            let message = format!("too old resource version: {after} ({revision})");
            watcher.fail(&Failure::new(StatusCode::GONE, message));
            return Ok(watcher.into_response());
        }
        Some(after) => watcher.tell(&UPDATES, changes(&known, &known, after)),
    }
    let after = asked.after.unwrap_or(0).max(revision);
    watcher.position = Some(Position::Updates { after, known });
    Ok(watcher.into_response())
}

/// What happened to updates after a revision, in order. `before` has those that were pushed out since.
fn changes(before: &Catalog, now: &Catalog, after: u64) -> Vec<Event> {
    let (lives, mut events) = (history::lives(now), Vec::new());
    for life in &lives {
        if life.ended == Some(life.begun) {
            events.push(("ADDED", objects::latest(now, life)));
            continue;
        }
        events.push(("ADDED", objects::begun(now, life)));
        if life.ended.is_some() {
            events.push(("MODIFIED", objects::latest(now, life)));
        }
    }
    // The oldest go as the newest come, one for one. A name can be used again only after that.
    let mut gone = objects::updates(before);
    gone.retain(|old| {
        let mut kept = now.updates.iter();
        !kept.any(|it| it.name == old.name && it.created_ms == old.created_ms)
    });
    for (old, new) in gone.into_iter().rev().zip(lives.iter().rev()) {
        events.push(("DELETED", old.at(new.begun)));
    }
    events.retain(|(_, object)| object.version > after);
    events.sort_by_key(|(_, object)| object.version);
    events
}

impl Watcher {
    fn new(api: &Api, caller: Caller, view: View, asked: Watch) -> Result<Watcher, Failure> {
        let place = Arc::clone(&api.streams).try_acquire_owned().map_err(|_| {
            let message = format!(
                "this node serves {STREAMS_MAX} watches and event streams already; use another node, or ask without a watch"
            );
            Failure::new(StatusCode::TOO_MANY_REQUESTS, message)
        })?;
        let lifetime = asked.timeout_seconds.map(Duration::from_secs);
        Ok(Watcher {
            cluster: Arc::clone(&api.cluster),
            caller,
            view,
            position: None,
            unsent: String::new(),
            ends: Instant::now() + lifetime.unwrap_or(LIFETIME_MAX).min(LIFETIME_MAX),
            _place: place,
        })
    }

    fn into_response(self) -> Response {
        let chunks = stream::unfold(self, |mut watcher| async move {
            let chunk = watcher.next().await?;
            Some((Ok::<_, Infallible>(chunk), watcher))
        });
        let kind = [(header::CONTENT_TYPE, "application/json")];
        (kind, Extension(Streamed), Body::from_stream(chunks)).into_response()
    }

    /// Waits for something to send. None at the end.
    async fn next(&mut self) -> Option<String> {
        let due = Instant::now() + KEEP_ALIVE;
        while self.unsent.is_empty() {
            if self.position.is_none() || Instant::now() >= self.ends {
                return None;
            }
            if Instant::now() >= due {
                // JSON may begin with spaces; an empty line would trouble those who read by lines.
                return Some(" ".to_owned());
            }
            sleep(LOOK_PERIOD).await;
            self.look().await;
        }
        Some(std::mem::take(&mut self.unsent))
    }

    async fn look(&mut self) {
        let catalog = self.cluster.local();
        if let Some(why) = self.caller.lapse(&catalog) {
            return self.fail(&Failure::new(StatusCode::UNAUTHORIZED, why));
        }
        match &mut self.position {
            Some(Position::Domains { version, asked }) if asked.elapsed() >= ASK_PERIOD => {
                let now = objects::domains(&gather::facts(self.cluster.as_ref()).await);
                *asked = Instant::now();
                if std::mem::replace(version, now.version) != now.version {
                    self.tell(&DOMAINS, vec![("MODIFIED", now)]);
                }
            }
            Some(Position::Updates { after, known })
                if catalog.revision > known.revision && catalog.updates != known.updates =>
            {
                let events = changes(known, &catalog, *after);
                *after = catalog.revision.max(*after);
                *known = catalog;
                self.tell(&UPDATES, events);
            }
            Some(Position::Domains { .. } | Position::Updates { .. }) | None => {}
        }
    }

    /// Tells a client that has no version what there is.
    fn introduce(&mut self, kind: &Kind, mut all: Vec<Object>, version: u64, asked: Watch) {
        // It resumes from the last version that it saw.
        all.sort_by_key(|object| object.version);
        self.tell(kind, all.into_iter().map(|it| ("ADDED", it)).collect());
        if asked.wants_bookmark {
            let metadata = json!({
                "resourceVersion": version.to_string(),
                "annotations": {"k8s.io/initial-events-end": "true"},
            });
            let mark = json!({"apiVersion": API_VERSION, "kind": kind.name, "metadata": metadata});
            self.write("BOOKMARK", &mark);
        }
    }

    fn tell(&mut self, kind: &Kind, events: Vec<Event>) {
        for (change, object) in events {
            if self.view.takes(&object) {
                let shown = self.view.one(kind, object);
                self.write(change, &shown);
            }
        }
    }

    fn fail(&mut self, failure: &Failure) {
        self.write("ERROR", &failure.status());
        self.position = None;
    }

    fn write(&mut self, change: &str, object: &Value) {
        let line = format!("{{\"type\":\"{change}\",\"object\":{object}}}\n");
        self.unsent.push_str(&line);
    }
}
