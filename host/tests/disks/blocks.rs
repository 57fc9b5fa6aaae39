//! Row 12: a bad block is found, repaired from the peer, and never returned.

use super::world::{BLOCKS_A_MIB, World};
use isthmus_catalog::Level;
use isthmus_engine::{BLOCK_BYTES, VolumeId};
use isthmus_host::{ClientError, ClientRequest, ScrubPace, ScrubStart};
use std::time::Duration;

const DATA: &str = "volumes/1/data";
const HEADERS: &str = "volumes/1/headers";

/// A volume with its first two MiB written, served by the first node.
fn served(seed: u64) -> World {
    let mut world = World::new(seed, &[8]);
    world.attach(0, 1);
    world.write(0, 1, 0, BLOCKS_A_MIB, 7).unwrap();
    world.write(0, 1, BLOCKS_A_MIB, BLOCKS_A_MIB, 8).unwrap();
    world.run_for(Duration::from_secs(2));
    world
}

#[test]
fn a_read_of_a_bad_block_waits_for_the_peers_and_returns_that() {
    for seed in 0..20 {
        let mut world = served(seed);
        world.disk(0).flip_random_bit(DATA).unwrap();
        assert!(world.holds(0, 1, 0, BLOCKS_A_MIB, 7), "seed {seed}");
        assert!(world.holds(0, 1, BLOCKS_A_MIB, BLOCKS_A_MIB, 8));
        let status = world.status(0, 1);
        assert_eq!(
            (
                status.checksum_errors,
                status.repaired_blocks,
                status.bad_blocks
            ),
            (1, 1, 0)
        );
        // It is good on disk: the peer isn't needed any more.
        world.crash(1);
        world.run_until("alone", |world| !world.is_in_set(1, 1));
        assert!(world.holds(0, 1, 0, BLOCKS_A_MIB, 7), "seed {seed}");
    }
}

#[test]
fn without_a_good_copy_the_read_fails_and_others_go_on() {
    let mut world = served(30);
    world.crash(1);
    world.run_until("alone", |world| !world.is_in_set(1, 1));
    world.disk(0).flip_bit(DATA, 5 * BLOCK_BYTES + 9, 3);
    let error = world.read(0, 1, 4, 4).unwrap_err();
    assert!(
        matches!(&error, ClientError::Unreadable(text) if text.contains("block 5")),
        "{error:?}"
    );
    assert!(world.holds(0, 1, 6, 100, 7));
    world.write(0, 1, 5, 1, 9).unwrap();
    assert!(world.holds(0, 1, 5, 1, 9), "a write mends it");
    assert_eq!(world.status(0, 1).bad_blocks, 0);
}

#[test]
fn blocks_bad_on_both_sides_are_never_returned() {
    let mut world = served(31);
    for node in 0..2 {
        world.disk(node).flip_bit(DATA, 5 * BLOCK_BYTES + 9, 3);
    }
    assert!(matches!(
        world.read(0, 1, 5, 1),
        Err(ClientError::Unreadable(_))
    ));
    assert!(world.holds(0, 1, 6, 10, 7));
}

#[test]
fn a_repair_that_found_no_space_is_made_once_the_replica_is_back() {
    let mut world = served(33);
    world.disk(0).flip_bit(DATA, 5 * BLOCK_BYTES + 9, 3);
    world.disk(0).find_no_space(DATA, 1);
    assert!(world.read(0, 1, 5, 1).is_err(), "it steps down");
    world.run_until("it is back", |world| {
        world.is_in_set(1, 0) && world.status(0, 1).fault.is_none()
    });
    world.attach(0, 1);
    assert!(world.holds(0, 1, 5, 1, 7));
}

/// The only member has a bad block in what the other one has to compare. Gives back what was written to it while that one was away.
fn comes_back_to_a_bad_block(seed: u64, written_meanwhile: bool) -> World {
    let mut world = served(seed);
    world.crash(1);
    world.run_until("alone", |world| !world.is_in_set(1, 1));
    world.write(0, 1, 6, 1, 9).unwrap();
    if written_meanwhile {
        world.write(0, 1, 5, 1, 9).unwrap();
    }
    world.run_for(Duration::from_secs(1));
    world.disk(0).flip_bit(DATA, 5 * BLOCK_BYTES + 9, 3);
    world.start(1);
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    world
}

#[test]
fn a_replica_that_comes_back_has_the_good_copy_of_a_block_that_went_bad_at_the_only_member() {
    let mut world = comes_back_to_a_bad_block(34, false);
    assert!(world.holds(0, 1, 5, 1, 7) && world.holds(0, 1, 6, 1, 9));
    assert_eq!(world.status(0, 1).bad_blocks, 0);
}

#[test]
fn a_replica_that_comes_back_never_returns_what_it_had_before_of_a_block_that_is_lost() {
    let mut world = comes_back_to_a_bad_block(35, true);
    world.detach(0, 1);
    for node in 0..2 {
        world.attach(node, 1);
        assert!(matches!(
            world.read(node, 1, 5, 1),
            Err(ClientError::Unreadable(_))
        ));
        assert!(world.holds(node, 1, 6, 1, 9) && world.holds(node, 1, 7, 100, 7));
        assert_eq!(world.status(node, 1).bad_blocks, 1);
        world.detach(node, 1);
    }
    world.attach(1, 1);
    world.write(1, 1, 5, 1, 3).unwrap();
    assert!(world.holds(1, 1, 5, 1, 3));
}

#[test]
fn a_resync_of_layers_never_leaves_older_data_in_the_place_of_a_bad_block() {
    for (fill, snapshots, volume) in
        (0..32).map(|it| ([0, 9][it % 2], it / 2 % 8, 1 + it as u64 / 16))
    {
        let mut world = served(37);
        world.raise_level(Level::THIRD);
        if volume == 2 {
            world.snapshot("origin", &[1]);
            world.clone_of(1, "origin");
            world.attach(0, volume);
        }
        let snapshot = |world: &mut World, bit: usize| {
            if snapshots >> bit & 1 == 1 {
                world.snapshot(&format!("s{bit}"), &[volume]);
            }
        };
        snapshot(&mut world, 0);
        world.crash(1);
        world.run_until("alone", |it| !it.is_in_set(volume, 1));
        snapshot(&mut world, 1);
        world.write(0, volume, 5, 1, fill).unwrap();
        snapshot(&mut world, 2);
        world.checkpoint(0);
        let data = format!("volumes/{volume}/data");
        for page in world.disk(0).page_offsets(&data) {
            world.disk(0).flip_bit(&data, page, 0);
        }
        world.start(1);
        world.run_until("it is back", |it| it.is_in_set(volume, 1));
        world.detach(0, volume);
        world.attach(1, volume);
        let read = world.read(1, volume, 5, 1).map(|it| it[0]);
        assert!(
            matches!(read, Err(ClientError::Unreadable(_))) || read == Ok(fill),
            "{read:?} for {fill}, volume {volume}, snapshots {snapshots:03b}"
        );
    }
}

#[test]
fn a_lost_block_of_a_snapshot_does_not_hold_up_a_resync_while_the_volume_overwrites_it() {
    let mut world = served(39);
    world.raise_level(Level::THIRD);
    // The last record stays in doubt, so this limits the resync to one range.
    world.write(0, 1, 5, 1, 8).unwrap();
    world.crash(1);
    world.run_until("alone", |it| !it.is_in_set(1, 1));
    world.write(0, 1, 5, 1, 9).unwrap();
    world.snapshot("old", &[1]);
    world.checkpoint(0);
    world.disk(0).flip_bit(DATA, 5 * BLOCK_BYTES + 9, 3);
    world.write(0, 1, 5, 1, 3).unwrap();
    world.start(1);
    for _ in 0..40 {
        world.write(0, 1, 5, 1, 3).unwrap();
        world.run_for(Duration::from_millis(500));
    }
    assert!(world.is_in_set(1, 1), "{:#?}", world.events);
    for node in 0..2 {
        let read = world.image(node, 1, "old", 6);
        assert!(matches!(read, Err(ClientError::Unreadable(_))), "{node}");
    }
    world.detach(0, 1);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 5, 1, 3));
}

#[test]
fn a_resync_does_not_mark_restored_zeroes_as_bad() {
    let mut world = served(38);
    // The last record stays in doubt, so this limits the resync to one block.
    world.write(0, 1, 5, 1, 8).unwrap();
    world.crash(1);
    world.run_until("alone", |it| !it.is_in_set(1, 1));
    world.write(0, 1, 5, 1, 0).unwrap();
    world.checkpoint(0);
    for page in world.disk(0).page_offsets(DATA) {
        world.disk(0).flip_bit(DATA, page, 0);
    }
    world.start(1);
    world.run_until("it is back", |it| it.is_in_set(1, 1));
    assert_eq!(world.status(1, 1).bad_blocks, 0);
    world.detach(0, 1);
    world.attach(1, 1);
    assert!(world.holds(1, 1, 5, 1, 0));
}

/// The only member writes `block`, and then loses all headers, and with them the checksums. The other node returns.
fn comes_back_to_lost_headers(block: u64) -> World {
    let mut world = served(36);
    // The last record stays in doubt, so the resync covers it too.
    world.trim(0, 1, block + 1, 1).unwrap();
    world.crash(1);
    world.run_until("alone", |world| !world.is_in_set(1, 1));
    world.write(0, 1, block, 1, 9).unwrap();
    world.checkpoint(0);
    world.crash(0);
    world.start(0);
    for page in world.disk(0).page_offsets(HEADERS) {
        (0..2).for_each(|bit| world.disk(0).flip_bit(HEADERS, page + 200, bit));
    }
    world.attach(0, 1);
    world.start(1);
    world
}

#[test]
fn a_lost_checksum_does_not_hold_up_a_replica_that_has_no_data_there() {
    let mut world = comes_back_to_lost_headers(3 * BLOCKS_A_MIB);
    world.run_until("it is back", |world| world.is_in_set(1, 1));
    world.detach(0, 1);
    world.attach(1, 1);
    let read = world.read(1, 1, 3 * BLOCKS_A_MIB, 1);
    assert!(matches!(read, Err(ClientError::Unreadable(_))), "{read:?}");
    assert!(world.holds(1, 1, 0, BLOCKS_A_MIB, 7));
}

#[test]
fn data_that_may_be_the_last_good_copy_is_kept_until_the_bad_blocks_are_overwritten() {
    let mut world = comes_back_to_lost_headers(5);
    world.run_for(Duration::from_secs(5));
    assert!(!world.is_in_set(1, 1) && world.status(0, 1).bad_blocks > 0);
    assert_eq!(world.status(1, 1).bad_blocks, 0);
    world.write(0, 1, 0, BLOCKS_A_MIB, 3).unwrap();
    world.run_until("it is back", |world| world.is_in_set(1, 1));
}

#[test]
fn a_part_of_a_bad_block_is_written_over_the_repaired_rest() {
    let mut world = served(32);
    world.disk(0).flip_bit(DATA, 5 * BLOCK_BYTES + 9, 3);
    let request = ClientRequest::Write {
        offset: 5 * BLOCK_BYTES + 512,
        data: vec![1; 512].into(),
    };
    let number = world.submit(0, 1, request);
    world.finish(number).unwrap();
    let block = world.read(0, 1, 5, 1).unwrap();
    let mut expected = vec![7; BLOCK_BYTES as usize];
    expected[512..1024].fill(1);
    assert_eq!(block, expected);
}

#[test]
fn a_damaged_header_is_made_good_with_its_whole_extent() {
    for seed in 40..50 {
        let mut world = served(seed);
        world.trim(0, 1, 17, 3).unwrap();
        world.checkpoint(0);
        // So that the header is read again.
        world.crash(0);
        world.start(0);
        for page in world.disk(0).page_offsets(HEADERS) {
            (0..2).for_each(|bit| world.disk(0).flip_bit(HEADERS, page + 200, bit));
        }
        world.attach(0, 1);
        assert!(world.holds(0, 1, 3, 2, 7), "seed {seed}");
        world.run_for(Duration::from_secs(1));
        let status = world.status(0, 1);
        assert_eq!(
            (
                status.bad_blocks,
                status.checksum_errors,
                status.repaired_blocks
            ),
            (0, 256, 256)
        );
        world.crash(1);
        world.run_until("alone", |world| !world.is_in_set(1, 1));
        assert!(world.holds(0, 1, 0, 17, 7) && world.holds(0, 1, 17, 3, 0));
        assert!(world.holds(0, 1, 20, BLOCKS_A_MIB - 20, 7));
    }
}

#[test]
fn the_scrub_finds_and_repairs_on_both_sides() {
    let mut world = served(61);
    for node in 0..2 {
        // Different blocks: each side has what the other lacks.
        let at = (5 + node as u64) * BLOCK_BYTES;
        world.disk(node).flip_bit(DATA, at, 3);
        world.set_scrub(node, 100 << 20);
    }
    world.run_until("repaired", |world| {
        (0..2).all(|node| world.status(node, 1).repaired_blocks == 1)
    });
    assert!(world.has_event(
        1,
        "repaired: 1 blocks starting at block 6, from the replica on node-1"
    ));
    for node in 0..2 {
        assert_eq!(world.status(node, 1).bad_blocks, 0);
    }
}

fn request_scrub(world: &mut World, volume: u64) -> ScrubStart {
    let now = world.now();
    world.host(0).scrub_volume(now, VolumeId(volume))
}

#[test]
fn a_requested_pass_goes_before_other_volumes_and_ends_however_often_it_is_requested() {
    for compares in [false, true] {
        let mut world = World::new(63, &[8, 8]);
        if compares {
            world.finish_upgrade();
        }
        for volume in [1, 2] {
            world.attach(0, volume);
            world.write(0, volume, 0, 4 * BLOCKS_A_MIB, 7).unwrap();
        }
        world.run_for(Duration::from_secs(2));
        assert_eq!(request_scrub(&mut world, 2), ScrubStart::Disabled);
        let scrub = |world: &mut World, volume| world.status(0, volume).scrub;
        assert_eq!(scrub(&mut world, 2).position, None, "due, but turned off");

        world.host(0).set_scrub(ScrubPace {
            bytes_per_second: 16 << 20,
            ..ScrubPace::default()
        });
        assert_eq!(request_scrub(&mut world, 3), ScrubStart::Unable);
        assert_eq!(request_scrub(&mut world, 2), ScrubStart::Started);
        world.run_until("the pass ends", |world| {
            let has_ended = scrub(world, 2).finished_at.is_some();
            assert!(has_ended || request_scrub(world, 2) == ScrubStart::AlreadyRunning);
            has_ended
        });
        assert_eq!(scrub(&mut world, 2).position, None);
        let other = scrub(&mut world, 1);
        assert!(
            other.finished_at.is_none() && other.position <= Some(BLOCKS_A_MIB),
            "{other:?}"
        );
        assert_eq!(world.status(0, 2).compared.passed_at.is_some(), compares);

        // A regular pass has read its first blocks before the request, so a whole one follows it.
        world.run_until("the regular pass is under way", |world| {
            scrub(world, 1).position > Some(0)
        });
        assert_eq!(request_scrub(&mut world, 1), ScrubStart::AlreadyRunning);
        world.run_until("it ends", |world| scrub(world, 1).finished_at.is_some());
        let first = scrub(&mut world, 1).finished_at;
        world.run_until("the requested pass ends", |world| {
            scrub(world, 1).finished_at > first
        });
        assert_eq!(scrub(&mut world, 1).position, None);
    }
}

#[test]
fn a_lost_and_a_misdirected_write_are_found_and_repaired() {
    let mut world = served(62);
    world.disk(0).lose_next_write(DATA);
    world.write(0, 1, 3, 1, 9).unwrap();
    world.run_for(Duration::from_millis(50));
    assert!(world.holds(0, 1, 3, 1, 9));
    world.disk(0).misdirect_next_write(DATA, 40 * BLOCK_BYTES);
    world.write(0, 1, 10, 1, 4).unwrap();
    world.run_for(Duration::from_millis(50));
    assert!(world.holds(0, 1, 10, 1, 4) && world.holds(0, 1, 50, 1, 7));
    assert_eq!(world.status(0, 1).repaired_blocks, 3);
}

#[test]
fn a_repair_never_overwrites_what_was_written_meanwhile() {
    for seed in 70..110 {
        let mut world = served(seed);
        world.disk(0).flip_bit(DATA, 5 * BLOCK_BYTES + 9, 3);
        let offset = 5 * BLOCK_BYTES;
        let read = world.submit(
            0,
            1,
            ClientRequest::Read {
                offset,
                length: BLOCK_BYTES,
            },
        );
        // The write may come before the question, between question and answer, or after both.
        for _ in 0..seed % 20 {
            world.step();
        }
        world.write(0, 1, 5, 1, 9).unwrap();
        let seen = world.finish(read).unwrap();
        assert!(
            seen.iter().all(|byte| *byte == 7) || seen.iter().all(|byte| *byte == 9),
            "seed {seed}"
        );
        world.run_for(Duration::from_secs(2));
        assert!(world.holds(0, 1, 5, 1, 9), "seed {seed}");
    }
}

/// What was written since the last checkpoint is in the extents without its checksums; what of it was in doubt is applied again once a primary has
/// opened the volume.
#[test]
fn a_scrub_after_a_restart_takes_nothing_for_bad_that_the_journal_still_holds() {
    let mut world = served(60);
    world.checkpoint(0);
    world.write(0, 1, 3, 2, 8).unwrap();
    world.run_for(Duration::from_millis(20));
    world.crash(1);
    world.kill(0);
    world.start(0);
    world.set_scrub(0, 100 << 20);
    world.run_for(Duration::from_secs(1));
    assert_eq!(world.status(0, 1).checksum_errors, 0);
}
