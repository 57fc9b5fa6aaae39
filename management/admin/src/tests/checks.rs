//! Which error a request with several faults gets. Clients of released versions see these statuses and texts.

use super::*;
use isthmus_api::REQUEST_ID_HEADER;

/// The request, whether its ID is malformed, its JSON body (else no content type), and the start of the answer.
#[rustfmt::skip]
const CASES: [(&str, bool, Option<&str>, &str); 16] = [
    ("POST /v1/volumes/none/expand", true, None, "400 header isthmus-request-id"),
    ("POST /v1/volumes/none/expand", false, None, "415 the body is not declared"),
    ("POST /v1/volumes/none/expand", false, Some(r#"{"bytes": "1"}"#), "400 bytes is"),
    ("POST /v1/volumes/none/expand?x=1", false, Some(r#"{"bytes": 1}"#), "404 volume none"),
    ("POST /v1/clusterdomains/none/activate", true, None, "415"),
    ("POST /v1/clusterdomains/none/activate", true, Some("{}"), "400 header"),
    ("POST /v1/nodes/none/evacuate", true, Some("{}"), "404 node none"),
    ("POST /v1/volumes", true, Some(r#"{"bytes": "1"}"#), "400 header"),
    ("POST /v1/volumes", false, Some(r#"{"bytes": "1"}"#), "400 bytes is"),
    ("POST /v1/volumes", true, Some(r#"{"from_snapshot": 1}"#), "400 from_snapshot is"),
    ("DELETE /v1/nodes/none?x=1", true, None, "400 header"),
    ("DELETE /v1/nodes/none?x=1", false, None, "400 reason is"),
    ("DELETE /v1/volumes/none?x=1", false, None, "400 query is"),
    ("DELETE /v1/deletedvolumes/none", false, None, "404 no deleted volume"),
    ("GET /v1/events?x=1", true, None, "400 after is"),
    ("GET /v1/latencies?x=1", true, None, "400 volume is"),
];

#[tokio::test]
async fn a_request_is_checked_in_the_released_order() {
    let memory = Memory::new();
    for (line, has_bad_id, body, expected) in CASES {
        let (method, path) = line.split_once(' ').unwrap();
        let request = Request::builder().method(method).uri(path);
        let mut request = request.header("host", "127.0.0.1");
        if has_bad_id {
            request = request.header(REQUEST_ID_HEADER, "1");
        }
        if body.is_some() {
            request = request.header("content-type", "application/json");
        }
        let request = request.body(Body::from(body.unwrap_or_default())).unwrap();
        let (status, answer) = send(&memory, request).await;
        let said = format!("{} {}", status.as_u16(), answer["error"].as_str().unwrap());
        assert!(said.starts_with(expected), "{line} {body:?}: {said}");
    }
}

#[tokio::test]
async fn the_refusal_of_a_retry_cancels_the_first_attempt() {
    let memory = Memory::new();
    memory.catalog.lock().level = isthmus_catalog::Level::FOURTH;
    let deletion = || {
        let request = Request::delete("/v1/volumes/db").header("host", "127.0.0.1");
        request.header(REQUEST_ID_HEADER, id(7))
    };
    let retry = deletion().header(isthmus_api::RETRY_HEADER, "true");
    let (status, _) = send(&memory, retry.body(Body::empty()).unwrap()).await;
    assert_eq!(status, StatusCode::NOT_FOUND);
    post(
        &memory,
        "/v1/volumes",
        &id(8),
        json!({"name": "db", "bytes": 1 << 20}),
    )
    .await;
    let (status, _) = send(&memory, deletion().body(Body::empty()).unwrap()).await;
    assert!(status.is_client_error(), "{status}");
    assert_eq!(get(&memory, "/v1/volumes/db").await.0, StatusCode::OK);
}
