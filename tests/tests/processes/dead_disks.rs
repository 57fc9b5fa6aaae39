//! A disk fails or hangs while its node runs on.

use crate::processes::causes::until_said;
use crate::processes::limits::{assert_served, client};
use crate::processes::rounds::{DEMO, SOON, until_voters};
use isthmus_api::{EventList, ReplicaState, SeenKind};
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

pub fn failing(below: &str) -> Faults {
    Faults {
        below: below.to_owned(),
        writes_fail: true,
        syncs_fail: true,
        ..Faults::none()
    }
}

pub fn hanging(below: &str) -> Faults {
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
fn an_idle_replica_counts_only_while_its_disk_and_its_node_answer() {
    let mut cluster = cluster();
    let until_it_does_not_count = |cluster: &Cluster| {
        wait_until("b1 is not called in sync", SOON, || {
            cluster
                .volume(DEMO)?
                .replicas
                .into_iter()
                .find(|it| it.node == "b1" && it.state != ReplicaState::InSync)
        });
        let mut sites = cluster.status().unwrap().site_loss.into_iter();
        assert!(
            !sites
                .find(|it| it.domain == "site-a")
                .unwrap()
                .zero_data_loss
        );
    };
    for (faults, words) in [
        (hanging(""), "b1: its disk hangs"),
        (failing(""), "b1: its disk fails"),
    ] {
        cluster.disk(B1).set_faults(faults);
        for node in Node::ALL {
            until_said(&cluster, node, "status", words);
        }
        until_it_does_not_count(&cluster);
        repair(&cluster, B1);
    }
    cluster.kill(B1);
    until_it_does_not_count(&cluster);
}

#[test]
fn a_suspended_volume_says_what_its_rebuild_waits_for() {
    let options = Options {
        volumes: Vec::new(),
        ..Options::with_volume(0)
    };
    let options = options.and_volume(DEMO, 16 << 20, &["--on-peer-loss", "suspend"]);
    let mut cluster = Cluster::start(&options.on_lossy_disks(1 << 30));
    assert_served(&mut client(&cluster), 4096);
    crate::processes::evacuation::add_store(&mut cluster);
    cluster.done(&["set", "cluster", "--rebuild-after", "5s"]);
    // The source is too slow to finish the copy.
    cluster.disk(B1).set_faults(Faults {
        sync_takes: Duration::from_secs(4),
        ..hanging("journal/")
    });
    cluster.kill(A1);
    until_said(
        &cluster,
        Node::W1,
        "status",
        "demo is suspended until the replica of a1 is rebuilt",
    );
    cluster.signal(B1, tests::cluster::Signal::STOP);
    wait_until("the verdict names the source", SOON, || {
        let status: isthmus_api::Status = cluster.get_at(Node::W1, &["status"])?;
        status
            .verdict?
            .findings
            .first()?
            .next
            .contains("start b1")
            .then_some(())
    });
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

#[test]
fn an_interval_at_one_site_is_recorded_for_every_node() {
    let mut cluster = cluster();
    let mut session = client(&cluster);
    cluster.kill(B1);
    assert_served(&mut session, 4096);
    cluster.start_node(B1);
    cluster.until_in_sync(SOON);
    for node in Node::ALL {
        wait_until("both events are listed", SOON, || {
            let events: EventList = cluster.get_at(node, &["get", "events"])?;
            let recorded = events
                .seen
                .iter()
                .filter(|it| it.from == "kvdb" && it.subject == DEMO);
            let kinds = Vec::from_iter(recorded.map(|it| it.kind));
            kinds
                .ends_with(&[SeenKind::VolumeUnprotected, SeenKind::VolumeProtected])
                .then_some(())
        });
    }
    let url = format!("http://{}/metrics", cluster.addresses(A1).api());
    let page = tests::tool::run("curl", &["-sS", "--noproxy", "*", &url]);
    let counted = page
        .lines()
        .filter(|it| it.starts_with("isthmus_volume_unprotected_intervals_"));
    assert_eq!(
        counted
            .filter(|it| it.rsplit(' ').next().unwrap().parse::<f64>().unwrap() > 0.0)
            .count(),
        2,
        "{page}"
    );
}

#[test]
fn each_loss_of_writes_keeps_the_verdict_from_ok_until_it_is_acknowledged() {
    let options =
        Options::with_volume(1 << 20).and_volume("cached", 1 << 20, &["--durability", "flush"]);
    let mut cluster = Cluster::start(&options.on_lossy_disks(1 << 30));
    for (seed, which) in [(1, "cached"), (2, "--all")] {
        let mut session = tests::verify::open(&cluster.nbd(A1), "cached", SOON);
        session.write(0, &[1; 4096]).unwrap();
        cluster.cut_power(&Node::DATA, seed);
        for node in Node::DATA {
            cluster.start_node(node);
        }
        until_said(&cluster, A1, "status", "WARNING: cached may be missing");
        assert!(
            cluster
                .done(&["acknowledge", "loss", which])
                .contains("cached")
        );
        until_said(&cluster, A1, "status", "OK\n");
    }
}

#[test]
fn the_deactivated_site_takes_over_again_if_the_survivor_fails() {
    let mut cluster = cluster();
    let mut session = client(&cluster);
    session.write(8192, &[7; 4096]).unwrap();
    session.close();
    cluster.deactivate(A1);
    until_voters(&cluster, &[B1]);
    cluster.kill(B1);
    for line in tests::host::page("operate/failures", "the way back").lines() {
        let command = line.split('#').next().unwrap();
        cluster.done(&Vec::from_iter(command.split_whitespace().skip(1)));
    }
    let (mut session, mut read) = (tests::verify::open(&cluster.nbd(A1), DEMO, SOON), [0; 4096]);
    session.read(8192, &mut read).unwrap();
    assert_eq!(read, [7; 4096]);
    assert_served(&mut session, 4096);
}
