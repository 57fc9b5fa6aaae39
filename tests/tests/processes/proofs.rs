//! The records of drills, and the drills that schedules run.

use crate::processes::backups::store::{Store, back_up};
use crate::processes::far::steps::*;
use isthmus_api::schedules::ObservedSchedule;
use isthmus_api::{CopyKind, Proof, SnapshotList};
use std::fs;

fn proof(cluster: &Cluster, kind: CopyKind) -> Option<Proof> {
    let mut proofs = cluster.volume(DEMO)?.proofs.into_iter();
    proofs.find(|it| it.copy.kind == kind)
}

#[track_caller]
fn until_proof(cluster: &Cluster, kind: CopyKind, has_failed: bool) -> Proof {
    wait_until("a drill has that result", 2 * SOON, || {
        proof(cluster, kind).filter(|it| it.failed_ms.is_some() == has_failed)
    })
}

fn warnings(cluster: &Cluster) -> String {
    let findings = cluster.status().unwrap().verdict.unwrap().findings;
    let texts = findings.into_iter().map(|it| it.text);
    Vec::from_iter(texts.filter(|it| it.contains("drill") || it.contains("schedule"))).join("\n")
}

fn until_runs(cluster: &Cluster, count: u64) {
    wait_until("the schedule has run", SOON, || {
        let shown: ObservedSchedule = cluster.get(&["describe", "schedule", "prove"])?;
        (shown.schedule.succeeded >= count).then_some(())
    });
}

#[test]
fn a_failed_check_warns_until_a_user_repeats_the_drill_and_a_lost_site_fails_its_schedule() {
    let mut cluster = Cluster::start(&Options::with_volume(8 * MIB as u64));
    write(&cluster, Node::A1, DEMO, (MIB, 3 * MIB), 1);
    run(&cluster, "create snapshot old --volume demo");
    refused(&cluster, "drill site-b --check false");
    run(&cluster, "drill site-b --snapshot old");
    assert_says(
        &warnings(&cluster),
        "(site site-b) failed for volume demo: the check failed",
    );
    assert_says(
        &run(&cluster, "get events"),
        "drill of site site-b for volume demo failed",
    );
    assert_says(&run(&cluster, "get drills"), "Failed");

    assert_says(
        &refused(
            &cluster,
            "create schedule prove --every 1s --drill-site nowhere",
        ),
        "not found",
    );
    run(
        &cluster,
        "create schedule prove --every 2s --drill-site site-b",
    );
    let before = proof(&cluster, CopyKind::Site);
    until_runs(&cluster, 2);
    assert_eq!(proof(&cluster, CopyKind::Site), before);
    run(&cluster, "drill site-b");
    assert_eq!(warnings(&cluster), "");

    // The other site could serve every read.
    cluster.kill(Node::B1);
    let failed = until_proof(&cluster, CopyKind::Site, true);
    assert!(failed.passed_ms.is_some(), "{failed:?}");
    // If the run had its snapshot before b1 died, b1 is still in the idle volume's set.
    let causes = ["not in sync there", "(b1: it does not answer)"];
    assert!(
        causes.iter().any(|it| failed.problem.contains(it)),
        "{failed:?}"
    );
    assert_eq!(
        warnings(&cluster).matches("last ").count(),
        1,
        "{}",
        warnings(&cluster)
    );
    cluster.start_node(Node::B1);
    assert!(until_proof(&cluster, CopyKind::Site, false).passed_ms > failed.failed_ms);
    run(&cluster, "delete schedule prove");
    run(&cluster, "delete snapshot old");
    wait_until("no snapshot is left", SOON, || {
        let list: SnapshotList = cluster.get(&["get", "snapshots"])?;
        list.items.is_empty().then_some(())
    });
}

#[test]
fn a_drill_of_backups_finds_a_bad_pack() {
    let options = Options::with_volume(8 * MIB as u64).and_volume("new", MIB as u64, &[]);
    let (cluster, store) = (Cluster::start(&options), Store::start());
    store.add_to(&cluster);
    assert_says(
        &refused(&cluster, "drill --repository offsite"),
        "no matching volume",
    );
    write(&cluster, Node::A1, DEMO, (0, 2 * MIB), 1);
    back_up(&cluster, &[DEMO]);
    run(
        &cluster,
        "create schedule prove --every 2s --drill-repository offsite",
    );
    until_proof(&cluster, CopyKind::Backup, false);
    assert_says(
        &refused(&cluster, "delete repository offsite"),
        "schedule prove",
    );
    run(&cluster, "delete schedule prove");

    let pack = store
        .packs()
        .into_iter()
        .max_by_key(|it| it.metadata().unwrap().len())
        .unwrap();
    let mut data = fs::read(&pack).unwrap();
    data[MIB] ^= 1;
    fs::write(&pack, data).unwrap();
    assert_says(&refused(&cluster, "drill --repository offsite"), "damaged");
    assert_says(
        &warnings(&cluster),
        "(backup in offsite) failed for volume demo",
    );
    back_up(&cluster, &[DEMO]);
    assert_says(&run(&cluster, "drill --repository offsite"), "passed");
    assert_eq!(warnings(&cluster), "");

    assert_says(
        &refused(&cluster, "drill --repository offsite --volume new"),
        "volume new is not in the backups",
    );
    assert_eq!(warnings(&cluster), "");
    cluster.until_done(&["delete", "repository", "offsite"], SOON);
    store.add_to(&cluster);
    back_up(&cluster, &[DEMO]);
    assert_eq!(proof(&cluster, CopyKind::Backup), None);
}

#[test]
fn the_source_learns_what_the_receivers_drills_have_found() {
    let pair = Pair::start(&Options::with_volume(4 * MIB as u64));
    let Pair { near, far } = &pair;
    write(near, Node::A1, DEMO, (0, MIB), 1);
    protect(&pair, "--volume demo");
    sync(near, far);
    assert_says(&far.domain_ctl(&["status"]).out, "(1 Standby)");
    let schedule = "create schedule prove --every 2s --drill-protection shop";
    assert_says(&refused(near, schedule), "not the receiver");
    run(far, schedule);
    assert!(
        until_proof(near, CopyKind::FarCopy, false)
            .passed_ms
            .is_some()
    );
    refused(far, "drill --protection shop --check false");
    until_proof(near, CopyKind::FarCopy, true);
    assert_says(&warnings(near), "(far copy shop) failed");
    run(far, "drill --protection shop");
    until_proof(near, CopyKind::FarCopy, false);

    // At a source, the schedule rests.
    far.until_done(&["relocate", "protection", NAME], SOON);
    until_roles(far, near);
    let next = || {
        let shown: ObservedSchedule = far.get(&["describe", "schedule", "prove"])?;
        Some(shown.schedule.next?.at_ms)
    };
    let first = next().unwrap();
    wait_until("two times have passed", SOON, || {
        next().filter(|it| *it >= first + 4000)
    });
    assert_eq!(warnings(far), "");
}
