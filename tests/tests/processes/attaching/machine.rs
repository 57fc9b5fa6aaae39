//! A node's machine, as far as attaching goes, and a load on its file system.

use crate::processes::rounds::SOON;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use tests::binaries::isthmusd;
use tests::cluster::Cluster;
use tests::patience::wait_until;
use tests::tool;

/// It leaves no mount and no device behind.
pub struct Machine {
    node: &'static str,
    config: PathBuf,
    volume: String,
    pub mount_point: PathBuf,
}

impl Machine {
    pub fn new(cluster: &Cluster, node: &'static str, volume: &str) -> Machine {
        Machine {
            node,
            config: cluster.folder().join(format!("{node}.toml")),
            volume: volume.to_owned(),
            mount_point: cluster.folder().join(format!("{node}.mount")),
        }
    }

    pub fn attempt(&self, command: &str) -> Output {
        let mut words: Vec<&str> = command.split(' ').collect();
        words.extend([&self.volume, "--config", self.config.to_str().unwrap()]);
        tool::attempt(isthmusd().to_str().unwrap(), &words)
    }

    #[track_caller]
    pub fn done(&self, command: &str) -> String {
        let output = self.attempt(command);
        assert!(output.status.success(), "{command}: {output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    #[track_caller]
    pub fn refused(&self, command: &str) -> String {
        let output = self.attempt(command);
        assert_eq!(output.status.code(), Some(1), "{command}: {output:?}");
        let said = String::from_utf8(output.stderr).unwrap();
        println!("{}# {command}\n{said}", self.node);
        said
    }

    /// Its line of `isthmusd attachments`.
    pub fn listed(&self) -> serde_json::Value {
        let list = tool::run(isthmusd().to_str().unwrap(), &["attachments", "-o", "json"]);
        let list: serde_json::Value = serde_json::from_str(&list).unwrap();
        let mut items = list["items"].as_array().unwrap().iter();
        items
            .find(|it| it["volume"] == *self.volume && it["node"] == self.node)
            .unwrap()
            .clone()
    }

    pub fn mount(&self, device: &str) {
        tool::run(
            "mount",
            &["--mkdir", device, self.mount_point.to_str().unwrap()],
        );
    }

    pub fn unmount(&self) {
        tool::run("umount", &[self.mount_point.to_str().unwrap()]);
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if thread::panicking() {
            self.attempt("detach --force --timeout 0");
        }
        tool::attempt("umount", &["--lazy", self.mount_point.to_str().unwrap()]);
        self.attempt("detach");
    }
}

/// Writes numbers into a file, and syncs each.
pub struct Writer {
    synced: Arc<AtomicU64>,
    stops: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Writer {
    pub fn start(folder: &Path) -> Writer {
        let file = File::create(folder.join("blocks")).unwrap();
        let (synced, stops) = (
            Arc::new(AtomicU64::new(0)),
            Arc::new(AtomicBool::new(false)),
        );
        let (count, stop) = (Arc::clone(&synced), Arc::clone(&stops));
        let thread = thread::spawn(move || {
            for number in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                file.write_all_at(&u64::to_le_bytes(number + 1), place(number))
                    .unwrap();
                file.sync_all().unwrap();
                count.store(number + 1, Ordering::Relaxed);
            }
        });
        Writer {
            synced,
            stops,
            thread,
        }
    }

    #[track_caller]
    pub fn goes_on(&self) {
        let before = self.synced.load(Ordering::Relaxed);
        wait_until("writes go on", SOON, || {
            assert!(!self.thread.is_finished(), "a write has failed");
            (self.synced.load(Ordering::Relaxed) > before + 10).then_some(())
        });
    }

    /// How many it wrote.
    pub fn stop(self) -> u64 {
        self.stops.store(true, Ordering::Relaxed);
        self.thread.join().unwrap();
        self.synced.load(Ordering::Relaxed)
    }

    pub fn check(folder: &Path, written: u64) {
        let bytes = fs::read(folder.join("blocks")).unwrap();
        for number in 0..written {
            assert_eq!(
                bytes[place(number) as usize..][..8],
                (number + 1).to_le_bytes(),
                "write {number}"
            );
        }
    }
}

/// Two share a block, so that a late first write would undo the second. Past 16 MiB, they begin again in the gaps.
fn place(number: u64) -> u64 {
    number % 8192 * 2048 + number / 8192 * 8
}
