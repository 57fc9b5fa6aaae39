//! What comes to the API from outside takes bounded room, and stays text.

use crate::processes::rounds::SOON;
use isthmus_api::{EventList, text};
use std::io::{Read, Write};
use std::net::TcpStream;
use tests::Node;
use tests::cluster::{Cluster, Options};

const JSON: &str = "application/json";

fn connect(cluster: &Cluster) -> TcpStream {
    let stream = TcpStream::connect(cluster.addresses(Node::A1).api()).expect("a1 listens");
    stream.set_read_timeout(Some(SOON)).expect("it is a socket");
    stream
}

/// Sends the head of a request, and waits to be asked for the body: 100 is the answer that does.
fn announce(cluster: &Cluster, path: &str, kind: &str, bytes: usize) -> (TcpStream, u16) {
    let mut stream = connect(cluster);
    let head = format!(
        "POST {path} HTTP/1.1\r\nhost: localhost\r\nexpect: 100-continue\r\ncontent-type: {kind}\r\ncontent-length: {bytes}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).expect("it is taken");
    let status = status(&mut stream);
    (stream, status)
}

fn status(stream: &mut TcpStream) -> u16 {
    let mut line = [0; "HTTP/1.1 100 Continue\r\n\r\n".len()];
    stream.read_exact(&mut line).expect("it answers");
    String::from_utf8_lossy(&line[9..12])
        .parse()
        .expect("a status")
}

#[test]
fn long_bodies_are_refused_unread_and_idle_connections_make_room() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let recover = |kind, mib: usize| announce(&cluster, "/v1/kvdb/recover", kind, mib << 20);
    assert_eq!(recover("text/plain", 30).1, 415);
    assert_eq!(recover(JSON, 1000).1, 413);
    let held = [(); 3].map(|()| recover(JSON, 30));
    assert_eq!(held.each_ref().map(|it| it.1), [100, 100, 503]);
    assert_eq!(announce(&cluster, "/v1/volumes", JSON, 100).1, 100);
    drop(held);
    tests::patience::wait_until("the budget is back", SOON, || {
        (recover(JSON, 30).1 == 100).then_some(())
    });

    let _idle: Vec<_> = (0..200).map(|_| connect(&cluster)).collect();
    let said = cluster.domain_ctl_at(Node::A1, &["status"]);
    assert_eq!(said.code, Some(0), "{said:?}");
}

#[test]
fn a_list_is_no_request_and_a_reason_is_only_text() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let (mut stream, _) = announce(&cluster, "/v1/clusterdomains/site-b/deactivate", JSON, 2);
    stream.write_all(b"[]").unwrap();
    assert_eq!(status(&mut stream), 400);

    let reason = "zoë\n99 forged\x1b[2J\u{9b}\u{202e}";
    cluster.done(&[
        "deactivate",
        "clusterdomain",
        "site-b",
        "--wait",
        "--reason",
        reason,
    ]);
    for command in [
        "get events",
        "get events -o json",
        "get events -o yaml",
        "get cdu",
        "report failover",
        "explain clusterdomain site-b",
    ] {
        let said = cluster.done(&command.split(' ').collect::<Vec<_>>());
        let is_plain = |line: &str| !line.contains(text::steers) && !line.starts_with("99 forged");
        assert!(said.lines().all(is_plain), "{command}: {said:?}");
    }
    assert!(
        cluster
            .done(&["get", "events"])
            .contains(r"zoë\n99 forged\u{1b}[2J")
    );
    let events: EventList = cluster.get(&["get", "events"]).unwrap();
    assert!(events.items.iter().any(|event| event.why == reason));
}
