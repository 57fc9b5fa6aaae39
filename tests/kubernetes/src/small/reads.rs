//! Lists and watches.

use super::selector::Selector;
use super::store::{Key, Store};
use crate::json::set;
use crate::kinds::Kind;
use crate::refusal::Refusal;
use crate::request::Request;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

const WATCH_SECONDS_DEFAULT: u64 = 1800;

/// All pages of one list show the same version. The token for the next page is `VERSION-OFFSET`.
pub fn list(store: &Store, kind: &Kind, request: &Request) -> Result<Value, Refusal> {
    let selector = Selector::new(kind, request)?;
    let (version, offset): (u64, usize) = match request.parameter("continue") {
        "" => (store.newest(), 0),
        token => (token.split_once('-'))
            .and_then(|(version, offset)| Some((version.parse().ok()?, offset.parse().ok()?)))
            .ok_or_else(|| Refusal::new(400, "invalid continue token"))?,
    };
    let resource = kind.resource();
    let mut objects: BTreeMap<&Key, &Value> = store.all(&resource).collect();
    for change in store.since(version)?.iter().rev() {
        match &change.before {
            Some(before) => objects.insert(&change.key, before),
            None => objects.remove(&change.key),
        };
    }
    objects.retain(|key, object| selector.matches(key, object));
    let limit = request
        .parameter("limit")
        .parse()
        .ok()
        .filter(|limit| *limit > 0);
    let page = objects
        .values()
        .skip(offset)
        .take(limit.unwrap_or(usize::MAX));
    let mut items: Vec<Value> = page.map(|object| (*object).clone()).collect();
    for item in &mut items {
        item["apiVersion"] = json!(kind.api_version());
        if kind.schema.is_none() {
            set(item, "apiVersion", &Value::Null);
            set(item, "kind", &Value::Null);
        }
    }
    let mut metadata = json!({"resourceVersion": version.to_string()});
    if offset + items.len() < objects.len() {
        metadata["continue"] = json!(format!("{version}-{}", offset + items.len()));
    }
    Ok(
        json!({"apiVersion": kind.api_version(), "kind": format!("{}List", kind.name), "metadata": metadata, "items": items}),
    )
}

pub fn watch(
    shared: Arc<Mutex<Store>>,
    store: &Store,
    kind: Kind,
    request: &Request,
) -> Result<Response, Refusal> {
    let (lines, mut sent) = mpsc::unbounded_channel();
    let from = request
        .parameter("resourceVersion")
        .parse()
        .ok()
        .filter(|from| *from > 0);
    let mut watch = Watch {
        selector: Selector::new(&kind, request)?,
        kind,
        lines,
        version: store.newest(),
    };
    match from {
        Some(from) => watch.version = from,
        None => (store.objects.iter())
            .filter(|(key, object)| watch.selector.matches(key, object))
            .for_each(|(_, object)| watch.send("ADDED", object)),
    }
    let seconds = request
        .parameter("timeoutSeconds")
        .parse()
        .unwrap_or(WATCH_SECONDS_DEFAULT);
    let end = Instant::now() + Duration::from_secs(seconds);
    let wants_bookmarks = request.parameter("allowWatchBookmarks") == "true";
    let mut versions = store.version.subscribe();
    tokio::spawn(async move {
        while !watch.lines.is_closed() {
            if let Err(refusal) = watch.catch_up(&shared.lock()) {
                return watch.send("ERROR", &refusal.status());
            }
            if timeout_at(end, versions.changed()).await.is_err() {
                break;
            }
        }
        if wants_bookmarks {
            watch.bookmark();
        }
    });
    let body = Body::from_stream(futures_util::stream::poll_fn(move |context| {
        sent.poll_recv(context)
    }));
    Ok(([("content-type", "application/json")], body).into_response())
}

struct Watch {
    kind: Kind,
    selector: Selector,
    /// All changes up to this one have been sent.
    version: u64,
    lines: mpsc::UnboundedSender<Result<String, Infallible>>,
}

impl Watch {
    fn catch_up(&mut self, store: &Store) -> Result<(), Refusal> {
        for change in store.since(self.version)? {
            let [before, after] = [&change.before, &change.after].map(|side| {
                side.as_deref()
                    .filter(|object| self.selector.matches(&change.key, object))
            });
            match (before, after) {
                (None, Some(after)) => self.send("ADDED", after),
                (Some(_), Some(after)) => self.send("MODIFIED", after),
                (Some(before), None) => {
                    let mut last = before.clone();
                    last["metadata"]["resourceVersion"] = json!(change.version.to_string());
                    self.send("DELETED", &last);
                }
                (None, None) => {}
            }
            self.version = change.version;
        }
        Ok(())
    }

    fn bookmark(&self) {
        let metadata = json!({"resourceVersion": self.version.to_string()});
        self.send("BOOKMARK", &json!({"apiVersion": self.kind.api_version(), "kind": self.kind.name, "metadata": metadata}));
    }

    fn send(&self, event: &str, object: &Value) {
        let _ = self.lines.send(Ok(format!(
            "{}\n",
            json!({"type": event, "object": object})
        )));
    }
}
