//! Empty space: it costs a resync nothing, trims make more of it, and a fill reserves it.

use super::world::{BLOCKS_A_MIB, MIB, World};
use isthmus_host::wire::SURVEY_EXTENTS_MAX;
use isthmus_host::{ClientError, ClientRequest};
use std::ops::Range;
use std::time::Duration;

fn served(seed: u64, mib: u64) -> World {
    let mut world = World::new(seed, &[mib]);
    world.finish_upgrade();
    world.attach(0, 1);
    world
}

/// Writes the first block of each of these MiB.
fn dot(world: &mut World, mibs: impl IntoIterator<Item = u64>, fill: u8) {
    for mib in mibs {
        world.write(0, 1, mib * BLOCKS_A_MIB, 1, fill).unwrap();
    }
}

fn trim(world: &mut World, mibs: Range<u64>) {
    let count = (mibs.end - mibs.start) * BLOCKS_A_MIB;
    world.trim(0, 1, mibs.start * BLOCKS_A_MIB, count).unwrap();
}

fn limit(world: &mut World, node: usize, more_mib: u64) {
    let bytes = world.disk(node).allocated_bytes() + more_mib * MIB;
    world.disk(node).set_capacity_bytes(Some(bytes));
}

fn serve_at_the_second(world: &mut World) {
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    world.detach(0, 1);
    world.attach(1, 1);
}

fn has_dots(world: &mut World, mibs: impl IntoIterator<Item = u64>, fill: u8) -> bool {
    (mibs.into_iter()).all(|mib| world.holds(1, 1, mib * BLOCKS_A_MIB, 1, fill))
}

/// The second node is away, holds the first 8 MiB, and has all to compare.
fn trimmed_without_the_second(seed: u64, mib: u64) -> World {
    let mut world = served(seed, mib);
    dot(&mut world, 0..8, 1);
    world.checkpoint(1);
    world.crash(1);
    world.run_until("alone", |world| !world.is_in_set(1, 1));
    trim(&mut world, 0..mib);
    world
}

#[test]
fn a_resync_of_64_tib_asks_for_the_data_only_and_measures_its_progress_by_that() {
    let mut world = trimmed_without_the_second(1, 64 << 20);
    let dots = [7, 1 << 20, (64 << 20) - 1];
    dot(&mut world, dots, 2);
    world.start(1);
    world.run_until("it asks", |world| !world.asked.is_empty());
    assert_eq!(world.status(1, 1).copying.unwrap().total_bytes, 3 * MIB);
    serve_at_the_second(&mut world);
    assert_eq!(world.asked.len(), 3 * 4);
    assert!(has_dots(&mut world, dots, 2) && has_dots(&mut world, 0..7, 0));
}

#[test]
fn a_survey_goes_on_where_its_answer_ends() {
    let mut world = trimmed_without_the_second(2, 1 << 20);
    let count = SURVEY_EXTENTS_MAX as u64 + 3;
    dot(&mut world, (0..count).map(|at| at * 2), 2);
    world.start(1);
    world.run_until("it asks", |world| !world.asked.is_empty());
    assert_eq!(world.status(1, 1).copying.unwrap().total_bytes, count * MIB);
}

#[test]
fn a_cluster_of_the_first_level_makes_no_survey() {
    let mut world = World::new(3, &[16]);
    world.attach(0, 1);
    world.crash(1);
    trim(&mut world, 0..16);
    world.start(1);
    serve_at_the_second(&mut world);
    assert_eq!(world.asked.len(), 16 * 4);
}

#[test]
fn writes_that_overtake_a_survey_at_any_moment_are_kept() {
    for steps in 0..40 {
        let mut world = served(4, 64);
        dot(&mut world, 0..8, 1);
        world.crash(1);
        trim(&mut world, 0..32);
        world.start(1);
        world.run_until("it joins", |world| world.status(1, 1).copying.is_some());
        (0..steps).for_each(|_| world.step());
        world.questions_stand_still = true;
        // What it sheds, what it skips, and what is not on its map.
        let dots = [3, 20, 40, 41];
        dot(&mut world, dots, 2);
        world.run_for(Duration::from_millis(20));
        world.questions_stand_still = false;
        serve_at_the_second(&mut world);
        assert!(has_dots(&mut world, dots, 2), "after {steps} steps");
        assert!(has_dots(&mut world, 4..8, 0), "after {steps} steps");
    }
}

#[test]
fn nothing_is_skipped_for_a_trim_that_the_joiner_does_not_hold() {
    let mut world = trimmed_without_the_second(5, 64);
    dot(&mut world, [20], 2);
    world.questions_stand_still = true;
    world.start(1);
    world.host(1).set_keeps_older_copies(false);
    world.run_until("it joins", |world| world.status(1, 1).copying.is_some());
    world.run_for(Duration::from_millis(20));
    world.records_take = Duration::from_millis(300);
    trim(&mut world, 20..21);
    world.questions_stand_still = false;
    world.run_for(Duration::from_millis(200));
    assert!(!world.status(1, 1).whole);
    assert_eq!(world.status(1, 1).used_bytes, 0, "shedding does not wait");
    world.records_take = Duration::ZERO;
    serve_at_the_second(&mut world);
}

#[test]
fn a_full_replica_stays_whole_while_the_volume_does_not_fit_and_comes_back_after_a_trim() {
    let mut world = served(6, 256);
    dot(&mut world, 100..132, 1);
    world.checkpoint(1);
    limit(&mut world, 1, 0);
    dot(&mut world, (132..170).chain(0..10), 1);
    world.run_for(Duration::from_secs(5));
    assert!(!world.is_in_set(1, 1) && world.status(1, 1).whole);
    // What it lacks lies before what gives it room.
    trim(&mut world, 100..170);
    serve_at_the_second(&mut world);
    assert!(has_dots(&mut world, 0..10, 1) && has_dots(&mut world, 100..170, 0));
}

#[test]
fn a_joiner_gives_a_record_without_space_up_once_the_volume_fits() {
    let mut world = trimmed_without_the_second(7, 256);
    dot(&mut world, 0..60, 2);
    world.questions_stand_still = true;
    world.start(1);
    world.run_until("it joins", |world| world.status(1, 1).copying.is_some());
    world.disk(1).find_no_space("volumes/1/data", 1000);
    dot(&mut world, [0, 1], 3);
    world.run_until("it is full", |world| world.status(1, 1).fault.is_some());
    world.questions_stand_still = false;
    world.run_for(Duration::from_secs(3));
    let has_given_up = |world: &mut World| world.has_event(1, "its records were dropped");
    assert!(!has_given_up(&mut world));
    trim(&mut world, 2..60);
    world.run_until("it gives up", has_given_up);
    world.disk(1).heal();
    serve_at_the_second(&mut world);
    assert!(has_dots(&mut world, 0..2, 3) && has_dots(&mut world, 2..60, 0));
}

#[test]
fn an_idle_volume_gives_trimmed_space_back_whether_a_checkpoint_knew_it_or_not() {
    for is_known in [false, true] {
        let mut world = served(8, 256);
        dot(&mut world, [0], 1);
        let before = world.disk(0).allocated_bytes();
        dot(&mut world, 1..200, 1);
        if is_known {
            (0..2).for_each(|node| world.checkpoint(node));
        }
        trim(&mut world, 1..200);
        world.run_for(Duration::from_secs(8));
        for node in 0..2 {
            let kept = world.disk(node).allocated_bytes();
            assert!(kept < before + 4 * MIB, "{kept} after {before} at {node}");
        }
        assert!(world.holds(0, 1, 0, 1, 1));
    }
}

fn fill(world: &mut World, offset: u64, length: u64) -> u64 {
    world.submit(0, 1, ClientRequest::Fill { offset, length })
}

#[test]
fn a_fill_longer_than_the_journal_reserves_its_space_at_both_or_fails() {
    let mut world = served(9, 256);
    dot(&mut world, [0, 20, 40], 1);
    let filling = fill(&mut world, 512, 40 * MIB);
    dot(&mut world, [39], 2);
    world.finish(filling).unwrap();
    assert!(world.holds(0, 1, 20 * BLOCKS_A_MIB, 1, 0));
    assert!(world.holds(0, 1, 39 * BLOCKS_A_MIB, 1, 2), "it came later");
    for (mib, edge) in [(0, [1, 0]), (40, [0, 1])] {
        assert_eq!(
            world.read(0, 1, mib * BLOCKS_A_MIB, 1).unwrap()[511..513],
            edge
        );
    }
    (0..2).for_each(|node| limit(&mut world, node, 0));
    let filling = fill(&mut world, 100 * MIB, 100 * MIB);
    let refused = world.finish(filling);
    assert!(
        matches!(refused, Err(ClientError::NoSpace(_))),
        "{refused:?}"
    );
    dot(&mut world, 0..41, 3);
    assert!(world.is_in_set(1, 0) && world.is_in_set(1, 1));
}

#[test]
fn a_resync_reserves_what_was_filled_without_sending_it() {
    let mut world = trimmed_without_the_second(10, 64);
    let filling = fill(&mut world, 4 * MIB, 20 * MIB);
    world.finish(filling).unwrap();
    world.start(1);
    serve_at_the_second(&mut world);
    // Until the older copy is gone.
    world.run_for(Duration::from_secs(10));
    let status = world.status(1, 1);
    assert_eq!(status.used_bytes, 20 * MIB);
    assert!(status.moved_bytes < MIB, "{}", status.moved_bytes);
    assert!(has_dots(&mut world, 0..24, 0));
    limit(&mut world, 1, 0);
    for mib in 4..24 {
        world
            .write(1, 1, mib * BLOCKS_A_MIB, BLOCKS_A_MIB, 1)
            .unwrap();
    }
}

#[test]
fn nothing_is_shed_before_the_to_do_map_is_durable() {
    let mut world = trimmed_without_the_second(11, 64);
    world.start(1);
    world.run_until("it joins", |world| world.status(1, 1).copying.is_some());
    world.disk(1).set_slowness(1000);
    world.run_for(Duration::from_millis(5));
    world.disk(1).set_slowness(1);
    assert!(world.status(1, 1).used_bytes > 0);
    serve_at_the_second(&mut world);
}
