//! Small writes to new places: they take little space, and are as sure of it as any.

use super::world::{BLOCKS_A_MIB, MIB, World};
use isthmus_host::{ClientError, ClientRequest};
use std::time::Duration;

/// With one block written in each of the first so many MiB.
fn scattered(seed: u64, mibs: u64) -> World {
    let mut world = World::new(seed, &[1024]);
    world.attach(0, 1);
    for mib in 0..mibs {
        assert!(world.write(0, 1, mib * BLOCKS_A_MIB, 1, 1).is_ok());
    }
    world.run_for(Duration::from_secs(1));
    world
}

fn submit(world: &mut World, block: u64) -> (u64, u64) {
    let (offset, data) = (block * 4096, vec![2; 4096].into());
    (
        block,
        world.submit(0, 1, ClientRequest::Write { offset, data }),
    )
}

fn leave(world: &mut World, bytes: u64) {
    for node in 0..2 {
        let allocated = world.disk(node).allocated_bytes();
        world.disk(node).set_capacity_bytes(Some(allocated + bytes));
    }
}

fn restart(world: &mut World) {
    leave(world, 0);
    world.kill(0);
    world.crash(1);
    (0..2).for_each(|node| world.start(node));
    world.run_for(Duration::from_secs(20));
    world.attach(0, 1);
}

#[test]
fn a_block_in_a_new_place_takes_a_step_and_a_header() {
    let mut world = scattered(1, 1);
    let before = [0, 1].map(|node| world.disk(node).allocated_bytes());
    let writes: Vec<_> = (1..=500).map(|mib| submit(&mut world, mib * 257)).collect();
    for (block, number) in writes {
        world.finish(number).unwrap();
        assert!(world.holds(0, 1, block, 1, 2));
    }
    world.run_for(Duration::from_secs(12));
    for (node, before) in before.into_iter().enumerate() {
        let grown = world.disk(node).allocated_bytes() - before;
        assert!(grown < 500 * (24 << 10) + 5 * MIB, "{grown}");
    }
}

#[test]
fn writes_side_by_side_to_one_new_extent_all_find_their_space() {
    for room in 0..8 {
        let mut world = scattered(room, 1);
        leave(&mut world, room << 14);
        let blocks = (1..4).flat_map(|mib| (0..3).map(move |at| mib * BLOCKS_A_MIB + at * 40));
        let writes: Vec<_> = blocks.map(|block| submit(&mut world, block)).collect();
        for (block, number) in writes {
            world.finish(number).unwrap();
            assert!(world.holds(0, 1, block, 1, 2));
        }
        assert!((0..2).all(|node| world.status(node, 1).fault.is_none()));
    }
}

#[test]
fn full_disks_refuse_writes_into_thin_slots_and_take_overwrites_after_a_restart_too() {
    let mut world = scattered(2, 200);
    (0..2).for_each(|node| world.checkpoint(node));
    leave(&mut world, 0);
    let mut blocks = (0..200).map(|mib| mib * BLOCKS_A_MIB + 8);
    let refused = blocks.find_map(|block| world.write(0, 1, block, 32, 2).err());
    assert!(
        matches!(refused, Some(ClientError::NoSpace(_))),
        "{refused:?}"
    );
    assert!(blocks.count() < 100, "the space at hand is used first");
    assert!(
        world.is_in_set(1, 0) && world.is_in_set(1, 1),
        "{:?}",
        world.events
    );
    restart(&mut world);
    assert!(world.write(0, 1, 900 * BLOCKS_A_MIB, 1024, 3).is_err());
    world.write(0, 1, 199 * BLOCKS_A_MIB, 1, 3).unwrap();
    assert!(world.holds(0, 1, 8, 32, 2));
    (0..2).for_each(|node| world.disk(node).set_capacity_bytes(None));
    world.run_for(Duration::from_secs(5));
    world.write(0, 1, 199 * BLOCKS_A_MIB + 8, 32, 4).unwrap();
}

#[test]
fn a_replay_on_full_disks_finds_the_space_of_thin_slots_again() {
    for (seed, mibs) in [(3, 10), (4, 100), (5, 600)] {
        let mut world = scattered(seed, mibs);
        restart(&mut world);
        assert!((0..mibs).all(|mib| world.holds(0, 1, mib * BLOCKS_A_MIB, 1, 1)));
    }
}

#[test]
fn a_member_that_is_behind_with_small_writes_is_not_taken_for_full() {
    for room in 0..12 {
        let mut world = scattered(100 + room, 1);
        leave(&mut world, room * MIB);
        let writes: Vec<_> = (1..50)
            .map(|mib| submit(&mut world, mib * BLOCKS_A_MIB))
            .collect();
        for (_, number) in writes {
            assert!(matches!(
                world.finish(number),
                Ok(_) | Err(ClientError::NoSpace(_))
            ));
        }
        assert!(world.is_in_set(1, 1), "{room}: {:?}", world.events);
    }
}
