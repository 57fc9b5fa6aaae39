//! Credentials that must not count, and what strangers can cost a node.

use super::*;
use isthmus_api::credentials::new_token;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

#[test]
fn wrong_expired_revoked_and_copied_credentials_are_refused_and_in_the_trail() {
    let cluster = start("");
    let whoami = url(&cluster, Node::B1, "/v1/whoami");
    let status = |arguments: &[&str]| curl(&cluster, &whoami, arguments).0;
    // Each case has a path of its own, by which it is found in the trail.
    let refused = |case: &str, arguments: &[&str], who: &str, why: &str| {
        let path = format!("/v1/volumes/{case}");
        let said = curl(&cluster, &url(&cluster, Node::B1, &path), arguments);
        assert!(
            matches!(said.0, 401 | 403) && said.1.contains(why),
            "{case}: {said:?}"
        );
        in_the_trail(&cluster, who, &format!("b1 refused GET {path}: "));
    };
    let bearer = "--oauth2-bearer";
    let brief = token(&cluster, "brief --role admin --expires 1s");
    let [lost, kept] = [(); 2].map(|()| token(&cluster, "oncall --role admin"));
    assert_eq!(status(&[bearer, &kept]), 200);
    let (_following, mut lines) = cluster.lines_of(&["get", "events", "--follow"]);
    lines.next().unwrap();

    refused("none", &[], "(unknown)", "has no token");
    assert!(lines.any(|it| it.contains("refused GET /v1/volumes/none")));
    // Bytes that are registered as a certificate, and fit into a header.
    register(&cluster, "public", Some("admin"), &sha256(b"public"));
    for (case, token) in [
        ("wrong", format!("{kept}0")),
        ("of-another-cluster", new_token().unwrap()),
        ("stored-digest", sha256(kept.as_bytes())),
        ("certificate-as-token", "public".to_owned()),
    ] {
        refused(
            case,
            &[bearer, &token],
            "(unknown)",
            "does not know the token",
        );
    }
    wait_until("it expires", SOON, || {
        (status(&[bearer, &brief]) != 200).then_some(())
    });
    refused("expired", &[bearer, &brief], "brief", "expired at");
    let revoke = |words: &[&str]| assert_eq!(cluster.domain_ctl_at(Node::B1, words).code, Some(0));
    revoke(&["revoke", "oncall", "--id", &sha256(lost.as_bytes())[..12]]);
    refused("revoked", &[bearer, &lost], "oncall", "was revoked");
    let bound = token(&cluster, "bound --role admin --from-network 127.0.9.0/24");
    assert_eq!(status(&[bearer, &bound, "--interface", "127.0.9.1"]), 200);
    refused(
        "elsewhere",
        &[bearer, &bound],
        "bound",
        "may not be used from",
    );

    certificate(&cluster, "backup", Some("viewer"));
    certificate(&cluster, "hypervisor", None);
    let backup = ["--cert", "backup.pem", "--key", "backup.key"];
    assert_eq!(status(&backup), 200);
    assert_eq!(
        status(&[&backup[..], &["-H", "origin: https://example.org"]].concat()),
        403
    );
    let hypervisor = ["--cert", "hypervisor.pem", "--key", "hypervisor.key"];
    refused("for-volumes", &hypervisor, "hypervisor", "has no role");
    let node = ["--cert", "tls/a1.pem", "--key", "tls/a1-key.pem"];
    refused(
        "of-a-node",
        &node,
        "(unknown)",
        "does not know the certificate",
    );
    assert!(is_served(&cluster, "backup.pem", "backup.key"));
    assert!(!is_served(&cluster, "backup.pem", "hypervisor.key"));
    in_the_trail(&cluster, "(unknown)", "its certificate's key");
    revoke(&["revoke", "backup"]);
    refused("revoked-certificate", &backup, "backup", "was revoked");

    // The body never comes: a node that waited for it would time out instead.
    let recover = url(&cluster, Node::B1, "/v1/kvdb/recover");
    let long = ["-H", JSON, "-H", "content-length: 30000000", "-d", "{"];
    assert_eq!(curl(&cluster, &recover, &long).0, 401);
    let body = format!("{}{{\"dry_run\": true}}", " ".repeat(1 << 19));
    fs::write(cluster.folder().join("body"), body).unwrap();
    let said = curl(
        &cluster,
        &recover,
        &[bearer, &kept, "-H", JSON, "-d", "@body"],
    );
    assert!(said.1.contains("nothing to recover"), "{said:?}");
    let connect = |_| TcpStream::connect(address(&cluster, Node::B1)).unwrap();
    let mut silent: Vec<_> = (0..200).map(connect).collect();
    http::text(cluster.addresses(Node::B1).api(), "/v1/node").unwrap();
    assert_eq!(status(&[bearer, &kept]), 200);
    silent[0].set_nonblocking(true).unwrap();
    assert_eq!(silent[0].read(&mut [0]).unwrap(), 0, "it lost its place");
    let log = fs::read_to_string(cluster.folder().join("b1.log")).unwrap();
    assert!(!log.contains(&lost) && !log.contains(&kept));
}

/// With a client that, unlike curl, does not check that the key is the certificate's.
fn is_served(cluster: &Cluster, certificate: &str, key: &str) -> bool {
    let read = |file: &str| CertificateDer::from_pem_file(cluster.folder().join(file)).unwrap();
    let key = PrivateKeyDer::from_pem_file(cluster.folder().join(key)).unwrap();
    let key = rustls::crypto::ring::sign::any_supported_type(&key).unwrap();
    let own = SingleCertAndKey::from(CertifiedKey::new(vec![read(certificate)], key));
    let mut roots = rustls::RootCertStore::empty();
    roots.add(read("tls/ca.pem")).unwrap();
    let config = rustls::ClientConfig::builder()
        .with_root_certificates(roots)
        .with_client_cert_resolver(Arc::new(own));
    let address = address(cluster, Node::B1);
    let tls = rustls::ClientConnection::new(Arc::new(config), address.ip().into()).unwrap();
    let mut stream = rustls::StreamOwned::new(tls, TcpStream::connect(address).unwrap());
    stream.sock.set_read_timeout(Some(SOON)).unwrap();
    let mut line = [0; 12];
    let sent = stream.write_all(b"GET /v1/whoami HTTP/1.1\r\nhost: b1\r\n\r\n");
    sent.and_then(|()| stream.read_exact(&mut line)).is_ok() && line == *b"HTTP/1.1 200"
}
