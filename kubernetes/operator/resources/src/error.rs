//! Why something could not be done, and whether trying again may help.

use std::error::Error as _;
use std::fmt;

/// Why something could not be done in a Kubernetes cluster.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server said no.
    #[error("{}", .0.message)]
    Api(Box<kube::core::Status>),
    /// The API server did not answer. A change may still have taken effect.
    #[error("the Kubernetes API does not answer: {0}")]
    Unreachable(String),
    /// Something else is in the way for now, such as the storage.
    #[error("{0}")]
    Passing(String),
    /// We said no: what, why, and what to do.
    #[error("{0}")]
    Refused(String),
}

impl Error {
    /// The HTTP status of the API server's refusal.
    #[must_use]
    pub fn code(&self) -> Option<u16> {
        match self {
            Error::Api(status) => Some(status.code),
            Error::Unreachable(_) | Error::Passing(_) | Error::Refused(_) => None,
        }
    }

    /// Whether the same request may work later, without anybody's help.
    #[must_use]
    pub fn is_passing(&self) -> bool {
        matches!(self, Error::Unreachable(_) | Error::Passing(_))
            || matches!(self.code(), Some(409 | 429 | 500..))
    }

    /// The same with the object that it is about.
    #[must_use]
    pub fn about(self, object: impl fmt::Display) -> Error {
        match self.is_passing() {
            true => Error::Passing(format!("{object}: {self}")),
            false => Error::Refused(format!("{object}: {self}")),
        }
    }
}

impl From<kube::Error> for Error {
    fn from(error: kube::Error) -> Error {
        let mut cause = error.source();
        while let Some(deeper) = cause.and_then(std::error::Error::source) {
            cause = Some(deeper);
        }
        let cause = cause.map_or_else(|| error.to_string(), ToString::to_string);
        match error {
            kube::Error::Api(status) => Error::Api(status),
            kube::Error::HyperError(_) | kube::Error::Service(_) | kube::Error::ReadEvents(_) => {
                Error::Unreachable(cause)
            }
            other => Error::Refused(other.to_string()),
        }
    }
}
