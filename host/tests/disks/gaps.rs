//! A flattened clone has data that no record has written. Every replica gets it, also one that version 0.3 has left empty.

use super::flattening::{BLOCKS, CLONE, begin, content, finish};
use super::world::{BLOCKS_A_MIB, MIB, World};
use bytes::Bytes;
use isthmus_catalog::{Command, JobCommand, JobId, Level};
use isthmus_engine::VolumeId;
use isthmus_journal::Disk;
use isthmus_mutation::Mutation;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const FOUND: &str = "lacks data that another one has";

/// A clone without records, and its content. The second node is down, and out of the set.
fn cloned(absence: Absence) -> (World, Bytes) {
    let mut world = World::new(1, &[8]);
    world.raise_level(Level::THIRD);
    world.attach(0, 1);
    world
        .write(0, 1, 2 * BLOCKS_A_MIB + 100, 3 * BLOCKS_A_MIB, 1)
        .unwrap();
    world.snapshot("base", &[1]);
    world.detach(0, 1);
    world.run_until("the origin is idle", |it| it.primary(1).is_none());
    if absence == Absence::New {
        world.crash(1);
    }
    world.clone_of(1, "base");
    if absence != Absence::New {
        read_at(&mut world, 1);
        world.crash(1);
    }
    if absence == Absence::Replaced {
        world.disk(1).remove("volumes/2").unwrap();
    }
    let expected = read_at(&mut world, 0);
    assert!(expected.contains(&1) && !world.is_in_set(CLONE, 1));
    (world, expected)
}

fn flattened_alone() -> (World, Bytes) {
    let (mut world, expected) = cloned(Absence::New);
    begin(&mut world);
    finish(&mut world, 1, &[0]);
    (world, expected)
}

fn read_at(world: &mut World, node: usize) -> Bytes {
    world.attach(node, CLONE);
    let read = content(world, node, CLONE);
    world.detach(node, CLONE);
    world.run_for(SECOND);
    read
}

fn until_in_sync(world: &mut World) {
    world.run_until("both are in sync", |it| {
        (0..2).all(|node| it.is_in_set(CLONE, node) && it.status(node, CLONE).fault.is_none())
    });
}

fn as_version_3<T>(act: impl FnOnce() -> T) -> T {
    Mutation::turn_on(Some(Mutation::TrustEqualLogs));
    let result = act();
    Mutation::turn_on(None);
    result
}

/// Version 0.3 has left the second replica empty and in sync, and has gone on with `then`. Both nodes are down.
fn left_empty(then: impl FnOnce(&mut World)) -> (World, Bytes) {
    as_version_3(|| {
        let (mut world, expected) = flattened_alone();
        world.start(1);
        until_in_sync(&mut world);
        assert!(read_at(&mut world, 1).iter().all(|byte| *byte == 0));
        then(&mut world);
        (0..2).for_each(|node| world.checkpoint(node));
        (0..2).for_each(|node| world.crash(node));
        (world, expected)
    })
}

fn assert_repaired(world: &mut World, expected: &[u8]) {
    world.run_until("the gap is found", |it| it.has_event(1, FOUND));
    until_in_sync(world);
    assert!((0..2).all(|node| read_at(world, node) == expected));
    assert!(!world.has_event(0, FOUND));
}

#[test]
fn a_new_replica_gets_the_data_if_either_node_runs_this_version() {
    for is_primary_old in [false, true] {
        let join = |world: &mut World| {
            world.start(1);
            until_in_sync(world);
        };
        let (mut world, expected) = match is_primary_old {
            true => as_version_3(flattened_alone),
            false => flattened_alone(),
        };
        match is_primary_old {
            true => join(&mut world),
            false => as_version_3(|| join(&mut world)),
        }
        world.crash(0);
        world.deactivate(0);
        assert!(read_at(&mut world, 1) == expected, "{is_primary_old}");
    }
}

/// How the second node misses an operation.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Absence {
    /// It never made its replica.
    New,
    Away,
    /// It loses its replica's folder meanwhile.
    Replaced,
}

#[test]
fn operations_without_records_reach_a_replica_that_is_new_away_or_replaced() {
    let operations: [fn(&mut World); 4] = [
        |_| (),
        |world| world.expand(CLONE, 16),
        |world| world.delete_snapshot("base"),
        |world| {
            begin(world);
            finish(world, 1, &[0]);
            world.delete_snapshot("base");
        },
    ];
    for (index, operation) in operations.into_iter().enumerate() {
        for absence in [Absence::New, Absence::Away, Absence::Replaced] {
            let (mut world, expected) = cloned(absence);
            operation(&mut world);
            world.start(1);
            until_in_sync(&mut world);
            world.crash(0);
            world.deactivate(0);
            assert!(read_at(&mut world, 1) == expected, "{index} {absence:?}");
            assert_eq!(
                world.host(1).replicas()[&VolumeId(CLONE)].bytes(),
                world.volume(CLONE).bytes
            );
        }
    }
}

#[test]
fn an_empty_replica_is_found_without_the_scrub_and_copied_again() {
    let (mut world, expected) = left_empty(|_| ());
    (0..2).for_each(|node| world.start(node));
    assert!(world.try_attach(1, CLONE).is_err());
    assert_repaired(&mut world, &expected);
}

#[test]
fn an_empty_replica_serves_nothing_alone_and_does_not_overwrite_the_good_one() {
    let (mut world, expected) = left_empty(|_| ());
    world.start(1);
    let refusal = world.try_attach(1, CLONE).unwrap_err().to_string();
    assert!(refusal.contains("this replica is unchecked"), "{refusal}");
    assert!(world.status(1, CLONE).fault.is_some());
    assert!(!world.is_in_set(CLONE, 0));
    world.start(0);
    (0..2).for_each(|node| world.set_scrub(node, 1000 * MIB));
    assert_repaired(&mut world, &expected);
}

#[test]
fn later_writes_do_not_let_a_replica_or_its_snapshots_serve_unchecked() {
    let mut expected = Bytes::new();
    let (mut world, _) = left_empty(|world| {
        write_to_every_extent(world);
        world.snapshot("own", &[CLONE]);
        expected = read_at(world, 0);
    });
    world.deaf = Some(1);
    world.start(1);
    assert!(world.image(1, CLONE, "own", BLOCKS).is_err());
    world.hear();
    assert!(world.image(1, CLONE, "own", BLOCKS).is_err());
    assert!(world.try_attach(1, CLONE).is_err());
    world.start(0);
    assert_repaired(&mut world, &expected);
}

#[test]
fn an_operator_can_accept_an_unchecked_replica_with_all_that_it_holds() {
    let (mut world, _) = left_empty(|_| ());
    let held = as_version_3(|| {
        (0..2).for_each(|node| world.start(node));
        write_to_every_extent(&mut world);
        read_at(&mut world, 1)
    });
    (0..2).for_each(|node| world.crash(node));
    world.start(1);
    world.accept_loss(CLONE, 1);
    assert!(held.contains(&9) && read_at(&mut world, 1) == held);
}

#[test]
fn a_sound_replica_of_a_flattened_clone_is_checked_once() {
    let (mut world, expected) = flattened_alone();
    as_version_3(|| {
        world.start(1);
        until_in_sync(&mut world);
        world.crash(1);
    });
    world.start(1);
    assert!(world.status(1, CLONE).fault.is_some());
    world.run_for(2 * SECOND);
    (0..2).for_each(|node| world.crash(node));
    world.start(1);
    assert!(read_at(&mut world, 1) == expected);
}

#[test]
fn writes_after_a_failover_to_the_empty_replica_survive_its_repair() {
    let (mut world, expected) = left_empty(|world| {
        world.crash(0);
        world.attach(1, CLONE);
        world.write(1, CLONE, 0, 1, 9).unwrap();
        world.start(0);
        until_in_sync(world);
    });
    (0..2).for_each(|node| world.start(node));
    assert_repaired(&mut world, &[&[9; 4096], &expected[4096..]].concat());
}

#[test]
fn a_snapshot_is_repaired_although_the_scrub_has_repaired_its_volume() {
    let (mut world, expected) = left_empty(|world| {
        world.snapshot("own", &[CLONE]);
        world.set_scrub(1, 1000 * MIB);
        world.run_until("a pass", |it| {
            it.status(1, CLONE).compared.passed_at.is_some()
        });
        assert!(read_at(world, 1).contains(&1));
        assert!(!world.image(1, CLONE, "own", BLOCKS).unwrap().contains(&1));
    });
    (0..2).for_each(|node| world.start(node));
    assert_repaired(&mut world, &expected);
    assert!(world.image(1, CLONE, "own", BLOCKS).unwrap() == expected);
}

#[test]
fn flattening_from_an_empty_snapshot_does_not_overwrite_the_good_replica() {
    const CHILD: u64 = 3;
    let (mut world, expected) = left_empty(|world| {
        world.snapshot("own", &[CLONE]);
        world.set_scrub(1, 1000 * MIB);
        world.run_until("a pass", |it| {
            it.status(1, CLONE).compared.passed_at.is_some()
        });
        world.clone_of(CLONE, "own");
        world.run_for(SECOND);
    });
    world.start(1);
    world.attach(1, CHILD);
    let (volume, job, fence, failure) = (VolumeId(CHILD), JobId(2), 1, None);
    world.apply(Command::Job(JobCommand::Flatten { volume }));
    world.run_for(SECOND);
    world.apply(Command::Job(JobCommand::End {
        job,
        fence,
        failure,
    }));
    world.detach(1, CHILD);
    assert_eq!(world.volume(CHILD).origin, None);
    world.start(0);
    world.run_for(10 * SECOND);
    for node in 0..2 {
        world.attach(node, CHILD);
        assert!(content(&mut world, node, CHILD) == expected, "{node}");
        world.detach(node, CHILD);
    }
}

/// Gives the empty replica a slot in each extent of the clone's data.
fn write_to_every_extent(world: &mut World) {
    world.attach(0, CLONE);
    for mib in 2..6 {
        world.write(0, CLONE, mib * BLOCKS_A_MIB, 1, 9).unwrap();
    }
    world.detach(0, CLONE);
    world.run_for(SECOND);
}

#[test]
fn a_replica_with_a_slot_in_every_extent_is_found_before_it_serves() {
    let mut expected = Bytes::new();
    let (mut world, _) = left_empty(|world| {
        write_to_every_extent(world);
        expected = read_at(world, 0);
    });
    (0..2).for_each(|node| world.start(node));
    assert!(world.try_attach(1, CLONE).is_err());
    assert_repaired(&mut world, &expected);
}

#[test]
fn the_scrub_finds_the_gaps_of_a_snapshot_with_a_slot_in_every_extent() {
    let mut expected = Bytes::new();
    let (mut world, _) = left_empty(|world| {
        write_to_every_extent(world);
        world.snapshot("own", &[CLONE]);
        world.set_scrub(1, 1000 * MIB);
        world.run_until("a pass", |it| {
            it.status(1, CLONE).compared.passed_at.is_some()
        });
        expected = read_at(world, 1);
        assert!(world.image(1, CLONE, "own", BLOCKS).unwrap() != expected);
    });
    (0..2).for_each(|node| world.start(node));
    world.run_for(SECOND);
    world.checkpoint(1);
    world.crash(1);
    world.start(1);
    world.set_scrub(1, 1000 * MIB);
    assert_repaired(&mut world, &expected);
    assert!(world.image(1, CLONE, "own", BLOCKS).unwrap() == expected);
}

#[test]
fn the_scrub_compares_a_volume_without_records() {
    let (mut world, _) = flattened_alone();
    world.start(1);
    until_in_sync(&mut world);
    world.set_scrub(0, 1000 * MIB);
    world.run_until("all data is compared", |it| {
        it.status(0, CLONE).compared.bytes == 3 * MIB
    });
}

#[test]
fn a_volume_that_was_never_flattened_is_served_without_the_other_site() {
    let mut world = as_version_3(|| {
        let mut world = World::new(2, &[8, 8]);
        world.raise_level(Level::THIRD);
        world.crash(1);
        read_at(&mut world, 0);
        world.start(1);
        until_in_sync(&mut world);
        world.crash(1);
        world
    });
    world.crash(0);
    world.start(1);
    assert!(read_at(&mut world, 1).iter().all(|byte| *byte == 0));
}
