//! What a resync sends: what differs, and little else. And when it is over: not before all that it brought is durable.

use super::world::{BLOCKS_A_MIB, MIB, World};
use isthmus_engine::BLOCK_BYTES;
use isthmus_host::ClientRequest;
use std::time::Duration;

fn fill(world: &mut World, mib: std::ops::Range<u64>, byte: u8) {
    for at in mib {
        world
            .write(0, 1, at * BLOCKS_A_MIB, BLOCKS_A_MIB, byte)
            .unwrap();
    }
}

/// While all blocks differ it stops looking at what it has; it has to notice when they do no more.
#[test]
fn what_was_written_again_with_the_same_bytes_hardly_travels_behind_what_differs() {
    let mut world = World::new(71, &[64]);
    world.attach(0, 1);
    fill(&mut world, 0..64, 1);
    world.crash(1);
    fill(&mut world, 0..24, 2);
    fill(&mut world, 24..64, 1);
    world.start(1);
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    let moved = world.status(1, 1).moved_bytes;
    assert!(
        (24 * MIB..=36 * MIB).contains(&moved),
        "{} MiB for 24 that differ",
        moved / MIB
    );
    world.detach(0, 1);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 0, 24 * BLOCKS_A_MIB, 2));
    assert!(world.holds(1, 1, 24 * BLOCKS_A_MIB, 40 * BLOCKS_A_MIB, 1));
}

/// The second node is back, has copied everything, and makes the checkpoint after which it is whole: that takes so long.
fn closing(seed: u64, takes: Duration) -> World {
    let mut world = World::new(seed, &[4]);
    world.attach(0, 1);
    world.write(0, 1, 0, 64, 1).unwrap();
    world.write(0, 1, 200, 1, 1).unwrap();
    world.run_for(Duration::from_millis(100));
    world.checkpoint(1);
    world.kill(1);
    world.disk(1).reopen();
    world.write(0, 1, 10, 1, 2).unwrap();
    let takes = takes.as_nanos() as u64;
    world.disk(1).hold_next_sync("volumes/1/", takes);
    world.start(1);
    world.run_until("it makes the checkpoint", |world| {
        world.disk(1).held_syncs == 1
    });
    assert!(!world.is_in_set(1, 1));
    world
}

/// What the second node's replica has of blocks 200 and 300 after its process, or its power, has ended, and the first site is lost.
fn left_alone(world: &mut World, loses_power: bool) -> [u8; 2] {
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    // Before it makes a checkpoint by itself.
    match loses_power {
        true => world.crash(1),
        false => {
            world.kill(1);
            world.disk(1).reopen();
        }
    }
    world.start(1);
    world.run_for(Duration::from_secs(1));
    assert!(world.is_in_set(1, 1));
    world.kill(0);
    world.disk(0).reopen();
    world.deactivate(0);
    world.attach(1, 1);
    [200, 300].map(|block| world.read(1, 1, block, 1).unwrap()[0])
}

#[test]
fn a_checkpoint_makes_nothing_whole_that_a_later_resync_brings() {
    for seed in 0..8 {
        let mut world = closing(seed, Duration::from_secs(4));
        // A new session: the resync begins anew, and what is written before that comes with it.
        world.reconnect();
        world.write(0, 1, 200, 1, 7).unwrap();
        world.write(0, 1, 300, 1, 7).unwrap();
        assert_eq!(left_alone(&mut world, seed % 2 == 0), [7, 7], "seed {seed}");
    }
}

#[test]
fn a_checkpoint_makes_nothing_whole_that_comes_with_an_epoch_which_the_joiner_hears_of_first() {
    for seed in 0..8 {
        let mut world = closing(seed, Duration::from_millis(60));
        world.deaf = Some(0);
        world.add_silent_replica(1);
        let writes = [200, 300].map(|block| {
            let (offset, data) = (block * BLOCK_BYTES, vec![7; BLOCK_BYTES as usize].into());
            world.submit(0, 1, ClientRequest::Write { offset, data })
        });
        world.run_for(Duration::from_millis(3));
        world.hear();
        for write in writes {
            world.finish(write).unwrap();
        }
        assert_eq!(left_alone(&mut world, seed % 2 == 0), [7, 7], "seed {seed}");
    }
}

/// A link that carries one answer every 250 ms: the last of 16 waits for twice the target's patience.
#[test]
fn answers_that_queue_on_a_narrow_link_are_not_asked_for_again() {
    let mut world = World::new(72, &[8]);
    world.attach(0, 1);
    world.crash(1);
    fill(&mut world, 0..8, 1);
    world.answer_bytes_per_second = Some(MIB);
    world.start(1);
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    assert_eq!(world.status(0, 1).moved_bytes, 8 * MIB);
}
