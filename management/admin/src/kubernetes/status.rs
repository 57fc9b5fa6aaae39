//! Errors as Kubernetes' `Status` objects, and warnings as the header that `kubectl` prints.

use super::kind::{GROUP, Kind, UPDATES};
use crate::errors::HttpError;
use crate::input;
use axum::Json;
use axum::extract::Request;
use axum::extract::rejection::QueryRejection;
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use isthmus_advice::rejection::Unavailable;
use isthmus_api::ApiError;
use isthmus_catalog::Refusal;
use serde_json::{Value, json};

/// A request that did not succeed.
pub struct Failure {
    /// The HTTP code.
    pub code: StatusCode,
    reason: &'static str,
    message: String,
    details: Box<Value>,
}

impl Failure {
    /// With the reason that Kubernetes gives for this code.
    pub(super) fn new(code: StatusCode, message: String) -> Failure {
        let reason = match code.as_u16() {
            400 => "BadRequest",
            401 => "Unauthorized",
            403 => "Forbidden",
            404 => "NotFound",
            405 => "MethodNotAllowed",
            409 => "Conflict",
            410 => "Expired",
            413 => "RequestEntityTooLarge",
            415 => "UnsupportedMediaType",
            422 => "Invalid",
            429 => "TooManyRequests",
            503 => "ServiceUnavailable",
            _ => "InternalError",
        };
        Failure {
            code,
            reason,
            message,
            details: Box::new(json!({})),
        }
    }

    pub(super) fn bad_request(message: String) -> Failure {
        Failure::new(StatusCode::BAD_REQUEST, message)
    }

    pub(super) fn not_found(kind: &Kind, name: &str) -> Failure {
        Failure::about(StatusCode::NOT_FOUND, kind, name, "not found")
    }

    pub(super) fn already_exists(kind: &Kind, name: &str) -> Failure {
        Failure {
            reason: "AlreadyExists",
            ..Failure::about(StatusCode::CONFLICT, kind, name, "already exists")
        }
    }

    /// A field of an update is wrong. `kubectl` prints the details, not the message.
    pub(super) fn invalid(name: &str, field: &str, problem: &str) -> Failure {
        let (kind, name) = (UPDATES.name, format!("{name:.253}"));
        let message = format!("{kind}.{GROUP} {name:?} is invalid: {field}: {problem}");
        let cause = json!({"reason": "FieldValueInvalid", "field": field, "message": problem});
        let details = json!({"name": name, "group": GROUP, "kind": kind, "causes": [cause]});
        Failure {
            details: Box::new(details),
            ..Failure::new(StatusCode::UNPROCESSABLE_ENTITY, message)
        }
    }

    fn about(code: StatusCode, kind: &Kind, name: &str, what: &str) -> Failure {
        let (plural, name) = (kind.plural, format!("{name:.253}"));
        Failure {
            details: Box::new(json!({"name": name, "group": GROUP, "kind": plural})),
            ..Failure::new(code, format!("{plural}.{GROUP} {name:?} {what}"))
        }
    }

    /// The `Status` object.
    pub(super) fn status(&self) -> Value {
        json!({
            "kind": "Status",
            "apiVersion": "v1",
            "metadata": {},
            "status": "Failure",
            "message": self.message,
            "reason": self.reason,
            "details": self.details,
            "code": self.code.as_u16(),
        })
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        (self.code, Json(self.status())).into_response()
    }
}

impl From<HttpError> for Failure {
    fn from(HttpError { status, error }: HttpError) -> Failure {
        Failure::new(status, error.to_string())
    }
}

impl From<Unavailable> for Failure {
    fn from(unavailable: Unavailable) -> Failure {
        HttpError::from(unavailable).into()
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Failure {
        HttpError::from(refusal).into()
    }
}

impl From<QueryRejection> for Failure {
    fn from(rejection: QueryRejection) -> Failure {
        Failure::bad_request(format!("{:.1000}", rejection.body_text()))
    }
}

/// On Kubernetes' paths, words the errors of the guard and the other layers as a `Status`.
pub async fn translate(request: Request, next: Next) -> Response {
    if !input::is_kubernetes_path(request.uri().path()) {
        return next.run(request).await;
    }
    // Ignored, it would let a change through that the caller only meant to try with fewer rights.
    if !request.method().is_safe() && request.headers().contains_key("impersonate-user") {
        let message = "isthmusd does not impersonate: leave out --as";
        return Failure::bad_request(message.to_owned()).into_response();
    }
    let (mut head, body) = next.run(request).await.into_parts();
    let Some(error) = head.extensions.remove::<ApiError>() else {
        return Response::from_parts(head, body);
    };
    let message = match head.status {
        StatusCode::NOT_FOUND => "the server could not find the requested resource".to_owned(),
        StatusCode::METHOD_NOT_ALLOWED => {
            "the server does not allow this method: isthmusd's objects can only be read, and updates created".to_owned()
        }
        _ => error.to_string(),
    };
    head.headers.remove(header::CONTENT_LENGTH);
    let status = Failure::new(head.status, message).status();
    Response::from_parts(head, status.to_string().into())
}

/// The same answer with a warning, if there is one.
pub(super) fn warned(mut response: Response, warning: Option<&str>) -> Response {
    if let Some(Ok(value)) = warning.map(|text| HeaderValue::try_from(format!("299 - \"{text}\"")))
    {
        response.headers_mut().append(header::WARNING, value);
    }
    response
}
