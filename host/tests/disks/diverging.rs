//! Fault table row 16: what a returning replica wrote and its new primary never had is overwritten, and said to be.

use super::world::World;
use isthmus_engine::BLOCK_BYTES;
use isthmus_host::ClientRequest;
use std::time::Duration;

#[test]
fn what_was_never_acknowledged_is_said_to_be_overwritten() {
    let mut world = World::new(1, &[8]);
    world.attach(0, 1);
    world.write(0, 1, 0, 1, 7).unwrap();
    world.run_for(Duration::from_secs(1));
    world.link_is_down = true;
    let data = vec![8; 3 * BLOCK_BYTES as usize].into();
    world.submit(0, 1, ClientRequest::Write { offset: 0, data });
    world.run_for(Duration::from_millis(20));
    world.crash(0);
    world.give_up(0);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 0, 1, 7));
    world.link_is_down = false;
    world.start(0);
    world.take_back(0);
    world.run_until("it is back", |world| world.is_in_set(1, 0));
    let said =
        "OVERWRITTEN: 0 writes that this site had acknowledged alone, and 1 that it may have";
    assert!(world.has_event(0, said), "{:#?}", world.events);
    let overwritten = world.status(0, 1).overwritten.unwrap();
    assert_eq!((overwritten.acknowledged, overwritten.in_doubt), (0, 1));
    assert_eq!(overwritten.bytes, Some(3 * BLOCK_BYTES));
    assert_eq!(world.status(1, 1).overwritten, None);
}

#[test]
fn what_a_site_acknowledged_alone_is_said_to_be_overwritten_where_its_loss_was_accepted() {
    let mut world = World::new(2, &[8]);
    world.attach(0, 1);
    world.write(0, 1, 0, 1, 7).unwrap();
    world.run_for(Duration::from_secs(1));
    world.crash(1);
    world.write(0, 1, 0, 20, 8).unwrap();
    world.write(0, 1, 0, 1, 9).unwrap();
    world.crash(0);
    world.start(1);
    world.give_up(0);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 0, 1, 7));
    world.start(0);
    world.take_back(0);
    world.run_until("it is back", |world| world.is_in_set(1, 0));
    // That the last one was committed is in no journal.
    let said =
        "OVERWRITTEN: 1 writes that this site had acknowledged alone, and 1 that it may have";
    assert!(world.has_event(0, said), "{:#?}", world.events);
    let overwritten = world.status(0, 1).overwritten.unwrap();
    assert_eq!((overwritten.acknowledged, overwritten.in_doubt), (1, 1));
    assert_eq!(overwritten.bytes, None);
}

#[test]
fn a_replica_that_only_missed_something_says_nothing() {
    let mut world = World::new(3, &[8]);
    world.attach(0, 1);
    world.write(0, 1, 0, 1, 7).unwrap();
    world.crash(1);
    world.write(0, 1, 0, 1, 8).unwrap();
    world.start(1);
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    assert!(!world.has_event(1, "OVERWRITTEN"));
}
