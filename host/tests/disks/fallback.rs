//! A returning replica keeps what it held until it is in sync, if there is room.

use super::world::{BLOCKS_A_MIB, MIB, World};
use isthmus_host::OlderCopy;
use std::time::Duration;

const MIBS: u64 = 24;

/// The second node has missed that ones became twos. Its last write, a three, was answered, and it never heard so.
fn outdated(seed: u64) -> World {
    let mut world = World::new(seed, &[64]);
    world.finish_upgrade();
    world.attach(0, 1);
    let fill = |world: &mut World, byte| {
        (0..MIBS).for_each(|at| {
            world
                .write(0, 1, at * BLOCKS_A_MIB, BLOCKS_A_MIB, byte)
                .unwrap()
        });
    };
    fill(&mut world, 1);
    world.snapshot("ones", &[1]);
    world.write(0, 1, 0, 1, 3).unwrap();
    world.crash(1);
    fill(&mut world, 2);
    world.snapshot("twos", &[1]);
    world
}

#[test]
fn a_replica_whose_source_is_lost_half_way_goes_on_from_what_it_held_before() {
    for seed in 0..4 {
        let mut world = outdated(seed);
        world.start(1);
        world.run_until("it copies", |world| {
            world.status(1, 1).moved_bytes > 2 * MIB
        });
        world.write(0, 1, 5, 1, 4).unwrap();
        world.crash(0);
        if seed % 2 == 0 {
            world.crash(1);
            world.start(1);
        }
        let status = world.status(1, 1);
        let Some(OlderCopy::Kept { lacks_bytes, .. }) = status.images.older_copy else {
            panic!("{status:?}")
        };
        assert!(!status.whole && (MIBS * MIB..=MIBS * MIB + 4096).contains(&lacks_bytes));
        world.go_on_from_older_copy();
        world.attach(1, 1);
        world.write(1, 1, 7, 1, 5).unwrap();
        if seed > 1 {
            world.crash(1);
            world.start(1);
            world.attach(1, 1);
        }
        let is_old = |world: &mut World, node| {
            [
                (0, 1, 3),
                (1, 6, 1),
                (7, 1, 5),
                (8, MIBS * BLOCKS_A_MIB - 8, 1),
            ]
            .into_iter()
            .all(|(block, count, byte)| world.holds(node, 1, block, count, byte))
        };
        assert!(is_old(&mut world, 1) && world.has_event(1, "LOSS"));
        assert!(world.image(1, 1, "twos", 1).is_err());

        world.start(0);
        world.take_back(0);
        world.run_until("the first is back", |world| world.is_in_set(1, 0));
        world.detach(1, 1);
        world.attach(0, 1);
        assert!(is_old(&mut world, 0));
        assert_eq!(world.image(0, 1, "ones", 1).unwrap()[0], 1);
        assert_eq!(
            world.image(0, 1, "twos", 1).unwrap()[0],
            2,
            "it is kept where it was"
        );
    }
}

#[test]
fn the_older_copy_goes_when_the_replica_is_in_sync() {
    let mut world = outdated(5);
    world.delete_snapshot("ones");
    world.start(1);
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    world.run_until("it is merged", |world| {
        world.status(1, 1).used_bytes == MIBS * MIB && world.status(1, 1).images.merging.is_none()
    });
    assert_eq!(world.status(1, 1).images.older_copy, None);
}

#[test]
fn where_the_disk_cannot_hold_both_the_older_copy_goes_and_that_is_said() {
    let mut world = outdated(6);
    world.delete_snapshot("ones");
    world.link_is_down = true;
    world.start(1);
    world.run_for(Duration::from_secs(10));
    let room = world.disk(1).allocated_bytes() + 10 * MIB;
    world.disk(1).set_capacity_bytes(Some(room));
    world.reconnect();
    world.run_until("it says so", |world| {
        world.status(1, 1).images.older_copy == Some(OlderCopy::GivenUp)
    });
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    world.detach(0, 1);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 0, MIBS * BLOCKS_A_MIB, 2));
}
