//! Keeps out what a foreign web page can make a browser send. The browser runs as a local user, and may hold a client certificate.
//!
//! A page that the node itself serves passes all of these checks.

use super::caller::Refused;
use crate::errors::HttpError;
use crate::input;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode, header};
use isthmus_api::{ApiError, REQUEST_ID_HEADER};
use std::net::IpAddr;

/// Marks a request from the page of another node of this cluster.
#[derive(Clone)]
pub struct FromSibling;

/// Refuses a page's own name that resolves to loopback. With TLS, the node's certificate does that.
pub fn check_host(headers: &HeaderMap) -> Result<(), HttpError> {
    if is_loopback(host(headers)) {
        return Ok(());
    }
    Err(HttpError {
        status: StatusCode::FORBIDDEN,
        error: ApiError::new("this API answers on loopback addresses only")
            .because("the request's host header names something else")
            .next("use http://127.0.0.1:PORT"),
    })
}

/// Refuses what the browser says is from another origin, such as another port of this machine.
pub(super) fn check_origin(headers: &HeaderMap, scheme: &str) -> Result<(), Refused> {
    let own = format!("{scheme}://{}", host(headers));
    let (origin, site) = (headers.get(header::ORIGIN), headers.get("sec-fetch-site"));
    if origin.is_none_or(|it| it.as_bytes().eq_ignore_ascii_case(own.as_bytes()))
        && site.is_none_or(|it| it == "same-origin" || it == "none")
    {
        return Ok(());
    }
    Err(Refused {
        status: StatusCode::FORBIDDEN,
        holder: None,
        why: "the request comes from a web page of another origin".to_owned(),
        next: "use domain-ctl, or type the address into the browser",
    })
}

/// Old browsers post forms without naming their origin. So even a POST without a body needs a header that no form can set.
pub fn check_not_a_form(head: &Parts) -> Result<(), HttpError> {
    if head.method != Method::POST || head.headers.contains_key(REQUEST_ID_HEADER) {
        return Ok(());
    }
    input::said_to_be_json(&head.headers)
}

/// What the client calls this node.
pub fn host(headers: &HeaderMap) -> &str {
    let host = headers.get(header::HOST);
    host.and_then(|it| it.to_str().ok()).unwrap_or_default()
}

fn is_loopback(host: &str) -> bool {
    let without_port = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    let name = without_port.trim_start_matches('[').trim_end_matches(']');
    name.eq_ignore_ascii_case("localhost")
        || name
            .parse::<IpAddr>()
            .is_ok_and(|address| address.is_loopback())
}
