//! Answers that come late, from a disk that is slow: each settles the question that it was given to, and no newer one.

use super::world::World;
use isthmus_engine::BLOCK_BYTES;
use isthmus_host::ClientRequest;
use std::time::Duration;

const DATA: &str = "volumes/1/data";
/// Makes each operation of a disk take 0.16 to 3.4 s.
const VERY_SLOW: u64 = 8000;

/// The second node is back, and the first one reads for its resync, very slowly: three quarters of what it asks about are what it has, or holes.
/// `records`: how many it replays, so that its next process counts from somewhere else.
fn asking(seed: u64, records: u64, with_holes: bool) -> World {
    let mut world = World::new(seed, &[4]);
    world.attach(0, 1);
    world.write(0, 1, 0, 256, 1).unwrap();
    world.add_silent_replica(1);
    world.run_for(Duration::from_secs(3));
    world.checkpoint(1);
    for record in 0..records {
        world.write(0, 1, 900 + record, 1, 5).unwrap();
    }
    world.run_for(Duration::from_millis(100));
    world.kill(1);
    world.disk(1).reopen();
    match with_holes {
        true => world.trim(0, 1, 0, 192).unwrap(),
        false => world.write(0, 1, 0, 192, 1).unwrap(),
    }
    world.write(0, 1, 192, 64, 2).unwrap();
    world.run_for(Duration::from_secs(5));
    world.disk(0).set_slowness(VERY_SLOW);
    world.disk(0).hold_next_read(DATA, 1);
    world.start(1);
    world.run_until("the primary reads for it", |world| {
        world.disk(0).held_reads == 1
    });
    world
}

/// Whether the second node's replica is what it has to be, once it is in sync.
fn is_right(world: &mut World, with_holes: bool) -> bool {
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    world.disk(0).set_slowness(1);
    world.run_for(Duration::from_secs(2));
    world.detach(0, 1);
    world.attach(1, 1);
    let first = if with_holes { 0 } else { 1 };
    world.holds(1, 1, 0, 192, first) && world.holds(1, 1, 192, 64, 2)
}

#[test]
fn an_answer_to_the_process_before_settles_nothing() {
    for seed in 0..24 {
        let with_holes = seed % 2 == 0;
        let mut world = asking(seed, seed % 8, with_holes);
        world.run_for(Duration::from_millis(1));
        world.checkpoint(1);
        world.kill(1);
        world.disk(1).reopen();
        world.start(1);
        assert!(is_right(&mut world, with_holes), "seed {seed}");
    }
}

#[test]
fn an_answer_to_a_replica_that_was_removed_settles_nothing_for_the_one_in_its_place() {
    for seed in 0..24 {
        let with_holes = seed % 2 == 0;
        let mut world = asking(seed, 0, with_holes);
        world.run_for(Duration::from_millis(1 + seed));
        world.remove_and_add(1, 1);
        assert!(is_right(&mut world, with_holes), "seed {seed}");
    }
}

#[test]
fn no_two_processes_or_replicas_of_a_node_ask_by_the_same_number() {
    let mut world = asking(1, 0, false);
    let mut before = world.asked.split_off(0);
    for life in 0..2 {
        match life {
            0 => {
                world.kill(1);
                world.disk(1).reopen();
                world.start(1);
            }
            _ => world.remove_and_add(1, 1),
        }
        world.run_until("it asks", |world| world.asked.len() >= 4);
        let asked = world.asked.split_off(0);
        assert!(asked.iter().all(|number| !before.contains(number)));
        before.extend(asked);
    }
}

/// A replica of an older version counts its questions from the same number in each process: it relies on this.
#[test]
fn what_is_read_for_a_session_that_is_over_is_answered_to_nobody() {
    let mut world = asking(1, 0, false);
    world.reconnect();
    // It asks nothing in the new session.
    world.disk(1).set_slowness(100 * VERY_SLOW);
    world.run_for(Duration::from_secs(4));
    assert_eq!(world.status(0, 1).moved_bytes, 0);
}

/// A block of zeroes went bad at the second node, which asks the first one for it, whose disk is very slow. Its next process finds another bad block.
#[test]
fn a_good_copy_for_the_process_before_is_written_over_no_other_block() {
    for seed in 0..24 {
        let mut world = World::new(seed, &[4]);
        world.attach(0, 1);
        world.write(0, 1, 0, 256, 7).unwrap();
        world.write(0, 1, 256, 256, 8).unwrap();
        let (offset, data) = (5 * BLOCK_BYTES, vec![0; BLOCK_BYTES as usize].into());
        let zeroes = world.submit(0, 1, ClientRequest::Write { offset, data });
        world.finish(zeroes).unwrap();
        world.run_for(Duration::from_secs(2));
        world.checkpoint(1);
        for record in 0..seed % 8 {
            world.write(0, 1, 900 + record, 1, 5).unwrap();
        }
        world.run_for(Duration::from_millis(100));
        world.kill(1);
        world.disk(1).reopen();
        world.disk(1).flip_bit(DATA, offset + 9, 3);
        world.start(1);
        world.run_for(Duration::from_millis(20));
        world.disk(0).set_slowness(VERY_SLOW / 4);
        world.set_scrub(1, 100 << 20);
        world.run_until("it finds it", |world| {
            world.status(1, 1).checksum_errors == 1
        });
        world.run_for(Duration::from_millis(2));
        world.checkpoint(1);
        world.kill(1);
        world.disk(1).reopen();
        world
            .disk(1)
            .flip_bit(DATA, 256 * BLOCK_BYTES + offset + 9, 3);
        world.start(1);
        world.set_scrub(1, 100 << 20);
        world.run_for(Duration::from_secs(8));
        world.disk(0).set_slowness(1);
        world.run_until("it is back", |world| world.is_in_set(1, 1));
        world.run_for(Duration::from_secs(2));
        world.detach(0, 1);
        world.attach(1, 1);
        assert!(world.holds(1, 1, 256, 256, 8), "seed {seed}");
    }
}

/// A block can't be read for a moment. While its good copy is on the way, the replica leaves the set, and comes back.
#[test]
fn a_good_copy_that_was_asked_for_before_a_resync_is_written_over_nothing_that_this_one_settles() {
    let mut world = World::new(1, &[4]);
    world.attach(0, 1);
    world.write(0, 1, 0, 64, 1).unwrap();
    world.run_for(Duration::from_secs(2));
    world.checkpoint(1);
    let block = 5 * BLOCK_BYTES..6 * BLOCK_BYTES;
    world.disk(1).fail_reads(DATA, block);
    world.disk(1).hold_next_read(DATA, 20_000_000);
    world.disk(0).hold_next_read(DATA, 850_000_000);
    world.set_scrub(1, 100 << 20);
    world.run_until("the second node looks at it", |world| {
        world.disk(1).held_reads == 1
    });
    // The second node has this in its journal, and is not told any more that it is committed.
    world.write(0, 1, 5, 1, 2).unwrap();
    world.run_until("the first node reads the good copy", |world| {
        world.disk(0).held_reads == 1
    });
    world.disk(1).heal();
    world.give_up(1);
    world.write(0, 1, 5, 1, 1).unwrap();
    world.take_back(1);
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    world.run_for(Duration::from_secs(2));
    world.detach(0, 1);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 5, 1, 1));
}
