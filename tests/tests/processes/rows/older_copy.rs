//! Row 23: the source of a resync is lost for good, half way.

use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::OlderCopy;
use std::time::Duration;
use tests::cluster::{Cluster, Options};
use tests::link::Condition;
use tests::patience::wait_until;
use tests::{Node, verify};

const MIBS: u64 = 96;

fn fill(cluster: &Cluster, byte: u8) {
    let mut session = verify::open(&cluster.nbd(Node::A1), DEMO, SOON);
    for mib in 0..MIBS {
        let written = session.write(mib << 20, &vec![byte; 1 << 20]);
        written.expect("it is served");
    }
    session.close();
}

#[test]
fn row_23_a_half_copied_replica_goes_on_from_its_older_copy_and_says_what_that_lacks() {
    let options =
        Options::with_volume(MIBS << 20).with_configuration("[link]\nmax_rtt_ms = 1000\n");
    let mut cluster = Cluster::start(&options.in_namespaces());
    fill(&cluster, 1);
    cluster.until_in_sync(SOON);
    cluster.kill(Node::B1);
    fill(&cluster, 2);

    // At most 4 MiB a round trip.
    cluster.set_link(
        Node::A1,
        Node::B1,
        Condition::slow(Duration::from_millis(100)),
    );
    cluster.start_node(Node::B1);
    wait_until("b1 has copied some", SOON, || {
        let volume = cluster.volume(DEMO)?;
        let b1 = volume.replicas.iter().find(|it| it.node == "b1")?;
        let is_kept = matches!(b1.disk.older_copy, Some(OlderCopy::Kept { .. }));
        let has_begun = matches!(
            b1.state,
            isthmus_api::ReplicaState::Resyncing {
                done_bytes: 1..,
                ..
            }
        );
        (is_kept && has_begun).then_some(())
    });
    cluster.kill(Node::A1);

    cluster.refused(&["deactivate", "clusterdomain", "site-a"]);
    let accepting = [
        "deactivate",
        "clusterdomain",
        "site-a",
        "--accept-data-loss",
    ];
    let plan = cluster.done(&[&accepting[..], &["--dry-run"]].concat());
    let said = [
        "continues at b1",
        "lacks the writes of the last",
        "up to 96 MiB",
    ];
    assert!(said.iter().all(|it| plan.contains(it)), "{plan}");
    cluster.done(&[&accepting[..], &["--wait"]].concat());

    let mut session = verify::open(&cluster.nbd(Node::B1), DEMO, SOON);
    let mut data = vec![0; 1 << 20];
    for mib in 0..MIBS {
        session.read(mib << 20, &mut data).expect("it is served");
        assert!(data.iter().all(|byte| *byte == 1), "MiB {mib}");
    }
}
