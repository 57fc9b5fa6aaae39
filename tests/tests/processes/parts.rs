//! When kvdb can't write, every node says so, clients are served, and it comes back by itself.

use crate::processes::causes::until_said;
use crate::processes::limits::{assert_served, client, set_limit};
use crate::processes::rounds::{SOON, until_voters};
use serde_json::{Value, json};
use std::fs;
use tests::cluster::{Cluster, Options};
use tests::lossy::Faults;
use tests::patience::wait_until;
use tests::{Node, http};

/// Asks for one more entry in kvdb's log. It may be refused there.
fn commit(cluster: &Cluster) {
    let (api, path) = (cluster.addresses(Node::A1).api(), "/v1/volumes/demo/expand");
    let _ = http::post::<Value>(api, path, &json!({"bytes": 4096}));
}

fn until_all_is_well(cluster: &Cluster) {
    wait_until("all vote, and have no problem", SOON, || {
        let status = cluster.status()?;
        (status.kvdb.quorum_margin == Some(1) && status.node_problems.is_empty()).then_some(())
    });
    cluster.until_in_sync(SOON);
}

#[test]
fn kvdb_goes_on_while_no_node_can_write_a_snapshot() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    let mut session = client(&cluster);
    let raft = |node: Node, name| cluster.folder().join(node.name()).join("raft").join(name);
    for node in Node::ALL {
        fs::create_dir(raft(node, "snapshot-1.creating")).unwrap();
    }
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| (0..130).for_each(|_| commit(&cluster)));
        }
    });
    for node in Node::ALL {
        let words = format!("Node {}: its kvdb can't write a snapshot", node.name());
        until_said(&cluster, Node::W1, "status", &words);
    }
    cluster.done(&["create", "volume", "more", "--size", "16MiB"]);
    for node in Node::ALL {
        fs::remove_dir(raft(node, "snapshot-1.creating")).unwrap();
    }
    until_all_is_well(&cluster);
    assert!(raft(Node::A1, "snapshot-1").is_file());
    assert_served(&mut session, 4096);
}

#[test]
fn a_node_whose_kvdb_has_stopped_is_no_voter_until_its_disk_works_again() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20).on_lossy_disks(1 << 30));
    until_voters(&cluster, &Node::ALL);
    let mut session = client(&cluster);
    cluster.disk(Node::B1).set_faults(Faults {
        below: "raft/".to_owned(),
        writes_fail: true,
        ..Faults::none()
    });
    commit(&cluster);
    for node in Node::ALL {
        let said = until_said(&cluster, node, "status", "Node b1: its kvdb has stopped");
        assert!(said.contains("tolerates loss of: nothing"), "{said}");
        until_said(&cluster, node, "kvdb status", "(answering: a1, w1)");
        until_said(&cluster, node, "kvdb status", "b1: its kvdb has stopped");
    }
    for (node, line) in [
        (Node::A1, "isthmus_kvdb_stopped{node=\"a1\"} 0"),
        (Node::B1, "isthmus_kvdb_stopped{node=\"b1\"} 1"),
    ] {
        wait_until(line, SOON, || {
            let page = http::text(cluster.addresses(node).api(), "/metrics").ok()?;
            page.contains(line).then_some(())
        });
    }
    assert_served(&mut session, 4096);
    cluster.disk(Node::B1).set_faults(Faults::none());
    until_all_is_well(&cluster);
    assert_served(&mut session, 4096);
}

#[test]
fn both_sites_serve_without_their_kvdb_and_get_it_back() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    until_voters(&cluster, &Node::ALL);
    let mut session = client(&cluster);
    assert_served(&mut session, 4096);
    // kvdb's log is then longer than the limit, and the volumes' journal is not.
    (0..300).for_each(|_| commit(&cluster));
    for node in Node::DATA {
        set_limit(&cluster, node, "fsize", "524288");
    }
    commit(&cluster);
    until_said(&cluster, Node::W1, "status", "(answering: w1)");
    assert_served(&mut session, 4096);
    for node in Node::DATA {
        set_limit(&cluster, node, "fsize", "unlimited");
    }
    until_all_is_well(&cluster);
    assert_served(&mut client(&cluster), 4096);
}

#[test]
fn a_volumes_journal_that_met_the_file_size_limit_comes_back() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    let mut session = client(&cluster);
    assert_served(&mut session, 1 << 20);
    set_limit(&cluster, Node::B1, "fsize", "2097152");
    assert_served(&mut session, 1 << 20);
    until_said(
        &cluster,
        Node::A1,
        "status",
        "b1 can't use its replica: its file size limit",
    );
    set_limit(&cluster, Node::B1, "fsize", "unlimited");
    until_all_is_well(&cluster);
}
