//! A snapshot is the same bytes on every replica for ever.

use super::ledger::{Ledger, Writer};
use super::taker::{Points, Taker};
use super::twin::assert_equal;
use crate::processes::rounds::SOON;
use isthmus_api::{ImageState, SnapshotList};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;
use tests::Node::{self, A1, B1};
use tests::cluster::{Cluster, Options};
use tests::fio::{self, JOBS, Place};
use tests::length::short_or_long;
use tests::nbd::endpoint::Endpoint;
use tests::patience::wait_until;
use tests::verify;

/// The first two are in the ledger; fio writes to the third.
const VOLUMES: [&str; 3] = ["demo", "log", "noise"];
const BYTES: u64 = 4 << 20;

#[test]
fn each_snapshot_is_its_point_of_the_ledger_on_every_replica_through_failovers_and_moves() {
    let options = Options::with_volume(BYTES)
        .and_volume("log", BYTES, &[])
        .and_volume("noise", BYTES, &[]);
    let mut cluster = Cluster::start(&options);
    let [a1, b1] = Node::DATA.map(|node| cluster.nbd(node));
    let places = vec![
        ("demo", vec![a1.clone(), b1.clone()]),
        ("log", vec![b1.clone(), a1.clone()]),
    ];
    let writer = Writer::start(places, BYTES);
    let ledger = Arc::clone(&writer.ledger);
    writer.goes_on();
    for (volume, node) in [("demo", A1), ("log", B1)] {
        cluster.until_done(
            &["relocate", "volume", volume, "--to", node.name(), "--wait"],
            SOON,
        );
    }
    let taker = Taker::start(&cluster, Arc::clone(&ledger), &VOLUMES);
    taker.goes_on();
    run_fio(&cluster, A1);
    taker.goes_on();

    for lost in [B1, A1].repeat(short_or_long(1, 5)) {
        cluster.kill(lost);
        cluster.deactivate(lost);
        writer.goes_on();
        taker.goes_on();
        // The site that is away learns of a size, of snapshots and of a deletion only later.
        let bytes = ledger.bytes.load(SeqCst) + (1 << 20) + 4096;
        for volume in &ledger.volumes {
            cluster.done(&["expand", "volume", volume, "--size", &bytes.to_string()]);
        }
        ledger.bytes.store(bytes, SeqCst);
        taker.delete(&cluster, 1);
        run_fio(&cluster, lost.other());
        taker.goes_on();
        // The survivor can have them from nobody else.
        check(&ledger, &cluster.nbd(lost.other()), &taker.points());
        cluster.start_node(lost);
        cluster.activate(lost);
        cluster.until_in_sync(SOON);
        let back = ["relocate", "volume", "log", "--to", lost.name(), "--wait"];
        cluster.until_done(&back, SOON);
        writer.goes_on();
    }
    taker.goes_on();
    check(&ledger, &a1, &taker.points());

    let store = cluster.add_store(A1);
    cluster.until_done(&["evacuate", "node", "a1"], SOON);
    writer.goes_on();
    taker.goes_on();
    for volume in VOLUMES {
        cluster.done(&["add", "replica", "volume", volume, "--node", "a1", "--wait"]);
    }
    let points = taker.stop();
    writer.stop();
    until_held(&cluster, &points);
    let store = cluster.worker_nbd(store);
    for place in [&a1, &b1, &store] {
        check(&ledger, place, &points);
    }
    for name in points.keys() {
        let noise = format!("noise@{name}");
        assert_equal(&store.uri(&noise), &b1.uri(&noise));
    }
    ledger.check(&b1, "", &(ledger.begun()..=ledger.begun()));
    println!("{} snapshots of {} requests", points.len(), ledger.begun());
}

#[track_caller]
fn check(ledger: &Ledger, place: &Endpoint, points: &Points) {
    for (name, requests) in points {
        ledger.check(place, &format!("@{name}"), requests);
    }
}

fn run_fio(cluster: &Cluster, node: Node) {
    let session = verify::open(&cluster.nbd(node), "noise", SOON);
    let place = Place {
        uri: &cluster.nbd(node).uri("noise"),
        namespace: None,
        bytes: BYTES,
    };
    fio::run(
        &place,
        &JOBS[1],
        Some(Duration::from_secs(short_or_long(1, 5))),
    )
    .unwrap();
    session.close();
}

fn until_held(cluster: &Cluster, points: &Points) {
    wait_until("all three replicas hold every snapshot", SOON, || {
        let mut list: SnapshotList = cluster.get(&["get", "snapshots"])?;
        list.items.retain(|it| points.contains_key(&it.name));
        let members = list.items.iter().flat_map(|it| &it.volumes);
        let held = members.flat_map(|it| &it.replicas);
        let held = held.filter(|it| it.state == ImageState::Held).count();
        (held == points.len() * VOLUMES.len() * 3).then_some(())
    });
}
