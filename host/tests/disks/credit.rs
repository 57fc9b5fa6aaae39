//! Volumes share a journal, and none can take it from the others (I15).

use super::world::{BLOCKS_A_MIB, MIB, World};
use isthmus_engine::{NodeId, VolumeId, Wait};
use isthmus_host::{ClientRequest, Obstacle};
use std::time::Duration;

/// Submits 4 MiB at once, in pieces that are no stream.
fn flood(world: &mut World, node: usize, volume: u64) -> Vec<u64> {
    let write = |number: u64| {
        let (offset, data) = (number * 3 % 8 * MIB, vec![7; 500 << 10].into());
        world.submit(node, volume, ClientRequest::Write { offset, data })
    };
    (0..8).map(write).collect()
}

#[test]
fn deep_queues_at_both_sites_are_all_answered() {
    let mut world = World::new(1, &[8; 12]);
    let home = |volume: u64| volume as usize % 2;
    for volume in 1..=12 {
        world.suspend(volume);
        if volume > 8 {
            world.answer_what_is_held(volume);
        }
        world.attach(home(volume), volume);
    }
    world.link_stands_still = true;
    let floods = (1..=12).flat_map(|volume| flood(&mut world, home(volume), volume));
    let writes: Vec<u64> = floods.collect();
    world.run_for(Duration::from_millis(200));
    world.link_stands_still = false;
    for write in writes {
        world.finish(write).unwrap();
    }
}

#[test]
fn suspended_volumes_leave_the_journal_to_one_that_may_degrade_and_say_what_they_wait_for() {
    let mut world = World::new(2, &[8; 13]);
    for volume in 1..=13 {
        if volume > 1 {
            world.suspend(volume);
        }
        world.attach(0, volume);
    }
    world.kill(1);
    let frozen: Vec<u64> = (2..=13).flat_map(|it| flood(&mut world, 0, it)).collect();
    // Twice the journal's size, so it is recycled around the frozen records.
    for round in 0..64 {
        let block = round * 3 % 8 * BLOCKS_A_MIB;
        world.write(0, 1, block, BLOCKS_A_MIB / 2, 1).unwrap();
    }
    world.run_for(Duration::from_secs(3));
    let waits_for = world.status(0, 2).overdue.unwrap().waits_for;
    assert_eq!(waits_for, Obstacle::Frozen(Wait::Members(vec![NodeId(2)])));
    assert_eq!(world.status(0, 1).overdue, None);
    let checkpoints = |world: &mut World| {
        let replica = &world.host(0).replicas()[&VolumeId(2)];
        replica.store().checkpoint_generation()
    };
    let before = checkpoints(&mut world);
    world.run_for(Duration::from_millis(200));
    assert_eq!(checkpoints(&mut world), before, "an idle journal rests");
    world.start(1);
    for write in frozen {
        world.finish(write).unwrap();
    }
}

#[test]
fn a_primary_keeps_to_the_credit_of_a_member_with_a_smaller_journal() {
    let mut world = World::with_unequal_journals([64, 4], 3, &[8]);
    world.suspend(1);
    world.finish_upgrade();
    world.attach(0, 1);
    world.write(0, 1, 0, 1, 1).unwrap();
    world.link_stands_still = true;
    let writes = flood(&mut world, 0, 1);
    world.run_for(Duration::from_millis(50));
    let in_doubt_bytes = world.host(0).replicas()[&VolumeId(1)].in_doubt_bytes();
    assert!(
        (MIB / 4..=MIB).contains(&in_doubt_bytes),
        "{in_doubt_bytes}"
    );
    world.link_stands_still = false;
    for write in writes {
        world.finish(write).unwrap();
    }
}

#[test]
fn a_write_that_a_member_does_not_acknowledge_is_overdue_though_its_grants_go_on() {
    let mut world = World::new(4, &[8]);
    world.suspend(1);
    world.attach(0, 1);
    world.write(0, 1, 0, 1, 1).unwrap();
    world.disk(1).set_slowness(1_000_000);
    let (offset, data) = (0, vec![2; 4096].into());
    world.submit(0, 1, ClientRequest::Write { offset, data });
    world.run_for(Duration::from_millis(2900));
    assert_eq!(world.status(0, 1).overdue, None);
    world.run_for(Duration::from_millis(200));
    let overdue = world.status(0, 1).overdue.unwrap();
    assert!(overdue.is_stalled);
    assert_eq!(overdue.waits_for, Obstacle::Members(vec![NodeId(2)]));
}
