//! The step from an HTTP request to the handler of its endpoint, and back.

use crate::context::{Api, conclude, operator};
use crate::errors::HttpError;
use crate::input;
use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::request::Parts;
use axum::http::{Extensions, HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use isthmus_api::endpoint::{Endpoint, Output, Parser};
use isthmus_api::{OWNER_HEADER, WorkOwner};
use isthmus_catalog::{Catalog, Cause, RequestId};
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// A handler's result.
pub type Reply<E> = Result<<E as Endpoint>::Output, HttpError>;

/// Answers one endpoint of the table. `self` holds the parsed path parameters, `query` and `body`.
pub trait Handler: Endpoint {
    /// When a change's request ID is checked. New endpoints keep the default.
    const ID: IdCheck = IdCheck::First;
    /// The field that an error names for an invalid query. New endpoints keep the default.
    const QUERY: &str = "query";

    /// Does what the request asks for.
    fn handle(self, api: Arc<Api>, call: Call) -> impl Future<Output = Reply<Self>> + Send;

    /// Parses the request.
    fn read(input: &mut Input<'_>) -> Result<Self, HttpError> {
        Self::parse(input)
    }

    /// Answers with a stream instead, if the request asks for one.
    fn stream(&self, _: &Arc<Api>, _: &Call) -> Option<Response> {
        None
    }

    /// Encodes the response.
    fn encode(response: Self::Response) -> Response {
        Json(response).into_response()
    }
}

/// When a malformed request ID is refused.
#[derive(PartialEq)]
pub enum IdCheck {
    /// Before the query and the body are parsed.
    First,
    /// After that.
    Last,
    /// Never: the endpoint ignores the header.
    Never,
}

/// The parts of a request that every endpoint has.
pub struct Call {
    /// The client's request ID, or a fresh one.
    pub id: RequestId,
    /// The headers.
    pub headers: HeaderMap,
    /// Values that the guard has added, such as the caller.
    pub extensions: Extensions,
}

impl Call {
    /// The caller and their reason, for the audit trail.
    ///
    /// # Errors
    /// 400 when the reason is too long.
    pub fn cause(&self, reason: &str) -> Result<Cause, HttpError> {
        Ok(operator(&self.headers, input::reason(reason)?))
    }

    /// The owner that the caller names for a new job or hold.
    ///
    /// # Errors
    /// 400 when the header is malformed or too long.
    pub fn owner(&self) -> Result<Option<WorkOwner>, HttpError> {
        let owner = self.headers.get(OWNER_HEADER).map(|header| {
            let it = WorkOwner::from_header(header.as_bytes())?;
            match it.kind.len() + it.name.len() + it.uid.len() + it.task.len() {
                ..=Catalog::TEXT_BYTES_MAX => Ok(it),
                _ => Err(format!(
                    "its fields may have at most {} bytes together",
                    Catalog::TEXT_BYTES_MAX
                )),
            }
        });
        owner
            .transpose()
            .map_err(|why| HttpError::field(&format!("header {OWNER_HEADER}"), why))
    }
}

/// A request that is not parsed yet.
pub struct Input<'a> {
    /// Its URI and headers.
    pub head: &'a Parts,
    /// Its body.
    pub bytes: &'a [u8],
    parameters: std::vec::IntoIter<String>,
    query_field: &'static str,
}

impl Parser for Input<'_> {
    type Error = HttpError;

    fn parameter(&mut self) -> String {
        self.parameters.next().unwrap_or_default()
    }

    fn query<T: DeserializeOwned>(&self) -> Result<T, HttpError> {
        match Query::try_from_uri(&self.head.uri) {
            Ok(Query(query)) => Ok(query),
            Err(error) => Err(HttpError::field(self.query_field, error.body_text())),
        }
    }

    fn body<T: DeserializeOwned>(&self) -> Result<T, HttpError> {
        input::body(&self.head.headers, self.bytes)
    }
}

/// The axum handler of the endpoint `E`.
pub async fn serve<E: Handler>(
    State(api): State<Arc<Api>>,
    Path(parameters): Path<Vec<String>>,
    head: Parts,
    bytes: Bytes,
) -> Result<Response, HttpError> {
    let takes_id = !head.method.is_safe() && E::ID != IdCheck::Never;
    if takes_id && E::ID == IdCheck::First {
        input::request_id(&head.headers)?;
    }
    let request = E::read(&mut Input {
        head: &head,
        bytes: &bytes,
        parameters: parameters.into_iter(),
        query_field: E::QUERY,
    })?;
    let id = match takes_id {
        true => api.request_id(&head.headers)?,
        false => api.request_id(&HeaderMap::new())?,
    };
    let is_retry = takes_id && head.headers.contains_key(isthmus_api::RETRY_HEADER);
    let call = Call {
        id,
        headers: head.headers,
        extensions: head.extensions,
    };
    if let Some(stream) = request.stream(&api, &call) {
        return Ok(stream);
    }
    let reply = request.handle(Arc::clone(&api), call).await.map(|output| {
        let (status, response) = output.split();
        let usual = || StatusCode::from_u16(E::OPERATION.successes[0].0).ok();
        let status = status.or_else(usual).unwrap_or_default();
        (status, E::encode(response)).into_response()
    });
    match reply {
        Err(refusal) if is_retry => Err(conclude(&api, id, refusal).await),
        reply => reply,
    }
}
