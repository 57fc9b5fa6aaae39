//! Restores that can't finish: on full disks, with bad blocks, and at a replica that left halfway.

use super::world::{BLOCKS_A_MIB, World};
use bytes::Bytes;
use isthmus_catalog::{Command, JobCommand, JobId, Level};
use std::time::Duration;

const BLOCKS: u64 = 8 * BLOCKS_A_MIB;

/// At this level: volume 1 with the snapshot `then`, and what both hold in their first blocks. A restore has to write 64 MiB, and zeroes.
fn world(seed: u64, level: Level) -> (World, Bytes, Bytes) {
    let mut world = World::new(seed, &[64]);
    // So the blocks are at their own offsets in the file.
    (0..2).for_each(|node| world.host(node).set_writes_streams_once(false));
    world.raise_level(level);
    world.attach(0, 1);
    let fill = |world: &mut World, byte| {
        (0..64).for_each(|mib| {
            world
                .write(0, 1, mib * BLOCKS_A_MIB, BLOCKS_A_MIB, byte)
                .unwrap()
        });
    };
    fill(&mut world, 1);
    world.trim(0, 1, 300, 500).unwrap();
    world.snapshot("then", &[1]);
    let then = world.read(0, 1, 0, BLOCKS).unwrap();
    fill(&mut world, 2);
    world.trim(0, 1, 1000, 700).unwrap();
    let now = world.read(0, 1, 0, BLOCKS).unwrap();
    world.detach(0, 1);
    world.run_for(Duration::from_secs(8));
    (world, then, now)
}

fn content_afterwards(world: &mut World, node: usize) -> Bytes {
    world.run_until("it is over", |world| {
        !world.volume(1).is_closed_by_restore()
    });
    let node = world.primary(1).unwrap_or(node);
    world.attach(node, 1);
    world.read(node, 1, 0, BLOCKS).unwrap()
}

#[test]
fn a_restore_that_has_filled_the_disks_can_be_cancelled() {
    let (mut world, _, now) = world(1, Level::THIRD);
    for node in 0..2 {
        let full = world.disk(node).allocated_bytes();
        world.disk(node).set_capacity_bytes(Some(full + (12 << 20)));
    }
    let end = world.status(0, 1).end;
    world.begin_restore(1, "then", "before");
    world.run_for(Duration::from_secs(15));
    assert!(world.volume(1).restore.is_some() && world.status(0, 1).end.0 > end.0 + 8);
    world.apply(Command::Job(JobCommand::Cancel { job: JobId(1) }));
    assert!(content_afterwards(&mut world, 0) == now);
    world.run_for(Duration::from_secs(8));
    let node = world.primary(1).unwrap();
    world.write(node, 1, 0, 4 * BLOCKS_A_MIB, 3).unwrap();
}

#[test]
fn a_restore_that_meets_a_bad_block_is_undone_and_names_who_was_not_asked() {
    for level in [Level::SECOND, Level::THIRD] {
        let (mut world, _, now) = world(2, level);
        world.disk(0).flip_bit("volumes/1/data", 50 << 20, 1);
        world.crash(1);
        world.deactivate(1);
        world.begin_restore(1, "then", "before");
        assert!(content_afterwards(&mut world, 0) == now);
        let failure = world.volume(1).last_restore.clone().unwrap().failure;
        assert!(level == Level::SECOND || failure.unwrap().contains("may have a good copy"));
    }
}

#[test]
fn a_replica_that_left_halfway_finishes_the_restore_after_an_accepted_loss() {
    let (mut world, then, _) = world(3, Level::THIRD);
    let end = world.status(1, 1).end;
    world.begin_restore(1, "then", "before");
    world.run_until("it writes", |world| {
        world.status(1, 1).committed.0 > end.0 + 2
    });
    world.crash(1);
    assert!(content_afterwards(&mut world, 0) == then);
    world.crash(0);
    world.start(1);
    world.go_on_from_older_copy();
    assert!(world.try_attach(1, 1).is_err());
    assert!(content_afterwards(&mut world, 1) == then);
    assert!(world.holds(1, 1, 63 * BLOCKS_A_MIB, BLOCKS_A_MIB, 1));
}
