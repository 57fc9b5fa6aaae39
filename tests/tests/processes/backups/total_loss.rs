//! The runbook's steps after a total loss, run as they stand there, while the old cluster turns out to be alive.

use super::store::*;
use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::{Durability, ObservedSchedule, OnPeerLoss};
use tests::cluster::{Cluster, Options};
use tests::{Node, binaries, patience::wait_until, tool};

fn failure(cluster: &Cluster) -> Option<String> {
    let shown: ObservedSchedule = cluster.get(&["describe", "schedule", "nightly"])?;
    shown
        .schedule
        .runs
        .into_iter()
        .map(|it| it.reason)
        .find(|it| it.contains("BackupCollision"))
}

#[test]
fn a_new_cluster_restores_everything_and_takes_the_backups_over() {
    let flags = ["--on-peer-loss", "suspend", "--durability", "flush"];
    let old = Cluster::start(&Options::with_volume(8 * MIB as u64).and_volume(
        "db",
        4 * MIB as u64,
        &flags,
    ));
    let store = Store::start();
    store.add_to(&old);
    old.done(&["label", "volume", "db", "app=shop"]);
    write(&old, Node::A1, DEMO, (MIB, MIB), 1);
    write(&old, Node::A1, "db", (0, MIB), 2);
    let by_hand = back_up(&old, &[DEMO]);
    let schedule = [
        "--repository",
        NAME,
        "-l",
        "app=shop",
        "--every",
        "1s",
        "--keep",
        "2",
    ];
    old.done(&[&["create", "schedule", "nightly"], &schedule[..]].concat());
    wait_until("the keep rules have deleted a backup", SOON, || {
        let shown: ObservedSchedule = old.get(&["describe", "schedule", "nightly"])?;
        (shown.schedule.succeeded >= 3).then_some(())
    });
    old.done(&["suspend", "schedule", "nightly"]);
    wait_until("the last run is over", SOON, || {
        (!old
            .done(&["describe", "schedule", "nightly"])
            .contains("Running"))
        .then_some(())
    });
    let kept = backups(&old);
    assert!(kept.len() <= 4 && kept[0].id == by_hand.id, "{kept:?}");
    let new = Cluster::start(&Options {
        volumes: Vec::new(),
        is_second: true,
        ..Options::with_volume(0)
    });

    let runbook =
        std::fs::read_to_string(binaries::workspace().join("docs/operate/procedures.md")).unwrap();
    let (_, steps) = runbook.split_once("<!-- total loss -->\n```sh\n").unwrap();
    let (steps, _) = steps.split_once("```").unwrap();
    let (restoring, taking_over) = steps.split_once("# Once").unwrap();
    let run = |script: &str| {
        let script = format!(
            "domain-ctl() {{ {} \"$@\"; }}\n{script}",
            binaries::domain_ctl().display()
        );
        let mut shell = tool::command(None, SOON, "bash");
        shell
            .args(["-ec", &script])
            .current_dir(store.folder.path());
        shell.env(
            "ISTHMUS_API",
            format!("http://{}", new.addresses(Node::A1).api()),
        );
        let output = shell
            .env("URL", URL)
            .env("ENDPOINT", store.endpoint())
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    // The newest backup is the new cluster's own, which has no schedules.
    store.add_to(&new);
    new.done(&["create", "volume", "own", "--size", "4096"]);
    back_up(&new, &["own"]);
    new.done(&["delete", "volume", "own", "--now"]);
    new.done(&["delete", "repository", NAME]);
    run(restoring);
    for volume in [DEMO, "db"] {
        assert_eq!(
            content(&new, Node::B1, volume),
            content(&old, Node::A1, volume)
        );
    }
    let db = new.volume("db").unwrap();
    assert_eq!(
        (db.on_peer_loss, db.durability),
        (OnPeerLoss::Suspend, Durability::Flush)
    );
    assert_eq!(db.labels["app"], "shop");

    // Both clusters have a volume of this name.
    back_up(&new, &[DEMO]);
    let kept = backups(&old);
    assert_says(
        &old.refused(&restore(DEMO, &["--in-place"])),
        "name the backup with --backup",
    );

    new.done(&["resume", "schedule", "nightly"]);
    let collision = wait_until("the new cluster stops", SOON, || failure(&new));
    assert_eq!(collision.matches("cluster ").count(), 2, "{collision}");
    assert_eq!(backups(&new).len(), kept.len());
    run(&format!("#{taking_over}"));
    old.done(&["resume", "schedule", "nightly"]);
    wait_until("the old cluster stops", SOON, || failure(&old));
    let left = wait_until("the new cluster writes the set", SOON, || {
        Some(backups(&new)).filter(|it| it.len() > kept.len())
    });
    assert_eq!(left[0].id, by_hand.id);
    assert!(left.contains(&kept[kept.len() - 3]), "{left:?}");
}
