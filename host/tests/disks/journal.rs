//! Row 12, the journal's part: durable records that are missing or changed.

use super::world::{BLOCKS_A_MIB, World};
use bytes::Bytes;
use isthmus_host::FaultKind;
use isthmus_journal::{Disk, Journal, StreamId};
use std::time::Duration;

/// Damages a group's header, beyond correction, in the middle of what a node's journal holds.
pub fn damage_journal(world: &mut World, node: usize) {
    let paths: Vec<String> = world
        .disk(node)
        .paths()
        .filter(|path| path.starts_with("journal/") && !path.ends_with("description"))
        .map(str::to_owned)
        .collect();
    let (path, pages) = paths
        .into_iter()
        .map(|path| {
            let pages = world.disk(node).page_offsets(&path);
            (path, pages)
        })
        .max_by_key(|(_, pages)| pages.len())
        .unwrap();
    assert!(pages.len() > 20, "there is something in the middle");
    let disk = world.disk(node);
    let is_group = |at: &&u64| disk.peek(&path, **at, 4).unwrap() == b"IJGr";
    let group = *pages[pages.len() / 2..].iter().find(is_group).unwrap();
    (0..2).for_each(|bit| disk.flip_bit(&path, group + 10, bit));
}

#[test]
fn a_secondary_with_a_damaged_journal_leaves_the_set_and_comes_back_compared_whole() {
    let mut world = World::new(5, &[8]);
    world.attach(0, 1);
    for fill in 1..=20 {
        world.write(0, 1, 3, 20, fill).unwrap();
    }
    world.crash(1);
    damage_journal(&mut world, 1);
    world.start(1);
    assert_eq!(
        world.status(1, 1).fault.map(|fault| fault.kind),
        Some(FaultKind::Lost)
    );
    world.run_until("it is out", |world| !world.is_in_set(1, 1));
    assert!(world.has_event(1, "JOURNAL LOST"));
    world.write(0, 1, 30, 1, 9).unwrap();
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    assert!(!world.disk(1).paths().any(|path| path.ends_with("/lost")));
    world.detach(0, 1);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 3, 20, 20) && world.holds(1, 1, 30, 1, 9));
}

/// The stopped second node is out of the set: started again it is compared whole, and can serve what was written.
fn comes_back_with_its_next_start(world: &mut World, fill: u8) {
    world.run_for(Duration::from_secs(3));
    world.crash(1);
    world.start(1);
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    world.detach(0, 1);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 3, 1, fill));
}

/// Damages the last group that a node's journal holds: nothing behind it says that it was durable.
fn damage_last_group(world: &mut World, node: usize) {
    let paths: Vec<String> = world
        .disk(node)
        .paths()
        .filter(|path| path.starts_with("journal/") && !path.ends_with("description"))
        .map(str::to_owned)
        .collect();
    let used = paths.into_iter().filter_map(|path| {
        let last = *world.disk(node).page_offsets(&path).last()?;
        Some((path, last))
    });
    let (path, last) = used.max_by_key(|(_, last)| *last).unwrap();
    (0..2).for_each(|bit| world.disk(node).flip_bit(&path, last + 10, bit));
}

#[test]
fn a_member_that_lost_the_end_of_its_journal_stops_and_never_serves_instead_of_the_primary_that_has_it()
 {
    let mut world = World::new(10, &[8]);
    world.attach(0, 1);
    for fill in 1..=20 {
        world.write(0, 1, 3, 1, fill).unwrap();
    }
    world.crash(1);
    damage_last_group(&mut world, 1);
    world.start(1);
    world.run_until("it is out", |world| !world.is_in_set(1, 1));
    assert!(world.has_event(1, "STOPPED") && !world.has_event(0, "STOPPED"));
    assert!(world.holds(0, 1, 3, 1, 20));
    comes_back_with_its_next_start(&mut world, 20);
}

/// The set may count on it for days: where the other site is lost then, nobody has accepted that writes are missing.
#[test]
fn a_member_that_lost_the_end_of_its_journal_remembers_that_over_restarts() {
    let mut world = World::new(13, &[8]);
    world.suspend(1);
    world.attach(0, 1);
    for fill in 1..=20 {
        world.write(0, 1, 3, 1, fill).unwrap();
    }
    world.crash(1);
    damage_last_group(&mut world, 1);
    world.start(1);
    world.run_until("it has stopped", |world| world.has_event(1, "STOPPED"));
    world.run_for(Duration::from_millis(100));
    assert!(world.is_in_set(1, 1), "suspend keeps it there");
    world.crash(0);
    world.give_up(0);
    for _ in 0..2 {
        world.crash(1);
        world.start(1);
        let refused = world.try_attach(1, 1).unwrap_err().to_string();
        assert!(refused.contains("remove volumes/1/short"), "{refused}");
        world.checkpoint(1);
    }
    // The operator's word: what is left counts.
    world.crash(1);
    world.disk(1).remove("volumes/1/short").unwrap();
    world.start(1);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 3, 1, 19));
}

#[test]
fn a_member_that_lost_the_end_of_its_journal_and_then_all_of_it_comes_back_and_both_are_forgotten()
{
    let mut world = World::new(15, &[8]);
    world.suspend(1);
    world.attach(0, 1);
    for fill in 1..=20 {
        world.write(0, 1, 3, 20, fill).unwrap();
    }
    world.crash(1);
    damage_last_group(&mut world, 1);
    world.start(1);
    world.run_until("it has stopped", |world| world.has_event(1, "STOPPED"));
    world.run_for(Duration::from_millis(100));
    world.crash(1);
    damage_journal(&mut world, 1);
    world.start(1);
    let marks = |world: &mut World| {
        let is_mark = |path: &&str| path.ends_with("/short") || path.ends_with("/lost");
        world.disk(1).paths().filter(is_mark).count()
    };
    assert_eq!(marks(&mut world), 2);
    world.degrade(1);
    world.run_until("it is out", |world| !world.is_in_set(1, 1));
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    assert_eq!(marks(&mut world), 0);
    world.checkpoint(1);
    world.crash(1);
    world.start(1);
    world.detach(0, 1);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 3, 20, 20));
}

#[test]
fn all_that_keep_the_journal_from_recycling_make_one_checkpoint_each_some_at_a_time() {
    let volumes = 2..=60;
    let mut world = World::new(16, &[1; 60]);
    for volume in volumes.clone() {
        world.attach(0, volume);
        world.write(0, volume, 0, 1, 1).unwrap();
    }
    let checkpoints = |world: &mut World| {
        let stores = world.host(0).replicas().values().skip(1);
        let made: Vec<u64> = stores
            .map(|replica| replica.store().checkpoint_generation())
            .collect();
        made
    };
    let before = checkpoints(&mut world);
    world.attach(0, 1);
    // More than half of the journal's 16 MiB.
    for _ in 0..36 {
        world.write(0, 1, 0, BLOCKS_A_MIB / 4, 1).unwrap();
    }
    let begun = world.since_start();
    let made = |world: &mut World| {
        (checkpoints(world).iter().zip(&before)).all(|(now, before)| now > before)
    };
    world.run_until("all have made one", made);
    let took = world.since_start() - begun;
    assert!(took < Duration::from_millis(20), "{took:?}");
    world.run_for(Duration::from_secs(1));
    let more = checkpoints(&mut world);
    assert!(
        more.iter()
            .zip(&before)
            .all(|(now, before)| *now == before + 1),
        "{before:?}, then {more:?}"
    );
}

#[test]
fn a_new_epoch_can_name_all_that_is_in_doubt() {
    let mut world = World::with_journals(32, 17, &[1024]);
    world.attach(0, 1);
    world.link_is_down = true;
    let trims: Vec<u64> = (0..140_000)
        .map(|at| {
            let request = isthmus_host::ClientRequest::Trim {
                offset: at << 12,
                length: 4096,
            };
            world.submit(0, 1, request)
        })
        .collect();
    world.run_until("alone", |world| !world.is_in_set(1, 1));
    for trim in trims {
        world.finish(trim).unwrap();
    }
}

#[test]
fn a_broken_member_of_a_volume_that_nobody_uses_leaves_the_set_and_comes_back() {
    let mut world = World::new(14, &[8]);
    world.attach(0, 1);
    for fill in 1..=20 {
        world.write(0, 1, 3, 20, fill).unwrap();
    }
    world.detach(0, 1);
    world.run_until("nobody has it", |world| world.primary(1).is_none());
    world.crash(1);
    damage_journal(&mut world, 1);
    world.start(1);
    world.run_until("it is out", |world| !world.is_in_set(1, 1));
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    world.run_until("nobody has it", |world| world.primary(1).is_none());
    world.attach(1, 1);
    assert!(world.holds(1, 1, 3, 20, 20));
}

/// Puts a record into a node's journal that no version has written, behind all that its replica of the volume holds.
fn add_nonsense(world: &mut World, node: usize, volume: u64) {
    let now = world.now().0;
    let disk = world.disk(node);
    let mut journal = Journal::open(disk, "journal", 0, &mut |_, _, _| {}).unwrap();
    let lsn = journal.append(StreamId(volume), &[Bytes::from_static(b"nonsense")]);
    let (lsn, mut time) = (lsn.unwrap(), now);
    while journal.durable() < lsn {
        journal.step(disk);
        time += 1_000_000;
        disk.advance(time);
        let mut completions = Vec::new();
        disk.completed(&mut completions);
        for (id, result) in completions {
            journal.on_completed(id, result).unwrap();
        }
    }
    world.run_for(Duration::from_nanos(time - now));
}

#[test]
fn what_could_not_be_read_is_not_forgotten_by_a_checkpoint_while_the_set_counts_on_it() {
    let mut world = World::new(11, &[8]);
    world.attach(0, 1);
    world.crash(1);
    world.write(0, 1, 3, 1, 7).unwrap();
    world.crash(0);
    add_nonsense(&mut world, 0, 1);
    for _ in 0..2 {
        world.start(0);
        let refused = world.try_attach(0, 1).unwrap_err().to_string();
        assert!(refused.contains("makes no sense"), "{refused}");
        world.checkpoint(0);
        world.crash(0);
    }
}

#[test]
fn a_member_whose_journal_makes_no_sense_is_compared_whole_once_the_set_is_without_it() {
    let mut world = World::new(12, &[8]);
    world.attach(0, 1);
    world.write(0, 1, 3, 1, 7).unwrap();
    world.crash(1);
    add_nonsense(&mut world, 1, 1);
    world.start(1);
    world.run_until("it is out", |world| !world.is_in_set(1, 1));
    assert!(world.has_event(1, "STOPPED"));
    comes_back_with_its_next_start(&mut world, 7);
}

#[test]
fn a_crash_on_the_way_back_begins_it_again_and_nothing_passes_for_whole() {
    for steps in (0..400).step_by(27) {
        let mut world = World::new(6, &[8]);
        world.attach(0, 1);
        for fill in 1..=20 {
            world.write(0, 1, 3, 20, fill).unwrap();
        }
        world.crash(1);
        damage_journal(&mut world, 1);
        world.start(1);
        for _ in 0..steps * 40 {
            world.step();
        }
        world.crash(1);
        world.start(1);
        world.write(0, 1, 30, 1, 9).unwrap();
        world.run_until("it is back", |world| {
            world.is_in_set(1, 1) && world.status(1, 1).fault.is_none()
        });
        world.run_for(Duration::from_millis(100));
        world.detach(0, 1);
        world.attach(1, 1);
        assert!(
            world.holds(1, 1, 3, 20, 20) && world.holds(1, 1, 30, 1, 9),
            "after {steps}"
        );
    }
}

#[test]
fn the_last_primary_with_a_damaged_journal_serves_nothing_and_the_other_site_does() {
    let mut world = World::new(7, &[8]);
    world.attach(0, 1);
    for fill in 1..=20 {
        world.write(0, 1, 3, 20, fill).unwrap();
    }
    world.crash(0);
    damage_journal(&mut world, 0);
    world.start(0);
    let refusal = world.try_attach(0, 1).unwrap_err().to_string();
    assert!(refusal.contains("connect to node-2"), "{refusal}");
    world.attach(1, 1);
    assert!(world.holds(1, 1, 3, 20, 20));
    world.run_until("it is back", |world| world.is_in_set(1, 0));
}

#[test]
fn the_only_replica_in_the_set_stays_out_with_what_it_lost() {
    let mut world = World::new(8, &[8]);
    world.attach(0, 1);
    world.crash(1);
    for fill in 1..=20 {
        world.write(0, 1, 3, 20, fill).unwrap();
    }
    world.crash(0);
    damage_journal(&mut world, 0);
    world.start(0);
    world.start(1);
    world.run_for(Duration::from_secs(5));
    assert!(world.is_in_set(1, 0) && !world.is_in_set(1, 1));
    assert!(world.try_attach(0, 1).is_err() && world.try_attach(1, 1).is_err());
}

#[test]
fn extents_whose_superblock_is_destroyed_are_made_anew_once_the_set_is_without_them() {
    let mut world = World::new(9, &[8]);
    world.attach(0, 1);
    world.write(0, 1, 0, BLOCKS_A_MIB, 7).unwrap();
    world.run_for(Duration::from_secs(2));
    world.checkpoint(1);
    world.crash(1);
    for sector in 0..16 {
        (world.disk(1)).flip_bit("volumes/1/superblock", sector * 512 + 100, 1);
    }
    world.start(1);
    world.run_until("it is out", |world| !world.is_in_set(1, 1));
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    world.detach(0, 1);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 0, BLOCKS_A_MIB, 7));
}

/// The second node's checkpoint is slow, so its journal fills while much is in doubt. Then both lose power.
fn crashed_with_a_full_journal(seed: u64) -> World {
    let mut world = World::new(seed, &[64]);
    world.attach(0, 1);
    (world.disk(1)).hold_next_sync("volumes/1/root", 60_000_000_000);
    let bytes = (100 + 37 * seed % 150) << 12;
    let write = |number: u64| {
        let (offset, data) = (number * 7 % 40 * bytes, vec![1; bytes as usize].into());
        world.submit(0, 1, isthmus_host::ClientRequest::Write { offset, data })
    };
    let writes: Vec<u64> = (0..40).map(write).collect();
    let last = writes[(((9 + seed % 6) << 20) / bytes) as usize];
    let end = world.since_start() + Duration::from_millis(500);
    world.run_until("it is about full", |world| {
        world.is_answered(last) || world.since_start() > end
    });
    (0..seed % 5).for_each(|_| world.step());
    (0..2).for_each(|node| world.crash(node));
    (0..2).for_each(|node| world.start(node));
    world
}

#[test]
fn a_full_journal_takes_what_a_new_primary_has_in_doubt() {
    for seed in crate::length::short_or_long(vec![1, 20, 25, 26, 49], Vec::from_iter(0..150)) {
        let mut world = crashed_with_a_full_journal(seed);
        world.try_attach(0, 1).unwrap();
        world.write(0, 1, 0, BLOCKS_A_MIB, 2).unwrap();
        assert!(world.is_in_set(1, 1), "seed {seed}");
    }
}
