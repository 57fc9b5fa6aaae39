//! A schedule takes and deletes snapshots, whichever node leads and whatever one clock says.

use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::schedules::{ObservedSchedule, RunState, Schedule};
use isthmus_api::{SnapshotList, SnapshotState};
use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::patience::wait_until;

const YEAR_SECONDS: i64 = 365 * 86_400;

fn until(cluster: &Cluster, what: &str, holds: impl Fn(&Schedule) -> bool) -> Schedule {
    wait_until(what, SOON, || {
        let shown: ObservedSchedule = cluster.get(&["describe", "schedule", "often"])?;
        (shown.observed.confirmed && holds(&shown.schedule)).then_some(shown.schedule)
    })
}

#[test]
fn a_schedule_keeps_its_last_snapshots_through_a_wrong_clock_and_the_loss_of_a_site() {
    let options = Options::with_volume(16 << 20).and_volume("wal", 4 << 20, &[]);
    let mut cluster = Cluster::start(&options.with_wall_clocks());
    cluster.done(&["create", "snapshot", "by-hand", "--volume", DEMO]);
    let create = |when| {
        [
            "create", "schedule", "often", when, "--keep=2", "-l", "app=shop",
        ]
    };
    let said = cluster.refused(&create("--cron=61 * * * *"));
    assert!(said.contains("is not a cron expression"), "{said}");
    cluster.done(&create("--every=1s"));

    until(&cluster, "a run finds no volume", |it| it.failed > 0);
    let said = cluster.domain_ctl(&["status", "--check"]).out;
    assert!(said.contains("schedule often failed: no volume"), "{said}");

    cluster.set_wall_clock(Node::B1, YEAR_SECONDS);
    for volume in [DEMO, "wal"] {
        cluster.done(&["label", "volume", volume, "app=shop"]);
    }
    until(&cluster, "it runs", |it| it.succeeded > 0);

    // The wrong clock is one of two now.
    cluster.kill(Node::A1);
    cluster.deactivate(Node::A1);
    let before = until(&cluster, "it is shown", |_| true).succeeded;
    until(&cluster, "it goes on, and deletes the old ones", |it| {
        it.succeeded >= before + 3 && it.snapshots == 2
    });
    cluster.done(&["suspend", "schedule", "often"]);
    let last = until(&cluster, "its last run ends", |it| {
        it.runs.iter().all(|run| run.state != RunState::Running)
    });
    let times: Vec<u64> = last.runs.iter().map(|run| run.due.at_ms).collect();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    assert!(times.is_sorted_by(|one, next| one < next), "{last:?}");
    assert!(
        times.iter().all(|it| u128::from(*it) <= now.as_millis()),
        "{last:?}"
    );

    cluster.done(&["delete", "schedule", "often"]);
    let list: SnapshotList = wait_until("they are listed", SOON, || {
        cluster.get(&["get", "snapshots"])
    });
    let ready = list
        .items
        .iter()
        .filter(|it| it.state == SnapshotState::Ready);
    let kept: BTreeSet<_> = ready
        .map(|it| (it.name.as_str(), it.volumes.len()))
        .collect();
    let succeeded = last
        .runs
        .iter()
        .filter(|run| run.state == RunState::Succeeded);
    let newest = succeeded
        .rev()
        .take(usize::try_from(last.snapshots).unwrap());
    let newest = newest.map(|run| (run.snapshot.as_deref().unwrap(), 2));
    assert_eq!(kept, newest.chain([("by-hand", 1)]).collect());
}

#[test]
fn a_schedule_can_be_changed_while_one_of_its_volumes_is_gone() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20).and_volume("wal", 1 << 20, &[]));
    let words = |line: &'static str| Vec::from_iter(line.split(' '));
    cluster.done(&words(
        "create schedule daily --cron @yearly --volume demo --volume wal",
    ));
    cluster.done(&words("delete volume wal"));
    cluster.done(&words("set schedule daily --keep 5"));
    let said = cluster.refused(&words("set schedule daily --volume wal --volume typo"));
    assert!(said.contains("volume typo not found"), "{said}");
}
