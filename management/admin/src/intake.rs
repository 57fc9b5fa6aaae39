//! What a request may cost: its body is judged by its headers before it is read, and all long bodies and answers share one budget.

use crate::errors::HttpError;
use crate::events::stream;
use crate::input::{self, BODY_BYTES_MAX, SNAPSHOT_BYTES_MAX};
use crate::server::Connection;
use axum::body::{Body, Bytes, HttpBody, to_bytes};
use axum::extract::{ConnectInfo, MatchedPath, Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use isthmus_advice::far::wire::AnswerPart;
use isthmus_api::endpoint::Endpoint;
use isthmus_api::{ApiError, BackupFiles, endpoints};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The route that takes a part of a backup's files.
const FILES_PATH: &str = endpoints::stage_files::PATH;
/// JSON spells a control character with six bytes.
const FILES_BYTES_MAX: usize = 7 * BackupFiles::PART_BYTES_MAX;
/// The path that takes a part of a peer's answer.
const ANSWER_PATH: &str = endpoints::peering_answer::PATH;
/// The path that takes a saved kvdb.
const RECOVER_PATH: &str = endpoints::recover_kvdb::PATH;
/// The path that may answer with a stream of events.
const EVENTS_PATH: &str = endpoints::list_events::PATH;
/// Bytes of all bodies and answers above [`BODY_BYTES_MAX`] together. Shorter ones are bound by the number of connections, and never wait for it.
const BUDGET_BYTES: usize = 64 << 20;
/// Answers about the whole cluster that are made at once: each takes memory for every volume.
const SURVEYS_MAX: usize = 16;

const _: () = assert!(SNAPSHOT_BYTES_MAX <= BUDGET_BYTES);

/// What the requests of a listener share.
#[derive(Clone)]
pub struct Budget {
    bytes: Arc<Semaphore>,
    surveys: Arc<Semaphore>,
}

impl Default for Budget {
    fn default() -> Budget {
        Budget {
            bytes: Arc::new(Semaphore::new(BUDGET_BYTES)),
            surveys: Arc::new(Semaphore::new(SURVEYS_MAX)),
        }
    }
}

impl Budget {
    fn take(&self, bytes: usize) -> Result<Option<OwnedSemaphorePermit>, HttpError> {
        if bytes <= BODY_BYTES_MAX {
            return Ok(None);
        }
        let share = Arc::clone(&self.bytes).try_acquire_many_owned(bytes.min(BUDGET_BYTES) as u32);
        share.map(Some).map_err(|_| {
            HttpError::unavailable(
                ApiError::new("this node has no memory for another large request right now")
                    .because(format!(
                        "other requests are using its budget of {} MiB",
                        BUDGET_BYTES >> 20
                    ))
                    .next("try again in a few seconds"),
            )
        })
    }
}

/// Reads a request and has it answered, within the budget.
///
/// # Errors
/// 413 or 415 for a body that is not taken; 503 while the budget is used up.
pub async fn admit(
    State(budget): State<Budget>,
    request: Request,
    next: Next,
) -> Result<Response, HttpError> {
    let (head, body) = request.into_parts();
    let path = head.uri.path();
    let route = head.extensions.get::<MatchedPath>();
    let limit = match route.map_or(path, MatchedPath::as_str) {
        FILES_PATH => FILES_BYTES_MAX,
        ANSWER_PATH => 2 * AnswerPart::BYTES_MAX,
        RECOVER_PATH => SNAPSHOT_BYTES_MAX,
        _ => BODY_BYTES_MAX,
    };
    let bytes = body.size_hint().upper().map_or(limit, |it| it as usize);
    if bytes > limit {
        return Err(too_long(limit));
    }
    if bytes > BODY_BYTES_MAX {
        input::said_to_be_json(&head.headers)?;
    }
    let _share = budget.take(bytes)?;
    let body = read(body, bytes).await?;
    let connection = head.extensions.get::<ConnectInfo<Connection>>();
    let _busy = connection.and_then(|connection| connection.begin());
    let is_survey = head.method.is_safe() && !path.starts_with("/v1/volumes/");
    let is_stream = path == EVENTS_PATH && stream::is_wanted(&head.headers);
    let has_long_answer = head.method == Method::GET && !is_stream;
    let _turn = match is_survey {
        true => budget.surveys.acquire().await.ok(),
        false => None,
    };
    let response = next.run(Request::from_parts(head, body)).await;
    if !has_long_answer || response.extensions().get::<Streamed>().is_some() {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let bytes = to_bytes(body, usize::MAX).await.unwrap_or_default();
    let answer = Answer {
        _share: budget.take(bytes.len())?,
        bytes,
    };
    Ok(Response::from_parts(head, Bytes::from_owner(answer).into()))
}

/// Into one buffer: a list of the chunks would take many times the memory of a body that comes byte by byte.
async fn read(mut body: Body, bytes_max: usize) -> Result<Body, HttpError> {
    let mut bytes = Vec::with_capacity(bytes_max);
    while let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
        let frame = frame.map_err(|error| HttpError::field("body", error.to_string()))?;
        let chunk = frame.into_data().unwrap_or_default();
        if bytes.len() + chunk.len() > bytes_max {
            return Err(too_long(bytes_max));
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes.into())
}

fn too_long(limit: usize) -> HttpError {
    HttpError {
        status: StatusCode::PAYLOAD_TOO_LARGE,
        error: ApiError::new("the request body is too large")
            .because(format!("the limit is {limit} bytes")),
    }
}

/// Holds its share until the client has read it.
struct Answer {
    bytes: Bytes,
    _share: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for Answer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Marks an answer that is sent as it comes about.
#[derive(Clone)]
pub struct Streamed;
