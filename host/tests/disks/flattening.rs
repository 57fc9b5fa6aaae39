//! Flattening a clone with two hosts. The tests stand in for the job's controller.

use super::world::{BLOCKS_A_MIB, MIB, World};
use bytes::Bytes;
use isthmus_catalog::{Answer, Command, JobCommand, JobId, VolumeCommand};
use isthmus_engine::{BLOCK_BYTES, VolumeId};
use isthmus_host::FaultKind;
use std::time::Duration;

pub const BLOCKS: u64 = 8 * BLOCKS_A_MIB;
pub const CLONE: u64 = 2;

/// Volume 1 with ones from block 100 to 6 MiB, and a clone of its snapshot `base`, served by the first node.
fn cloned(seed: u64) -> World {
    let mut world = World::new(seed, &[8]);
    (0..2).for_each(|node| world.host(node).set_writes_streams_once(false));
    world.finish_upgrade();
    world.attach(0, 1);
    world.write(0, 1, 100, 6 * BLOCKS_A_MIB - 100, 1).unwrap();
    world.snapshot("base", &[1]);
    world.detach(0, 1);
    assert_eq!(world.clone_of(1, "base"), CLONE);
    world.attach(0, CLONE);
    world
}

fn done(world: &mut World, command: Command) {
    let answer = world.apply(command);
    assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
}

pub fn begin(world: &mut World) {
    let volume = VolumeId(CLONE);
    done(world, Command::Job(JobCommand::Flatten { volume }));
}

fn left_bytes(world: &World, node: usize) -> u64 {
    let flattening = world.status(node, CLONE).images.flattening;
    flattening.map_or(u64::MAX, |it| it.progress.left_bytes)
}

/// Ends the job once these nodes have their copies.
pub fn finish(world: &mut World, job: u64, nodes: &[usize]) {
    world.run_until("all is copied", |world| {
        nodes.iter().all(|node| left_bytes(world, *node) == 0)
    });
    let (job, fence, failure) = (JobId(job), 1, None);
    done(
        world,
        Command::Job(JobCommand::End {
            job,
            fence,
            failure,
        }),
    );
}

fn erase_origin(world: &mut World) {
    world.run_until("the origin is idle", |world| world.primary(1).is_none());
    let (volume, idle) = (VolumeId(1), None);
    done(
        world,
        Command::Volume(VolumeCommand::Delete { volume, idle }),
    );
}

fn has_origin(world: &mut World, node: usize) -> bool {
    world.host(node).replicas().contains_key(&VolumeId(1))
}

pub fn content(world: &mut World, node: usize, volume: u64) -> Bytes {
    world.read(node, volume, 0, BLOCKS).unwrap()
}

/// Moves the clone's client from the first node to the second, and reads there.
fn content_at_second(world: &mut World) -> Bytes {
    world.detach(0, CLONE);
    world.run_until("it is idle", |world| world.primary(CLONE).is_none());
    world.attach(1, CLONE);
    content(world, 1, CLONE)
}

#[test]
fn a_flattened_clone_its_snapshots_and_their_clones_outlive_the_origin_and_power_losses() {
    for (seed, steps) in [0, 3, 10, 30, 1000].into_iter().enumerate() {
        let mut world = cloned(seed as u64);
        world.write(0, CLONE, 90, 300, 2).unwrap();
        world.trim(0, CLONE, 500, 300).unwrap();
        world.snapshot("own", &[CLONE]);
        let own = content(&mut world, 0, CLONE);
        let child = world.clone_of(CLONE, "own");
        world.write(0, CLONE, 1000, 300, 3).unwrap();
        begin(&mut world);
        let mut expected = content(&mut world, 0, CLONE).to_vec();
        for block in (0..BLOCKS).step_by(170) {
            world.write(0, CLONE, block, 1, 4).unwrap();
            expected[(block * BLOCK_BYTES) as usize..][..4096].fill(4);
        }
        finish(&mut world, 1, &[0, 1]);
        erase_origin(&mut world);
        // At some point of the switch, its checkpoint, and the merge.
        (0..steps).for_each(|_| world.step());
        (0..2).for_each(|node| world.crash(node));
        (0..2).for_each(|node| world.start(node));
        world.run_until("the origin is gone", |it| {
            !has_origin(it, 0) && !has_origin(it, 1)
        });
        for node in 0..2 {
            assert!(world.image(node, CLONE, "own", BLOCKS).unwrap() == own);
        }
        world.attach(0, CLONE);
        assert!(content(&mut world, 0, CLONE) == expected);
        assert!(content_at_second(&mut world) == expected);
        world.attach(1, child);
        assert!(content(&mut world, 1, child) == own);
    }
}

#[test]
fn a_read_that_began_before_the_switch_still_gets_the_inherited_blocks() {
    let mut world = cloned(5);
    begin(&mut world);
    world.run_until("all is copied", |it| {
        left_bytes(it, 0) + left_bytes(it, 1) == 0
    });
    let (offset, length) = (MIB, 4096);
    let read = isthmus_host::ClientRequest::Read { offset, length };
    let read = world.submit(0, CLONE, read);
    finish(&mut world, 1, &[]);
    assert_eq!(world.finish(read).unwrap(), vec![1; 4096]);
}

#[test]
fn a_replica_that_was_away_keeps_the_erased_origin_until_it_has_its_own_copy() {
    let mut world = cloned(6);
    world.write(0, CLONE, 0, 1, 2).unwrap();
    world.run_for(Duration::from_secs(1));
    world.crash(1);
    begin(&mut world);
    finish(&mut world, 1, &[0]);
    // These extents are now empty at the primary, and inherited at the other replica.
    world
        .trim(0, CLONE, 2 * BLOCKS_A_MIB, 2 * BLOCKS_A_MIB)
        .unwrap();
    world.write(0, CLONE, 5, 3, 3).unwrap();
    erase_origin(&mut world);
    world.run_for(Duration::from_secs(2));
    let expected = content(&mut world, 0, CLONE);
    world.start(1);
    assert!(has_origin(&mut world, 1));
    world.run_until("it is back", |it| {
        it.is_in_set(CLONE, 1) && !has_origin(it, 1)
    });
    assert!(world.status(1, CLONE).moved_bytes <= 4 * BLOCK_BYTES);
    assert!(content_at_second(&mut world) == expected);
}

#[test]
fn a_replica_that_can_never_get_the_origin_is_made_anew_once_the_clone_is_flattened() {
    let mut world = World::new(7, &[8]);
    world.finish_upgrade();
    world.attach(0, 1);
    world.write(0, 1, 0, 10, 1).unwrap();
    world.crash(1);
    world.write(0, 1, 0, BLOCKS / 2, 2).unwrap();
    world.snapshot("lost", &[1]);
    world.clone_of(1, "lost");
    world.attach(0, CLONE);
    world.write(0, CLONE, 7, 1, 3).unwrap();
    let expected = content(&mut world, 0, CLONE);
    world.crash(0);
    world.start(1);
    world.give_up(0);
    world.attach(1, 1);
    world.write(1, 1, 0, 1, 4).unwrap();
    world.start(0);
    world.take_back(0);
    world.run_until("the origin is in sync", |world| world.is_in_set(1, 0));
    assert_eq!(
        world.status(1, CLONE).fault.unwrap().kind,
        FaultKind::Origin
    );

    world.attach(0, CLONE);
    begin(&mut world);
    finish(&mut world, 1, &[0]);
    world.run_until("the clone is in sync", |world| world.is_in_set(CLONE, 1));
    assert!(content_at_second(&mut world) == expected);
}

#[test]
fn a_copy_survives_a_restart_and_a_cancellation_frees_it() {
    let mut world = cloned(8);
    world.write(0, CLONE, 0, 2 * BLOCKS_A_MIB, 2).unwrap();
    let expected = content(&mut world, 0, CLONE);
    world.run_for(Duration::from_secs(7));
    let before = world.disk(0).allocated_bytes();
    begin(&mut world);
    world.run_until("all is copied", |it| {
        left_bytes(it, 0) + left_bytes(it, 1) == 0
    });
    world.crash(1);
    world.start(1);
    assert_eq!(left_bytes(&world, 1), 0);
    world.run_for(Duration::from_secs(7));
    // What the clone has overwritten is not copied.
    assert_eq!((world.disk(0).allocated_bytes() - before) / MIB, 4);

    done(
        &mut world,
        Command::Job(JobCommand::Cancel { job: JobId(1) }),
    );
    world.run_for(Duration::from_secs(2));
    assert!(world.disk(0).allocated_bytes() <= before + MIB / 8);
    assert!(content(&mut world, 0, CLONE) == expected);
    begin(&mut world);
    finish(&mut world, 2, &[0, 1]);
    erase_origin(&mut world);
    assert!(content_at_second(&mut world) == expected);
}

#[test]
fn a_bad_block_of_the_origin_holds_the_copy_up_until_a_peer_repairs_it() {
    let mut world = cloned(9);
    let expected = content(&mut world, 0, CLONE);
    world.checkpoint(0);
    world.crash(1);
    world.disk(0).flip_bit("volumes/1/data", 300 * 4096, 1);
    begin(&mut world);
    world.run_for(Duration::from_secs(10));
    let status = world.status(0, CLONE).images.flattening.unwrap();
    assert!(status.bad_block.is_some() && status.progress.left_bytes > 0);
    world.start(1);
    finish(&mut world, 1, &[0, 1]);
    erase_origin(&mut world);
    assert!(content(&mut world, 0, CLONE) == expected);
}
