//! Long writes in random order are written once too.

use super::*;

const MAP: &str = "volumes/1/map";

fn scatter(world: &mut World, mibs: Range<u64>, pass: u8) {
    Stream::new(1, mibs, pass).scattered().finish(world);
}

/// Bytes that the second node writes for a pass over 24 MiB.
fn bytes_written(world: &mut World, pass: u8) -> u64 {
    let before = world.disk(1).written_bytes;
    scatter(world, 0..24, pass);
    world.run_for(PAUSE);
    world.disk(1).written_bytes - before
}

#[test]
fn scattered_writes_reach_each_disk_once_and_give_their_spare_space_back() {
    let mut world = served(1, &[64]);
    (0..2).for_each(|node| world.disk(node).write_directly());
    let before = world.disk(1).allocated_bytes();
    // Into holes, over earlier data, and above a snapshot.
    for pass in 0..3 {
        if pass == 2 {
            world.snapshot("s", &[1]);
        }
        let written = bytes_written(&mut world, pass);
        assert!((24 * MIB..28 * MIB).contains(&written), "{written} bytes");
    }
    assert_eq!([0, 1].map(|it| world.disk(it).blocked_reserves), [0, 0]);
    restart_both(&mut world);
    world.attach(0, 1);
    assert!(world.image(1, 1, "s", 24 * BLOCKS_A_MIB).unwrap() == content(1, 0..24));
    world.delete_snapshot("s");
    world.run_for(4 * PAUSE);
    // Any volume keeps 16 MiB at hand.
    let taken = world.disk(1).allocated_bytes() - before;
    assert!(taken <= 42 * MIB, "{taken} bytes");
    assert_both_hold(&mut world, &content(2, 0..24));
}

#[test]
fn below_level_4_no_piece_is_exchanged() {
    let mut world = World::new(2, &[64]);
    world.raise_level(isthmus_catalog::Level::THIRD);
    world.attach(0, 1);
    assert!(bytes_written(&mut world, 0) >= 48 * MIB);
    assert_eq!(swapped(&mut world, 1), 0);
}

#[test]
fn long_writes_that_come_alone_or_among_short_ones_exchange_no_piece() {
    let mut world = served(3, &[64]);
    for piece in 0..24 {
        world.write(0, 1, piece * 3 * PIECE, PIECE, 1).unwrap();
    }
    let mut submit = |piece: u64| {
        let blocks = if piece.is_multiple_of(4) { 1 } else { PIECE };
        let offset = piece * 3 * PIECE * BLOCK_BYTES;
        let data = vec![2; (blocks * BLOCK_BYTES) as usize].into();
        world.submit(0, 1, ClientRequest::Write { offset, data })
    };
    for write in (24..48).map(&mut submit).collect::<Vec<_>>() {
        world.finish(write).unwrap();
    }
    world.run_for(PAUSE);
    assert_eq!([swapped(&mut world, 0), swapped(&mut world, 1)], [0, 0]);
}

#[test]
fn scattered_writes_survive_power_losses_and_disk_errors_at_any_moment() {
    let failures = [
        (Operation::Write, DATA),
        (Operation::Sync, DATA),
        (Operation::Write, MAP),
        (Operation::Sync, MAP),
        (Operation::Write, "volumes/1/headers"),
        (Operation::Write, "volumes/1/superblock"),
    ];
    let (mut swaps, mut replays) = (0, 0);
    for seed in 0..short_or_long(36, 600) {
        let (mut world, mut random) = (served(seed, &[64]), Random::new(seed));
        scatter(&mut world, 0..8, 0);
        world.checkpoint(0);
        if random.chance(1, 3) {
            world.snapshot("s", &[1]);
        }
        if seed % 2 == 1 {
            let (kind, path) = failures[seed as usize / 2 % failures.len()];
            world.disk(1).fail_next(kind, path, 1);
        }
        let mut second = Stream::new(1, 0..8, 1).scattered();
        let last = random.below(8 * PIECES_A_MIB);
        while second.step(&mut world) && second.acknowledged() < last {
            if random.chance(1, 8) {
                world.host(random.below(2) as usize).checkpoint_all();
            }
        }
        swaps += swapped(&mut world, 1);
        world.disk(1).heal();
        for _ in 0..1 + random.below(3) {
            restart_both(&mut world);
            replays += replayed(&mut world, 0);
            (0..random.below(12)).for_each(|_| world.step());
        }
        world.attach(0, 1);
        let found = world.read(0, 1, 0, 8 * BLOCKS_A_MIB).unwrap();
        let pieces: Vec<&[u8]> = found.chunks((PIECE * BLOCK_BYTES) as usize).collect();
        for turn in 0..8 * PIECES_A_MIB {
            let piece = second.piece_at(turn);
            let is_of = |pass| (pieces[piece as usize].iter()).all(|it| *it == fill(pass, piece));
            let is_right = (turn < second.left.start && is_of(1))
                || (turn >= second.acknowledged() && is_of(0));
            assert!(is_right, "seed {seed}, piece {piece}");
        }
        assert_both_hold(&mut world, &found);
        assert_no_repairs(&world);
    }
    assert!(swaps > 200 && replays > 20, "{swaps} and {replays}");
}

/// A repair from the peer would hide a wrong place.
fn assert_no_repairs(world: &World) {
    assert_eq!([0, 1].map(|it| world.status(it, 1).checksum_errors), [0, 0]);
}

#[test]
fn a_checkpoint_that_finds_no_space_gives_the_pieces_back() {
    for path in [MAP, "volumes/1/headers"] {
        let mut world = served(4, &[64]);
        scatter(&mut world, 0..4, 0);
        world.checkpoint(0);
        scatter(&mut world, 0..4, 1);
        world.disk(0).find_no_space(path, 1);
        world.checkpoint(0);
        assert!(world.has_event(0, "checkpoint"), "{:#?}", world.events);
        world.run_for(PAUSE);
        scatter(&mut world, 4..8, 1);
        world.run_for(PAUSE);
        restart_both(&mut world);
        world.attach(0, 1);
        assert_both_hold(&mut world, &content(1, 0..8));
        assert_no_repairs(&world);
    }
}

#[test]
fn scattered_writes_that_fit_a_disk_only_once_are_not_refused() {
    for more_mib in 25..31 {
        let mut world = served(more_mib, &[64]);
        limit(&mut world, more_mib);
        (0..3).for_each(|pass| scatter(&mut world, 0..24, pass));
        assert!(world.demoted.is_empty() && !world.has_event(1, "UNABLE"));
        limit(&mut world, 0);
        restart_both(&mut world);
        world.attach(0, 1);
        assert_both_hold(&mut world, &content(2, 0..24));
    }
}

#[test]
fn streams_and_trims_follow_the_exchanged_pieces() {
    let mut world = served(6, &[64]);
    for pass in 0..2 {
        bytes_written(&mut world, pass);
    }
    stream(&mut world, 4..12, 2);
    world.run_for(PAUSE);
    let before = world.disk(1).allocated_bytes();
    for node in 0..2 {
        world.disk(node).set_capacity_bytes(Some(before));
    }
    (world.trim(0, 1, 12 * BLOCKS_A_MIB, 12 * BLOCKS_A_MIB)).unwrap();
    world.checkpoint(1);
    stream(&mut world, 12..20, 2);
    world.run_for(PAUSE);
    restart_both(&mut world);
    world.attach(0, 1);
    let zeroes = vec![0; 4 * MIB as usize];
    let expected = [content(1, 0..4), content(2, 4..20), zeroes].concat();
    assert_both_hold(&mut world, &expected);
    assert_no_repairs(&world);
}

#[test]
fn either_copy_of_the_piece_table_is_enough() {
    for copy in 0..2 {
        let mut world = served(7, &[64]);
        bytes_written(&mut world, 0);
        world.crash(1);
        let disk = world.disk(1);
        let pages = disk.page_offsets(MAP).into_iter();
        let is_copy =
            |at: &u64| at / 4096 % 2 == copy && disk.peek(MAP, *at, 4).unwrap() == b"IsPT";
        for at in pages.filter(is_copy).collect::<Vec<_>>() {
            (100..110).for_each(|byte| disk.flip_bit(MAP, at + byte, 3));
        }
        world.start(1);
        let store = world.host(1).replicas()[&VolumeId(1)].store();
        assert_eq!(store.recovered_metadata(), ["piece table"]);
        assert_both_hold(&mut world, &content(0, 0..24));
        assert_no_repairs(&world);
    }
}
