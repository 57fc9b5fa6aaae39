//! A network that drops only some packets: `status`, `explain` and `get links` name which, and nobody is told to start a node that runs.

use crate::processes::causes::until_said;
use crate::processes::rounds::{self, DEMO, SOON, history, load_at};
use std::fs;
use std::time::Duration;
use tests::Node::{self, A1, B1, W1};
use tests::cluster::{Cluster, Options};
use tests::length::short_or_long;
use tests::link::Condition;
use tests::patience::{wait_until, within};

fn cluster() -> Cluster {
    let options = Options::with_volume(16 << 20).in_namespaces();
    Cluster::start(&options.with_configuration("[link]\nmax_rtt_ms = 1000\n"))
}

fn dropping(tcp_bytes_max: Option<usize>, udp_bytes_max: Option<usize>) -> Condition {
    Condition {
        tcp_bytes_max,
        udp_bytes_max,
        ..Condition::GOOD
    }
}

#[test]
fn what_a_link_drops_is_named() {
    if short_or_long(true, false) {
        return;
    }
    let (large, good) = (dropping(Some(1400), Some(1400)), Condition::GOOD);
    let (no_tcp, no_udp) = (dropping(Some(0), None), dropping(None, Some(0)));
    let cases = [
        (
            B1,
            good,
            large,
            "large packets from b1 to a1 are dropped: TCP stalls at the full packet size (MTU), and passes at 1400 bytes",
        ),
        (B1, large, good, "large packets from a1 to b1 are dropped"),
        (
            B1,
            large,
            large,
            "large packets between a1 and b1 are dropped",
        ),
        (
            B1,
            no_tcp,
            no_tcp,
            "TCP connections from a1 to b1 at 10.77.0.2:9540 get no answer",
        ),
        (
            B1,
            no_udp,
            no_udp,
            "UDP packets between a1 and b1 on port 9540 are dropped",
        ),
        (
            B1,
            no_udp,
            good,
            "UDP packets from a1 to b1 on port 9540 are dropped",
        ),
        (
            B1,
            good,
            no_udp,
            "UDP packets from b1 to a1 on port 9540 are dropped",
        ),
        (
            B1,
            Condition::CUT,
            good,
            "neither UDP nor TCP from a1 to b1",
        ),
        (
            W1,
            large,
            large,
            "large packets between a1 and w1 are dropped",
        ),
        (W1, no_udp, no_udp, "UDP packets between a1 and w1"),
    ];
    let cluster = cluster();
    for (peer, there, back, words) in cases {
        cluster
            .switch()
            .set_one_way(A1.index(), peer.index(), there);
        cluster.switch().set_one_way(peer.index(), A1.index(), back);
        let links = until_said(&cluster, A1, "get links", words);
        let line = links.lines().find(|line| line.contains(words)).unwrap();
        assert!(line.contains(": Down"), "{links}");
        let explain = match peer {
            W1 => "explain clusterdomain witness",
            _ => "explain volume demo",
        };
        for command in ["status --check", explain] {
            let said = until_said(&cluster, A1, command, words);
            assert!(!said.contains("start "), "{said}");
        }
        let said = until_said(&cluster, A1, "get nodes", peer.name());
        assert!(!said.contains("start "), "{said}");
        cluster.set_link(A1, peer, good);
        wait_until("the fault has ended", SOON, || {
            let status = cluster.domain_ctl_at(A1, &["status", "--check"]);
            (status.code == Some(0)).then_some(())
        });
    }
}

#[test]
fn a_slow_busy_link_and_a_dead_node_are_no_path_faults() {
    if short_or_long(true, false) {
        return;
    }
    let mut cluster = cluster();
    let slow = Condition {
        delay: Duration::from_millis(40),
        lost_per_mille: 10,
        ..Condition::narrow(256 << 10)
    };
    cluster.set_link(A1, B1, slow);
    let load = load_at(&cluster, A1, &history(1), &rounds::steady(16 << 11, 1), 100);
    let has_fault = |cluster: &Cluster| {
        let log = |node: Node| cluster.folder().join(format!("{}.log", node.name()));
        let logs = Node::ALL.map(|node| fs::read_to_string(log(node)).unwrap());
        logs.into_iter()
            .find(|it| it.contains("repair the network"))
    };
    assert_eq!(
        within(Duration::from_secs(45), || has_fault(&cluster)),
        None
    );
    drop(load);
    cluster.kill(B1);
    assert_eq!(
        within(Duration::from_secs(15), || has_fault(&cluster)),
        None
    );
    until_said(&cluster, A1, &format!("explain volume {DEMO}"), "start b1");
}

#[test]
fn a_firewall_that_keeps_a_cluster_from_forming_is_named() {
    let mut cluster = Cluster::lay_out(&Options::with_volume(1 << 20).in_namespaces());
    cluster.set_link(A1, B1, dropping(Some(0), None));
    for node in Node::ALL {
        cluster.start_node(node);
    }
    let said = until_said(&cluster, A1, "status", "open TCP port 9540");
    assert!(!said.contains("start "), "{said}");
}
