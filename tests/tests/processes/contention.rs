//! Volumes share a journal and a link, and none can take them from the others (I15).

use crate::processes::rounds::{DEMO, SOON};
use std::fs;
use std::thread;
use tests::cluster::{Cluster, Options, config::Timing};
use tests::flood::{self, Flood};
use tests::link::Condition;
use tests::patience::wait_until;
use tests::released::deadlock;
use tests::{Node, tool, verify};

#[test]
fn deep_queues_at_both_sites_are_all_answered() {
    let cluster = Cluster::start(&deadlock::options());
    for flood in deadlock::flood(&cluster) {
        flood.finish();
    }
}

#[test]
fn the_sockets_for_writes_hold_a_volumes_credit_with_the_default_limits_of_older_kernels() {
    let options = Options::with_volume(1 << 20).in_namespaces();
    let mut cluster = Cluster::lay_out(&options);
    let run_at = |cluster: &Cluster, node, script: &str| {
        let namespace = cluster.namespace(node).unwrap();
        tool::run("ip", &["netns", "exec", namespace, "sh", "-ec", script])
    };
    for node in Node::ALL {
        let limits = "cd /proc/sys/net/ipv4; echo 4096 16384 4194304 >tcp_wmem; echo 4096 131072 6291456 >tcp_rmem";
        run_at(&cluster, node, limits);
        cluster.start_node(node);
    }
    cluster.until_ready(&options);
    // a1 dials, and b1 accepts.
    for (node, peer) in [(Node::A1, Node::B1), (Node::B1, Node::A1)] {
        let list = format!("ss -HOtnmi dst {}", cluster.addresses(peer).peer().ip());
        let sockets = wait_until("only the connection for writes is large", SOON, || {
            let sockets = run_at(&cluster, node, &list);
            let count = |size| sockets.matches(size).count();
            (["rb33554432", "tb33554432", "rb6291456"].map(count) == [1; 3]).then_some(sockets)
        });
        let writes = sockets.lines().find(|it| it.contains("tb33554432"));
        let (_, scales) = writes.unwrap().split_once("wscale:").unwrap();
        for scale in scales.split([',', ' ']).take(2) {
            let window = 65535_u64 << scale.parse::<u32>().unwrap();
            assert!(window >= 15 << 20, "{sockets}");
        }
    }
}

#[test]
fn a_copy_that_saturates_the_link_is_reported_as_slow_and_drops_no_replica() {
    let mut options = Options::with_volume(1 << 20)
        .and_volume("big", flood::VOLUME_BYTES, &[])
        .in_namespaces()
        .with_configuration("[link]\nmax_rtt_ms = 1000\n");
    options.timing = Timing::USUAL;
    let cluster = Cluster::start(&options);
    let mut quiet = verify::open(&cluster.nbd(Node::A1), DEMO, SOON);
    let mut copy = Flood::open(&cluster.nbd(Node::A1), "big", SOON);
    // The copy takes nine seconds.
    cluster.set_link(Node::A1, Node::B1, Condition::narrow(700_000));
    copy.send();
    thread::scope(|scope| {
        let copying = scope.spawn(|| copy.finish());
        let said = wait_until("status reports the wait", SOON, || {
            assert!(!copying.is_finished(), "status stayed OK");
            quiet.write(0, &[1; 4096]).unwrap();
            let said = cluster.domain_ctl(&["status", "--check"]);
            said.out.contains("big is slow").then_some(said)
        });
        assert_eq!(said.code, Some(1));
        assert!(
            said.out.contains("the saturated link from a1 to b1"),
            "{said:?}"
        );
        let explained = cluster.done(&["explain", "volume", "big"]);
        assert!(
            explained.contains("a request at a1 has waited"),
            "{explained}"
        );
        while !copying.is_finished() {
            quiet.write(0, &[2; 4096]).unwrap();
        }
    });
    let log = fs::read_to_string(cluster.folder().join("a1.log")).unwrap();
    assert!(!log.contains("left the in-sync set"), "{log}");
}

#[test]
fn a_replica_returns_while_a_client_overwrites_the_same_blocks_without_a_pause() {
    let mut cluster = Cluster::start(&Options::with_volume(1 << 20));
    let mut session = verify::open(&cluster.nbd(Node::A1), DEMO, SOON);
    let mut overwrite = || session.write(0, &vec![1; 64 << 10]).unwrap();
    cluster.kill(Node::B1);
    overwrite();
    cluster.start_node(Node::B1);
    thread::scope(|scope| {
        let returning = scope.spawn(|| cluster.until_in_sync(SOON));
        while !returning.is_finished() {
            overwrite();
        }
    });
}
