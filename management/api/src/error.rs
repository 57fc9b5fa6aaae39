//! What a client is told when something did not work.

use serde::{Deserialize, Serialize};
use std::fmt;

/// An error: what did not work, why, and what to do next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ApiError {
    /// The kind of error, for programs. Nodes always send it from version 0.4 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<ErrorCode>,
    /// What did not work, in one sentence without a full stop.
    pub error: String,
    /// The cause; empty if `error` explains it.
    #[serde(default)]
    pub reason: String,
    /// What to do next; empty if no action is needed.
    #[serde(default)]
    pub next: String,
    /// When to retry, if waiting alone will change the answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_after_seconds: Option<u64>,
}

/// The kind of an error. Later versions may add codes: for one that you do not know, decide by the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ErrorCode {
    /// The request is malformed, or a value is not allowed.
    Invalid,
    /// The request has no valid credential.
    Unauthenticated,
    /// The caller may not do this.
    Forbidden,
    /// The request names an object that does not exist.
    NotFound,
    /// This node has no such endpoint; a newer node may.
    UnknownPath,
    /// The path does not take this method.
    WrongMethod,
    /// A rule of the cluster, or its state, is against the request.
    Conflict,
    /// The deactivation would lose acknowledged writes, and needs `accept_data_loss`.
    WouldLoseData,
    /// A peer asked for the changes since a point that was deleted.
    NoBase,
    /// The body is too large.
    TooLarge,
    /// The body is not declared as JSON.
    NotJson,
    /// The node failed.
    Internal,
    /// This node can't do it now; another node or a retry may.
    Unavailable,
    /// Any other error.
    #[serde(other)]
    Other,
}

impl ErrorCode {
    /// The code of an error that has no more specific one.
    #[must_use]
    pub fn of_status(status: u16) -> ErrorCode {
        match status {
            400 => ErrorCode::Invalid,
            401 => ErrorCode::Unauthenticated,
            403 => ErrorCode::Forbidden,
            404 => ErrorCode::NotFound,
            405 => ErrorCode::WrongMethod,
            409 => ErrorCode::Conflict,
            412 => ErrorCode::NoBase,
            413 => ErrorCode::TooLarge,
            415 => ErrorCode::NotJson,
            500 => ErrorCode::Internal,
            503 => ErrorCode::Unavailable,
            _ => ErrorCode::Other,
        }
    }
}

impl ApiError {
    /// An error that needs no more words.
    #[must_use]
    pub fn new(error: impl Into<String>) -> ApiError {
        ApiError {
            code: None,
            error: error.into(),
            reason: String::new(),
            next: String::new(),
            retry_after_seconds: None,
        }
    }

    /// The same with a code that says more than its HTTP status.
    #[must_use]
    pub fn with_code(mut self, code: ErrorCode) -> ApiError {
        self.code = Some(code);
        self
    }

    /// The same with its reason.
    #[must_use]
    pub fn because(mut self, reason: impl Into<String>) -> ApiError {
        self.reason = reason.into();
        self
    }

    /// The same with what to do next.
    #[must_use]
    pub fn next(mut self, next: impl Into<String>) -> ApiError {
        self.next = next.into();
        self
    }

    /// The same, to be asked again after so many seconds.
    #[must_use]
    pub fn after(mut self, seconds: u64) -> ApiError {
        self.retry_after_seconds = Some(seconds);
        self
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.error)?;
        if !self.reason.is_empty() {
            write!(out, ": {}", self.reason)?;
        }
        if !self.next.is_empty() {
            write!(out, "; {}", self.next)?;
        }
        Ok(())
    }
}

impl std::error::Error for ApiError {}
