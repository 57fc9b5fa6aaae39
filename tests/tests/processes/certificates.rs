//! Certificates that expire, and clocks that are wrong; their `renewal`, and the `rotation` of their authority.

mod machines;
mod renewal;
mod rotation;

use crate::processes::causes::until_said;
use crate::processes::configuration::config;
use crate::processes::rounds::SOON;
use isthmus_api::Status;
use isthmus_transport::{CertificateFiles, Validity};
use rcgen::{CertificateParams, DnType, Issuer, KeyPair};
use std::fs;
use std::time::{Duration, SystemTime};
use tests::cluster::{Cluster, Options};
use tests::patience::wait_until;
use tests::{Node, http};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Takes the authority's key from the nodes, so that they renew nothing.
fn hide_key(cluster: &Cluster) {
    let tls = cluster.folder().join("tls");
    fs::rename(tls.join("ca-key.pem"), tls.join("hidden-ca-key.pem")).unwrap();
}

/// Gives a node a certificate that begins in 1975, as those of the first release do.
fn issue(cluster: &Cluster, node: Node, end: SystemTime) {
    let read = |name: &str| fs::read_to_string(cluster.folder().join(name)).unwrap();
    let key = |name: &str| KeyPair::from_pem(&read(&format!("tls/{name}-key.pem"))).unwrap();
    let file: toml::Table = read("a1.toml").parse().unwrap();
    let id = file["cluster"]["id"].as_str().unwrap();
    let mut authority = CertificateParams::default();
    authority
        .distinguished_name
        .push(DnType::CommonName, format!("Isthmus cluster {id}"));
    let mut own = CertificateParams::new([format!("n{}.{id}.isthmus", node.index() + 1)]).unwrap();
    (own.not_before, own.not_after) = (rcgen::date_time_ymd(1975, 1, 1), end.into());
    let signed = own.signed_by(&key(node.name()), &Issuer::new(authority, key("hidden-ca")));
    fs::write(
        cluster.folder().join(format!("tls/{}.pem", node.name())),
        signed.unwrap().pem(),
    )
    .unwrap();
}

#[test]
fn a_node_whose_clock_is_wrong_takes_part_and_refuses_what_has_expired() {
    let options = Options::with_volume(16 << 20).with_wall_clocks();
    let mut cluster = Cluster::lay_out(&options);
    hide_key(&cluster);
    // b1 is dialed by the one, and dials the other.
    for node in [Node::A1, Node::W1] {
        issue(&cluster, node, SystemTime::now() + DAY * 100);
    }
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    cluster.set_wall_clock(Node::B1, 40 - now.cast_signed());
    for node in Node::ALL {
        cluster.start_node(node);
    }
    cluster.until_ready(&options);
    let said = until_said(&cluster, Node::B1, "status", "answering: a1, b1, w1");
    assert!(said.contains("1970-01-01"), "{said}");
    let new = CertificateFiles::in_folder(&cluster.folder().join("tls"), "b1");
    assert_eq!(Validity::read(&new).unwrap().begin_seconds, 0);

    // The other two agree on a time.
    let api = cluster.addresses(Node::B1).api();
    wait_until("b1 counts from it", SOON, || {
        let left = machines::metric(&cluster, Node::B1, "isthmus_certificate_seconds_left");
        (left[0] < 20.0 * 365.0 * 86_400.0).then_some(())
    });
    cluster.set_wall_clock(Node::B1, 20 * 365 * 86_400);
    cluster.kill(Node::B1);
    cluster.start_node(Node::B1);
    until_said(&cluster, Node::B1, "status", "answering: a1, b1, w1");

    cluster.set_wall_clock(Node::B1, 40 - now.cast_signed());
    cluster.kill(Node::W1);
    issue(&cluster, Node::W1, SystemTime::now() - DAY);
    cluster.start_node(Node::W1);
    wait_until("b1 refuses what has expired", SOON, || {
        let problems = http::get::<Status>(api, "/v1/status").ok()?.node_problems;
        problems
            .into_iter()
            .find(|it| it.reason.starts_with("it runs at") && it.node == "w1")
    });
}

#[test]
fn a_certificate_is_named_before_and_after_it_expires_and_can_be_renewed() {
    let mut cluster = Cluster::start(&Options::with_volume(16 << 20));
    hide_key(&cluster);
    let restart = |cluster: &mut Cluster| {
        cluster.stop_node(Node::B1);
        cluster.start_node(Node::B1);
    };
    issue(&cluster, Node::B1, SystemTime::now() + DAY);
    config(&cluster, "check b1.toml", 0, "warning: tls.certificate");
    restart(&mut cluster);
    until_said(
        &cluster,
        Node::A1,
        "status",
        "Node b1: its certificate expires at",
    );

    issue(&cluster, Node::B1, SystemTime::now() - DAY);
    config(
        &cluster,
        "check b1.toml",
        1,
        "isthmusd config renew b1.toml",
    );
    restart(&mut cluster);
    for node in Node::ALL {
        until_said(&cluster, node, "status", "expired");
        for command in [
            "status",
            "explain volume demo",
            "explain clusterdomain site-b",
        ] {
            let said = until_said(&cluster, node, command, "config renew b1.toml");
            for advice in ["--force-new-cluster", " start "] {
                assert!(!said.contains(advice), "{said}");
            }
        }
    }

    // With the key it helps itself, although it reaches nobody.
    let tls = cluster.folder().join("tls");
    fs::rename(tls.join("hidden-ca-key.pem"), tls.join("ca-key.pem")).unwrap();
    cluster.until_in_sync(SOON);
    config(&cluster, "check b1.toml", 0, "sound");
    let said = until_said(&cluster, Node::A1, "status", "answering: a1, b1, w1");
    assert!(!said.contains("certificate"), "{said}");
}

#[test]
fn a_renewal_with_the_wrong_key_leaves_the_certificate_alone() {
    let cluster = Cluster::lay_out(&Options::with_volume(16 << 20));
    let tls = cluster.folder().join("tls");
    fs::copy(tls.join("a1-key.pem"), tls.join("ca-key.pem")).unwrap();
    config(&cluster, "renew b1.toml", 1, "is unchanged");
    config(&cluster, "check b1.toml", 0, "sound");
}
