//! What clients send: request ids and JSON bodies, checked before anything is done.

use crate::errors::HttpError;
use axum::http::{HeaderMap, StatusCode, header};
use isthmus_api::caller::cleaned;
use isthmus_api::{ApiError, CALLER_HEADER, KvdbSnapshot, REQUEST_ID_HEADER};
use isthmus_catalog::{Catalog, RequestId};
use serde::de::DeserializeOwned;

/// Bytes of a body at most, but of one that holds a saved kvdb: the largest request is a volume with a name of 63 bytes.
pub const BODY_BYTES_MAX: usize = 64 << 10;

/// Bytes of a body that holds a saved kvdb, at most.
pub const SNAPSHOT_BYTES_MAX: usize = KvdbSnapshot::CATALOG_BYTES_MAX * 2 + BODY_BYTES_MAX;

/// In this header the guard tells the handlers who was authenticated. It removes whatever a client sends under that name.
pub const AUTHENTICATED_HEADER: &str = "isthmus-authenticated";

/// The id that the client gave its request, if any.
///
/// # Errors
/// 400 when the header is there and is no request id.
pub fn request_id(headers: &HeaderMap) -> Result<Option<RequestId>, HttpError> {
    let Some(value) = headers.get(REQUEST_ID_HEADER) else {
        return Ok(None);
    };
    let parsed = value.to_str().ok().and_then(|text| {
        let (client, number) = text.split_once('-')?;
        let plain = client.len() == 16
            && number.len() <= 20
            && text
                .bytes()
                .all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        let client = plain
            .then(|| u64::from_str_radix(client, 16).ok())
            .flatten()?;
        Some(RequestId {
            client,
            number: number.parse().ok()?,
        })
    });
    parsed.map(Some).ok_or_else(|| {
        HttpError::field(
            &format!("header {REQUEST_ID_HEADER}"),
            "use 16 hex digits, '-' and a decimal number",
        )
    })
}

/// Whether a request says that its body is JSON, which also keeps web pages of other origins out.
///
/// # Errors
/// 415 when it does not.
pub fn said_to_be_json(headers: &HeaderMap) -> Result<(), HttpError> {
    let kind = headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default();
    if kind.split(';').next().map(str::trim) != Some("application/json") {
        let error = ApiError::new("the body is not declared as JSON")
            .next("send the header content-type: application/json");
        return Err(HttpError {
            status: StatusCode::UNSUPPORTED_MEDIA_TYPE,
            error,
        });
    }
    Ok(())
}

/// The body as a value of `T`.
///
/// # Errors
/// 415 when it does not say that it is JSON, 400 when it is not a `T`.
pub fn body<T: DeserializeOwned>(headers: &HeaderMap, bytes: &[u8]) -> Result<T, HttpError> {
    said_to_be_json(headers)?;
    // serde would take a list for the fields in their order, and an empty one for all defaults.
    if !bytes.trim_ascii_start().starts_with(b"{") {
        return Err(HttpError::field("body", "it must be a JSON object: {...}"));
    }
    let mut json = serde_json::Deserializer::from_slice(bytes);
    let value: T = serde_path_to_error::deserialize(&mut json).map_err(|error| {
        let path = error.path().to_string();
        let field = if path == "." { "body".to_owned() } else { path };
        // Both may quote the body.
        HttpError::field(
            &format!("{field:.200}"),
            format!("{:.1000}", error.inner().to_string()),
        )
    })?;
    json.end()
        .map_err(|error| HttpError::field("body", error.to_string()))?;
    Ok(value)
}

/// Who asks, as the caller says it of itself; empty when it does not.
pub fn caller(headers: &HeaderMap) -> String {
    let said = headers.get(CALLER_HEADER);
    said.map_or_else(String::new, |said| cleaned(said.as_bytes()))
}

/// Checks the name of a new volume or snapshot.
///
/// # Errors
/// 400 when it can't be one.
pub fn name(name: &str) -> Result<(), HttpError> {
    let name = name.as_bytes();
    let plain = |byte: &u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let well_formed = name.first().is_some_and(plain)
        && name.len() <= Catalog::NAME_BYTES_MAX
        && name.iter().all(|byte| plain(byte) || b"._-".contains(byte));
    if !well_formed {
        return Err(HttpError::field(
            "name",
            "use 1 to 63 characters from a-z 0-9 . _ -, beginning with a letter or digit",
        ));
    }
    Ok(())
}

/// Text for the audit trail.
///
/// # Errors
/// 400 when it is too long.
pub fn reason(text: &str) -> Result<String, HttpError> {
    const REASON_BYTES_MAX: usize = Catalog::TEXT_BYTES_MAX;
    if text.len() > REASON_BYTES_MAX {
        return Err(HttpError::field(
            "reason",
            format!(
                "it has {} bytes; the limit is {REASON_BYTES_MAX}",
                text.len()
            ),
        ));
    }
    Ok(text.to_owned())
}

/// Whether a path is one that Kubernetes clients use.
pub fn is_kubernetes_path(path: &str) -> bool {
    let first = path.split('/').nth(1);
    matches!(first, Some("api" | "apis" | "openapi" | "version"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    fn parsed(text: &[u8]) -> Option<RequestId> {
        let mut headers = HeaderMap::new();
        headers.insert(REQUEST_ID_HEADER, HeaderValue::from_bytes(text).ok()?);
        request_id(&headers).ok().flatten()
    }

    #[test]
    fn a_request_id_with_anything_wrong_is_refused_or_another_one() {
        let text = b"00f00000000000ff-18446744073709551615";
        let sound = RequestId {
            client: 0x00f0_0000_0000_00ff,
            number: u64::MAX,
        };
        assert_eq!(parsed(text), Some(sound));
        for bit in 0..text.len() * 8 {
            let mut text = text.to_vec();
            text[bit / 8] ^= 1 << (bit % 8);
            // Only the case of a hex digit may change without changing the number.
            let same_digit = text.eq_ignore_ascii_case(b"00f00000000000ff-18446744073709551615");
            assert_eq!(parsed(&text) == Some(sound), same_digit, "bit {bit}");
        }
        for cut in 0..=17 {
            assert_eq!(parsed(&text[..cut]), None, "cut at {cut}");
        }
        for wrong in [
            "00f00000000000ff-18446744073709551616",
            "00f00000000000ff--1",
            "00f00000000000ff-+1",
            "+0f00000000000ff-1",
            "00f00000000000f-1",
            "-",
            "",
        ] {
            assert_eq!(parsed(wrong.as_bytes()), None, "{wrong}");
        }
    }
}
