//! The end of a token is announced, and ends what the token has opened.

use super::*;
use crate::processes::causes::until_said;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConnection, StreamOwned};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

#[test]
fn a_token_is_announced_before_it_expires_and_its_streams_end_with_it() {
    let cluster = start("");
    let old = token(&cluster, "oncall --role operator --expires 1h");
    for command in ["status --check", "get events", "get credentials"] {
        until_said(
            &cluster,
            Node::B1,
            command,
            "domain-ctl create token oncall --role operator",
        );
    }
    wait_until("the metric warns", SOON, || {
        let page = http::text(cluster.addresses(Node::W1).api(), "/metrics").ok()?;
        let mut lines = page
            .lines()
            .filter(|it| it.starts_with("isthmus_token_expiring{"));
        lines
            .any(|it| it.contains("oncall") && it.ends_with(" 1"))
            .then_some(())
    });
    let new = token(&cluster, "oncall --role operator");
    assert!(!cluster.done(&["get", "credentials"]).contains("Expiring"));

    let kept = open(&cluster, Node::B1, &new, "/v1/events");
    let [mut events, download] = [(Node::B1, "/v1/events"), (Node::W1, "/v1/openapi.json")]
        .map(|(node, path)| open(&cluster, node, &old, path));
    cluster.done(&["revoke", "oncall", "--id", &sha256(old.as_bytes())[..12]]);
    // A connection that is merely quiet is closed in the ordinary way, not reset.
    for stream in [&events, &download] {
        wait_until("the connection is reset", SOON, || {
            stream.sock.take_error().unwrap()
        });
    }
    assert!(kept.sock.take_error().unwrap().is_none());
    let mut rest = Vec::new();
    drop(events.read_to_end(&mut rest));
    assert!(!String::from_utf8_lossy(&rest).contains("revoked"));
}

/// Makes a request, and reads no more than the response's status.
fn open(
    cluster: &Cluster,
    node: Node,
    token: &str,
    path: &str,
) -> StreamOwned<ClientConnection, TcpStream> {
    let mut roots = rustls::RootCertStore::empty();
    let authority = CertificateDer::from_pem_file(cluster.folder().join("tls/ca.pem"));
    roots.add(authority.unwrap()).unwrap();
    let config = rustls::ClientConfig::builder().with_root_certificates(roots);
    let (config, address) = (config.with_no_client_auth(), address(cluster, node));
    let tls = ClientConnection::new(Arc::new(config), address.ip().into()).unwrap();
    let mut stream = StreamOwned::new(tls, TcpStream::connect(address).unwrap());
    stream.sock.set_read_timeout(Some(SOON)).unwrap();
    let head = format!("host: node\r\naccept: text/event-stream\r\nauthorization: Bearer {token}");
    write!(stream, "GET {path} HTTP/1.1\r\n{head}\r\n\r\n").unwrap();
    let mut line = [0; 12];
    stream.read_exact(&mut line).unwrap();
    assert_eq!(&line, b"HTTP/1.1 200");
    stream
}

#[test]
fn a_token_expires_by_the_clocks_of_most_nodes() {
    let cluster = Cluster::start(&Options {
        https: true,
        ..Options::with_volume(1 << 20).with_wall_clocks()
    });
    let header = format!(
        "authorization: Bearer {}",
        token(&cluster, "oncall --role viewer --expires 1h")
    );
    let url = url(&cluster, Node::B1, "/v1/status");
    for (wrong, status) in [(Node::B1, 200), (Node::W1, 401)] {
        cluster.set_wall_clock(wrong, 2 * 3600);
        wait_until("b1 goes by the majority", SOON, || {
            (curl(&cluster, &url, &["-H", &header]).0 == status).then_some(())
        });
    }
}
