//! One end loses data, and gets it back from the other.

use super::steps::*;
use crate::processes::rows::restored::{restore, snapshot};
use isthmus_api::VolumeRecovery;
use std::fs;
use std::os::unix::fs::FileExt;

#[test]
fn a_reinstalled_source_overwrites_nothing_and_gets_its_volumes_back() {
    let options = Options::with_volume(MIB as u64);
    let mut pair = Pair::start(&options);
    write(&pair.near, Node::A1, DEMO, (0, MIB), 1);
    let data = content(&pair.near, Node::A1, DEMO);
    protect(&pair, "--volume demo");
    sync(&pair.near, &pair.far);

    pair.near.kill_at_once(&Node::ALL);
    for node in Node::ALL {
        fs::remove_dir_all(pair.near.folder().join(node.name())).unwrap();
        pair.near.start_node(node);
    }
    pair.near.until_ready(&options);
    pair.join(&[], &[]);
    protect(&pair, "--volume demo");
    let Pair { near, far } = &pair;
    until_problem(near, "an earlier installation");

    run(near, "delete protection shop");
    run(near, "delete volume demo --now");
    run(far, "failover protection shop --yes");
    until_roles(far, near);
    sync(far, near);
    run(far, "relocate protection shop --to near");
    assert_eq!(content(near, Node::A1, DEMO), data);
}

/// The receiver is suspended. Its first point has a bad block at 1 MiB, on all replicas. With `is_overwritten`, a second point has other data.
pub fn with_bad_block(is_overwritten: bool) -> (Pair, Protection) {
    const PATTERN: [u8; 4096] = [0x5a; _];
    let mut pair = Pair::start(&Options::with_volume(4 * MIB as u64));
    write(&pair.near, Node::A1, DEMO, (0, 4 * MIB), 1);
    let mut session = tests::verify::open(&pair.near.nbd(Node::A1), DEMO, SOON);
    session.write(MIB as u64, &PATTERN).unwrap();
    session.close();
    protect(&pair, "--volume demo");
    let before = sync(&pair.near, &pair.far);
    if is_overwritten {
        write(&pair.near, Node::A1, DEMO, (0, 4 * MIB), 2);
        sync(&pair.near, &pair.far);
    }

    run(&pair.far, "suspend protection shop");
    for node in Node::DATA {
        pair.far.stop_node(node);
        let path = pair.far.folder().join(node.name()).join("volumes/1/data");
        let block = fs::read(&path)
            .unwrap()
            .chunks(PATTERN.len())
            .position(|it| it == PATTERN)
            .unwrap();
        let file = fs::File::options().write(true).open(path).unwrap();
        file.write_all_at(b"rotten", (block * PATTERN.len()) as u64)
            .unwrap();
    }
    for node in Node::DATA {
        pair.far.start_node(node);
    }
    pair.far.until_in_sync(SOON);
    (pair, before)
}

#[test]
fn a_failover_writes_zeroes_for_a_bad_block_only_if_that_is_accepted() {
    let (Pair { near, far }, before) = &with_bad_block(true);
    let line = format!(
        "failover protection shop --yes --to-point {}",
        before.points.last().unwrap().number
    );
    write(near, Node::A1, DEMO, (0, 4 * MIB), 1);
    let mut session = tests::verify::open(&near.nbd(Node::A1), DEMO, SOON);
    session.write(MIB as u64, &[0; 4096]).unwrap();
    session.close();
    let expected = content(near, Node::A1, DEMO);

    assert_says(&refused(far, &line), "is bad on");
    run(far, &format!("{line} --accept-damage"));
    assert_eq!(content(far, Node::A1, DEMO), expected);
}

#[test]
fn a_failover_is_refused_while_no_replica_of_its_point_answers() {
    let mut pair = Pair::start(&Options::with_volume(MIB as u64));
    pair.far.stop_node(Node::B1);
    protect(&pair, "--volume demo");
    sync(&pair.near, &pair.far);
    pair.far.kill(Node::A1);
    pair.far.start_node(Node::B1);
    wait_until("it is refused for that reason", SOON, || {
        let said = pair
            .far
            .domain_ctl_at(Node::B1, &["failover", "protection", NAME, "--yes"]);
        assert_ne!(said.code, Some(0));
        said.complaints.contains("no in-sync replica").then_some(())
    });
}

#[test]
fn a_block_that_is_bad_on_all_replicas_of_the_receiver_is_fetched_again() {
    let (pair, before) = with_bad_block(false);
    let Pair { near, far } = &pair;
    far.until_done(&["scrub", "volume", DEMO], SOON);
    for end in [far, near] {
        assert_eq!(until_problem(end, "has a bad block").rpo_ms, None);
    }

    run(far, "resume protection shop");
    until(near, |it| it.far_point.is_some() && it.problems.is_empty());
    run(near, "verify protection shop");
    let after = sync_and_compare(near, far, &[DEMO]);
    assert!(
        total_bytes(&after) - total_bytes(&before) < MIB,
        "{after:#?}"
    );
}

#[test]
fn a_copy_that_only_a_lost_site_had_is_made_again() {
    let mut pair = Pair::start(&Options::with_volume(4 * MIB as u64));
    pair.far.stop_node(Node::B1);
    protect(&pair, "--volume demo");
    sync(&pair.near, &pair.far);
    run(&pair.far, "set peer near --limit 128KiB/s");
    write(&pair.near, Node::A1, DEMO, (0, 4 * MIB), 1);
    run(&pair.near, "sync protection shop");
    until(&pair.far, |it| {
        it.transfer
            .as_ref()
            .is_some_and(|it| it.behind_bytes.is_some())
    });

    pair.far.kill_at_once(&[Node::A1]);
    pair.far.start_node(Node::B1);
    let Pair { near, far } = &pair;
    far.until_done(
        &[
            "deactivate",
            "clusterdomain",
            "site-a",
            "--wait",
            "--accept-data-loss",
        ],
        SOON,
    );
    run(far, "set peer near --limit none");
    until_problem(far, "its former copy demo-replaced-1");
    sync_and_compare(near, far, &[DEMO]);
    run(far, "delete volume demo-replaced-1 --now");
}

#[test]
fn a_copy_that_a_rollback_has_erased_can_be_deleted_and_is_made_again() {
    let mut pair = with_a_point_of_logs();
    snapshot(&pair.far, Node::A1);
    pair.far.stop_node(Node::B1);
    add_demo_and_suspend(&pair);
    restore(&mut pair.far, &[Node::A1]);
    pair.far.start_node(Node::B1);
    replace_lost_demo(&pair);
}

#[test]
fn a_copy_that_the_survivor_of_kvdb_lacks_can_be_deleted_and_is_made_again() {
    let mut pair = with_a_point_of_logs();
    add_demo_and_suspend(&pair);
    let far = &mut pair.far;
    far.until_in_sync(SOON);
    far.kill_at_once(&Node::ALL);
    fs::remove_dir_all(far.folder().join("b1/volumes/2")).unwrap();
    far.start_node(Node::B1);
    far.until_done(
        &["kvdb", "recover", "--force-new-cluster", "--others-are-off"],
        SOON,
    );
    far.until_done(&["deactivate", "clusterdomain", "site-a", "--wait"], SOON);
    // The survivor may have missed the last commit.
    run(far, "suspend protection shop");
    replace_lost_demo(&pair);
}

fn with_a_point_of_logs() -> Pair {
    let pair = Pair::start(&Options::with_volume(MIB as u64).and_volume("logs", MIB as u64, &[]));
    write(&pair.near, Node::A1, DEMO, (0, MIB), 1);
    write(&pair.near, Node::A1, "logs", (0, MIB), 2);
    protect(&pair, "--volume logs");
    sync(&pair.near, &pair.far);
    pair
}

fn add_demo_and_suspend(Pair { near, far }: &Pair) {
    run(near, "set protection shop --volume logs --volume demo");
    sync(near, far);
    run(far, "suspend protection shop");
}

/// Both copies are unproven, and only `logs` has a replica left.
fn replace_lost_demo(Pair { near, far }: &Pair) {
    let shown = until_problem(far, "its copy demo has no chosen replica");
    let last = shown.points.last().unwrap().number;
    let has_last = |it: &Protection| it.far_point.is_some_and(|it| it.number >= last);
    wait_until("b1 reports its replica", SOON, || {
        let shown: VolumeRecovery = far.get(&["recover", "volume", "logs"])?;
        let mut replicas = shown.replicas.into_iter();
        replicas.find(|it| it.node == "b1" && it.whole == Some(true))
    });
    assert_says(&refused(far, "delete volume logs"), "is a far copy");
    far.until_done(&["delete", "volume", DEMO], SOON);
    let recover = "recover volume logs --from b1 --accept-data-loss";
    far.until_done(&Vec::from_iter(recover.split(' ')), SOON);

    // The points have been inspected again once one counts.
    let shown = until(far, |it| it.far_point.is_some());
    assert!(!has_last(&shown), "{shown:#?}");
    assert_says(
        &format!("{shown:?}"),
        "no in-sync replica of volume demo has it",
    );
    run(far, "resume protection shop");
    until(far, has_last);
    until(near, |it| has_last(it) && !it.suspended);
    sync_and_compare(near, far, &[DEMO, "logs"]);
}
