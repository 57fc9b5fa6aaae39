//! A write through a ring can outlive its process. The next process must not use the file before that write has landed.

use isthmus_disk::FileDisk;
use isthmus_journal::{Disk, DiskOp, OpId};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use std::{fs, thread};
use tests::patience::wait_until;
use tests::tool::{attempt, run};

const PATIENCE: Duration = Duration::from_secs(60);

/// A file system on a loop device, whose image lies beside the mount point.
struct Mounted(String);

impl Mounted {
    fn new(folder: &Path, kind: &str, size: &str) -> Mounted {
        let path = |name| folder.join(name).to_str().unwrap().to_owned();
        let (image, point) = (path("image"), path("mounted"));
        fs::create_dir(&point).unwrap();
        run("truncate", &["--size", size, &image]);
        run(&format!("mkfs.{kind}"), &["-q", &image]);
        run("mount", &["-o", "loop", &image, &point]);
        Mounted(point)
    }

    fn writes_in_flight(&self) -> u32 {
        let device = run("findmnt", &["-rno", "MAJ:MIN", &self.0]);
        let counts = fs::read_to_string(format!("/sys/dev/block/{}/inflight", device.trim()));
        let counts = counts.unwrap();
        counts.split_whitespace().nth(1).unwrap().parse().unwrap()
    }

    fn freeze(&self) -> Frozen<'_> {
        run("fsfreeze", &["--freeze", &self.0]);
        Frozen(self)
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        attempt("umount", &["--lazy", &self.0]);
    }
}

struct Frozen<'a>(&'a Mounted);

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        attempt("fsfreeze", &["--unfreeze", &self.0.0]);
    }
}

fn disk_with_ring(root: &Path) -> Option<FileDisk> {
    let mut disk = FileDisk::open(root, Arc::new(|| {})).unwrap();
    disk.do_without_threads().ok().map(|_| disk)
}

#[test]
fn opening_a_file_waits_for_the_write_that_an_earlier_process_has_left_at_the_device() {
    assert_opening_waits("segment", true);
}

#[test]
fn opening_a_data_file_waits_for_its_first_write() {
    assert_opening_waits("data", false);
}

/// Unless `is_segment`, the file has reserved space and no data yet, and the write is not durable.
fn assert_opening_waits(name: &'static str, is_segment: bool) {
    let folder = tempfile::tempdir().unwrap();
    let outer = Mounted::new(folder.path(), "ext4", "256M");
    let inner = Mounted::new(Path::new(&outer.0), "ext4", "64M");
    let root = PathBuf::from(&inner.0).join("node");
    // Without a ring, a process ends only after its writes.
    let (Some(mut earlier), Some(mut next)) = (disk_with_ring(&root), disk_with_ring(&root)) else {
        return;
    };
    let file = earlier.create(name, 1 << 20, is_segment).unwrap();
    earlier.reserve(file, 0, 1 << 20).unwrap();
    run("sync", &["--file-system", &inner.0]);

    // The inner device now holds every write.
    let frozen = outer.freeze();
    let (parts, durable) = ([vec![7; 64 << 10].into()].into(), is_segment);
    let write = DiskOp::Write {
        file,
        offset: 8192,
        parts,
        durable,
    };
    earlier.submit(OpId(1), write).unwrap();
    earlier.admit_long_writes();
    earlier.start(true);
    wait_until("the write reaches the device", PATIENCE, || {
        (inner.writes_in_flight() > 0).then_some(())
    });

    let (opened, result) = mpsc::channel();
    let opening = thread::spawn(move || opened.send(next.open(name)).unwrap());
    let early = result.recv_timeout(Duration::from_secs(1));
    drop(frozen);
    assert!(
        early.is_err(),
        "the file was opened before the write landed"
    );
    result.recv_timeout(PATIENCE).unwrap().unwrap();
    opening.join().unwrap();
    assert_eq!(fs::read(root.join(name)).unwrap()[8192], 7);
}
