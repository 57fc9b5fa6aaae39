//! A journal that is doubled keeps its records, wherever in its ring it is and wherever the doubling fails.

#![allow(clippy::unwrap_used)] // all of this is a test, but clippy sees no test function around the helpers

use super::world::{FOLDER, SMALL, World, payload};
use isthmus_simulated_disk::{Operation, Random};

/// Appends until the journal is full. Returns how many records it took.
fn fill(world: &mut World, random: &mut Random) -> usize {
    let mut count = 0;
    loop {
        let bytes = 1 + random.below(20_000) as usize;
        if world.append(1, &payload(random, bytes), 1, false).is_err() {
            return count;
        }
        world.settle();
        count += 1;
    }
}

/// A full journal that has been round its ring a few times, or not at all.
fn full(seed: u64) -> (World, Random) {
    let (mut world, mut random) = (World::new(seed, SMALL), Random::new(seed));
    for _ in 0..seed % 6 {
        fill(&mut world, &mut random);
        world.release(1, world.journal.next());
    }
    fill(&mut world, &mut random);
    (world, random)
}

#[test]
fn a_doubled_journal_keeps_its_records_and_takes_as_many_again() {
    for seed in 0..24 {
        let (mut world, mut random) = full(seed);
        world.journal.double(&mut world.disk, FOLDER).unwrap();
        if seed % 4 < 2 {
            world.disk.crash();
            world.restart();
        }
        assert_eq!(world.journal.shape().segments, 2 * SMALL.segments);
        for _ in 0..3 {
            assert!(fill(&mut world, &mut random) > 10, "seed {seed}");
            world.disk.crash();
            world.restart();
            world.release(1, world.journal.next());
        }
    }
}

#[test]
fn a_doubling_that_fails_leaves_the_journal_as_it_was() {
    for (seed, file) in (0..).zip(["segment-0005", "segment-0007", "description"]) {
        let (mut world, _) = full(seed);
        let path = format!("{FOLDER}/{file}");
        world.disk.fail_next(Operation::Write, &path, 1);
        world.journal.double(&mut world.disk, FOLDER).unwrap_err();
        assert_eq!(world.journal.has_failed(), file == "description");
        world.disk.crash();
        world.restart();
        assert_eq!(world.journal.shape(), SMALL);
        world.journal.double(&mut world.disk, FOLDER).unwrap();
        world.disk.crash();
        world.restart();
    }
}
