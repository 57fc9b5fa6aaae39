//! Why a planner refuses a request.

use isthmus_api::{ApiError, ErrorCode};
use isthmus_catalog::Refusal;

/// kvdb can't be asked now: no majority of its voters answers in time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unavailable(pub String);

/// A refusal, and its message. Nothing has changed.
#[derive(Debug)]
pub struct Rejection {
    /// What the caller decides by.
    pub kind: RejectionKind,
    /// The message.
    pub error: ApiError,
}

/// The kinds of refusal. The API answers each with its own HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectionKind {
    /// The request is malformed.
    Invalid,
    /// It names something that does not exist.
    NotFound,
    /// A rule of the cluster, or its state, is against it.
    Conflict,
    /// This node can't decide now; another node or a retry may.
    Unavailable,
    /// A peer asks for the changes since a point that was deleted.
    NoBase,
}

impl RejectionKind {
    /// Its HTTP status.
    pub fn status(self) -> u16 {
        match self {
            RejectionKind::Invalid => 400,
            RejectionKind::NotFound => 404,
            RejectionKind::Conflict => 409,
            RejectionKind::NoBase => 412,
            RejectionKind::Unavailable => 503,
        }
    }
}

impl Rejection {
    /// The request is wrong at `field`.
    pub fn field(field: &str, problem: impl Into<String>) -> Rejection {
        let error = ApiError::new(format!("{field} is not valid")).because(problem);
        let kind = RejectionKind::Invalid;
        Rejection { kind, error }
    }

    /// See [`RejectionKind::NotFound`].
    pub fn not_found(error: impl Into<String>) -> Rejection {
        let (kind, error) = (RejectionKind::NotFound, ApiError::new(error));
        Rejection { kind, error }
    }

    /// See [`RejectionKind::Conflict`].
    pub fn conflict(error: ApiError) -> Rejection {
        let kind = RejectionKind::Conflict;
        Rejection { kind, error }
    }

    /// See [`RejectionKind::Unavailable`].
    pub fn unavailable(error: ApiError) -> Rejection {
        let kind = RejectionKind::Unavailable;
        Rejection { kind, error }
    }
}

impl From<Unavailable> for Rejection {
    fn from(unavailable: Unavailable) -> Rejection {
        Rejection::unavailable(ApiError::new("the cluster can't commit changes now").because(unavailable.0).next(
            "no majority of kvdb's voters answers in time: see domain-ctl status, start the nodes that do not answer, then try again",
        ))
    }
}

impl From<Refusal> for Rejection {
    fn from(refusal: Refusal) -> Rejection {
        let kind = match refusal {
            Refusal::UnknownNode(_)
            | Refusal::UnknownDomain(_)
            | Refusal::UnknownVolume(_)
            | Refusal::UnknownJob(_)
            | Refusal::UnknownRepository(_)
            | Refusal::UnknownPeer(_)
            | Refusal::UnknownProtection(_)
            | Refusal::UnknownSnapshot(_) => RejectionKind::NotFound,
            Refusal::Invalid(_) => RejectionKind::Invalid,
            Refusal::NotFormed => RejectionKind::Unavailable,
            _ => RejectionKind::Conflict,
        };
        let code = match refusal {
            Refusal::WouldLose { .. } => ErrorCode::WouldLoseData,
            _ => ErrorCode::of_status(kind.status()),
        };
        let error = ApiError::new(refusal.to_string()).with_code(code);
        Rejection { kind, error }
    }
}
