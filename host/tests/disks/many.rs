//! Many volumes: the work for one does not grow with the number of the others.

use super::world::World;
use std::time::Duration;

fn world(count: u64) -> World {
    let mut world = World::new(38, &[1]);
    world.finish_upgrade();
    for number in 2..=count {
        world.create(number, 1);
        world.step();
    }
    world.run_for(Duration::from_secs(1));
    world
}

fn looks(world: &mut World, act: impl FnOnce(&mut World)) -> u64 {
    let before = world.host(0).looks();
    act(world);
    world.host(0).looks() - before
}

fn served(world: &World, count: u64) -> usize {
    (1..=count)
        .filter_map(|volume| world.primary(volume))
        .count()
}

#[test]
fn commits_confirmations_and_marks_of_one_volume_leave_the_others_alone() {
    let [few, many] = [2, 200].map(|count| {
        let mut world = world(count);
        world.give_up(1);
        let session = |world: &mut World| {
            world.run_for(Duration::from_secs(4));
            world.attach(0, 1);
            world.write(0, 1, 0, 1, 1).unwrap();
            world.detach(0, 1);
            let now = world.now();
            world.host(0).marks_due(now);
        };
        session(&mut world);
        looks(&mut world, session)
    });
    assert!(many < few + 100, "{few} looks, then {many}");
}

#[test]
fn a_mark_that_has_not_arrived_is_said_again_by_an_idle_volume() {
    let mut world = world(2);
    world.attach(0, 1);
    world.write(0, 1, 0, 1, 1).unwrap();
    world.detach(0, 1);
    for _ in 0..4 {
        world.run_for(Duration::from_secs(10));
        let now = world.now();
        assert!(world.host(0).marks_due(now).is_some());
    }
}

#[test]
fn a_pass_of_the_scrub_looks_at_each_volume_a_few_times() {
    let mut world = world(200);
    let looks = looks(&mut world, |world| {
        world.set_scrub(0, 1 << 30);
        world.run_for(Duration::from_secs(5));
    });
    assert!((400..200 * 20).contains(&looks), "{looks}");
}

#[test]
fn volumes_take_turns_at_bringing_a_site_back() {
    let mut world = world(200);
    world.give_up(1);
    world.take_back(1);
    world.run_until("all are in sync", |world| {
        assert!(served(world, 200) <= 128);
        (1..=200).all(|volume| world.is_in_set(volume, 1))
    });
}

#[test]
fn neither_clients_nor_other_volumes_wait_for_resyncs_that_are_stuck() {
    let mut world = world(100);
    world.give_up(1);
    world.run_for(Duration::from_secs(3));
    world.link_stands_still = true;
    world.take_back(1);
    world.attach(0, 100);
    assert_eq!(served(&world, 100), 65);
    world.run_until("all have begun", |world| served(world, 100) == 100);
}
