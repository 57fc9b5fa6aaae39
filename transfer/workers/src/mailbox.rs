//! Requests to a peer that this node can't connect to, but that polls it. They leave with the reply to that poll, and the peer posts their
//! answers in parts (`far::callbacks`).

use crate::seams::Response;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures_util::{StreamExt, future, stream};
use http::StatusCode;
use isthmus_advice::far::wire::{AnswerPart, Call};
use isthmus_runtime::{Instant, random};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::{Notify, mpsc};

/// A poll lasts 3 s at most, and the next one follows after a commit.
const POLLED_WITHIN: Duration = Duration::from_secs(5);

/// This node's calls to one peer.
#[derive(Default)]
pub struct Mailbox {
    polled_at: Mutex<Option<Instant>>,
    open: Mutex<BTreeMap<u64, OpenCall>>,
    has_calls: Notify,
}

struct OpenCall {
    /// None once it has left.
    unsent: Option<Call>,
    parts: mpsc::Sender<AnswerPart>,
}

impl Mailbox {
    /// Whether the peer is expected to collect a call.
    pub fn is_polled(&self) -> bool {
        self.polled_at
            .lock()
            .is_some_and(|it| it.elapsed() < POLLED_WITHIN)
    }

    /// Sends a request. The caller bounds the wait.
    pub async fn post(&self, path: &str, message: String) -> Result<Response, String> {
        let (id, (parts, mut arrived)) = (u64::from_le_bytes(random()), mpsc::channel(1));
        let unsent = Some(Call {
            id,
            path: path.to_owned(),
            message,
        });
        self.open.lock().insert(id, OpenCall { unsent, parts });
        self.has_calls.notify_one();
        let first = arrived.recv().await.unwrap_or_default();
        let status = StatusCode::from_u16(first.status).map_err(|it| it.to_string())?;
        let body = stream::iter([first])
            .chain(stream::poll_fn(move |context| arrived.poll_recv(context)))
            .take_while(|it| future::ready(!it.data.is_empty()))
            .map(|it| {
                BASE64_STANDARD
                    .decode(it.data)
                    .map(Bytes::from)
                    .map_err(|it| it.to_string())
            });
        Ok(Response {
            status,
            body: body.boxed(),
        })
    }

    /// Returns when there may be a call to collect.
    pub async fn wait(&self) {
        self.has_calls.notified().await;
    }

    /// The calls for the reply to a poll.
    pub fn collect(&self) -> Vec<Call> {
        *self.polled_at.lock() = Some(Instant::now());
        let mut open = self.open.lock();
        open.retain(|_, it| !it.parts.is_closed());
        open.values_mut()
            .filter_map(|it| it.unsent.take())
            .collect()
    }

    /// Waits until the caller has room for the part. None if the caller has left.
    pub async fn deliver(&self, part: AnswerPart) -> Option<()> {
        let parts = self.open.lock().get(&part.id)?.parts.clone();
        parts.send(part).await.ok()
    }
}
