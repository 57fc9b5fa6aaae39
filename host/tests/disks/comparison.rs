//! The scrub compares what the replicas hold: what is found, who is believed, and that no write is taken for a difference.

use super::world::{BLOCKS_A_MIB, MIB, World};
use isthmus_engine::{BLOCK_BYTES, BlockRange};
use isthmus_host::ClientRequest;
use isthmus_journal::Disk;
use isthmus_volume::{StoreOp, VolumeStore};
use std::time::Duration;

const DATA: &str = "volumes/1/data";
const FAST: u64 = 1000 * MIB;
const SECOND: Duration = Duration::from_secs(1);
/// A block far behind the first MiB.
const FAR: u64 = 900_000 * BLOCKS_A_MIB;

/// A TiB of which the first MiB and [`FAR`] are written, served by nobody; at the first level.
fn written(seed: u64) -> World {
    let mut world = World::new(seed, &[1 << 20]);
    world.attach(0, 1);
    world.write(0, 1, 0, BLOCKS_A_MIB, 7).unwrap();
    world.write(0, 1, FAR, 1, 8).unwrap();
    // The last record may stay in doubt at the second node.
    world.write(0, 1, 255, 1, 7).unwrap();
    world.detach(0, 1);
    world.run_until("it is idle", |world| world.primary(1).is_none());
    (0..2).for_each(|node| world.checkpoint(node));
    world
}

fn idle(seed: u64) -> World {
    let mut world = written(seed);
    world.finish_upgrade();
    world
}

/// Changes a block of the first MiB so that its checksum still fits: by the polynomial of CRC-32.
fn falsify(world: &mut World, node: usize, block: u64) {
    for bit in (0..33).filter(|bit| 0x1_DB71_0641_u64 >> bit & 1 == 1) {
        let at = block * BLOCK_BYTES + bit / 8;
        world.disk(node).flip_bit(DATA, at, (bit % 8) as u8);
    }
}

/// Takes [`FAR`] and its extent from a replica whose node is down, and leaves no trace.
fn make_hole(world: &mut World, node: usize) {
    let (mut store, state, _) = VolumeStore::open(world.disk(node), "volumes/1", 9).unwrap();
    store.clear(StoreOp(1), BlockRange::new(FAR, 1));
    store.checkpoint(StoreOp(2), state);
    world.run_until("the hole is durable", |world| {
        let (now, mut done) = (world.now(), Vec::new());
        let disk = world.disk(node);
        disk.advance(now.0);
        disk.completed(&mut done);
        (done.into_iter()).for_each(|(id, result)| store.on_completed(id, result));
        store.step(disk, &mut Vec::new());
        store.is_idle()
    });
    assert!(!store.has_slot_for(FAR));
    world.disk(node).reopen();
}

/// One pass of a node's scrub, and what follows from it.
fn pass(world: &mut World, node: usize) {
    let begun = Some(world.now());
    world.set_scrub(node, FAST);
    world.run_until("a pass", |world| {
        world.status(node, 1).compared.passed_at > begun
    });
    world.run_for(SECOND);
}

/// A node misses a write, and is brought back.
fn resync(world: &mut World, node: usize, meanwhile: impl FnOnce(&mut World)) {
    world.attach(1 - node, 1);
    world.crash(node);
    world.write(1 - node, 1, 200, 1, 7).unwrap();
    meanwhile(world);
    world.start(node);
    world.run_until("it is back", |world| world.is_in_set(1, node));
    world.detach(1 - node, 1);
    world.run_for(2 * SECOND);
}

#[track_caller]
fn assert_differing(world: &World, granules: &[u64]) {
    let ranges: Vec<_> = granules.iter().map(|at| BlockRange::new(*at, 16)).collect();
    for node in 0..2 {
        assert_eq!(
            world.status(node, 1).compared.differing,
            ranges,
            "{node}: {:#?}",
            world.events
        );
    }
}

#[test]
fn an_idle_volume_is_compared_without_kvdb_and_without_its_empty_space() {
    let mut world = idle(1);
    falsify(&mut world, 1, 17);
    let commands = world.commands;
    pass(&mut world, 0);
    assert_differing(&world, &[16]);
    assert!(world.has_event(
        0,
        "DIFFERENT: 1 blocks in bytes 69632 to 73727 differ from the replica on node-2"
    ));
    assert_eq!((world.commands, world.primary(1)), (commands, None));
    assert_eq!(world.status(1, 1).checksum_errors, 0);
    assert!(world.status(0, 1).compared.bytes < 2 * MIB);
}

#[test]
fn nothing_is_compared_before_all_nodes_know_how() {
    let mut world = written(2);
    falsify(&mut world, 1, 17);
    world.set_scrub(0, FAST);
    world.run_for(SECOND);
    assert_differing(&world, &[]);
    world.finish_upgrade();
    world.run_for(SECOND);
    assert_differing(&world, &[16]);
}

#[test]
fn a_hole_against_data_is_found_from_either_side() {
    for node in 0..2 {
        let mut world = idle(3);
        world.crash(1);
        make_hole(&mut world, 1);
        world.start(1);
        pass(&mut world, node);
        assert_differing(&world, &[FAR]);
    }
}

#[test]
fn what_a_resync_has_missed_is_found_at_once_and_mended_from_its_source() {
    let mut world = idle(4);
    pass(&mut world, 1);
    resync(&mut world, 1, |world| {
        falsify(world, 1, 17);
        make_hole(world, 1);
    });
    assert_eq!(world.status(1, 1).compared.mended_blocks, 2);
    assert!(world.has_event(1, "DIFFERENT"));
    assert_differing(&world, &[]);
    world.crash(1);
    // The source's word counts for the first pass only.
    falsify(&mut world, 0, 40);
    world.start(1);
    pass(&mut world, 1);
    assert_differing(&world, &[32]);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 0, BLOCKS_A_MIB, 7) && world.holds(1, 1, FAR, 1, 8));
}

#[test]
fn an_open_question_outlasts_a_restart_and_no_resync_answers_it() {
    let mut world = idle(5);
    falsify(&mut world, 0, 17);
    pass(&mut world, 1);
    resync(&mut world, 1, |_| {});
    pass(&mut world, 1);
    assert_differing(&world, &[16]);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 17, 1, 7));
    world.write(1, 1, 17, 1, 9).unwrap();
    world.run_until("a write has ended it", |world| {
        (0..2).all(|node| world.has_event(node, "equal again"))
    });
}

#[test]
fn replicas_that_were_copied_from_each_other_prove_nothing() {
    let mut world = idle(6);
    resync(&mut world, 1, |world| falsify(world, 1, 17));
    resync(&mut world, 0, |_| {});
    (0..2).for_each(|node| pass(&mut world, node));
    assert_differing(&world, &[16]);
}

#[test]
fn a_bad_block_of_an_idle_volume_is_repaired_and_is_no_difference() {
    let mut world = idle(7);
    world.disk(1).flip_bit(DATA, 5 * BLOCK_BYTES, 3);
    pass(&mut world, 0);
    let status = world.status(1, 1);
    assert_eq!((status.repaired_blocks, status.bad_blocks), (1, 0));
    assert!((0..2).all(|node| !world.has_event(node, "DIFFERENT")));
}

#[test]
fn a_bad_block_is_repaired_although_the_primary_that_was_asked_for_it_has_stepped_down() {
    // The second node hears of that while it still asks, or after it has given up.
    for unaware_for in [Duration::ZERO, 5 * SECOND] {
        let mut world = idle(7);
        world.attach(0, 1);
        world.write(0, 1, 255, 1, 7).unwrap();
        world.deaf = Some(1);
        world.detach(0, 1);
        world.run_until("it is idle", |world| world.primary(1).is_none());
        world.disk(1).flip_bit(DATA, 5 * BLOCK_BYTES, 3);
        pass(&mut world, 1);
        world.run_for(unaware_for);
        assert_eq!(world.status(1, 1).bad_blocks, 1);
        world.hear();
        world.run_for(2 * SECOND);
        let status = world.status(1, 1);
        assert_eq!((status.repaired_blocks, status.bad_blocks), (1, 0));
    }
}

#[test]
fn under_writes_only_the_true_difference_is_found() {
    let mut world = idle(8);
    world.attach(0, 1);
    falsify(&mut world, 1, 17);
    // Questions overtake records, and answers come late.
    world.records_take = Duration::from_millis(1);
    for round in 0..4000u64 {
        let (offset, fill) = ((32 + round * 37 % 224) * BLOCK_BYTES, (round % 251) as u8);
        let request = match round % 5 {
            0 => ClientRequest::Trim {
                offset,
                length: BLOCK_BYTES,
            },
            _ => ClientRequest::Write {
                offset,
                data: vec![fill; BLOCK_BYTES as usize].into(),
            },
        };
        world.submit(0, 1, request);
        (0..2).for_each(|node| world.set_scrub(node, FAST));
        world.link_stands_still = round % 7 < 3;
        world.run_for(Duration::from_millis(2));
    }
    for node in 0..2 {
        let compared = world.status(node, 1).compared;
        assert!(compared.passed_at.is_some());
        assert_eq!(compared.found_blocks, 1, "{:#?}", world.events);
    }
}

#[test]
fn a_block_that_was_being_written_is_asked_for_again() {
    let mut world = idle(9);
    world.attach(0, 1);
    // The second node hears later that this is committed.
    world.write(0, 1, 17, 1, 9).unwrap();
    world.set_scrub(0, FAST);
    world.run_for(Duration::from_millis(20));
    world.write(0, 1, FAR, 1, 8).unwrap();
    world.run_for(Duration::from_millis(20));
    falsify(&mut world, 1, 17);
    world.run_for(SECOND);
    assert_differing(&world, &[16]);
}

#[test]
fn what_a_resync_has_yet_to_copy_is_not_counted_as_bad() {
    let mut world = written(10);
    world.attach(0, 1);
    world.crash(1);
    world.write(0, 1, 0, 64, 9).unwrap();
    // As a resync leaves it that was cut off before its checkpoint.
    world.disk(1).flip_bit(DATA, 5 * BLOCK_BYTES, 3);
    world.disk(1).flip_bit(DATA, 200 * BLOCK_BYTES, 3);
    world.start(1);
    world.run_until("it copies", |world| world.status(1, 1).copying.is_some());
    world.link_stands_still = true;
    world.set_scrub(1, FAST);
    world.run_for(SECOND / 2);
    assert_eq!(world.status(1, 1).checksum_errors, 1);
    assert!(world.has_event(1, "starting at block 200"));
}

#[test]
fn records_that_overtake_a_question_are_no_difference() {
    let mut world = idle(11);
    world.attach(0, 1);
    world.questions_stand_still = true;
    world.set_scrub(1, FAST);
    world.run_for(Duration::from_millis(20));
    // When the answer comes, the asker has applied the first, and has the second in doubt.
    world.write(0, 1, 3, 1, 9).unwrap();
    world.write(0, 1, 4, 1, 9).unwrap();
    world.questions_stand_still = false;
    pass(&mut world, 1);
    assert!(!world.has_event(1, "DIFFERENT"), "{:#?}", world.events);
}

#[test]
fn a_resync_ends_the_pause_of_the_scrub() {
    let mut world = idle(12);
    pass(&mut world, 1);
    world.attach(0, 1);
    world.link_is_down = true;
    world.write(0, 1, 200, 1, 9).unwrap();
    world.reconnect();
    world.run_until("a pass", |world| {
        world.has_event(1, "after its resync: 0 bytes")
    });
}

#[test]
fn a_replica_that_is_away_during_a_ruling_is_copied_anew_or_keeps_its_alarm() {
    for is_replaced in [false, true] {
        let mut world = idle(14);
        falsify(&mut world, 1, 17);
        pass(&mut world, 1);
        world.checkpoint(1);
        resync(&mut world, 1, |world| {
            assert!(world.mend(1, 0));
            if is_replaced {
                world.disk(1).remove("volumes/1").unwrap();
            }
        });
        (0..2).for_each(|node| pass(&mut world, node));
        if !is_replaced {
            assert_differing(&world, &[16]);
            assert!(world.mend(1, 0));
            world.run_for(SECOND);
        }
        assert_differing(&world, &[]);
        world.attach(1, 1);
        assert!(world.holds(1, 1, 0, BLOCKS_A_MIB, 7), "{is_replaced}");
    }
}

#[test]
fn an_operators_word_mends_what_was_known_and_nothing_later() {
    let mut world = idle(13);
    world.crash(1);
    make_hole(&mut world, 1);
    world.start(1);
    falsify(&mut world, 0, 17);
    pass(&mut world, 1);
    falsify(&mut world, 1, 40);
    world.attach(0, 1);
    assert!(world.mend(1, 1));
    world.run_for(SECOND);
    assert_differing(&world, &[32]);
    world.crash(0);
    world.start(0);
    pass(&mut world, 0);
    assert_differing(&world, &[32]);
    world.attach(0, 1);
    assert!(world.holds(0, 1, 0, BLOCKS_A_MIB, 7) && world.holds(0, 1, FAR, 1, 0));
    world.deactivate(1);
    assert!(!world.mend(1, 1), "it is not in sync");
}
