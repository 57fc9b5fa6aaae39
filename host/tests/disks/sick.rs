//! A sick replica: its disk, process or link is slow, always or now and then. Once it is out of the in-sync set it costs the clients of the healthy
//! site nothing; it gets there soon, seldom comes back to be thrown out again, and is back soon when it is well. All in the world's time.

use super::length::short_or_long;
use super::world::World;
use isthmus_engine::{BLOCK_BYTES, Settings};
use isthmus_host::ClientRequest;
use isthmus_simulated_disk::Operation;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
/// A request that takes longer is a stall.
const STALL: Duration = Duration::from_millis(200);
/// A replica that has recovered is back by then, if it has little to copy.
const BACK_AFTER: Duration = Duration::from_secs(60);

/// What clients at the first site have waited for.
#[derive(Debug, Default)]
struct Waited {
    stalls: u32,
    in_all: Duration,
}

/// For so long a client writes a block, each 5 ms, to one of the first volumes after the other. `strike` does to the second node what it has to suffer,
/// at each moment since the begin.
fn wait(
    world: &mut World,
    volumes: u64,
    time: Duration,
    strike: &dyn Fn(&mut World, Duration),
) -> Waited {
    let begin = world.since_start();
    let mut waited = Waited::default();
    let step = |world: &mut World| {
        strike(world, world.since_start() - begin);
        world.step();
    };
    for number in 0.. {
        let since = world.since_start();
        if since - begin >= time {
            break;
        }
        let request = ClientRequest::Write {
            offset: number % 64 * BLOCK_BYTES,
            data: vec![number as u8; BLOCK_BYTES as usize].into(),
        };
        let write = world.submit(0, 1 + number % volumes, request);
        while !world.is_answered(write) {
            step(world);
        }
        world.finish(write).unwrap();
        let took = world.since_start() - since;
        if took > STALL {
            waited.stalls += 1;
            waited.in_all += took;
        }
        (0..25).for_each(|_| step(world));
    }
    waited
}

/// Volumes that are in sync, and served at the first site, whose `replica_timeout_ms` is configured.
fn served(seed: u64, volumes: usize) -> World {
    served_with(seed, volumes, Settings::default().replica_timeout)
}

/// The same where a late disk gets this long.
fn served_with(seed: u64, volumes: usize, stall_timeout: Duration) -> World {
    let mut world = World::new(seed, &vec![4; volumes]);
    world.kill(0);
    world.settings[0].stall_timeout = stall_timeout;
    world.start(0);
    for volume in 1..=volumes as u64 {
        world.attach(0, volume);
        world.write(0, volume, 0, 64, 1).unwrap();
    }
    world
}

fn are_in_sync(world: &World, volumes: u64) -> bool {
    (1..=volumes).all(|volume| world.is_in_set(volume, 1))
}

/// It is well again, and comes back; with what was written meanwhile.
fn recovers(world: &mut World, volumes: u64) {
    world.disk(1).set_slowness(1);
    let healed = world.since_start();
    world.run_until("it is back", |world| are_in_sync(world, volumes));
    let took = world.since_start() - healed;
    assert!(took < BACK_AFTER, "it was well for {took:?}");
    for volume in 1..=volumes {
        let here = world.read(0, volume, 0, 64).unwrap();
        world.detach(0, volume);
        world.attach(1, volume);
        assert_eq!(world.read(1, volume, 0, 64).unwrap(), here);
    }
}

/// A node that is slow all the time leaves the sets within so long, and costs nothing from then on.
fn costs_nothing_once_it_is_out(world: &mut World, volumes: u64, time: Duration, slowness: u64) {
    world.disk(1).set_slowness(slowness);
    wait(world, volumes, time, &|_, _| {});
    let waited = wait(world, volumes, short_or_long(20, 60) * SECOND, &|_, _| {});
    assert_eq!(waited.stalls, 0, "{slowness} times slower: {waited:?}");
    recovers(world, volumes);
}

#[test]
fn a_slow_disk_outside_the_set_costs_the_clients_nothing() {
    for slowness in short_or_long(vec![1_000, 100_000], vec![1_000, 5_000, 20_000, 100_000]) {
        let mut world = served(94, 1);
        costs_nothing_once_it_is_out(&mut world, 1, 30 * SECOND, slowness);
    }
}

#[test]
fn by_default_a_disk_that_stays_slow_leaves_later() {
    for slowness in [1_000, 20_000] {
        let mut world = served_with(94, 1, Settings::default().stall_timeout);
        costs_nothing_once_it_is_out(&mut world, 1, 4 * 30 * SECOND, slowness);
    }
}

#[test]
fn a_disk_that_is_slow_in_some_operations_costs_no_more() {
    for kind in [Operation::Sync, Operation::Write, Operation::Read] {
        let mut world = served(95, 1);
        world.disk(1).set_slow_kind(Some(kind));
        costs_nothing_once_it_is_out(&mut world, 1, 30 * SECOND, 20_000);
    }
}

#[test]
fn nor_do_two_sick_replicas_or_many_volumes_of_one_or_volumes_that_answer_what_is_held() {
    let mut world = served(96, 1);
    world.add_silent_replica(1);
    costs_nothing_once_it_is_out(&mut world, 1, 10 * SECOND, 20_000);
    let mut world = served(97, 8);
    costs_nothing_once_it_is_out(&mut world, 8, 20 * SECOND, 20_000);
    let mut world = served(98, 1);
    world.answer_what_is_held(1);
    costs_nothing_once_it_is_out(&mut world, 1, 10 * SECOND, 20_000);
}

#[test]
fn a_volume_that_would_wait_for_its_other_site_does_not_wait_for_one_that_comes_back_sick() {
    let mut world = served(99, 1);
    world.suspend(1);
    world.give_up(1);
    world.take_back(1);
    costs_nothing_once_it_is_out(&mut world, 1, Duration::ZERO, 20_000);
}

/// Sick for the first seconds of each period.
fn now_and_then(sick: u128, period: u128) -> impl Fn(Duration) -> bool {
    move |time| time.as_millis() % period < sick
}

#[test]
fn who_is_sick_now_and_then_is_seldom_waited_for() {
    type Strike = fn(&mut World, bool);
    let strikes: [(&str, Strike); 3] = [
        ("disk", |world, is_sick| {
            world.disk(1).set_slowness(if is_sick { 20_000 } else { 1 });
        }),
        ("process", |world, is_sick| {
            world.stopped = is_sick.then_some(1);
        }),
        ("link", |world, is_sick| world.link_stands_still = is_sick),
    ];
    for (name, strike) in strikes {
        // Twelve times in two minutes, and six times.
        let rhythms = [(3_000, 10_000), (3_000, 20_000)];
        for (sick, period) in rhythms.into_iter().take(short_or_long(1, 2)) {
            let mut world = served(100, 1);
            let is_sick = now_and_then(sick, period);
            let waited = wait(&mut world, 1, 120 * SECOND, &|world, time| {
                strike(world, is_sick(time));
            });
            assert!(
                waited.stalls <= 3,
                "{name}, {sick} of {period} ms: {waited:?}"
            );
            strike(&mut world, false);
            recovers(&mut world, 1);
        }
    }
}

/// What it copies shows newer records than it holds, each time that it asks. It can't be in the set like that, but copies all the same.
#[test]
fn a_replica_that_is_always_some_seconds_behind_copies_all_the_same() {
    let mut world = World::new(102, &[32]);
    world.attach(0, 1);
    world.run_for(SECOND);
    world.kill(1);
    world.disk(1).reopen();
    for block in (0..8192).step_by(64) {
        world.write(0, 1, block, 64, 1).unwrap();
    }
    world.start(1);
    world.run_until("it copies", |world| world.has_event(1, "resync from"));
    world.records_take = 5 * SECOND;
    wait(&mut world, 1, 60 * SECOND, &|_, _| {});
    let status = world.status(1, 1);
    let left = status.copying.map_or(0, |copying| copying.left_bytes);
    assert_eq!(left, 0, "{status:?}");
    world.records_take = Duration::ZERO;
    recovers(&mut world, 1);
}

/// Were it whole, a forced generation could name it: with new blocks beside old ones.
#[test]
fn a_replica_is_not_whole_while_it_lacks_records_that_its_blocks_show() {
    let mut world = World::new(101, &[16]);
    world.attach(0, 1);
    world.run_for(SECOND);
    world.kill(1);
    world.disk(1).reopen();
    for block in (0..4096).step_by(64) {
        world.write(0, 1, block, 64, 1).unwrap();
    }
    world.start(1);
    world.run_until("it copies", |world| world.has_event(1, "resync from"));
    // It has all questions out, and answers to most of them will show this.
    world.records_take = Duration::MAX;
    world.write(0, 1, 4000, 1, 2).unwrap();
    world.run_for(SECOND);
    assert!(!world.status(1, 1).whole);
    world.records_take = Duration::ZERO;
    recovers(&mut world, 1);
}
