//! One request to one node, on a connection of its own.

use super::outcome::{Cause, ClientError, Outcome, Refusal};
use super::security::Security;
use crate::caller::CALLER_HEADER;
use crate::error::{ApiError, ErrorCode};
use crate::fallback;
use crate::work_owner::OWNER_HEADER;
use std::io::Read;
use std::time::Duration;
use ureq::http::{Method, Request, StatusCode};

/// The header in which a client names a change, so that a repeat of it (also at another node) is applied once:
/// 16 hex digits of the client's random number, `-`, and a decimal count.
pub const REQUEST_ID_HEADER: &str = "isthmus-request-id";
/// Marks a repeated request whose earlier attempt may still take effect.
pub const RETRY_HEADER: &str = "isthmus-retry";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// With the handshake, and from further away.
const HTTPS_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const ANSWER_BYTES_MAX: u64 = 256 << 20;

/// Whether requests to this address go through TLS.
#[must_use]
pub fn is_https(address: &str) -> bool {
    address.trim_start().starts_with("https://")
}

/// A request that is the same for each node.
#[derive(Clone)]
pub(super) struct Question {
    pub program: &'static str,
    pub path: String,
    pub timeout: Duration,
    /// None: the environment's.
    pub security: Option<Security>,
    /// None for a read.
    pub change: Option<Change>,
}

#[derive(Clone)]
pub(super) struct Change {
    pub method: Method,
    pub id: String,
    pub is_retry: bool,
    pub caller: String,
    pub owner: Option<String>,
    pub body: Option<String>,
}

/// Which body is a stream. A request with a stream has no deadline.
pub(super) enum Streaming<'a> {
    No,
    Request(&'a mut dyn Read),
    Response,
}

impl Question {
    pub fn within(&self, timeout: Duration) -> Question {
        Question {
            timeout,
            ..self.clone()
        }
    }

    pub fn json(&self, address: &str) -> Outcome {
        serde_json::from_str(&self.text(address)?).map_err(|error| {
            ClientError::no_answer(address, format!("its answer is not JSON ({error})"))
        })
    }

    pub fn text(&self, address: &str) -> Result<String, ClientError> {
        read_text(address, self.open(address, Streaming::No)?)
    }

    /// The body of a successful response.
    pub fn open(&self, address: &str, streaming: Streaming<'_>) -> Result<ureq::Body, ClientError> {
        // A plain address gets none, and so never sees a token.
        let security = is_https(address)
            .then(|| {
                self.security
                    .clone()
                    .map_or_else(Security::from_environment, Ok)
            })
            .transpose()
            .map_err(|why| ClientError::no_answer(address, why))?;
        let (status, body) =
            self.send(address, security, streaming)
                .map_err(|error| match error {
                    ureq::Error::Http(malformed) => ClientError::no_answer(address, malformed),
                    error => ClientError::no_answer(address, error),
                })?;
        if status.is_success() {
            return Ok(body);
        }
        let text = read_text(address, body)?;
        let Ok(error) = serde_json::from_str::<ApiError>(&text) else {
            return Err(ClientError::missed(address, Cause::Foreign(status)));
        };
        let code = fallback::code(status.as_u16(), &error);
        let error = error.with_code(code);
        let refusal = Refusal { status, error };
        Err(if code == ErrorCode::UnknownPath {
            ClientError::missed(address, Cause::UnknownPath(refusal))
        } else if status.is_client_error() {
            ClientError::Refused(refusal)
        } else {
            ClientError::missed(address, Cause::Unable(refusal))
        })
    }

    fn send(
        &self,
        address: &str,
        security: Option<Security>,
        streaming: Streaming<'_>,
    ) -> Result<(StatusCode, ureq::Body), ureq::Error> {
        let is_stream = !matches!(streaming, Streaming::No);
        let buffer_bytes = if is_stream { 256 << 10 } else { 16 << 10 };
        let mut config = ureq::Agent::config_builder()
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .timeout_global((!is_stream).then_some(self.timeout))
            .http_status_as_error(false)
            .proxy(None)
            .max_redirects(0)
            // Zeroed for each request; the default is eight times as much.
            .input_buffer_size(buffer_bytes)
            .output_buffer_size(buffer_bytes)
            .max_response_header_size(8 << 10)
            .user_agent(format!("{}/{}", self.program, env!("CARGO_PKG_VERSION")));
        let mut request = Request::builder().uri(format!("{address}{}", self.path));
        if let Some(Security { tls, token }) = security {
            config = config
                .tls_config(tls)
                .timeout_connect(Some(HTTPS_CONNECT_TIMEOUT));
            if let Some(token) = token {
                request = request.header("authorization", format!("Bearer {token}"));
            }
        }
        let agent: ureq::Agent = config.build().into();
        if let Some(change) = &self.change {
            request = request
                .method(change.method.clone())
                .header(REQUEST_ID_HEADER, &change.id)
                .header(CALLER_HEADER, &change.caller);
            if let Some(owner) = &change.owner {
                request = request.header(OWNER_HEADER, owner);
            }
            if change.is_retry {
                request = request.header(RETRY_HEADER, "true");
            }
        }
        let body = self.change.as_ref().and_then(|it| it.body.as_deref());
        let response = match (streaming, body) {
            (Streaming::Request(stream), _) => {
                let request = request.header("content-type", crate::STREAM_CONTENT_TYPE);
                agent.run(request.body(ureq::SendBody::from_reader(stream))?)?
            }
            (_, Some(body)) => agent.run(
                request
                    .header("content-type", "application/json")
                    .body(body)?,
            )?,
            (_, None) => agent.run(request.body(())?)?,
        };
        Ok((response.status(), response.into_body()))
    }
}

fn read_text(address: &str, mut body: ureq::Body) -> Result<String, ClientError> {
    let text = body.with_config().limit(ANSWER_BYTES_MAX).read_to_string();
    text.map_err(|error| ClientError::no_answer(address, error))
}
