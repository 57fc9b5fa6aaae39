//! One disk or node fails under an attached device and a pod's, with two data nodes a site and default timeouts (I19).
//!
//! The tests `long_*` print the table in `docs/operate/failures.md`. They report the pauses, and assert no time.

use crate::csi::used::Used;
use crate::processes::attaching::machine::Machine;
use crate::processes::dead_disks::{failing, hanging};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use tests::Node::{self, A1, B1};
use tests::cluster::config::Timing;
use tests::cluster::{Cluster, Options, Signal};
use tests::csi::{self, Driver};
use tests::patience::wait_until;
use tests::tool;

const PATIENCE: Duration = Duration::from_secs(120);
/// Each write takes new space, so that a full disk matters.
const STRIDE: u64 = 64 << 10;
const BYTES: u64 = 1 << 30;

#[derive(Clone, Copy, Debug)]
enum Failure {
    PowerLoss,
    Kill,
    Errors,
    Hang,
    Full,
}

#[test]
fn devices_go_on_and_are_rebuilt_when_the_node_on_their_own_machine_dies() {
    run(Failure::Kill, A1, "a1");
}

#[test]
fn devices_go_on_when_their_primary_falls_silent_and_are_rebuilt_on_their_own_node() {
    run(Failure::PowerLoss, A1, "store-1");
}

#[test]
fn long_each_failure_of_the_primary() {
    rows(A1);
}

#[test]
fn long_each_failure_of_the_secondary() {
    rows(B1);
}

fn rows(victim: Node) {
    for failure in [
        Failure::PowerLoss,
        Failure::Kill,
        Failure::Errors,
        Failure::Hang,
        Failure::Full,
    ] {
        let [attached, pod] = run(failure, victim, "store-1").map(|it| it.as_secs_f64());
        println!(
            "| {failure:?} | {} | {attached:.1} s | {pod:.1} s |",
            victim.name()
        );
    }
}

/// Both volumes are on a1 and b1, and are used on the machine of `client`. Returns the longest pause of each.
fn run(failure: Failure, victim: Node, client: &'static str) -> [Duration; 2] {
    let options = Options {
        timing: Timing::USUAL,
        volumes: Vec::new(),
        ..Options::with_volume(0)
    };
    let mut cluster = Cluster::start(&options.with_stores(&[A1, B1]).on_lossy_disks(2 * BYTES));
    let volumes = [format!("failure-{}", std::process::id()), "pod".to_owned()];
    cluster.done(&["set", "cluster", "--rebuild-after", "10s"]);
    for node in ["a1", "b1"] {
        cluster.done(&["label", "node", node, "used=yes"]);
    }
    for volume in &volumes {
        cluster.done(&[
            "create",
            "volume",
            volume,
            "--size",
            &BYTES.to_string(),
            "--disk-selector",
            "used=yes",
        ]);
    }
    for node in ["store-1", "store-2"] {
        cluster.done(&["label", "node", node, "used=yes"]);
    }
    let driver = match client {
        "a1" => Driver::start(&cluster, A1),
        _ => Driver::start_at_worker(&cluster, 0),
    };
    let (machine, pod) = (
        Machine::new(&cluster, client, &volumes[0]),
        Used::at(&cluster, client, "pod", csi::block()),
    );
    pod.up(&driver);
    let devices = [machine.done("attach").into(), pod.target.clone()];
    let writers = devices.each_ref().map(|it| Writer::start(it));
    for (volume, writer) in volumes.iter().zip(&writers) {
        writer.goes_on();
        let volume = cluster.volume(volume).unwrap();
        assert_eq!(
            (volume.primary.as_deref(), volume.in_sync.join(" ").as_str()),
            (Some("a1"), "a1 b1")
        );
    }

    match failure {
        // On loopback, only a stopped process is as silent as a machine without power: it closes no connection.
        Failure::PowerLoss => cluster.signal(victim, Signal::STOP),
        Failure::Kill => cluster.kill(victim),
        Failure::Errors => cluster.disk(victim).set_faults(failing("")),
        Failure::Hang => cluster.disk(victim).set_faults(hanging("")),
        Failure::Full => cluster.disk(victim).set_free(0),
    }
    let rebuilt = if victim == A1 {
        ["b1", "store-1"]
    } else {
        ["a1", "store-2"]
    };
    for volume in &volumes {
        wait_until("the volume is at both sites again", PATIENCE, || {
            let volume: isthmus_api::Volume =
                cluster.get_at(Node::W1, &["describe", "volume", volume])?;
            (volume.in_sync == rebuilt && volume.replicas.len() == 2).then_some(())
        });
    }
    writers.map(Writer::finish)
}

/// Writes and syncs numbered blocks, 20 a second.
struct Writer {
    device: String,
    shared: Arc<(AtomicU64, AtomicBool)>,
    thread: JoinHandle<Duration>,
}

impl Writer {
    fn start(device: &Path) -> Writer {
        let file = File::options().write(true).open(device).unwrap();
        let shared = Arc::<(AtomicU64, AtomicBool)>::default();
        let theirs = Arc::clone(&shared);
        let thread = thread::spawn(move || {
            let ((written, stops), mut longest) = (&*theirs, Duration::ZERO);
            for number in (1..BYTES / STRIDE).take_while(|_| !stops.load(Relaxed)) {
                let began = Instant::now();
                file.write_all_at(&block(number), number * STRIDE).unwrap();
                file.sync_data().unwrap();
                longest = longest.max(began.elapsed());
                written.store(number, Relaxed);
                tests::patience::pass(Duration::from_millis(50));
            }
            longest
        });
        Writer {
            device: device.to_str().unwrap().to_owned(),
            shared,
            thread,
        }
    }

    fn goes_on(&self) {
        let before = self.shared.0.load(Relaxed);
        wait_until("writes go on", PATIENCE, || {
            assert!(!self.thread.is_finished(), "a write has failed");
            (self.shared.0.load(Relaxed) > before + 10).then_some(())
        });
    }

    /// Reads every block back, past the page cache. Returns the longest write.
    fn finish(self) -> Duration {
        self.goes_on();
        self.shared.1.store(true, Relaxed);
        let longest = self.thread.join().unwrap();
        tool::run("blockdev", &["--flushbufs", &self.device]);
        let (file, mut read) = (File::open(&self.device).unwrap(), vec![0; 4096]);
        for number in 1..=self.shared.0.load(Relaxed) {
            file.read_exact_at(&mut read, number * STRIDE).unwrap();
            assert!(read == block(number), "write {number} is lost");
        }
        longest
    }
}

fn block(number: u64) -> Vec<u8> {
    number.to_le_bytes().repeat(512)
}
