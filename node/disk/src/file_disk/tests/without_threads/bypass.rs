//! Long writes that bypass the page cache.

use super::*;
use crate::bypass::{BYPASS_BYTES_MIN, WRITES_MAX};

const LONG: u64 = BYPASS_BYTES_MIN as u64;

/// None where the kernel has no ring, or the file system no direct writes.
fn data_file() -> Option<(Bench, FileId, Arc<OpenFile>)> {
    let mut bench = Bench::new()?;
    let id = bench.disk.create("v/data", 8 << 20, true).unwrap();
    let file = bench.disk.files.get(id).unwrap().unwrap();
    file.bypass_for(0, BYPASS_BYTES_MIN)?;
    Some((bench, id, file))
}

fn long(file: FileId, number: u64) -> DiskOp {
    let data = pattern(BYPASS_BYTES_MIN, number as u8);
    write(file, number * LONG, &data, false)
}

fn assert_written(bench: &Bench, count: u64) {
    let content = std::fs::read(bench.folder.path().join("v/data")).unwrap();
    for (number, data) in (0..count).zip(content.chunks(BYPASS_BYTES_MIN)) {
        assert!(data == pattern(BYPASS_BYTES_MIN, number as u8), "{number}");
    }
}

#[test]
fn a_long_write_replaces_cached_data_and_needs_a_sync() {
    let Some((mut bench, id, file)) = data_file() else {
        return;
    };
    bench.submit(write(id, 4096, &[9; 4096], false));
    bench.disk.hurry();
    bench.collect(1);
    bench.submit(long(id, 0));
    assert!(bench.disk.bypass.is_writing(&file));
    let changed = file.changed();
    bench.collect(1).remove(0).1.unwrap();
    assert!(file.changed() > changed && file.has_unsynced_changes());
    assert_written(&bench, 1);
    bench.submit(DiskOp::Sync { file: id });
    bench.collect(1).remove(0).1.unwrap();
    assert!(!file.has_unsynced_changes());
}

#[test]
fn a_durable_write_to_a_data_file_is_synced() {
    let Some((mut bench, id, file)) = data_file() else {
        return;
    };
    file.sync().unwrap();
    let changed = file.changed();
    bench.submit(write(id, 0, &[1; 4096], true));
    bench.collect(1).remove(0).1.unwrap();
    assert!(file.is_synced(changed + 1));
}

#[test]
fn buffered_changes_and_direct_writes_of_one_file_take_turns() {
    let Some((mut bench, id, file)) = data_file() else {
        return;
    };
    let first = bench.submit(long(id, 0));
    bench.submit(write(id, 4 << 20, &[1; 4096], false));
    assert!(!bench.disk.has_kept_back(), "it waits for the direct write");
    bench.submit(long(id, 1));
    bench.disk.admit_long_writes();
    assert_eq!(bench.disk.to_start.len(), 1, "the later one is buffered");
    assert!(bench.disk.bypass.release().is_empty());
    assert_eq!(bench.collect(3)[0].0, first);
    bench.submit(long(id, 2));
    assert!(bench.disk.bypass.is_writing(&file));
    bench.collect(1);
    assert_written(&bench, 3);
}

#[test]
fn writes_beyond_the_limit_or_refused_by_the_file_system_are_buffered() {
    for is_refused in [false, true] {
        let Some((mut bench, id, file)) = data_file() else {
            return;
        };
        for number in 0..100 {
            bench.submit(long(id, number));
        }
        bench.disk.admit_long_writes();
        assert_eq!(bench.disk.to_start.len(), WRITES_MAX);
        if is_refused {
            file.give_direct_up();
        }
        assert!(bench.collect(100).iter().all(|it| it.1.is_ok()));
        assert!(!file.expects_changes() && !bench.disk.bypass.is_writing(&file));
        assert_written(&bench, 100);
    }
}

#[test]
fn a_direct_write_that_the_disk_refuses_fails_and_delays_nothing() {
    let Some((mut bench, id, _)) = data_file() else {
        return;
    };
    let refused = bench.submit(long(id, (1 << 62) / LONG - 1));
    bench.submit(write(id, 0, &[1; 4096], false));
    for (id, result) in bench.collect(2) {
        assert_eq!(result.is_err(), id == refused);
    }
}

#[test]
fn no_direct_write_begins_while_a_caller_waits_to_reserve_space() {
    let Some((mut bench, id, _)) = data_file() else {
        return;
    };
    let first = bench.submit(long(id, 0));
    assert!(!bench.disk.reserve_would_wait(id), "it has not begun");
    bench.disk.admit_long_writes();
    assert!(bench.disk.reserve_would_wait(id));
    let second = bench.submit(long(id, 1));
    assert_eq!(bench.collect(1)[0].0, first);
    assert!(!bench.disk.reserve_would_wait(id));
    assert_eq!(bench.collect(1)[0].0, second);
    assert_written(&bench, 2);
}
