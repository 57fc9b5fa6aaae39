//! The client over real sockets, against stand-ins for nodes.
#![allow(clippy::unwrap_used, reason = "a test that can't go on fails")]

use isthmus_api::client::{CHECK_PATH, Client, ClientError, Method, Options, Route};
use isthmus_api::{RevokeQuery, WorkOwner, endpoints};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

fn client(addresses: &[String]) -> Client {
    let options = Options {
        program: "test",
        caller: "test".to_owned(),
        silence_max: Duration::from_secs(2),
    };
    Client::new(addresses, options).unwrap()
}

/// Like the socket of a stopped process: the kernel takes requests, and nobody reads them.
fn stopped() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    (listener, address)
}

/// Hands the head of each request to `serve`. Its address.
fn node(mut serve: impl FnMut(String, TcpStream) + Send + 'static) -> String {
    let (listener, address) = stopped();
    std::thread::spawn(move || {
        for stream in listener.incoming().map(Result::unwrap) {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            serve(head.join("\n"), stream);
        }
    });
    address
}

fn reply(mut stream: TcpStream, status: u16, body: &Value) {
    let text = body.to_string();
    let length = text.len();
    // Who has asked may have gone.
    let _ = write!(
        stream,
        "HTTP/1.1 {status} X\r\ncontent-length: {length}\r\n\r\n{text}"
    );
}

fn saying(status: u16, body: Value) -> String {
    node(move |_, stream| reply(stream, status, &body))
}

#[test]
fn a_long_answer_is_waited_for_while_its_node_answers_checks() {
    let (mut waiting, mut checks) = (None, 0);
    let busy = node(move |head, stream| {
        if !head.contains(CHECK_PATH) {
            waiting = Some(stream);
            return;
        }
        reply(stream, 200, &json!({}));
        checks += 1;
        // The pauses between so many are longer than the silence that is allowed.
        if checks == 10 {
            reply(waiting.take().unwrap(), 200, &json!("long"));
        }
    });
    assert_eq!(client(&[busy]).read("/v1/volumes"), Ok(json!("long")));
}

#[test]
fn a_hung_node_is_passed_over_and_named_when_nobody_else_is_asked() {
    let (_listener, hung) = stopped();
    let client = client(&[hung.clone(), saying(200, json!(2))]);
    assert_eq!(client.read("/v1/status"), Ok(json!(2)));
    let read = |route| client.call(route, &endpoints::get_status());
    assert_eq!(read(Route::LastOnly).unwrap().json, json!(2));
    let error = read(Route::FirstOnly).unwrap_err();
    assert_eq!(error.to_string(), format!("{hung}: timeout: global"));
}

#[test]
fn a_change_goes_past_an_older_node_but_not_past_a_refusal() {
    let delete = |route, said: &str| {
        let nodes = [saying(404, json!({"error": said})), saying(200, json!(2))];
        client(&nodes).change(route, Method::DELETE, "/v1/x", None)
    };
    let older = "there is no /v1/x in this API";
    assert_eq!(delete(Route::InTurn, older), Ok(json!(2)));
    assert!(matches!(
        delete(Route::LastOnly, older),
        Err(ClientError::Nobody(_))
    ));
    assert!(matches!(
        delete(Route::InTurn, "x not found"),
        Err(ClientError::Refused(_))
    ));
}

#[test]
fn each_change_has_an_id_of_its_own() {
    let client = client(&[node(|head, stream| {
        let id = head
            .lines()
            .find(|line| line.starts_with(isthmus_api::REQUEST_ID_HEADER));
        reply(stream, 200, &json!(id));
    })]);
    let id = || client.change(Route::InTurn, Method::DELETE, "/v1/x", None);
    assert_ne!(id().unwrap(), id().unwrap());
}

#[test]
fn only_a_repeated_attempt_is_marked_as_a_retry() {
    let client = client(&[
        node(|_, stream| reply(stream, 503, &json!({"error": "no majority"}))),
        node(|head, stream| {
            reply(
                stream,
                200,
                &json!(head.contains(isthmus_api::RETRY_HEADER)),
            )
        }),
    ]);
    let is_retry = || client.change(Route::InTurn, Method::DELETE, "/v1/x", None);
    assert_eq!([is_retry().unwrap(), is_retry().unwrap()], [true, false]);
}

#[test]
fn a_name_stays_one_segment_of_a_path() {
    let path = |name| endpoints::get_volume(name).path;
    assert_eq!(path("pvc-1.a_b"), "/v1/volumes/pvc-1.a_b");
    assert_eq!(path("../x?y#z"), "/v1/volumes/..%2Fx%3Fy%23z");
    assert_eq!(path(".."), "/v1/volumes/%2E%2E");
    let request = endpoints::remove_replica("{node}", "a 1", &Default::default());
    assert_eq!(request.path, "/v1/volumes/%7Bnode%7D/replicas/a%201");
}

#[test]
fn a_text_stays_one_value_of_a_query() {
    let (reason, id) = ("a+b &id=é#".to_owned(), None);
    let request = endpoints::revoke_credentials("x", &RevokeQuery { id, reason });
    assert_eq!(
        request.path,
        "/v1/credentials/x?reason=a%2Bb%20%26id%3D%C3%A9%23"
    );
}

#[test]
fn an_owner_travels_in_a_header() {
    let client = client(&[node(|head, stream| {
        let owner = head
            .lines()
            .find_map(|it| it.strip_prefix("isthmus-owner: "));
        reply(stream, 200, &json!(owner));
    })]);
    let owner = WorkOwner::object("Kind", "shop", "db", "u1").with_task("a&b=ü\n");
    let request = endpoints::delete_backup("1", &Default::default()).owned_by(&owner);
    let sent = client.call(Route::InTurn, &request.untyped()).unwrap().json;
    assert_eq!(
        WorkOwner::from_header(sent.as_str().unwrap().as_bytes()),
        Ok(owner)
    );
}
