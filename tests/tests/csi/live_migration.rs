//! Two QEMU processes migrate a guest from one site to the other, while it writes and verifies its disk (`disk-guest`).

use crate::csi::kernel_nbd::image;
use crate::csi::requests::{Direct, SOON};
use crate::csi::sharing::on_both_sites;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};
use tests::cluster::{Cluster, Options};
use tests::patience::wait_until;

/// How long a QEMU process may live, in seconds.
const LIMIT: &str = "300";

/// A line of the guest's console: which QEMU has printed it, and when.
type Line = (usize, Instant, String);

struct Qemu {
    process: Child,
    monitor: UnixStream,
}

impl Qemu {
    fn start(
        index: usize,
        [kernel, files]: &[PathBuf; 2],
        disk: &Path,
        more: &[&str],
        lines: Sender<Line>,
    ) -> Qemu {
        let monitor = disk.with_file_name("monitor");
        let mut process = Command::new("timeout")
            .args([
                LIMIT,
                "qemu-system-x86_64",
                "-accel",
                "tcg",
                "-m",
                "512",
                "-no-reboot",
            ])
            .args(["-display", "none", "-nic", "none", "-serial", "stdio"])
            .args([
                "-monitor",
                &format!("unix:{},server,nowait", monitor.display()),
            ])
            .args([
                "-drive",
                &format!("file={},format=raw,cache=none,if=virtio", disk.display()),
            ])
            .args(["-append", "console=ttyS0 quiet panic=-1 -- "])
            .args([Path::new("-kernel"), kernel, Path::new("-initrd"), files])
            .args(more)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("qemu-system-x86_64 is installed");
        let console = BufReader::new(process.stdout.take().unwrap()).lines();
        thread::spawn(move || {
            console
                .map_while(Result::ok)
                .try_for_each(|line| lines.send((index, Instant::now(), line)))
        });
        let monitor = wait_until("QEMU's monitor listens", SOON, || {
            UnixStream::connect(&monitor).ok()
        });
        Qemu { process, monitor }
    }
}

impl Drop for Qemu {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = writeln!(self.monitor, "quit");
        let _ = self.process.wait();
    }
}

struct Guest {
    lines: Receiver<Line>,
    last_write: Option<(u64, Instant)>,
}

impl Guest {
    /// Follows the console until `is_done`. Returns the longest time between two writes.
    fn follow(&mut self, mut is_done: impl FnMut(usize, &str) -> bool) -> Duration {
        let mut longest = Duration::ZERO;
        loop {
            let (qemu, at, line) = self
                .lines
                .recv_timeout(2 * SOON)
                .expect("the guest goes on");
            match line
                .trim()
                .strip_prefix("w ")
                .and_then(|it| it.parse().ok())
            {
                Some(number) => {
                    let before = self.last_write.replace((number, at));
                    longest = longest.max(
                        before.map_or(Duration::ZERO, |it| at.saturating_duration_since(it.1)),
                    );
                }
                None => println!("guest: {line}"),
            }
            if is_done(qemu, line.trim()) {
                return longest;
            }
        }
    }
}

#[test]
fn a_guest_is_migrated_to_the_other_site_while_it_writes() {
    let image = image(env!("CARGO_BIN_EXE_disk-guest"), &[]);
    let cluster = Cluster::start(&Options::with_volume(1 << 20).as_in_production());
    let [(a, at_a), (b, at_b)] = on_both_sites(&cluster);
    let (sender, lines) = mpsc::channel();
    let mut guest = Guest {
        lines,
        last_write: None,
    };
    let channel = format!("unix:{}/migration", cluster.folder().display());
    let mut source = Qemu::start(0, &image, &at_a.target, &[], sender.clone());
    let mut target = Qemu::start(1, &image, &at_b.target, &["-incoming", &channel], sender);
    guest.follow(|_, line| line == "w 100");
    let before = guest.follow(|_, line| line == "w 600");

    writeln!(source.monitor, "migrate -d {channel}").unwrap();
    let mut left = 100;
    let migration = guest.follow(|qemu, _| {
        left -= qemu;
        left == 0
    });
    drop(source);
    at_a.down(&a);
    let is_followed = || cluster.volume("disk")?.primary.filter(|it| it == "b1");
    let (mut left, begun) = (100, Instant::now());
    let following = thread::scope(|scope| {
        let followed =
            scope.spawn(|| wait_until("the primary follows the writer", SOON, is_followed));
        guest.follow(|_, _| {
            left -= usize::from(followed.is_finished());
            left == 0
        })
    });
    let took = begun.elapsed();
    writeln!(target.process.stdin.as_mut().unwrap(), "stop").unwrap();
    guest.follow(|_, line| line.ends_with("all is well"));
    drop(target);

    let (last, disk) = (guest.last_write.unwrap().0, Direct::open(&at_b.target));
    for number in last - 255..=last {
        assert_eq!(
            disk.block(number % 256),
            *[number.to_le_bytes(); 512].as_flattened()
        );
    }
    println!(
        "{last} writes; longest pause: {before:?} before, {migration:?} during the migration, {following:?} while the primary followed (after {took:?})"
    );
    drop(disk);
    at_b.down(&b);
}
