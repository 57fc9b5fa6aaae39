//! Row 13, before a replica takes part: one that can't be opened or made is that replica's matter, also while nobody uses its volume.

use super::world::{BLOCKS_A_MIB, World};
use isthmus_journal::Disk;
use isthmus_simulated_disk::Operation;
use isthmus_volume::{StoreOp, VolumeStore};
use std::time::Duration;

/// Two volumes, the second of which nobody uses any more, with records of it in both journals; and the second node is down.
fn second_is_down() -> World {
    let mut world = World::new(21, &[8, 8]);
    world.attach(0, 2);
    world.write(0, 2, 0, 20, 7).unwrap();
    world.detach(0, 2);
    world.run_until("nobody has it", |world| world.primary(2).is_none());
    world.crash(1);
    world
}

/// The second node serves the first volume, and takes several times what its journal of 16 MiB holds.
fn takes_many_writes(world: &mut World) {
    world.attach(1, 1);
    for round in 0..60u64 {
        let at = (round % 8) * BLOCKS_A_MIB;
        world.write(1, 1, at, BLOCKS_A_MIB, round as u8).unwrap();
    }
}

#[test]
fn a_replica_that_could_not_be_read_at_the_start_holds_up_no_other_and_is_made_anew() {
    let mut world = second_is_down();
    let sector = "volumes/2/superblock";
    world.disk(1).fail_next(Operation::Read, sector, 1);
    world.start(1);
    takes_many_writes(&mut world);
    world.run_until("it is back", |world| world.is_in_set(2, 1));
    assert!(world.has_event(1, "recreating the replica"));
    world.attach(1, 2);
    assert!(world.holds(1, 2, 0, 20, 7));
}

/// Gives a node's replica of a volume a checkpoint whose state no version has written.
fn spoil_state(world: &mut World, node: usize, volume: u64) {
    let now = world.now().0;
    let disk = world.disk(node);
    let (mut store, ..) = VolumeStore::open(disk, &format!("volumes/{volume}"), 1).unwrap();
    store.checkpoint(StoreOp(1), vec![0xFF; 9]);
    let (mut time, mut events) = (now, Vec::new());
    while events.is_empty() {
        store.step(disk, &mut events);
        time += 1_000_000;
        disk.advance(time);
        let mut completions = Vec::new();
        disk.completed(&mut completions);
        for (id, result) in completions {
            store.on_completed(id, result);
        }
    }
    world.run_for(Duration::from_nanos(time - now));
}

#[test]
fn a_replica_of_another_version_gives_its_records_up_once_the_set_is_without_it() {
    let mut world = second_is_down();
    spoil_state(&mut world, 1, 2);
    world.start(1);
    takes_many_writes(&mut world);
    assert!(!world.is_in_set(2, 1) && world.has_event(1, "its records were dropped"));
    assert!(world.disk(1).open("volumes/2/lost").is_ok());
}

#[test]
fn a_replica_that_finds_no_space_to_be_made_is_made_when_there_is_some() {
    let mut world = World::new(22, &[8]);
    let full = world.disk(1).allocated_bytes();
    world.disk(1).set_capacity_bytes(Some(full));
    world.create(2, 8);
    world.attach(0, 2);
    world.write(0, 2, 0, 20, 7).unwrap();
    world.run_for(Duration::from_secs(15));
    assert!(!world.is_in_set(2, 1));
    world.disk(1).set_capacity_bytes(None);
    world.run_until("it is there", |world| world.is_in_set(2, 1));
    world.detach(0, 2);
    world.attach(1, 2);
    assert!(world.holds(1, 2, 0, 20, 7));
}
