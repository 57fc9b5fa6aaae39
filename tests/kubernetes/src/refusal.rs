//! The API server's "no".

use crate::json::text;
use serde_json::{Value, json};
use std::fmt;

/// A `Status` that reports a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The HTTP status; 0 if there was no answer.
    pub code: u16,
    /// `NotFound`, `Conflict`, `Invalid` and so on.
    pub reason: String,
    /// For people.
    pub message: String,
}

impl Refusal {
    pub(crate) fn new(code: u16, message: impl fmt::Display) -> Refusal {
        let reason = match code {
            0 => "NoAnswer",
            400 => "BadRequest",
            401 => "Unauthorized",
            403 => "Forbidden",
            404 => "NotFound",
            405 => "MethodNotAllowed",
            409 => "Conflict",
            410 => "Expired",
            415 => "UnsupportedMediaType",
            422 => "Invalid",
            429 => "TooManyRequests",
            503 => "ServiceUnavailable",
            504 => "Timeout",
            _ => "InternalError",
        };
        Refusal {
            code,
            reason: reason.to_owned(),
            message: message.to_string(),
        }
    }

    pub(crate) fn of_status(code: u16, status: &Value) -> Refusal {
        Refusal {
            code,
            reason: text(&status["reason"]).to_owned(),
            message: text(&status["message"]).to_owned(),
        }
    }

    pub(crate) fn status(&self) -> Value {
        json!({
            "apiVersion": "v1",
            "kind": "Status",
            "metadata": {},
            "status": "Failure",
            "code": self.code,
            "reason": self.reason,
            "message": self.message,
        })
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} ({}): {}", self.reason, self.code, self.message)
    }
}

impl std::error::Error for Refusal {}
