//! A group's restore, holds, a schedule's budget and its readers, and names that can't be confirmed.

use super::twin::Twin;
use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::{ObservedSchedule, SnapshotHolds, SnapshotList};
use tests::Node::{A1, B1, W1};
use tests::cluster::{Cluster, Options};
use tests::patience::within;
use tests::verify;

const BYTES: u64 = 4 << 20;

#[test]
fn a_group_is_restored_and_held_and_opened_by_id_without_a_majority() {
    let mut cluster = Cluster::start(&Options::with_volume(BYTES).and_volume("wal", BYTES, &[]));
    let volumes = [DEMO, "wal"].map(|name| Twin::new(&cluster, name, BYTES));
    volumes
        .iter()
        .for_each(|it| it.apply(&cluster, A1, &["write -P 1 0 3M"]));
    cluster.done(&["create", "snapshot", "both", "--volume", "demo,wal"]);
    let saved = [volumes[0].copy("demo@both"), volumes[1].copy("wal@both")];
    volumes
        .iter()
        .for_each(|it| it.apply(&cluster, A1, &["write -P 2 1M 3M"]));
    cluster.done(&["restore", "snapshot", "both", "--force"]);
    let restored = [saved[0].copy(DEMO), saved[1].copy("wal")];
    restored.iter().for_each(|it| it.check(&cluster, &[B1, A1]));

    let held: SnapshotHolds = cluster
        .get(&["hold", "snapshot", "both", "--tag", "audit"])
        .unwrap();
    assert!(
        cluster
            .refused(&["delete", "snapshot", "both"])
            .contains("audit by")
    );
    assert!(
        cluster
            .refused(&["release", "snapshot", "both"])
            .contains("--tag")
    );

    let by_id = restored[0].copy(&format!("{DEMO}@id:{}", held.id));
    by_id.check(&cluster, &[B1]);
    cluster.kill_at_once(&[A1, W1]);
    let uri = cluster.nbd(B1).uri("demo@both");
    let by_name = std::process::Command::new("qemu-io")
        .args(["-r", "-f", "raw", &uri, "-c", "read 0 4k"])
        .output();
    let said = String::from_utf8(by_name.unwrap().stderr).unwrap();
    assert!(said.contains("can't confirm"), "{said}");
    by_id.check(&cluster, &[B1]);
}

#[test]
fn a_schedule_keeps_within_its_budget_but_not_at_the_cost_of_a_reader() {
    let cluster = Cluster::start(&Options::with_volume(BYTES));
    let volume = Twin::new(&cluster, DEMO, BYTES);
    let names = || {
        let list: SnapshotList = cluster.get(&["get", "snapshots"]).unwrap();
        let ready = list
            .items
            .into_iter()
            .filter(|it| it.state == isthmus_api::SnapshotState::Ready);
        Vec::from_iter(ready.map(|it| it.name))
    };
    let until_count = |what, is_so: &dyn Fn(&[String]) -> bool| {
        within(SOON, || Some(names()).filter(|it| is_so(it))).expect(what)
    };
    volume.apply(&cluster, A1, &["write -P 1 0 4M"]);
    cluster.done(&[
        "create",
        "schedule",
        "often",
        "--every",
        "1s",
        "--volume",
        DEMO,
        "--max-space",
        "1MiB",
    ]);
    let old = until_count("two are taken", &|it| it.len() >= 2);
    let mut reader = verify::open(&cluster.nbd(B1), &format!("{DEMO}@{}", old[0]), SOON);
    volume.apply(&cluster, A1, &["write -P 2 0 4M"]);
    until_count("the second goes", &|it| !it.contains(&old[1]));
    let mut block = [0; 4096];
    reader.read(0, &mut block).unwrap();
    assert_eq!(block, [1; 4096]);
    reader.close();
    until_count("the first goes", &|it| !it.contains(&old[0]));
    let is_free = || {
        let shown: ObservedSchedule = cluster.get(&["describe", "schedule", "often"]).unwrap();
        (shown.schedule.space_bytes == Some(0)).then_some(())
    };
    within(SOON, is_free).expect("the space is back");
}
