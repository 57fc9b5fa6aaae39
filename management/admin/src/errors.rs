//! Errors with true HTTP codes.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use isthmus_advice::rejection::Rejection;
use isthmus_api::{ApiError, ErrorCode};

/// An error and its HTTP code.
#[derive(Debug)]
pub struct HttpError {
    /// The code.
    pub status: StatusCode,
    /// The words.
    pub error: ApiError,
}

impl HttpError {
    /// 400: the request is wrong at `field`.
    pub fn field(field: &str, problem: impl Into<String>) -> HttpError {
        Rejection::field(field, problem).into()
    }

    /// 409: a rule of the cluster, or its state, is against it.
    pub fn conflict(error: ApiError) -> HttpError {
        Rejection::conflict(error).into()
    }

    /// 503: this node can't do it now.
    pub fn unavailable(error: ApiError) -> HttpError {
        let status = StatusCode::SERVICE_UNAVAILABLE;
        HttpError { status, error }
    }

    /// 404.
    pub fn not_found(error: impl Into<String>) -> HttpError {
        Rejection::not_found(error).into()
    }
}

impl IntoResponse for HttpError {
    fn into_response(mut self) -> Response {
        let usual = ErrorCode::of_status(self.status.as_u16());
        self.error.code.get_or_insert(usual);
        let challenge = [(header::WWW_AUTHENTICATE, "Bearer realm=\"isthmus\"")];
        let challenge = (self.status == StatusCode::UNAUTHORIZED).then_some(challenge);
        // For the layer that words it anew for Kubernetes clients.
        let words = Extension(self.error.clone());
        (self.status, challenge, words, Json(self.error)).into_response()
    }
}

impl<T: Into<Rejection>> From<T> for HttpError {
    fn from(rejection: T) -> HttpError {
        let Rejection { kind, error } = rejection.into();
        let status = StatusCode::from_u16(kind.status()).expect("it is an HTTP status");
        HttpError { status, error }
    }
}
