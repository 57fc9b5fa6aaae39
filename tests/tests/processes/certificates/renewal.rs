//! Certificates change while the nodes run, and some no longer count.

use super::machines::{certificate, file, is_verified, metric, read, start};
use crate::processes::causes::until_said;
use crate::processes::configuration::config;
use crate::processes::rounds::SOON;
use isthmus_api::{Credential, NodeProblemKind, Status};
use serde_json::json;
use std::fs;
use tests::cluster::{Cluster, Options};
use tests::patience::wait_until;
use tests::{Node, http};

#[test]
fn certificates_are_renewed_and_replaced_without_a_new_session() {
    let short = "lifetime_seconds = 6\nnames = [\"a1.example.com\"]";
    let cluster = start(
        &Options::with_volume(1 << 20),
        &[(Node::A1, short), (Node::W1, short)],
    );
    let sessions = || {
        Node::ALL.map(|node| {
            metric(&cluster, node, "isthmus_link_sessions_total")
                .iter()
                .sum::<f64>()
        })
    };
    wait_until("all have met", SOON, || {
        sessions().iter().all(|it| *it >= 2.0).then_some(())
    });
    let before = sessions();
    for node in Node::ALL {
        wait_until("it is known by its address", SOON, || {
            is_verified(&cluster, node, "tls/ca.pem").then_some(())
        });
    }
    let first = [Node::A1, Node::W1].map(|node| (node, certificate(&cluster, node).unwrap()));
    let named = first
        .each_ref()
        .map(|(_, it)| it.hosts.contains(&"a1.example.com".to_owned()));
    assert_eq!(named, [true, false], "a witness can't choose its names");

    let good = read(&cluster, Node::B1, "b1.pem");
    let shown = certificate(&cluster, Node::B1).unwrap().id;
    fs::copy(
        file(&cluster, Node::A1, "a1.pem"),
        file(&cluster, Node::B1, "b1.pem"),
    )
    .unwrap();
    until_said(
        &cluster,
        Node::A1,
        "status",
        "b1.pem: is not the certificate of n2",
    );
    assert_eq!(certificate(&cluster, Node::B1).unwrap().id, shown);
    assert!(is_verified(&cluster, Node::B1, "tls/ca.pem"));
    fs::write(file(&cluster, Node::B1, "b1.pem"), good).unwrap();
    config(&cluster, "renew b1.toml", 0, "No restart");
    wait_until("b1 takes it up", SOON, || {
        certificate(&cluster, Node::B1).filter(|it| it.id != shown && it.reason.is_empty())
    });

    for (node, old) in first {
        assert_eq!(
            old.expires_ms.unwrap() - old.renews_ms.unwrap(),
            2000,
            "{old:?}"
        );
        assert_eq!(old.signers, ["a1", "b1"]);
        wait_until("it is renewed", SOON, || {
            certificate(&cluster, node).filter(|it| it.expires_ms > old.expires_ms)
        });
    }
    assert_eq!(sessions(), before);

    let client = json!({"name": "vm-host", "kind": "certificate", "sha256": "7".repeat(64), "volumes": ["demo"], "lifetime_seconds": 29 * 86_400});
    http::post::<Credential>(
        cluster.addresses(Node::A1).api(),
        "/v1/credentials",
        &client,
    )
    .unwrap();
    until_said(&cluster, Node::W1, "get events", "of vm-host expires at");
    let problems = cluster.status().unwrap().node_problems;
    assert_eq!(
        problems
            .iter()
            .filter(|it| it.reason.contains("vm-host"))
            .count(),
        1
    );
    let series = "isthmus_certificate_expiring{node=\"b1\",kind=\"client\"";
    wait_until("the alert can fire", SOON, || {
        (metric(&cluster, Node::B1, series) == [1.0]).then_some(())
    });
    let refusal = cluster.refused(&["rotate", "authority"]);
    assert!(
        refusal.contains("could not reconnect: vm-host"),
        "{refusal}"
    );
}

#[test]
fn a_removed_node_loses_its_sessions_and_is_told_why() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20).with_workers(&[Node::A1]));
    cluster.until_done(&["remove", "node", "worker-1"], SOON);
    until_said(&cluster, Node::A1, "get events", "node worker-1 from");
    let api = cluster.worker(0).addresses.api();
    wait_until("it has no session left", SOON, || {
        let own: isthmus_api::NodeRuntime = http::get(api, "/v1/node").ok()?;
        own.sessions?.is_empty().then_some(())
    });
    wait_until("it says why", SOON, || {
        let status: Status = http::get(api, "/v1/status").ok()?;
        status
            .node_problems
            .into_iter()
            .find(|it| it.kind == NodeProblemKind::Removed)
    });
}
