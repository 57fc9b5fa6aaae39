//! TLS towards NBD clients and callers of the admin API.

use super::*;
use crate::visitors::VisitorTls;
use rustls::{CipherSuite, ClientConfig, ClientConnection, ServerConnection};

/// The suite that a client gets when it offers these, in this order.
fn negotiated(offered: &[CipherSuite]) -> Option<CipherSuite> {
    let folder = TempDir::new().unwrap();
    let authority = Authority::create(folder.path(), 1).unwrap();
    let files = authority.issue(folder.path(), "a1", ONE).unwrap();
    let mut server = ServerConnection::new(VisitorTls::load(&files).unwrap().current()).unwrap();
    let mut provider = rustls::crypto::ring::default_provider();
    let known = provider.cipher_suites;
    let find = |id: &CipherSuite| *known.iter().find(|it| it.suite() == *id).unwrap();
    provider.cipher_suites = offered.iter().map(find).collect();
    let version = provider.cipher_suites[0].version();
    let config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[version])
        .unwrap()
        .with_root_certificates(rustls::RootCertStore::empty())
        .with_no_client_auth();
    let mut client = ClientConnection::new(Arc::new(config), Ipv4Addr::LOCALHOST.into()).unwrap();
    let mut hello = Vec::new();
    client.write_tls(&mut hello).unwrap();
    server.read_tls(&mut &hello[..]).unwrap();
    server.process_new_packets().unwrap();
    server.negotiated_cipher_suite().map(|it| it.suite())
}

#[test]
fn tls_1_2_gets_chacha20_whatever_the_client_prefers() {
    let aes = CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384;
    let chacha = CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256;
    assert_eq!(negotiated(&[aes, chacha]), Some(chacha));
    assert_eq!(negotiated(&[aes]), Some(aes));
}

#[test]
fn tls_1_3_keeps_aes() {
    let aes = CipherSuite::TLS13_AES_256_GCM_SHA384;
    let chacha = CipherSuite::TLS13_CHACHA20_POLY1305_SHA256;
    assert_eq!(negotiated(&[aes, chacha]), Some(aes));
}
