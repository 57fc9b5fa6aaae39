//! Clients that wait: for a primary that has none, which is one only to bring another replica back; and for news of their volume.

use super::world::World;
use bytes::Bytes;
use isthmus_engine::BLOCK_BYTES;
use isthmus_host::ClientRequest;
use std::time::Duration;

#[test]
fn it_leaves_the_volume_to_a_client_that_comes_elsewhere() {
    let mut world = World::new(41, &[8]);
    world.attach(0, 1);
    world.write(0, 1, 3, 20, 7).unwrap();
    world.detach(0, 1);
    world.run_until("nobody has it", |world| world.primary(1).is_none());
    // One that has a session and never catches up.
    world.add_silent_replica(1);
    world.run_until("it is to be brought back", |world| {
        world.primary(1) == Some(0)
    });
    world.try_attach(1, 1).unwrap();
    assert_eq!(world.primary(1), Some(1));
    assert!(world.holds(1, 1, 3, 20, 7));
    // Who has a client keeps it.
    let refused = world.try_attach(0, 1).unwrap_err().to_string();
    assert!(refused.contains("its primary is node-2"), "{refused}");
    world.write(1, 1, 3, 1, 8).unwrap();
}

#[test]
fn a_client_at_a_replica_that_lost_power_does_not_keep_the_other_one_from_bringing_it_back() {
    let mut world = World::new(42, &[8]);
    world.answer_what_is_held(1);
    world.attach(0, 1);
    world.write(0, 1, 3, 20, 7).unwrap();
    world.detach(0, 1);
    world.run_until("nobody has it", |world| world.primary(1).is_none());
    world.crash(1);
    world.start(1);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 3, 20, 7));
}

#[test]
fn a_client_of_a_volume_that_the_node_has_no_news_of_is_told_so() {
    let mut world = World::new(43, &[8]);
    world.crash(0);
    world.deaf = Some(0);
    world.start(0);
    let refused = world.try_attach(0, 1).unwrap_err().to_string();
    assert!(
        refused.contains("kvdb has not told this node about"),
        "{refused}"
    );
    world.hear();
    world.attach(0, 1);
}

/// That nothing is there is as much of an answer as what is there.
#[test]
fn what_is_allocated_is_told_only_by_who_has_the_right_to_serve() {
    let mut world = World::new(44, &[8]);
    world.attach(0, 1);
    world.deaf = Some(0);
    world.link_is_down = true;
    world.run_for(Duration::from_secs(5));
    let (offset, length) = (0, BLOCK_BYTES);
    let asked = world.submit(0, 1, ClientRequest::Status { offset, length });
    world.run_for(Duration::from_secs(5));
    assert!(!world.is_answered(asked), "its right is over");
    world.hear();
    world.run_until("it serves alone", |world| world.is_answered(asked));
}

#[test]
fn a_durable_write_that_waits_while_its_volume_changes_to_flush_is_durable_when_answered() {
    for seed in 0..4 {
        let mut world = World::new(seed, &[32]);
        world.attach(0, 1);
        // More than the journals take at once.
        let writes = Vec::from_iter((0..128).map(|at| {
            let (offset, data) = (at * 64 * BLOCK_BYTES, Bytes::from(vec![7; 256 << 10]));
            let write = Box::new(ClientRequest::Write { offset, data });
            world.submit(0, 1, ClientRequest::Durably(write))
        }));
        world.answer_what_is_held(1);
        world.run_until("all are answered", |world| {
            writes.iter().all(|it| world.is_answered(*it))
        });
        for node in 0..2 {
            world.crash(node);
        }
        for node in 0..2 {
            world.start(node);
        }
        world.attach(0, 1);
        assert!(world.holds(0, 1, 120 * 64, 8 * 64, 7), "seed {seed}");
    }
}
