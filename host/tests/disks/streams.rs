//! Long writes in a row are written once: through crashes, snapshots, and disks that are full or fail.

mod scattered;

use super::length::short_or_long;
use super::world::{BLOCKS_A_MIB, MIB, World};
use isthmus_engine::{BLOCK_BYTES, VolumeId};
use isthmus_host::{ClientError, ClientRequest, FaultKind};
use isthmus_simulated_disk::{Operation, Random};
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

const DATA: &str = "volumes/1/data";
/// The blocks of one write: 128 KiB.
const PIECE: u64 = 32;
const PIECES_A_MIB: u64 = BLOCKS_A_MIB / PIECE;
/// Writes under way at once.
const DEPTH: usize = 6;
/// After so long a stream is over, and in a checkpoint.
const PAUSE: Duration = Duration::from_millis(2_200);

/// A client that writes one piece after the other at the first node.
struct Stream {
    volume: u64,
    left: Range<u64>,
    /// All its pieces, and how many it advances with each write.
    pieces: Range<u64>,
    stride: u64,
    pass: u8,
    under_way: VecDeque<u64>,
}

impl Stream {
    fn new(volume: u64, mibs: Range<u64>, pass: u8) -> Stream {
        let pieces = mibs.start * PIECES_A_MIB..mibs.end * PIECES_A_MIB;
        Stream {
            volume,
            left: pieces.clone(),
            pieces,
            stride: 1,
            pass,
            under_way: VecDeque::new(),
        }
    }

    /// Writes the same pieces in another order. The stride is a prime, so each gets its turn.
    fn scattered(self) -> Stream {
        Stream { stride: 19, ..self }
    }

    fn piece_at(&self, turn: u64) -> u64 {
        let Range { start, end } = self.pieces;
        start + (turn - start) * self.stride % (end - start)
    }

    /// Lets a moment pass. Returns whether there is more to do.
    fn step(&mut self, world: &mut World) -> bool {
        while self.under_way.len() < DEPTH
            && let Some(turn) = self.left.next()
        {
            let piece = self.piece_at(turn);
            let request = ClientRequest::Write {
                offset: piece * PIECE * BLOCK_BYTES,
                data: vec![fill(self.pass, piece); (PIECE * BLOCK_BYTES) as usize].into(),
            };
            (self.under_way).push_back(world.submit(0, self.volume, request));
        }
        world.step();
        while let Some(first) = self.under_way.front().copied()
            && world.is_answered(first)
        {
            self.under_way.pop_front();
            let outcome = world.finish(first);
            assert!(outcome.is_ok(), "{outcome:?}: {:#?}", world.events);
        }
        self.acknowledged() < self.left.end
    }

    /// The first piece that is not.
    fn acknowledged(&self) -> u64 {
        self.left.start - self.under_way.len() as u64
    }

    fn finish(mut self, world: &mut World) {
        let end = world.since_start() + Duration::from_secs(60);
        while self.step(world) {
            assert!(world.since_start() < end, "it hangs: {:#?}", world.events);
        }
    }
}

/// Differs between neighbours, between the same places of neighbouring extents, and between passes.
fn fill(pass: u8, piece: u64) -> u8 {
    pass * 64 + (piece % 61) as u8 + 1
}

fn content(pass: u8, mibs: Range<u64>) -> Vec<u8> {
    let pieces = mibs.start * PIECES_A_MIB..mibs.end * PIECES_A_MIB;
    let piece = |piece| vec![fill(pass, piece); (PIECE * BLOCK_BYTES) as usize];
    pieces.map(piece).collect::<Vec<_>>().concat()
}

fn served(seed: u64, volumes_mib: &[u64]) -> World {
    let mut world = World::new(seed, volumes_mib);
    world.finish_upgrade();
    (1..=volumes_mib.len() as u64).for_each(|volume| world.attach(0, volume));
    world
}

fn stream(world: &mut World, mibs: Range<u64>, pass: u8) {
    Stream::new(1, mibs, pass).finish(world);
}

/// Volume 1 begins with these bytes at both nodes. The second one serves afterwards.
fn assert_both_hold(world: &mut World, expected: &[u8]) {
    world.run_until("both are in", |world| {
        (0..2).all(|node| world.is_in_set(1, node))
    });
    for node in 0..2 {
        if node == 1 {
            world.detach(0, 1);
            world.attach(1, 1);
        }
        let found = world.read(node, 1, 0, expected.len() as u64 / BLOCK_BYTES);
        assert!(found.unwrap() == expected, "node {node}");
    }
}

fn swapped(world: &mut World, node: usize) -> u64 {
    (world.host(node).replicas()[&VolumeId(1)].store()).successors_swapped()
}

fn replayed(world: &mut World, node: usize) -> u64 {
    (world.host(node).replicas()[&VolumeId(1)].store()).successors_replayed()
}

fn fault(world: &World, node: usize) -> Option<FaultKind> {
    world.status(node, 1).fault.map(|fault| fault.kind)
}

fn restart_both(world: &mut World) {
    (0..2).for_each(|node| world.crash(node));
    (0..2).for_each(|node| world.start(node));
    assert_eq!([fault(world, 0), fault(world, 1)], [None, None]);
}

fn limit(world: &mut World, more_mib: u64) {
    for node in 0..2 {
        let bytes = world.disk(node).allocated_bytes() + more_mib * MIB;
        world.disk(node).set_capacity_bytes(Some(bytes));
    }
}

#[test]
fn a_stream_reaches_each_disk_once() {
    let mut world = served(1, &[64]);
    for pass in 0..2 {
        let before = [0, 1].map(|node| world.disk(node).written_bytes);
        stream(&mut world, 0..8, pass);
        world.run_for(PAUSE);
        for (node, before) in before.into_iter().enumerate() {
            // The first extent shows that it is a stream.
            let written = world.disk(node).written_bytes - before;
            assert!((8 * MIB..10 * MIB).contains(&written), "{written} bytes");
        }
    }
    restart_both(&mut world);
    world.attach(0, 1);
    assert_both_hold(&mut world, &content(1, 0..8));
}

#[test]
fn a_cluster_of_the_first_level_journals_no_place() {
    let mut world = World::new(2, &[64]);
    world.attach(0, 1);
    stream(&mut world, 0..3, 0);
    restart_both(&mut world);
    assert_eq!([replayed(&mut world, 0), replayed(&mut world, 1)], [0, 0]);
    world.attach(0, 1);
    assert_both_hold(&mut world, &content(0, 0..3));
}

#[test]
fn what_is_acknowledged_survives_losses_of_power_at_both_sites_at_any_moment() {
    let (mut swaps, mut replays) = (0, 0);
    for seed in 0..short_or_long(20, 400) {
        let (mut world, mut random) = (served(seed, &[64]), Random::new(seed));
        stream(&mut world, 0..8, 0);
        world.checkpoint(0);
        let mut second = Stream::new(1, 0..8, 1);
        let last = random.below(8 * PIECES_A_MIB);
        while second.step(&mut world) && second.acknowledged() < last {
            if random.chance(1, 8) {
                world.host(random.below(2) as usize).checkpoint_all();
            }
        }
        swaps += swapped(&mut world, 1);
        for _ in 0..1 + random.below(3) {
            restart_both(&mut world);
            replays += replayed(&mut world, 0);
            (0..random.below(12)).for_each(|_| world.step());
        }
        world.attach(0, 1);
        let found = world.read(0, 1, 0, 8 * BLOCKS_A_MIB).unwrap();
        for (piece, bytes) in (0..).zip(found.chunks((PIECE * BLOCK_BYTES) as usize)) {
            let is_of = |pass| bytes == vec![fill(pass, piece); bytes.len()];
            let is_right = (piece < second.left.start && is_of(1))
                || (piece >= second.acknowledged() && is_of(0));
            assert!(is_right, "seed {seed}, piece {piece}");
        }
        assert_both_hold(&mut world, &found);
    }
    assert!(swaps > 50 && replays > 20, "{swaps} and {replays}");
}

#[test]
fn reads_short_writes_and_trims_take_their_turn_in_a_stream() {
    let mut world = served(3, &[64]);
    let mut expected = content(0, 0..8);
    let mut change = |block: u64, count: u64, fill: u8| {
        expected[(block * BLOCK_BYTES) as usize..][..(count * BLOCK_BYTES) as usize].fill(fill);
    };
    stream(&mut world, 0..5, 0);
    assert!(world.holds(0, 1, BLOCKS_A_MIB, PIECE, fill(0, PIECES_A_MIB)));
    world.write(0, 1, 2 * BLOCKS_A_MIB + 7, 2, 255).unwrap();
    change(2 * BLOCKS_A_MIB + 7, 2, 255);
    world.trim(0, 1, 3 * BLOCKS_A_MIB - 1, 10).unwrap();
    change(3 * BLOCKS_A_MIB - 1, 10, 0);
    // The stream overwrites this one.
    world.write(0, 1, 6 * BLOCKS_A_MIB + 7, 1, 254).unwrap();
    stream(&mut world, 5..8, 0);
    world.run_for(PAUSE);
    assert_eq!([swapped(&mut world, 0), swapped(&mut world, 1)], [4, 5]);
    assert_both_hold(&mut world, &expected);
}

#[test]
fn a_snapshot_parts_two_streams_over_the_same_blocks() {
    for has_paused in [false, true] {
        let mut world = served(4, &[64]);
        stream(&mut world, 0..4, 0);
        world.snapshot("between", &[1]);
        stream(&mut world, 2..6, 1);
        if has_paused {
            world.run_for(PAUSE);
            assert!(swapped(&mut world, 1) >= 3);
        }
        restart_both(&mut world);
        world.attach(0, 1);
        let image = [content(0, 0..4), vec![0; 2 * MIB as usize]].concat();
        for node in 0..2 {
            assert!(world.image(node, 1, "between", 6 * BLOCKS_A_MIB).unwrap() == image);
        }
        assert_both_hold(&mut world, &[content(0, 0..2), content(1, 2..6)].concat());
    }
}

#[test]
fn sizes_count_a_stream_when_it_is_over() {
    let mut world = served(5, &[64]);
    stream(&mut world, 0..4, 0);
    world.snapshot("first", &[1]);
    world.run_for(PAUSE);
    stream(&mut world, 0..4, 1);
    world.run_for(3 * PAUSE);
    assert_eq!(world.status(0, 1).used_bytes, 8 * MIB);
}

#[test]
fn a_snapshot_that_is_deleted_during_a_stream_is_merged_to_the_end() {
    let mut world = served(13, &[64]);
    stream(&mut world, 0..2, 0);
    world.snapshot("first", &[1]);
    world.run_for(PAUSE);
    world.link_stands_still = true;
    let (offset, data) = (0, content(1, 0..1).into());
    let write = world.submit(0, 1, ClientRequest::Write { offset, data });
    world.run_for(Duration::from_millis(10));
    // It is committed while the checkpoint runs that forgets the snapshot.
    world.disk(0).hold_next_sync("volumes/1/root", 100_000_000);
    world.delete_snapshot("first");
    world.run_for(Duration::from_millis(10));
    world.link_stands_still = false;
    world.run_for(Duration::from_millis(200));
    world.finish(write).unwrap();
    world.run_for(PAUSE);
    assert!(world.status(0, 1).images.merging.is_none());
    assert_both_hold(&mut world, &[content(1, 0..1), content(0, 1..2)].concat());
}

#[test]
fn a_stream_that_fits_a_disk_only_once_is_not_refused() {
    let mut world = served(6, &[64]);
    limit(&mut world, 25);
    stream(&mut world, 0..24, 0);
    stream(&mut world, 0..24, 1);
    assert!(world.demoted.is_empty() && !world.has_event(1, "UNABLE"));
    assert_eq!([fault(&world, 0), fault(&world, 1)], [None, None]);
    assert_both_hold(&mut world, &content(1, 0..24));
}

#[test]
fn a_primary_waits_for_a_slow_disk_to_give_borrowed_space_back() {
    let mut world = served(6, &[64]);
    limit(&mut world, 25);
    world.disk(1).set_capacity_bytes(None);
    world.disk(0).set_slow_kind(Some(Operation::Write));
    world.disk(0).set_slowness(2000);
    stream(&mut world, 0..24, 0);
    assert!(world.has_event(0, "no space") && world.demoted.is_empty());
}

#[test]
fn a_stream_leaves_the_last_space_to_another_volume() {
    let mut world = served(7, &[64, 64]);
    stream(&mut world, 0..12, 0);
    world.run_for(PAUSE);
    limit(&mut world, 10);
    stream(&mut world, 0..12, 1);
    let mut endless = Stream::new(1, 0..0, 1);
    let mut other = Stream::new(2, 0..8, 0);
    for step in 0.. {
        if !other.step(&mut world) {
            break;
        }
        if !endless.step(&mut world) && step % 500 == 0 {
            endless = Stream::new(1, 0..12, 1);
        }
    }
    assert!(world.demoted.is_empty() && world.is_in_set(2, 1));
    assert!(world.read(0, 2, 0, 8 * BLOCKS_A_MIB).unwrap() == content(0, 0..8));
}

#[test]
fn a_stream_that_does_not_fit_is_refused_within_seconds() {
    let mut world = served(14, &[64]);
    world.crash(1);
    world.run_until("alone", |world| !world.is_in_set(1, 1));
    stream(&mut world, 0..2, 0);
    world.snapshot("first", &[1]);
    stream(&mut world, 0..2, 1);
    limit(&mut world, 0);
    let begun = world.since_start();
    let mut mibs = 2..64;
    let refusal = mibs.find_map(|mib| {
        world
            .write(0, 1, mib * BLOCKS_A_MIB, BLOCKS_A_MIB / 2, 1)
            .err()
    });
    assert!(
        matches!(refusal, Some(ClientError::NoSpace(_))),
        "{refusal:?}"
    );
    assert!(world.since_start() - begun < Duration::from_secs(5));
}

#[test]
fn a_stream_is_replayed_on_a_full_disk() {
    for has_snapshot in [false, true] {
        let mut world = served(8, &[64]);
        world.write(0, 1, 0, 1, 1).unwrap();
        if has_snapshot {
            world.snapshot("first", &[1]);
        }
        stream(&mut world, 0..20, 0);
        limit(&mut world, 0);
        restart_both(&mut world);
        world.attach(0, 1);
        assert_both_hold(&mut world, &content(0, 0..20));
    }
}

#[test]
fn the_space_that_a_stream_has_borrowed_comes_back_after_a_pause() {
    for has_snapshot in [false, true] {
        let mut world = served(9, &[64]);
        world.write(0, 1, 0, 1, 1).unwrap();
        let before = world.disk(1).allocated_bytes();
        if has_snapshot {
            world.snapshot("first", &[1]);
        }
        stream(&mut world, 0..30, 0);
        world.run_for(4 * PAUSE);
        // Any volume keeps 16 MiB at hand, and did before. The rest is room for headers.
        let taken = world.disk(1).allocated_bytes() - before;
        assert!(taken <= 35 * MIB, "{taken} bytes");
    }
}

/// The second node is off, and its journal names the blocks of a stream. Returns where one of these is.
fn crashed_in_a_stream(world: &mut World) -> u64 {
    stream(world, 0..3, 0);
    world.crash(1);
    let named = [fill(0, 2 * PIECES_A_MIB)];
    let disk = world.disk(1);
    let mut pages = disk.page_offsets(DATA).into_iter();
    let found = pages.find(|at| disk.peek(DATA, *at, 1).unwrap() == named);
    found.unwrap()
}

#[test]
fn a_flipped_bit_in_named_blocks_is_repaired_from_the_peer() {
    let mut world = served(10, &[64]);
    let at = crashed_in_a_stream(&mut world);
    world.disk(1).flip_bit(DATA, at + 100, 3);
    world.start(1);
    assert_eq!(fault(&world, 1), None);
    assert_eq!(world.status(1, 1).checksum_errors, 1);
    assert_both_hold(&mut world, &content(0, 0..3));
}

#[test]
fn a_start_that_is_short_of_memory_for_named_blocks_leaves_them_to_the_next() {
    let mut world = served(11, &[64]);
    crashed_in_a_stream(&mut world);
    world.crash(0);
    world.disk(1).find_no_memory(DATA);
    world.start(1);
    assert!(world.host(1).closed().contains_key(&VolumeId(1)));
    world.crash(1);
    (0..2).for_each(|node| world.start(node));
    assert_eq!(fault(&world, 1), None);
    world.attach(0, 1);
    assert_both_hold(&mut world, &content(0, 0..3));
}

#[test]
fn one_failed_write_or_sync_in_a_stream_loses_nothing() {
    let failures = [
        (Operation::Write, DATA),
        (Operation::Sync, DATA),
        (Operation::Write, "volumes/1/headers"),
        (Operation::Write, "volumes/1/superblock"),
    ];
    for seed in 0..short_or_long(8, 200) {
        let (mut world, mut random) = (served(seed, &[64]), Random::new(seed));
        stream(&mut world, 0..3, 0);
        world.checkpoint(1);
        let mut second = Stream::new(1, 0..5, 1);
        let first = random.below(4 * PIECES_A_MIB);
        while second.step(&mut world) && second.acknowledged() < first {}
        let (kind, path) = failures[seed as usize % failures.len()];
        world.disk(1).fail_next(kind, path, 1);
        second.finish(&mut world);
        world.checkpoint(1);
        world.disk(1).heal();
        world.crash(1);
        world.start(1);
        assert_eq!(fault(&world, 1), None, "seed {seed}");
        assert_both_hold(&mut world, &content(1, 0..5));
    }
}

#[test]
fn a_checkpoint_that_finds_no_space_gives_the_extents_their_slots_back() {
    let mut world = served(12, &[64]);
    stream(&mut world, 0..3, 0);
    world.checkpoint(0);
    stream(&mut world, 0..5, 1);
    world.disk(0).find_no_space("volumes/1/map", 1);
    world.checkpoint(0);
    assert!(world.has_event(0, "checkpoint"), "{:#?}", world.events);
    assert!(world.read(0, 1, 0, 5 * BLOCKS_A_MIB).unwrap() == content(1, 0..5));
    world.run_for(PAUSE);
    stream(&mut world, 5..8, 1);
    restart_both(&mut world);
    world.attach(0, 1);
    assert_both_hold(&mut world, &content(1, 0..8));
}

#[test]
fn space_is_never_reserved_behind_direct_writes() {
    let mut world = served(9, &[64]);
    (0..2).for_each(|node| world.disk(node).write_directly());
    let before = world.disk(1).written_bytes;
    stream(&mut world, 0..24, 0);
    world.run_for(PAUSE);
    let written = world.disk(1).written_bytes - before;
    assert!(written < 28 * MIB, "{written} bytes");
    // These need thin slots, then whole ones, and after the snapshot sparse ones.
    for (pass, blocks) in [1, 4 * PIECE, 1].into_iter().enumerate() {
        if pass == 2 {
            world.snapshot("s", &[1]);
        }
        let mut under_way = Vec::new();
        for mib in 24..64 {
            let request = ClientRequest::Write {
                offset: mib * MIB + BLOCK_BYTES,
                data: vec![7; (blocks * BLOCK_BYTES) as usize].into(),
            };
            under_way.push(world.submit(0, 1, request));
            world.step();
        }
        under_way
            .into_iter()
            .for_each(|it| drop(world.finish(it).unwrap()));
    }
    stream(&mut world, 0..64, 1);
    world.run_for(PAUSE);
    assert_eq!([0, 1].map(|it| world.disk(it).blocked_reserves), [0, 0]);
    assert_both_hold(&mut world, &content(1, 0..64));
}
