//! What comes of a request, as values: each program has its own words and codes for them.

use crate::error::ApiError;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fmt;
use std::marker::PhantomData;
use ureq::http::StatusCode;

/// What one node, or all, made of a request.
pub(super) type Outcome = Result<Value, ClientError>;

/// A node's successful response, which should be a `T`.
#[derive(Debug)]
pub struct Answer<T> {
    /// The response as the node sent it.
    pub json: Value,
    parsed: PhantomData<fn() -> T>,
}

impl<T> Answer<T> {
    pub(super) fn new(json: Value) -> Answer<T> {
        let parsed = PhantomData;
        Answer { json, parsed }
    }
}

impl<T: DeserializeOwned> Answer<T> {
    /// Parses the response.
    ///
    /// # Errors
    /// When it is no `T`, as from a node of another version.
    pub fn parse(self) -> serde_json::Result<T> {
        serde_json::from_value(self.json)
    }
}

/// Why there is no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientError {
    /// The request is at fault, or against a rule: no other node would say otherwise.
    Refused(Refusal),
    /// No node could: why not, in the order in which they were asked.
    Nobody(Vec<Miss>),
}

/// An error that a node answered with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Its HTTP status.
    pub status: StatusCode,
    /// Its body.
    pub error: ApiError,
}

/// One node could not; another may.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Miss {
    /// The node's address.
    pub address: String,
    /// Why not.
    pub cause: Cause,
}

/// Why one node could not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Nothing came that could be read: why.
    NoAnswer(String),
    /// An error came that is none of this API's.
    Foreign(StatusCode),
    /// The node does not have the path, as one of an older version.
    UnknownPath(Refusal),
    /// The node can't do it now, as one without a majority.
    Unable(Refusal),
}

/// Whether a majority of kvdb's voters confirmed an answer. Answers that do not say have nothing that could be old.
#[must_use]
pub fn is_confirmed(answer: &Value) -> bool {
    let said = answer.pointer("/observed/confirmed");
    said.and_then(Value::as_bool).unwrap_or(true)
}

/// Whether a node spoke, if only to say no.
pub(super) fn is_from_a_node(outcome: &Outcome) -> bool {
    outcome
        .as_ref()
        .err()
        .is_none_or(|error| error.refusal().is_some())
}

impl ClientError {
    /// The first error that a node answered with, if any did.
    #[must_use]
    pub fn refusal(&self) -> Option<&Refusal> {
        match self {
            ClientError::Refused(refusal) => Some(refusal),
            ClientError::Nobody(misses) => misses.iter().find_map(|miss| match &miss.cause {
                Cause::UnknownPath(refusal) | Cause::Unable(refusal) => Some(refusal),
                Cause::NoAnswer(_) | Cause::Foreign(_) => None,
            }),
        }
    }

    pub(super) fn missed(address: &str, cause: Cause) -> ClientError {
        let address = address.to_owned();
        ClientError::Nobody(vec![Miss { address, cause }])
    }

    pub(super) fn no_answer(address: &str, why: impl fmt::Display) -> ClientError {
        ClientError::missed(address, Cause::NoAnswer(why.to_string()))
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientError::Refused(refusal) => refusal.error.fmt(out),
            ClientError::Nobody(misses) => {
                let each: Vec<String> = misses.iter().map(Miss::to_string).collect();
                out.write_str(&each.join(", "))
            }
        }
    }
}

impl std::error::Error for ClientError {}

impl fmt::Display for Miss {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: ", self.address)?;
        match &self.cause {
            Cause::NoAnswer(why) => out.write_str(why),
            Cause::Foreign(status) => write!(
                out,
                "HTTP status {status}; is this the address of an isthmusd admin API?"
            ),
            Cause::UnknownPath(refusal) | Cause::Unable(refusal) => refusal.error.fmt(out),
        }
    }
}
