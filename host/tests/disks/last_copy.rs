//! Damage to the only replica in the set stays local (I18).

use super::journal::damage_journal;
use super::world::{BLOCKS_A_MIB, World};
use isthmus_engine::{BLOCK_BYTES, BlockRange};
use isthmus_host::{ClientError, FaultKind};

const OLD: u8 = 0x11;

/// The first node serves two volumes alone. The first volume holds `OLD` in a checkpoint.
fn alone(seed: u64) -> World {
    let mut world = World::new(seed, &[16, 8]);
    world.finish_upgrade();
    (1..=2).for_each(|volume| world.attach(0, volume));
    world.write(0, 1, 0, 12, OLD).unwrap();
    world.crash(1);
    (1..=2).for_each(|volume| world.write(0, volume, 100, 1, OLD).map(drop).unwrap());
    world.checkpoint(0);
    world
}

/// The file and offset of the first block of this fill.
fn find(world: &mut World, prefix: &str, fill: u8) -> (String, u64) {
    let disk = world.disk(0);
    let mut paths = disk.paths().filter(|path| path.starts_with(prefix));
    let found = paths.find_map(|path| {
        let bytes = disk.dump(path)?;
        let at = bytes.windows(64).position(|it| it == [fill; 64])?;
        Some((path.to_owned(), at as u64))
    });
    found.unwrap()
}

fn assert_only_bad(world: &mut World, node: usize, block: u64) {
    let read = world.read(node, 1, block, 1);
    assert!(matches!(read, Err(ClientError::Unreadable(_))), "{read:?}");
    assert_eq!(
        world.status(node, 1).bad_ranges,
        [BlockRange::new(block, 1)]
    );
}

#[test]
fn a_bad_block_of_a_stream_costs_that_block() {
    for fill in [0x41, 0x43] {
        let mut world = alone(1);
        for mib in 1..=3 {
            (world.write(0, 1, mib * BLOCKS_A_MIB, BLOCKS_A_MIB, 0x40 + mib as u8)).unwrap();
        }
        world.crash(0);
        let (path, at) = find(&mut world, "volumes/1/data", fill);
        world.disk(0).flip_bit(&path, at + 100, 3);
        world.start(0);
        world.attach(0, 1);
        let bad = u64::from(fill - 0x40) * BLOCKS_A_MIB;
        assert_only_bad(&mut world, 0, bad);
        assert!(world.holds(0, 1, 0, 12, OLD) && world.holds(0, 1, bad + 1, 255, fill));
        world.write(0, 1, bad, 1, 9).unwrap();
        assert!(world.holds(0, 1, bad, 1, 9) && world.status(0, 1).bad_ranges.is_empty());
    }
}

#[test]
fn damage_in_a_journalled_block_costs_that_block_also_in_the_last_record() {
    for (fill, bits) in [(0x41, 0..8), (0x43, 0..1)] {
        let mut world = alone(2);
        for write in 1..=3 {
            world.write(0, 1, 3 * write, 3, 0x40 + write as u8).unwrap();
        }
        world.crash(0);
        let (path, at) = find(&mut world, "journal/", fill);
        bits.for_each(|bit| world.disk(0).flip_bit(&path, at + BLOCK_BYTES + 99, bit));
        // Twice: the second start finds what a checkpoint has carried forward.
        world.start(0);
        world.checkpoint(0);
        world.crash(0);
        world.start(0);
        world.attach(0, 1);
        let first = 3 * u64::from(fill - 0x40);
        assert_only_bad(&mut world, 0, first + 1);
        assert!(world.holds(0, 1, first, 1, fill) && world.holds(0, 1, first + 2, 1, fill));
        assert!(world.holds(0, 1, 0, 3, OLD) && world.holds(0, 1, 6, 3, 0x42));
    }
}

#[test]
fn a_torn_last_record_that_looks_like_one_flipped_bit_is_dropped() {
    // CRC-32's generator. Across two blocks it breaks their checksums, and leaves the record's unchanged.
    const GENERATOR: u64 = 0x1_db71_0641;
    let mut world = alone(2);
    world.write(0, 1, 3, 3, 0x41).unwrap();
    world.write(0, 1, 6, 3, 0x42).unwrap();
    world.crash(0);
    // A torn record was never committed, so it has not reached the extents.
    let extents = world.disk(0).dump("volumes/1/data").unwrap();
    for (at, _) in (0..).zip(extents).filter(|(_, byte)| *byte == 0x42) {
        for bit in (0..8).filter(|bit| (0x42 ^ OLD) >> bit & 1 == 1) {
            world.disk(0).flip_bit("volumes/1/data", at, bit);
        }
    }
    let (path, at) = find(&mut world, "journal/", 0x42);
    for bit in (0..=32).filter(|bit| GENERATOR >> bit & 1 == 1) {
        let byte = at + BLOCK_BYTES - 2 + bit / 8;
        world.disk(0).flip_bit(&path, byte, (bit % 8) as u8);
    }
    world.disk(0).flip_bit(&path, at + 99, 0);
    world.start(0);
    world.attach(0, 1);
    assert!(world.holds(0, 1, 3, 3, 0x41) && world.holds(0, 1, 6, 3, OLD));
}

#[test]
fn a_flipped_bit_in_a_records_head_is_corrected_and_more_cost_only_that_volume() {
    for bits in [1, 2] {
        let mut world = alone(3);
        world.write(0, 1, 3, 1, 0x41).unwrap();
        (0..3).for_each(|block| world.write(0, 2, block, 1, 0x42).map(drop).unwrap());
        world.crash(0);
        let (path, at) = find(&mut world, "journal/", 0x41);
        (0..bits).for_each(|bit| world.disk(0).flip_bit(&path, at - 20, bit));
        world.start(0);
        world.attach(0, 2);
        assert!(world.holds(0, 2, 0, 3, 0x42));
        let fault = world.status(0, 1).fault.map(|fault| fault.kind);
        assert_eq!(fault, (bits > 1).then_some(FaultKind::Lost));
        if bits == 1 {
            world.attach(0, 1);
            assert!(world.holds(0, 1, 3, 1, 0x41));
        }
    }
}

#[test]
fn a_replica_that_lost_its_journal_goes_on_from_its_checkpoint_once_the_loss_is_accepted() {
    let mut world = alone(4);
    (1..=20).for_each(|fill| world.write(0, 1, 300, 10, fill).map(drop).unwrap());
    world.crash(0);
    damage_journal(&mut world, 0);
    world.start(0);
    assert!(world.try_attach(0, 1).is_err());
    assert!(
        world
            .disk(0)
            .paths()
            .any(|it| it.starts_with("journal-damaged/"))
    );
    world.accept_loss(1, 0);
    world.run_until("it is able", |world| world.status(0, 1).fault.is_none());
    assert!(
        world.status(0, 2).fault.is_some(),
        "each volume needs its own word"
    );
    world.attach(0, 1);
    assert!(world.holds(0, 1, 0, 12, OLD));
    world.write(0, 1, 400, 1, 5).unwrap();
    world.start(1);
    world.run_until("the other one is back", |world| world.is_in_set(1, 1));
    world.detach(0, 1);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 100, 1, OLD) && world.holds(1, 1, 400, 1, 5));
}
