//! I10: replicas that have committed different records, which no rule allows, find out by their digests.

use super::world::World;
use isthmus_engine::Standing;
use isthmus_host::VolumeStatus;
use std::time::Duration;

fn has_stopped(status: &VolumeStatus) -> bool {
    matches!(status.standing, Standing::Damaged(_))
}

#[test]
fn a_member_that_committed_another_record_stops_on_that_volume_only_and_is_compared_whole_when_it_comes_back()
 {
    let mut world = World::new(1, &[8, 8]);
    world.attach(0, 1);
    world.attach(0, 2);
    for round in 1..=2 {
        world.write(0, 1, 0, 1, round).unwrap();
        world.alter_next_record = true;
        world.write(0, 1, 1500, 1, round).unwrap();
        world.run_until("the member stops", |world| has_stopped(&world.status(1, 1)));
        assert!(world.has_event(1, "STOPPED: up to record"));
        assert!(world.has_event(1, "than the primary on node-1 "));

        // The primary goes on without it, and the other volume with it.
        world.write(0, 1, 0, 1, round + 10).unwrap();
        world.write(0, 2, 0, 1, round).unwrap();
        assert!(!world.is_in_set(1, 1) && world.is_in_set(2, 1));
        assert!(!has_stopped(&world.status(0, 1)) && !has_stopped(&world.status(1, 2)));

        // What differs is on no map of what the replica missed.
        world.crash(1);
        world.start(1);
        world.run_until("it is back", |world| world.is_in_set(1, 1));
        assert!(world.has_event(1, "resync from node-1:"));
        world.detach(0, 1);
        world.attach(1, 1);
        assert!(world.holds(1, 1, 1500, 1, round));
        world.detach(1, 1);
        world.attach(0, 1);
    }
}

/// Its checkpoint takes long.
#[test]
fn a_member_that_has_stopped_is_compared_whole_though_its_process_ends_before_a_checkpoint_says_so()
{
    for seed in 0..4 {
        let mut world = World::new(seed, &[8]);
        world.attach(0, 1);
        world.write(0, 1, 0, 1, 1).unwrap();
        world.disk(1).hold_next_sync("volumes/1/", 10_000_000_000);
        world.alter_next_record = true;
        world.write(0, 1, 1500, 1, 2).unwrap();
        // With this one it hears that the other one is committed: nothing of it is in doubt after a restart.
        world.write(0, 1, 0, 1, 3).unwrap();
        world.run_until("the member stops", |world| has_stopped(&world.status(1, 1)));
        world.run_until("it is out", |world| !world.is_in_set(1, 1));
        world.run_for(Duration::from_millis(5));
        match seed % 2 {
            0 => world.crash(1),
            _ => {
                world.kill(1);
                world.disk(1).reopen();
            }
        }
        world.start(1);
        world.run_until("it is back", |world| world.is_in_set(1, 1));
        world.detach(0, 1);
        world.attach(1, 1);
        assert!(world.holds(1, 1, 1500, 1, 2), "seed {seed}");
    }
}

#[test]
fn what_was_committed_before_a_loss_of_power_at_both_is_compared_when_the_volume_is_served_again() {
    for with_checkpoint in [false, true] {
        let mut world = World::new(2, &[8]);
        world.attach(0, 1);
        world.write(0, 1, 0, 1, 7).unwrap();
        world.alter_next_record = true;
        world.write(0, 1, 1, 1, 8).unwrap();
        world.write(0, 1, 2, 1, 9).unwrap();
        if with_checkpoint {
            world.checkpoint(0);
            world.checkpoint(1);
        }
        assert!(!has_stopped(&world.status(1, 1)), "not compared yet");
        world.crash(0);
        world.crash(1);
        world.start(0);
        world.start(1);
        world.attach(0, 1);
        world.run_until("the member stops", |world| has_stopped(&world.status(1, 1)));
        assert!(!has_stopped(&world.status(0, 1)));
    }
}

#[test]
fn replicas_that_hold_the_same_never_stop() {
    let mut world = World::new(3, &[8]);
    for round in 0..6 {
        let node = round % 2;
        world.attach(node, 1);
        for block in 0..20 {
            world
                .write(node, 1, block * 7, 1 + block % 3, round as u8)
                .unwrap();
        }
        world.trim(node, 1, 8, 8).unwrap();
        if round == 3 {
            world.crash(1 - node);
            world.write(node, 1, 900, 1, 1).unwrap();
            world.start(1 - node);
            world.run_until("it is back", |world| world.is_in_set(1, 1 - node));
        }
        world.run_for(Duration::from_millis(300 * round as u64));
        world.detach(node, 1);
        world.run_until("nobody is primary", |world| {
            world.volume(1).primary.is_none()
        });
    }
    assert!(!world.has_event(0, "STOPPED") && !world.has_event(1, "STOPPED"));
}
