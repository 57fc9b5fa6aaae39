//! Snapshots, clones and restores with two hosts: through resyncs, full disks and bad blocks.

use super::world::{BLOCKS_A_MIB, MIB, World};
use bytes::Bytes;
use isthmus_catalog::{Answer, Command, SnapshotState, VolumeCommand};
use isthmus_engine::{BLOCK_BYTES, VolumeId};
use isthmus_host::{ClientError, ClientRequest, FaultKind};
use isthmus_simulated_disk::{Ailment, Course, Operation, Temper};
use std::time::Duration;

/// The blocks that these tests use.
const BLOCKS: u64 = 8 * BLOCKS_A_MIB;

/// Volume 1, served by the first node, with 4 MiB of ones.
fn world(seed: u64, volumes_mib: &[u64]) -> World {
    let mut world = World::new(seed, volumes_mib);
    world.finish_upgrade();
    world.attach(0, 1);
    world.write(0, 1, 0, 4 * BLOCKS_A_MIB, 1).unwrap();
    world
}

/// Takes a snapshot of volume 1, and returns what it must hold.
fn cut(world: &mut World, name: &str) -> Bytes {
    world.snapshot(name, &[1]);
    world.read(0, 1, 0, BLOCKS).unwrap()
}

fn assert_images(world: &mut World, volume: u64, images: &[(&str, &Bytes)]) {
    for node in 0..2 {
        for (name, content) in images {
            let found = world.image(node, volume, name, BLOCKS).unwrap();
            assert!(found == **content, "{name} on node {node}");
        }
    }
}

/// The second node comes back without its replica of volume 1.
fn lose_replica(world: &mut World) {
    world.crash(1);
    world.run_until("it has left", |world| !world.is_in_set(1, 1));
    isthmus_journal::Disk::remove(world.disk(1), "volumes/1").unwrap();
    world.start(1);
}

fn settle(world: &mut World) {
    world.run_for(Duration::from_secs(2));
    world.run_until("all is merged", |world| {
        (0..2).all(|node| world.status(node, 1).images.merging.is_none())
    });
    world.run_for(Duration::from_secs(2));
}

#[test]
fn a_returning_replica_gets_the_images_that_it_missed_and_only_what_they_have_changed() {
    let mut world = world(1, &[64]);
    let first = cut(&mut world, "first");
    world.write(0, 1, 5, 2, 2).unwrap();
    world.crash(1);
    world.write(0, 1, 300, 3, 3).unwrap();
    let second = cut(&mut world, "second");
    world.write(0, 1, 301, 1, 4).unwrap();
    world.trim(0, 1, 500, 300).unwrap();
    let third = cut(&mut world, "third");
    world.write(0, 1, 1500, 1, 5).unwrap();
    world.start(1);
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    assert!(world.status(1, 1).moved_bytes <= 7 * BLOCK_BYTES);
    let images = [("first", &first), ("second", &second), ("third", &third)];
    assert_images(&mut world, 1, &images);
    for node in 0..2 {
        let changes = world.changes(node, 1, Some("second"), "third");
        assert_eq!(changes, [(301, 1, false), (500, 300, true)]);
        let data = world.changes(node, 1, None, "third");
        assert_eq!(data, [(0, 500, false), (800, 224, false)]);
    }
    lose_replica(&mut world);
    world.run_until("a new one is in", |world| world.is_in_set(1, 1));
    assert_images(&mut world, 1, &images);
    assert!(world.status(1, 1).moved_bytes <= 4 * MIB + 7 * BLOCK_BYTES);
}

#[test]
fn sizes_tell_what_deleting_frees_and_deleting_frees_it() {
    let mut world = world(2, &[64]);
    cut(&mut world, "old");
    world.write(0, 1, 100, 3 * BLOCKS_A_MIB, 2).unwrap();
    let new = cut(&mut world, "new");
    world.write(0, 1, 100, 10, 3).unwrap();
    settle(&mut world);
    let status = world.status(1, 1);
    let sizes = status.images.held.iter().map(|it| it.sizes.unwrap());
    let sizes: Vec<_> = sizes
        .map(|it| (it.used_bytes, it.exclusive_bytes))
        .collect();
    assert_eq!(sizes, [(4 * MIB, 3 * MIB), (4 * MIB, 10 * BLOCK_BYTES)]);
    assert_eq!(status.used_bytes, 7 * MIB + 10 * BLOCK_BYTES);
    world.run_for(Duration::from_secs(6));
    let before = world.disk(1).allocated_bytes();
    world.delete_snapshot("old");
    let is_freeing = |world: &mut World| world.status(1, 1).images.merging.is_some();
    world.run_until("it frees the space", is_freeing);
    world.run_until("it says that it has", |world| !is_freeing(world));
    assert!(world.disk(1).allocated_bytes() + 3 * MIB - MIB / 8 <= before);
    settle(&mut world);
    assert_eq!(world.status(1, 1).used_bytes, 4 * MIB + 10 * BLOCK_BYTES);
    assert_images(&mut world, 1, &[("new", &new)]);
}

#[test]
fn a_group_holds_writes_until_all_cuts_are_made_and_is_cut_again_if_that_takes_too_long() {
    let mut world = world(3, &[8, 8]);
    world.attach(1, 2);
    world.deaf = Some(1);
    world.begin_snapshot("group", &[1, 2]);
    world.run_for(Duration::from_millis(20));
    let (offset, data) = (0, Bytes::from(vec![2; 4096]));
    let held = world.submit(0, 1, ClientRequest::Write { offset, data });
    world.run_for(Duration::from_millis(50));
    assert!(!world.is_answered(held));
    world.run_for(Duration::from_millis(50));
    assert!(world.is_answered(held), "the pause is bounded");
    world.write(1, 2, 0, 1, 2).unwrap();
    world.hear();
    world.run_until("it is ready", |world| {
        world.snapshot_state("group") == SnapshotState::Ready
    });
    for volume in [1, 2] {
        assert_eq!(world.image(0, volume, "group", 1).unwrap()[0], 2);
    }
}

#[test]
fn an_idle_volume_is_cut_and_its_image_is_read_at_the_other_site_after_a_power_loss() {
    let mut world = world(4, &[8]);
    let content = world.read(0, 1, 0, BLOCKS).unwrap();
    world.detach(0, 1);
    world.run_until("it is idle", |world| world.primary(1).is_none());
    world.snapshot("idle", &[1]);
    world.crash(0);
    world.crash(1);
    world.start(1);
    assert!(world.image(1, 1, "idle", BLOCKS).unwrap() == content);
}

#[test]
fn a_clone_shows_its_origin_under_its_own_changes_and_is_no_copy_where_that_is_missing() {
    let mut world = world(5, &[8]);
    let mut content = cut(&mut world, "origin").to_vec();
    let clone = world.clone_of(1, "origin");
    world.delete_snapshot("origin");
    world.write(0, 1, 0, 600, 9).unwrap();
    world.attach(0, clone);
    let (offset, data) = (4096 + 512, Bytes::from(vec![7; 512]));
    let part = world.submit(0, clone, ClientRequest::Write { offset, data });
    world.finish(part).unwrap();
    world.trim(0, clone, 200, 400).unwrap();
    content[4608..5120].fill(7);
    content[200 * 4096..600 * 4096].fill(0);
    world.snapshot("of-clone", &[clone]);
    let content = Bytes::from(content);
    let second = world.clone_of(clone, "of-clone");
    assert_images(&mut world, clone, &[("of-clone", &content)]);
    let data = world.changes(1, clone, None, "of-clone");
    assert_eq!(data, [(0, 200, false), (600, 424, false)]);

    world.questions_stand_still = true;
    lose_replica(&mut world);
    world.run_until("the clones say so, and leave", |world| {
        let fault = world.status(1, second).fault;
        fault.is_some_and(|it| it.kind == FaultKind::Origin) && !world.is_in_set(second, 1)
    });
    world.questions_stand_still = false;
    world.run_until("all are back", |world| {
        [1, clone, second].iter().all(|it| world.is_in_set(*it, 1))
    });
    world.run_until("it is idle", |world| world.primary(second).is_none());
    world.attach(1, second);
    assert!(world.read(1, second, 0, BLOCKS).unwrap() == content);
    assert_eq!(world.status(1, second).moved_bytes, 0);
}

#[test]
fn a_clone_whose_origin_fails_under_its_reads_sends_clients_away_and_has_no_bad_blocks() {
    for seed in 0..8 {
        let mut world = world(seed, &[8]);
        cut(&mut world, "origin");
        let clone = world.clone_of(1, "origin");
        world.attach(0, clone);
        world.write(0, 1, 0, 1, 2).unwrap();
        world.checkpoint(0);
        (world.disk(0)).fail_next(Operation::Write, "volumes/1/data", u32::MAX);
        let (offset, length) = (0, BLOCK_BYTES);
        let data = Bytes::from(vec![3; BLOCK_BYTES as usize]);
        world.submit(0, 1, ClientRequest::Write { offset, data });
        let mut reads = Vec::new();
        world.run_until("the clone gives up", |world| {
            reads.push(world.submit(0, clone, ClientRequest::Read { offset, length }));
            world.status(0, clone).fault.is_some()
        });
        for read in reads {
            match world.finish(read) {
                Ok(data) => assert!(data.iter().all(|byte| *byte == 1)),
                Err(error) => assert!(!matches!(error, ClientError::Unreadable(_)), "{error}"),
            }
        }
        world.run_for(Duration::from_secs(1));
        assert!(!world.has_event(0, "bad blocks"));
    }
}

#[test]
fn a_read_of_a_clone_that_is_deleted_with_its_origin_fails_without_blaming_the_disk() {
    let mut world = world(5, &[8]);
    cut(&mut world, "origin");
    let clone = world.clone_of(1, "origin");
    world.delete_snapshot("origin");
    world.attach(0, clone);
    let now = world.now().0;
    let reads_hang = Ailment::Hangs { only_reads: true };
    (world.disk(0)).sicken(Temper::new(
        reads_hang,
        Course::Steady,
        0,
        now..now * 100,
        0,
    ));
    let (offset, length) = (0, BLOCK_BYTES);
    let read = world.submit(0, clone, ClientRequest::Read { offset, length });
    world.run_for(Duration::from_millis(100));
    (world.deaf, world.link_is_down) = (Some(0), true);
    world.give_up(0);
    for volume in [clone, 1].map(VolumeId) {
        world.run_until("it is idle", |world| world.primary(volume.0).is_none());
        let delete = Command::Volume(VolumeCommand::Delete { volume, idle: None });
        assert_eq!(world.apply(delete), Answer::Done);
    }
    assert!(!world.is_answered(read));
    world.hear();
    let error = world.finish(read).unwrap_err();
    assert!(!matches!(error, ClientError::Unreadable(_)), "{error}");
    assert!(!world.has_event(0, "bad blocks"));
}

#[test]
fn a_restore_keeps_clients_out_and_what_was_there_and_goes_on_at_the_other_site() {
    let mut world = world(6, &[6]);
    world.snapshot("then", &[1]);
    world.expand(1, 8);
    let then = world.read(0, 1, 0, BLOCKS).unwrap();
    world.write(0, 1, 900, BLOCKS - 900, 2).unwrap();
    world.trim(0, 1, 10, 600).unwrap();
    let before = world.read(0, 1, 0, BLOCKS).unwrap();
    world.begin_restore(1, "then", "before");
    assert!(world.demoted.iter().any(|(node, _)| *node == 0));
    let end = world.status(0, 1).end;
    world.run_until("it writes", |world| world.status(1, 1).end.0 > end.0 + 1);
    world.crash(0);
    let refusal = world.try_attach(1, 1).unwrap_err().to_string();
    assert!(refusal.contains("is being restored"), "{refusal}");
    world.deactivate(0);
    world.run_until("it is over", |world| world.volume(1).restore.is_none());
    world.attach(1, 1);
    assert!(world.read(1, 1, 0, BLOCKS).unwrap() == then);
    assert!(world.image(1, 1, "before", BLOCKS).unwrap() == before);
}

#[test]
fn on_full_disks_snapshots_and_new_blocks_are_refused_and_deleting_makes_room() {
    let mut world = world(7, &[64]);
    for mib in 4..24 {
        (world.write(0, 1, mib * BLOCKS_A_MIB, BLOCKS_A_MIB, 1)).unwrap();
    }
    // The stream gives back what it has borrowed.
    world.run_for(Duration::from_secs(8));
    let old = cut(&mut world, "old");
    for node in 0..2 {
        let full = world.disk(node).allocated_bytes();
        world.disk(node).set_capacity_bytes(Some(full));
    }
    let mut written = 0;
    let refusal = loop {
        match world.write(0, 1, written, 64, 2) {
            Ok(()) => written += 64,
            Err(error) => break error,
        }
    };
    assert!(matches!(refusal, ClientError::NoSpace(_)), "{refusal}");
    assert!(world.is_in_set(1, 0) && world.is_in_set(1, 1) && written >= 512);
    world.write(0, 1, 0, 64, 3).unwrap();
    world.trim(0, 1, written + 3, 5).unwrap();
    world.begin_snapshot("more", &[1]);
    world.run_until("it is refused", |world| {
        matches!(world.snapshot_state("more"), SnapshotState::Failed { why } if why.contains("full"))
    });
    assert_images(&mut world, 1, &[("old", &old)]);
    world.delete_snapshot("old");
    settle(&mut world);
    world.write(0, 1, written, 64, 2).unwrap();
    assert!(world.holds(0, 1, 0, 64, 3) && world.holds(0, 1, 64, written, 2));
}

#[test]
fn bad_blocks_of_an_image_are_repaired_when_they_are_read_and_by_the_scrub() {
    let mut world = World::new(8, &[8]);
    // So the blocks are at their own offsets in the file.
    (0..2).for_each(|node| world.host(node).set_writes_streams_once(false));
    world.finish_upgrade();
    world.attach(0, 1);
    world.write(0, 1, 0, 4 * BLOCKS_A_MIB, 1).unwrap();
    let old = cut(&mut world, "old");
    world.write(0, 1, 0, 4 * BLOCKS_A_MIB, 2).unwrap();
    world.run_for(Duration::from_secs(2));
    world.disk(0).flip_bit("volumes/1/data", 5 * 4096, 1);
    assert_images(&mut world, 1, &[("old", &old)]);
    assert_eq!(world.status(0, 1).repaired_blocks, 1);
    world.disk(1).flip_bit("volumes/1/data", 300 * 4096, 1);
    world.set_scrub(1, 1 << 30);
    world.run_until("the scrub finds it", |world| {
        world.status(1, 1).repaired_blocks == 1
    });
    assert_eq!(
        world.status(1, 1).scrub.finished_at,
        None,
        "images are left"
    );
    world.run_until("the pass ends", |world| {
        world.status(1, 1).scrub.finished_at.is_some()
    });
    world.crash(0);
    assert!(world.image(1, 1, "old", BLOCKS).unwrap() == old);
}
