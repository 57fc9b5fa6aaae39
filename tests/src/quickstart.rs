//! `isthmusd quickstart`, as a user runs it.

use crate::binaries;
use crate::nbd::endpoint::Endpoint;
use crate::patience;
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

/// How long what is waited for may take.
const SOON: Duration = Duration::from_secs(30);

/// Ports that this machine's other programs do not usually have.
#[derive(Clone, Copy, Debug)]
pub struct Ports {
    /// The first of ten.
    pub base: u16,
}

impl Ports {
    /// Apart from those of another test process.
    #[must_use]
    pub fn own() -> Ports {
        Ports {
            base: 20_000 + (std::process::id() % 1000) as u16 * 10,
        }
    }

    /// The admin API of the node at site-a.
    #[must_use]
    pub fn api_a(self) -> String {
        format!("http://127.0.0.1:{}", self.base + 5)
    }

    fn arguments(self) -> Vec<String> {
        let flags = [
            "--nbd-port-a",
            "--nbd-port-b",
            "--peer-port-base",
            "--api-port-base",
        ];
        let ports = [self.base, self.base + 1, self.base + 2, self.base + 5];
        flags
            .iter()
            .zip(ports)
            .flat_map(|(flag, port)| [(*flag).to_owned(), port.to_string()])
            .collect()
    }

    /// The first of ten more, for a far cluster.
    #[must_use]
    pub fn far_base(self) -> u16 {
        30_000 + self.base % 2500
    }

    /// The NBD server at site-a.
    #[must_use]
    pub fn nbd_a(self) -> Endpoint {
        Endpoint {
            namespace: None,
            address: ([127, 0, 0, 1], self.base).into(),
        }
    }
}

/// `isthmusd quickstart` with these ports, and its data in that folder.
#[must_use]
pub fn command(folder: &Path, more: &[&str]) -> Command {
    let mut command = Command::new(binaries::isthmusd());
    command
        .arg("quickstart")
        .arg("--data-dir")
        .arg(folder)
        .args(Ports::own().arguments())
        .args(more);
    command.stdin(Stdio::null());
    command
}

/// A running quickstart; stopped when dropped, with its nodes.
#[derive(Debug)]
pub struct Quickstart {
    child: Child,
    lines: Receiver<String>,
}

impl Quickstart {
    /// Starts it.
    ///
    /// # Panics
    /// When it can't be started.
    #[must_use]
    pub fn start(folder: &Path, more: &[&str]) -> Quickstart {
        let mut child = command(folder, more)
            .stdout(Stdio::piped())
            .spawn()
            .expect("isthmusd was built");
        let output = child.stdout.take().expect("it is piped");
        let (send, lines) = mpsc::channel();
        std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                // Nobody may listen any more.
                let _ = send.send(line);
            }
        });
        Quickstart { child, lines }
    }

    /// What it prints, up to the line with that in it.
    ///
    /// # Panics
    /// When there is no such line.
    #[track_caller]
    pub fn until(&self, words: &str) -> String {
        let mut all = String::new();
        loop {
            match self.lines.recv_timeout(SOON) {
                Ok(line) => {
                    all.push_str(&line);
                    all.push('\n');
                    if line.contains(words) {
                        return all;
                    }
                }
                Err(error) => panic!("no line with '{words}' ({error}) in:\n{all}"),
            }
        }
    }

    fn signal(&self, signal: Signal) {
        let id = Pid::from_raw(self.child.id() as i32).expect("a process has an id");
        // It may have ended.
        let _ = kill_process(id, signal);
    }

    /// Ctrl-C; its exit code.
    ///
    /// # Panics
    /// When it does not end.
    #[track_caller]
    pub fn stop(mut self) -> Option<i32> {
        self.signal(Signal::INT);
        let ended = patience::wait_until("quickstart ends", SOON, || {
            self.child.try_wait().expect("a child can be waited for")
        });
        ended.code()
    }
}

impl Drop for Quickstart {
    fn drop(&mut self) {
        self.signal(Signal::TERM);
        if patience::within(SOON, || self.child.try_wait().ok().flatten()).is_none() {
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
    }
}
