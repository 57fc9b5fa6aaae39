//! The events as server-sent events: each message is an [`EventList`] of what is new, and its id the revision to resume after.

use crate::access::ClusterAccess;
use crate::context::{Api, STREAMS_MAX};
use crate::errors::HttpError;
use crate::gather;
use crate::guard::caller::Caller;
use crate::handler::Call;
use axum::http::{HeaderMap, header};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::stream;
use isthmus_advice::timeline;
use isthmus_api::{ApiError, EventList};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep};

/// What a client accepts to get a stream.
const CONTENT_TYPE: &str = "text/event-stream";
/// Then the client has to connect again.
const LIFETIME: Duration = Duration::from_secs(30);
/// What nodes have seen is not in the catalog, so they are asked this often.
const ASK_PERIOD: Duration = Duration::from_secs(1);
/// A changed catalog is noticed within this time.
const LOOK_PERIOD: Duration = Duration::from_millis(200);
/// Well below the time after which the listener closes a quiet connection.
const KEEP_ALIVE: Duration = Duration::from_secs(2);

struct Follower {
    cluster: Arc<dyn ClusterAccess>,
    caller: Option<Caller>,
    after: u64,
    /// The last full answer; none before the first.
    known: Option<EventList>,
    ends: Instant,
    _place: OwnedSemaphorePermit,
}

/// Whether the client asks for a stream.
pub fn is_wanted(headers: &HeaderMap) -> bool {
    let accepted = headers.get(header::ACCEPT).and_then(|it| it.to_str().ok());
    accepted.is_some_and(|kinds| kinds.contains(CONTENT_TYPE))
}

/// The events after a revision, and then all that come.
///
/// # Errors
/// 503 while there are too many streams.
pub fn follow(api: &Api, call: &Call, after: u64) -> Result<Response, HttpError> {
    let place = Arc::clone(&api.streams).try_acquire_owned();
    let place = place.map_err(|_| {
        HttpError::unavailable(
            ApiError::new("this node can't serve another event stream")
                .because(format!("it serves {STREAMS_MAX} already"))
                .next("use another node, or ask without a stream"),
        )
    })?;
    let resumed = call.headers.get("last-event-id");
    let resumed = resumed.and_then(|id| id.to_str().ok()?.parse().ok());
    let follower = Follower {
        cluster: Arc::clone(&api.cluster),
        caller: call.extensions.get().cloned(),
        after: resumed.unwrap_or(after),
        known: None,
        ends: Instant::now() + LIFETIME,
        _place: place,
    };
    let messages = stream::unfold(follower, |mut follower| async move {
        let news = follower.news().await?;
        let message = Event::default().id(follower.after.to_string());
        Some((message.retry(LOOK_PERIOD).json_data(news), follower))
    });
    let stream = Sse::new(messages).keep_alive(KeepAlive::new().interval(KEEP_ALIVE));
    Ok(stream.into_response())
}

impl Follower {
    /// Waits for something new. None once the stream's time is over, or its caller's credential has ended.
    async fn news(&mut self) -> Option<EventList> {
        while Instant::now() < self.ends {
            if self.known.is_some() {
                self.pause().await;
            }
            let facts = gather::facts_of_nodes(self.cluster.as_ref()).await;
            if (self.caller.as_ref()).is_some_and(|it| it.lapse(&facts.catalog).is_some()) {
                return None;
            }
            let mut all = timeline::list(&facts, self.after);
            if self.known.is_none() && self.after == 0 {
                timeline::add_past(&mut all, &facts, self.cluster.past_events().await);
            }
            self.after = all.items.last().map_or(self.after, |it| it.revision);
            let mut news = all.clone();
            let Some(known) = self.known.replace(all) else {
                return Some(news);
            };
            news.links.retain(|event| !known.links.contains(event));
            news.seen.retain(|event| !known.seen.contains(event));
            if !news.items.is_empty() || !news.links.is_empty() || !news.seen.is_empty() {
                return Some(news);
            }
        }
        None
    }

    async fn pause(&self) {
        let newest = || self.cluster.local().audit.back().map(|it| it.revision);
        let due = Instant::now() + ASK_PERIOD;
        sleep(LOOK_PERIOD).await;
        while newest() <= Some(self.after) && Instant::now() < due {
            sleep(LOOK_PERIOD).await;
        }
    }
}
