//! A disk fails or hangs while its node runs on.

use crate::processes::causes::until_said;
use crate::processes::limits::{assert_served, client};
use crate::processes::rounds::{DEMO, SOON, until_voters};
use isthmus_api::ReplicaState;
use std::time::Duration;
use tests::Node::{self, A1, B1};
use tests::cluster::{Cluster, Options};
use tests::lossy::Faults;
use tests::patience::wait_until;

fn cluster() -> Cluster {
    let cluster = Cluster::start(&Options::with_volume(16 << 20).on_lossy_disks(1 << 30));
    until_voters(&cluster, &Node::ALL);
    cluster
}

fn failing(below: &str) -> Faults {
    Faults {
        below: below.to_owned(),
        writes_fail: true,
        syncs_fail: true,
        ..Faults::none()
    }
}

fn hanging(below: &str) -> Faults {
    Faults {
        below: below.to_owned(),
        sync_takes: Duration::from_secs(3600),
        ..Faults::none()
    }
}

fn repair(cluster: &Cluster, node: Node) {
    cluster.disk(node).set_faults(Faults::none());
    wait_until("no node has a problem", SOON, || {
        cluster.status()?.node_problems.is_empty().then_some(())
    });
}

#[test]
fn an_idle_disk_that_fails_is_named_by_every_node() {
    let cluster = cluster();
    cluster.disk(B1).set_faults(failing(""));
    for node in Node::ALL {
        until_said(&cluster, node, "status", "b1: its disk fails");
    }
    let mut sites = cluster.status().unwrap().site_loss.into_iter();
    assert!(
        !sites
            .find(|it| it.domain == "site-a")
            .unwrap()
            .zero_data_loss
    );
    let mut replicas = cluster.volume(DEMO).unwrap().replicas.into_iter();
    assert_ne!(
        replicas.find(|it| it.node == "b1").unwrap().state,
        ReplicaState::InSync
    );
    repair(&cluster, B1);
}

#[test]
fn no_planned_step_counts_on_a_disk_that_has_just_died() {
    let cluster = cluster();
    let mut session = client(&cluster);
    // Only the probe meets the fault, as on an idle disk.
    for (faults, command, words) in [
        (
            failing("probe"),
            "deactivate clusterdomain site-a",
            "its disk fails",
        ),
        (
            failing("probe"),
            "relocate volume demo --to site-b",
            "its disk fails",
        ),
        (
            hanging("probe"),
            "deactivate clusterdomain site-a",
            "its disk hangs",
        ),
        (
            failing("probe"),
            "maintenance node a1",
            "no in-sync replica left",
        ),
    ] {
        cluster.disk(B1).set_faults(faults);
        let said = cluster.refused(&Vec::from_iter(command.split(' ')));
        assert!(said.contains(words), "{command}: {said}");
        assert_served(&mut session, 4096);
        repair(&cluster, B1);
    }
}

#[test]
fn a_published_volume_is_forwarded_when_its_nodes_disk_fails() {
    let cluster = cluster();
    cluster.done(&["publish", "volume", DEMO, "--node", "a1"]);
    let mut session = client(&cluster);
    session.write(8192, &[7; 4096]).unwrap();
    cluster.disk(A1).set_faults(failing(""));
    assert!(session.write(0, &[1; 4096]).is_err());

    let mut session = tests::verify::open(&cluster.nbd(A1), DEMO, SOON);
    assert_served(&mut session, 4096);
    let mut read = [0; 4096];
    session.read(8192, &mut read).unwrap();
    assert_eq!(read, [7; 4096]);
    // The CSI driver's device goes on only once its own node confirms the publication.
    wait_until("a1 confirms the catalog", SOON, || {
        let status: isthmus_api::Status = cluster.get_at(A1, &["status"])?;
        status.observed.confirmed.then_some(())
    });
    let said = cluster.refused(&["publish", "volume", DEMO, "--node", "b1"]);
    assert!(said.contains("a1 forwards its clients"), "{said}");
}
