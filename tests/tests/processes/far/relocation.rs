//! The roles swap without loss, or after a failover with the old source's writes kept.

use super::steps::*;
use crate::processes::rounds::{check_at, history, steady};
use tests::length::short_or_long;
use tests::load::Load;
use tests::verify;

const SECTORS: u64 = 8192;

#[test]
fn a_relocation_under_load_loses_no_write_and_never_has_two_writers() {
    let pair = Pair::start(&Options::with_volume(SECTORS * 512));
    run(
        &pair.near,
        "create protection shop --peer far --every 2s --volume demo",
    );
    let history = history(1);
    let (mut source, mut receiver) = (&pair.near, &pair.far);
    for round in 0..short_or_long(2, 8) {
        until_roles(source, receiver);
        let mut idle = verify::open(&source.nbd(Node::A1), DEMO, SOON);
        let load = Load::start(
            &source.nbd(Node::A1),
            DEMO,
            &history,
            &steady(SECTORS, round),
        )
        .unwrap();
        load.until_more(100, SOON);
        sync(source, receiver);
        load.until_more(20, SOON);

        // The near cluster asks: as the source in one round, and as the receiver in the next.
        run(&pair.near, "relocate protection shop");
        let first = verify::open(&receiver.nbd(Node::B1), DEMO, WITHIN);
        assert!(
            idle.write(0, &[0xee; 512]).is_err(),
            "both ends take writes"
        );
        assert_closed(source, DEMO);
        first.close();
        assert!(load.finish().acknowledged >= 120);
        check_at(receiver, Node::B1, &history, SECTORS);
        (source, receiver) = (receiver, source);
    }
    until_roles(source, receiver);
    let last = sync_and_compare(source, receiver, &[DEMO]);
    assert_eq!(last.kept_snapshot, None);
}

#[test]
fn a_failover_to_an_older_point_supersedes_a_living_source_whose_writes_are_kept() {
    let pair = Pair::start(&Options::with_volume(8 * MIB as u64));
    let Pair { near, far } = &pair;
    write(near, Node::A1, DEMO, (0, 8 * MIB), 1);
    protect(&pair, "--volume demo --keep 4");
    let good = sync(near, far).points.pop().unwrap();
    let good_content = content(near, Node::A1, DEMO);
    write(near, Node::A1, DEMO, (0, MIB / 4), 2);
    sync(near, far);
    write(near, Node::A1, DEMO, (MIB, MIB / 4), 3);
    let own_content = content(near, Node::A1, DEMO);

    run(far, "failover protection shop --dry-run");
    assert_eq!(far.protection(NAME).unwrap().role, Role::Receiver);
    run(
        far,
        &format!("failover protection shop --to-point {} --yes", good.number),
    );
    assert_eq!(content(far, Node::A1, DEMO), good_content);
    until(near, |it| it.role == Role::Superseded);
    assert_closed(near, DEMO);

    write(far, Node::A1, DEMO, (2 * MIB, MIB / 4), 4);
    run(near, "reverse protection shop --yes");
    until_roles(far, near);
    let reversed = sync_and_compare(far, near, &[DEMO]);
    assert!(total_bytes(&reversed) < MIB, "{reversed:#?}");
    let kept = format!("demo@{}", reversed.kept_snapshot.unwrap());
    assert_eq!(hash_of(near, Node::A1, &kept, 8 * MIB as u64), own_content);
}

#[test]
fn a_volume_that_left_after_the_point_rejoins_at_the_reverse_once_it_has_no_clients() {
    let pair = Pair::start(&Options::with_volume(MIB as u64));
    let Pair { near, far } = &pair;
    run(near, "create volume logs --size 1MiB");
    write(near, Node::A1, "logs", (0, MIB), 1);
    protect(&pair, "--volume demo --volume logs");
    let good = sync(near, far).points.pop().unwrap();
    run(near, "set protection shop --volume demo");
    sync(near, far);
    let failover = format!("failover protection shop --to-point {} --yes", good.number);
    run(far, &failover);
    run(far, "set protection shop --volume demo --volume logs");
    write(far, Node::A1, "logs", (MIB / 2, MIB / 4), 3);
    until(near, |it| it.role == Role::Superseded);

    let mut client = verify::open(&near.nbd(Node::A1), "logs", SOON);
    client.write(0, &[2; 512]).unwrap();
    let own_content = content(near, Node::A1, "logs");
    run(near, "reverse protection shop --yes");
    run(far, "sync protection shop");
    until_problem(near, "has left the protection at the receiver");
    client.write(0, &[2; 512]).unwrap();
    client.close();

    until_roles(far, near);
    until(near, |it| it.volumes.len() == 2 && it.problems.is_empty());
    let reversed = sync_and_compare(far, near, &[DEMO, "logs"]);
    assert_closed(near, "logs");
    let kept = format!("logs@{}", reversed.kept_snapshot.unwrap());
    assert_eq!(hash_of(near, Node::A1, &kept, MIB as u64), own_content);
}
