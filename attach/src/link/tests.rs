//! Sending without waiting, to a server that reads late.

use super::*;
use rustix::net::sockopt;
use rustls::pki_types::PrivateKeyDer;
use rustls::{ClientConfig, RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use std::net::TcpListener;
use std::thread;
use std::time::Duration;

/// Two ends of a connection that holds far less than a MiB.
fn sockets() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    sockopt::set_socket_recv_buffer_size(&listener, 64 << 10).unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    sockopt::set_socket_send_buffer_size(&client, 64 << 10).unwrap();
    let (server, _) = listener.accept().unwrap();
    let limit = Some(Duration::from_secs(10));
    client.set_write_timeout(limit).unwrap();
    server.set_read_timeout(limit).unwrap();
    (client, server)
}

fn check_backlog_goes_first(mut link: Link, mut server: impl Read + Send + 'static) {
    let bytes = Vec::from_iter((0..1 << 20).map(|it| (it % 251) as u8));
    let (header, payload, later) = (&bytes[..28], &bytes[28..900_000], &bytes[900_000..]);
    let mut parts = [header, &[], payload].map(IoSlice::new);
    link.send_at_once(&mut parts).unwrap();
    assert!(link.has_backlog());
    let mut received = vec![0; bytes.len()];
    let reader = thread::spawn(move || server.read_exact(&mut received).map(|()| received));
    link.write_all(later).unwrap();
    assert!(!link.has_backlog());
    assert!(reader.join().unwrap().unwrap() == bytes);
}

#[test]
fn bytes_that_found_no_room_go_before_later_ones() {
    let (client, server) = sockets();
    check_backlog_goes_first(client.into(), server);
}

#[test]
fn tls_records_that_found_no_room_go_before_later_ones() {
    let identity = rcgen::generate_simple_self_signed(["node".to_owned()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(identity.signing_key.serialize_der().into());
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut roots = RootCertStore::empty();
    roots.add(identity.cert.der().clone()).unwrap();
    let client_config = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let server_config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![identity.cert.der().clone()], key)
        .unwrap();
    let (client, mut socket) = sockets();
    let server = thread::spawn(move || {
        let mut tls = ServerConnection::new(Arc::new(server_config)).unwrap();
        tls.complete_io(&mut socket).unwrap();
        StreamOwned::new(tls, socket)
    });
    let tls = ClientConnection::new(Arc::new(client_config), "node".try_into().unwrap());
    let link = Link::secured(client, tls.unwrap()).unwrap();
    check_backlog_goes_first(link, server.join().unwrap());
}
