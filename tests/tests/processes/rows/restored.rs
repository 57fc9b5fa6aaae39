//! Row 24: disks go back to a copy that was taken while their nodes ran, or are cloned.

use crate::processes::rounds::{DEMO, SOON, assert_replicas_identical, until_voters};
use isthmus_api::{DiskNotice, DiskNoticeKind, FailoverReportList, VolumeRecovery};
use rustix::process::Signal;
use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};
use tests::Node::{self, A1, B1, W1};
use tests::cluster::{Cluster, Options};
use tests::nbd::Session;
use tests::patience::wait_until;
use tests::tool::run;

const BYTES: u64 = 8 << 20;

/// A cluster whose volume begins with a block of ones.
fn written() -> Cluster {
    let cluster = Cluster::start(&Options::with_volume(BYTES));
    write(&cluster, A1, 1);
    cluster
}

fn open(cluster: &Cluster, node: Node) -> Session {
    wait_until("the volume opens", SOON, || {
        Session::open(&cluster.nbd(node), DEMO).ok()
    })
}

fn write(cluster: &Cluster, node: Node, byte: u8) {
    let mut session = open(cluster, node);
    session.write(0, &[byte; 4096]).expect("it is written");
    session.close();
    wait_until("the volume is released", SOON, || {
        cluster.volume(DEMO).filter(|it| it.primary.is_none())
    });
}

fn read(cluster: &Cluster, node: Node) -> u8 {
    let (mut session, mut block) = (open(cluster, node), [0; 4096]);
    session.read(0, &mut block).expect("it is read");
    session.close();
    block[0]
}

fn copy(cluster: &Cluster, from: &str, to: &str) {
    let [from, to] = [from, to].map(|name| cluster.folder().join(name).display().to_string());
    run("cp", &["-a", "--sparse=always", &from, &to]);
}

/// As a hypervisor does it: the node notices nothing but a pause.
pub fn snapshot(cluster: &Cluster, node: Node) {
    cluster.signal(node, Signal::STOP);
    copy(cluster, node.name(), &format!("{}.copy", node.name()));
    cluster.signal(node, Signal::CONT);
    cluster.until_in_sync(SOON);
}

pub fn restore(cluster: &mut Cluster, nodes: &[Node]) {
    cluster.kill_at_once(nodes);
    for name in nodes.iter().map(|node| node.name()) {
        fs::remove_dir_all(cluster.folder().join(name)).expect("its data can be removed");
        copy(cluster, &format!("{name}.copy"), name);
    }
    nodes.iter().for_each(|node| cluster.start_node(*node));
}

fn notice(cluster: &Cluster, node: Node, kind: DiskNoticeKind) -> DiskNotice {
    wait_until(&format!("status says {kind:?} of {node:?}"), SOON, || {
        let mut disks = cluster.status()?.disks.into_iter();
        disks.find(|disk| disk.node == node.name() && disk.kind == kind)
    })
}

fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.expect("it is after 1970").as_millis() as u64
}

#[test]
fn row_24_a_reverted_disk_of_an_idle_volume_returns_by_itself_each_time() {
    let begun = now_ms();
    let mut cluster = written();
    snapshot(&cluster, B1);
    let taken = begun..=now_ms();
    for round in 1..=2 {
        write(&cluster, A1, 1 + round);
        restore(&mut cluster, &[B1]);
        wait_until("an event says so", SOON, || {
            let events = cluster.domain_ctl(&["get", "events"]).out;
            (events.matches("b1 went back in time").count() == usize::from(round)).then_some(())
        });
        cluster.until_in_sync(SOON);
    }
    let notice = notice(&cluster, B1, DiskNoticeKind::WentBack);
    assert!(
        notice.copied_ms.is_some_and(|ms| taken.contains(&ms)),
        "{notice:?}"
    );
    let why = cluster.done(&["explain", "volume", DEMO]);
    assert!(why.contains("the copy was taken about"), "{why}");
    cluster.kill(A1);
    cluster.deactivate(A1);
    assert_eq!(read(&cluster, B1), 3);
    let report = cluster.done(&["report", "failover"]);
    assert!(
        report.contains("RPO 0") && report.contains("Rests on:"),
        "{report}"
    );
}

#[test]
fn row_24_a_reverted_survivor_serves_only_when_the_loss_is_accepted() {
    let mut cluster = written();
    // Opened before the copy and never released: only a mark that is made under way tells.
    let mut session = open(&cluster, A1);
    snapshot(&cluster, B1);
    let revision = |cluster: &Cluster| {
        let file = cluster.folder().join(format!("kvdb-{}", now_ms()));
        cluster.done(&["kvdb", "snapshot", "save", &file.to_string_lossy()]);
        let saved = fs::read(file).expect("it was saved");
        serde_json::from_slice::<isthmus_api::KvdbSnapshot>(&saved)
            .expect("it is JSON")
            .revision
    };
    let before = revision(&cluster);
    session.write(0, &[2; 4096]).expect("it is written");
    wait_until("a mark is made", SOON, || {
        (revision(&cluster) > before).then_some(())
    });
    cluster.kill_at_once(&[A1, W1]);
    restore(&mut cluster, &[B1]);
    cluster.start_node(W1);
    notice(&cluster, B1, DiskNoticeKind::WentBack);
    assert!(Session::open(&cluster.nbd(B1), DEMO).is_err());
    let deactivate = ["deactivate", "clusterdomain", "site-a", "--wait"];
    let said = cluster.refused(&deactivate);
    assert!(said.contains("--accept-data-loss"), "{said}");
    cluster.done(&[&deactivate[..], &["--accept-data-loss"]].concat());
    assert_eq!(read(&cluster, B1), 1);
}

#[test]
fn row_24_both_sites_reverted_beside_a_living_witness_wait_for_an_operator() {
    let mut cluster = written();
    [A1, B1].iter().for_each(|node| snapshot(&cluster, *node));
    write(&cluster, A1, 2);
    restore(&mut cluster, &[A1, B1]);
    for node in [A1, B1] {
        notice(&cluster, node, DiskNoticeKind::WentBack);
    }
    wait_until("both say what they hold", SOON, || {
        let shown: VolumeRecovery = cluster.get(&["recover", "volume", DEMO])?;
        (shown.replicas.iter().all(|it| it.whole == Some(true))).then_some(())
    });
    assert!(Session::open(&cluster.nbd(A1), DEMO).is_err());
    let name = ["recover", "volume", DEMO, "--from", "b1"];
    let said = cluster.refused(&name);
    assert!(said.contains("were rolled back"), "{said}");
    cluster.done(&[&name[..], &["--accept-data-loss"]].concat());
    cluster.until_in_sync(SOON);
    assert_eq!(read(&cluster, A1), 1);
}

#[test]
fn row_24_all_nodes_restored_together_go_on_from_the_newest_copy() {
    for (order, newest) in [([A1, B1, W1], 2), ([W1, A1, B1], 3)] {
        let mut cluster = written();
        for (node, byte) in order.into_iter().zip(2..) {
            snapshot(&cluster, node);
            write(&cluster, A1, byte);
        }
        restore(&mut cluster, &Node::ALL);
        assert_eq!(read(&cluster, A1), newest, "{order:?}");
        cluster.until_in_sync(SOON);
        assert_replicas_identical(&cluster, BYTES / 512);
    }
}

#[test]
fn row_24_a_reverted_witness_is_noticed_and_votes_again() {
    let mut cluster = written();
    snapshot(&cluster, W1);
    write(&cluster, A1, 2);
    restore(&mut cluster, &[W1]);
    notice(&cluster, W1, DiskNoticeKind::WentBack);
    until_voters(&cluster, &Node::ALL);
    cluster.kill(A1);
    cluster.deactivate(A1);
    assert_eq!(read(&cluster, B1), 2);
}

#[test]
fn row_24_a_reverted_majority_claims_no_zero_loss_and_overwrites_nothing() {
    let mut cluster = written();
    [B1, W1].iter().for_each(|node| snapshot(&cluster, *node));
    write(&cluster, A1, 2);
    cluster.kill(A1);
    restore(&mut cluster, &[B1, W1]);
    notice(&cluster, B1, DiskNoticeKind::Unconfirmed);
    cluster.until_done(&["deactivate", "clusterdomain", "site-a", "--wait"], SOON);
    let reports: FailoverReportList = cluster.get(&["report", "failover"]).expect("it answers");
    assert!(!reports.items[0].zero_data_loss, "{reports:?}");

    cluster.start_node(A1);
    notice(&cluster, A1, DiskNoticeKind::Outvoted);
    cluster.kill_at_once(&[B1, W1]);
    cluster.done(&["kvdb", "recover", "--force-new-cluster", "--others-are-off"]);
    cluster.until_done(
        &[
            "recover",
            "volume",
            DEMO,
            "--from",
            "a1",
            "--accept-data-loss",
        ],
        SOON,
    );
    assert_eq!(read(&cluster, A1), 2);
}

#[test]
fn row_24_a_clone_beside_its_original_ends_and_disturbs_nobody() {
    let cluster = written();
    let mut session = open(&cluster, A1);
    let elsewhere = cluster.next_addresses().peer().ip();
    for node in Node::ALL {
        snapshot(&cluster, node);
        let (name, here) = (node.name(), cluster.addresses(node).peer().ip());
        let file = fs::read_to_string(cluster.folder().join(format!("{name}.toml")));
        let file = (file.expect("it has a file"))
            .replace(&format!("{here}:"), &format!("{elsewhere}:"))
            .replace(
                &format!("data_dir = \"{name}"),
                &format!("data_dir = \"{name}.copy"),
            );
        let path = cluster.folder().join("clone.toml");
        fs::write(&path, file).expect("it is written");
        let ended = std::process::Command::new("timeout")
            .arg(SOON.as_secs().to_string())
            .arg(tests::binaries::isthmusd())
            .args(["run", "--config"])
            .arg(path)
            .output()
            .expect("it starts");
        let said = String::from_utf8_lossy(&ended.stderr);
        assert!(
            said.contains(&format!("node {name} is already running")),
            "{said}"
        );
        notice(&cluster, node, DiskNoticeKind::Clone);
        session.write(0, &[2; 4096]).expect("the original serves");
    }
}

#[test]
fn row_24_ten_starts_without_quorum_and_a_moved_disk_are_no_rollback() {
    let mut cluster = written();
    cluster.kill_at_once(&Node::ALL);
    for _ in 0..10 {
        cluster.start_node(B1);
        wait_until("it has counted its start", SOON, || {
            std::net::TcpStream::connect(cluster.addresses(B1).api()).ok()
        });
        cluster.kill(B1);
    }
    let folder = cluster.folder();
    fs::rename(folder.join("b1"), folder.join("old")).expect("it is moved");
    copy(&cluster, "old", "b1");
    [B1, W1].iter().for_each(|node| cluster.start_node(*node));
    notice(&cluster, B1, DiskNoticeKind::Unconfirmed);
    cluster.start_node(A1);
    assert_eq!(read(&cluster, B1), 1);
    wait_until("nothing is in doubt", SOON, || {
        cluster
            .status()
            .filter(|it| it.observed.confirmed && it.disks.is_empty())
    });
}

#[test]
fn row_24_a_node_whose_data_directory_is_taken_away_ends() {
    let mut cluster = written();
    let folder = cluster.folder();
    fs::rename(folder.join("b1"), folder.join("old")).expect("it is moved");
    assert_eq!(cluster.ended_by_itself(B1, SOON), Some(1));
}
