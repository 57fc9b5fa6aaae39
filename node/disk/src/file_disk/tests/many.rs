//! More files than may be open.

use super::*;
use crate::file_table::IDLE;
use std::fs;
use std::sync::mpsc;

fn bench_with(files: usize) -> (Bench, Vec<FileId>) {
    let mut bench = Bench::new();
    bench.disk.keep_many_in("v");
    bench.disk.files.files_max = || 2;
    let create = |number| bench.disk.create(&format!("v/{number}"), 0, false).unwrap();
    let files = (0..files).map(create).collect();
    (bench, files)
}

fn descriptors(bench: &Bench) -> usize {
    let all = fs::read_dir("/proc/self/fd").unwrap();
    let paths = all.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    paths
        .filter(|path| path.starts_with(&bench.disk.root))
        .count()
}

fn idle(bench: &mut Bench) {
    bench.disk.close_idle(IDLE);
    bench.disk.close_idle(IDLE * 2);
}

#[test]
fn busy_files_take_turns_within_the_bound() {
    let (mut bench, files) = bench_with(20);
    for round in 0..4 {
        for file in &files {
            bench.submit(write(
                *file,
                round * 4096,
                &[file.0 as u8; 4096],
                round == 2,
            ));
        }
        assert!(
            bench
                .collect(files.len())
                .iter()
                .all(|(_, done)| done.is_ok())
        );
        assert!(descriptors(&bench) <= 4);
    }
    for file in files {
        assert!(bench.read(file, 0, 16384) == [file.0 as u8; 16384]);
    }
}

#[test]
fn a_written_file_stays_open_until_it_is_synced() {
    let (mut bench, files) = bench_with(1);
    bench.run(write(files[0], 0, &[1; 512], false)).unwrap();
    idle(&mut bench);
    assert!(descriptors(&bench) > 0);
    assert!(
        bench.disk.files.get(files[0]).unwrap().is_none(),
        "it leaves"
    );
    assert_eq!(bench.read(files[0], 0, 512), [1; 512]);
}

#[test]
fn a_failed_sync_outlasts_the_descriptor() {
    let (mut bench, files) = bench_with(1);
    let file = files[0];
    bench.run(write(file, 0, &[1; 512], false)).unwrap();
    bench
        .disk
        .files
        .get(file)
        .unwrap()
        .unwrap()
        .note_failed_sync();
    idle(&mut bench);
    assert_eq!(descriptors(&bench), 0);
    bench.disk.write_now(file, 0, &[1; 4096]).unwrap_err();
    bench.run(DiskOp::Sync { file }).unwrap_err();
}

#[test]
fn a_file_that_was_replaced_or_removed_while_closed_is_not_used() {
    let (mut bench, files) = bench_with(2);
    let folder = bench.folder.path().join("v");
    fs::rename(folder.join("0"), folder.join("1")).unwrap();
    for file in files {
        let error = bench.run(write(file, 0, &[1; 512], false)).unwrap_err();
        assert!(error.to_string().contains("removed or replaced"), "{error}");
        bench.disk.resize(file, 4096, true).unwrap_err();
    }
}

#[test]
fn what_waits_for_a_removed_file_fails() {
    let (mut bench, files) = bench_with(1);
    bench.submit(DiskOp::Sync { file: files[0] });
    bench.disk.remove("v").unwrap();
    assert!(bench.collect(1)[0].1.is_err());
}

#[test]
fn other_files_are_written_while_a_chore_waits() {
    let (mut bench, files) = bench_with(1);
    let (go, held) = mpsc::channel();
    let caller = std::thread::current().id();
    bench.disk.aside("v/new", move |disk| {
        assert_ne!(std::thread::current().id(), caller);
        held.recv().unwrap();
        disk.create("v/new/data", 512, false).unwrap()
    });
    bench.run(write(files[0], 0, &[1; 512], true)).unwrap();
    assert!(bench.disk.done_aside().is_none());
    go.send(()).unwrap();
    drop(std::mem::take(&mut bench.disk.chores));
    let made = *bench.disk.done_aside().unwrap().downcast().unwrap();
    assert_eq!(bench.read(made, 0, 512), [0; 512]);
    assert_eq!(bench.read(files[0], 0, 512), [1; 512]);
}
