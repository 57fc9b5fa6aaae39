use super::faults::overwrite;
use super::rig::{FOLDER, Rig};
use crate::store::{HeaderPolicy, StoreError, VolumeStore};
use isthmus_engine::BlockRange;

const EXTENTS: u64 = 40;

/// A store whose extents have one block each, and their headers on disk.
fn scattered(seed: u64) -> Rig {
    let mut rig = Rig::new(seed, 256 * EXTENTS);
    rig.state_bytes_max = 100;
    (0..EXTENTS).for_each(|extent| rig.write(BlockRange::new(extent * 256, 1)));
    rig.restart();
    rig
}

fn write_block_of_each_extent(rig: &mut Rig, block: u64) {
    (0..EXTENTS).for_each(|extent| rig.write(BlockRange::new(extent * 256 + block, 1)));
}

fn dump(rig: &Rig, name: &str) -> Vec<u8> {
    rig.disk.dump(&format!("{FOLDER}/{name}")).unwrap()
}

/// The offset of the first page of the log in the map file.
fn log_offset(rig: &Rig) -> u64 {
    let map = dump(rig, "map");
    let page = map.chunks(4096).position(|it| it.starts_with(b"IsHL"));
    page.unwrap() as u64 * 4096
}

fn root_version(rig: &Rig) -> u8 {
    dump(
        rig,
        &format!("root.{}", rig.store.checkpoint_generation() % 2),
    )[4]
}

#[test]
fn scattered_writes_change_no_header_page_and_survive_a_restart() {
    let mut rig = scattered(1);
    let headers = dump(&rig, "headers");
    for block in [0, 7, 7, 255] {
        write_block_of_each_extent(&mut rig, block);
        rig.restart();
    }
    assert!(dump(&rig, "headers") == headers);
    assert_eq!((rig.store.header_log_pages(), root_version(&rig)), (4, 3));
    rig.check_all();
}

#[test]
fn without_the_log_the_root_is_one_that_released_versions_read() {
    let mut rig = scattered(1);
    rig.store.set_header_policy(HeaderPolicy::default());
    write_block_of_each_extent(&mut rig, 7);
    rig.restart();
    assert_eq!((rig.store.header_log_pages(), root_version(&rig)), (0, 1));
    rig.check_all();
}

#[test]
fn the_log_and_its_file_stay_short_even_if_nobody_reads_the_oldest_headers() {
    let mut rig = scattered(2);
    write_block_of_each_extent(&mut rig, 9);
    // From here on only the last extent's header is in memory.
    rig.restart();
    for round in 0..200 {
        rig.write(BlockRange::new(256 * (EXTENTS - 1) + round, 1));
        rig.checkpoint();
        rig.settle();
        let pages = rig.store.header_log_pages();
        assert!(pages <= 8, "{pages} pages in round {round}");
    }
    assert!(dump(&rig, "map").len() <= 32 * 8192);
    rig.restart();
    rig.check_all();
}

#[test]
fn records_do_not_apply_to_a_later_header_of_their_slot() {
    let mut rig = scattered(3);
    write_block_of_each_extent(&mut rig, 5);
    rig.restart();
    // The other extents keep the page with these records in the log.
    rig.clear(BlockRange::new(5, 1));
    rig.clear(BlockRange::new(256, 256));
    rig.restart();
    rig.write(BlockRange::new(8, 1));
    rig.write(BlockRange::new(256 + 6, 1));
    rig.restart();
    assert_eq!(rig.store.header_log_pages(), 2);
    rig.check_all();
}

#[test]
fn a_checkpoint_that_cannot_write_the_log_loses_no_record() {
    for name in ["map", "root.0", "root.1"] {
        let mut rig = scattered(4);
        for block in 1..12 {
            write_block_of_each_extent(&mut rig, block);
            rig.settle();
            if block % 3 == 0 {
                rig.disk.fail_writes(&format!("{FOLDER}/{name}"));
            }
            rig.checkpoint();
            rig.settle();
            rig.disk.heal();
        }
        assert!(!rig.failed.is_empty());
        rig.restart();
        rig.check_all();
    }
}

#[test]
fn one_destroyed_copy_of_a_log_page_costs_nothing_and_is_written_again() {
    for copy in 0..2 {
        let mut rig = scattered(5);
        write_block_of_each_extent(&mut rig, 5);
        rig.restart();
        let offset = log_offset(&rig) + copy * 4096;
        overwrite(&mut rig, "map", offset, &[0; 4096]);
        rig.open();
        assert_eq!(rig.store.recovered_metadata(), ["header log"]);
        rig.restart();
        assert!(rig.store.recovered_metadata().is_empty());
        rig.check_all();
    }
}

#[test]
fn a_lost_log_page_is_damage_and_never_read_as_zeroes() {
    let mut rig = scattered(6);
    write_block_of_each_extent(&mut rig, 5);
    rig.restart();
    let offset = log_offset(&rig);
    overwrite(&mut rig, "map", offset, &[0; 8192]);
    let opened = VolumeStore::open(&mut rig.disk, FOLDER, 99);
    assert!(matches!(opened, Err(StoreError::Damaged("header log"))));
}

#[test]
fn a_rebuilt_map_finds_extents_whose_only_checksums_are_in_the_log() {
    let mut rig = scattered(7);
    write_block_of_each_extent(&mut rig, 0);
    rig.restart();
    overwrite(&mut rig, "map", 0, &[0xa5; 8192]);
    rig.open();
    assert_eq!(rig.store.recovered_metadata(), ["map"]);
    rig.check_all();
}

#[test]
fn a_header_that_cannot_be_read_for_folding_fails_nothing_that_does_not_need_it() {
    let mut rig = scattered(8);
    write_block_of_each_extent(&mut rig, 9);
    rig.restart();
    rig.disk.fail_reads(&format!("{FOLDER}/headers"), 0..8192);
    // Until the checkpoint after which the first extent's header is read.
    for round in 0.. {
        rig.write(BlockRange::new(256 * (EXTENTS - 1) + round, 1));
        rig.checkpoint();
        rig.step();
        while !rig.expected.is_empty() && rig.tick() {}
        if !rig.store.is_idle() {
            break;
        }
    }
    rig.clear(BlockRange::new(0, 256));
    rig.restart();
    assert!(rig.failed.is_empty(), "{:?}", rig.failed);
    rig.check_all();
}

#[test]
fn on_a_full_disk_a_checkpoint_writes_whole_headers() {
    let mut rig = scattered(9);
    rig.disk
        .set_capacity_bytes(Some(rig.disk.allocated_bytes()));
    for _ in 0..20 {
        write_block_of_each_extent(&mut rig, 0);
        rig.restart();
    }
    assert!(rig.failed.is_empty(), "{:?}", rig.failed);
    rig.check_all();
}
