//! Volumes share a journal and a link, and none can take them from the others (I15).

use crate::processes::rounds::{DEMO, SOON};
use std::fs;
use std::thread;
use tests::cluster::{Cluster, Options, config::Timing};
use tests::flood::{self, Flood};
use tests::link::Condition;
use tests::patience::wait_until;
use tests::released::deadlock;
use tests::{Node, verify};

#[test]
fn deep_queues_at_both_sites_are_all_answered() {
    let cluster = Cluster::start(&deadlock::options());
    for flood in deadlock::flood(&cluster) {
        flood.finish();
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
