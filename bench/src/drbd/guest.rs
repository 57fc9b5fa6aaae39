//! One QEMU with one processor: its console, and its counters.

use super::counts::{Counter, Counts, Site};
use super::profile::Blocks;
use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Duration;
use tests::patience;

/// How many times slower than this machine's the guests' clocks run. At full speed, handshakes time out on an emulated processor, and timers take
/// much of it.
pub const SLOWDOWN: u32 = 4;
const FAKETIME: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1";
/// How long a guest may be silent.
const SILENCE_MAX: Duration = Duration::from_secs(120);
/// Without ERMS, memory is copied by words and not by bytes, which QEMU does much faster. The other three only slow it down.
const PROCESSOR: &str = "max,-erms,-la57,-pku,-pks";
const KERNEL_OPTIONS: &str =
    "console=ttyS0 quiet panic=-1 nokaslr no_timer_check tsc=reliable ipv6.disable=1";
/// Names and MiB of `/dev/vda` and up. The last carries what is too long for the console.
const DISKS: [(&str, u64); 3] = [("isthmus", 2048), ("drbd", 40), ("symbols", 16)];

/// One end of a cable between two guests: a Unix socket of this name.
#[derive(Clone, Copy, Debug)]
pub enum Link {
    /// The end that is started first.
    Listens(&'static str),
    /// The other.
    Connects(&'static str),
}

/// A running guest. It ends when this is dropped.
pub struct Guest {
    name: &'static str,
    /// Its files are this with an extension.
    stem: PathBuf,
    qemu: Child,
    console: ChildStdin,
    lines: Receiver<String>,
    /// What it is doing, for error messages.
    command: String,
}

impl Guest {
    /// Starts the node `name` from `image`, with its files in `folder`. [`Guest::finish`] waits until it is up.
    ///
    /// # Errors
    /// QEMU does not start.
    pub fn start(
        image: &Path,
        folder: &Path,
        name: &'static str,
        links: [Link; 2],
    ) -> anyhow::Result<Guest> {
        ensure!(Path::new(FAKETIME).exists(), "install faketime");
        let stem = folder.join(name);
        for (disk, mib) in DISKS {
            File::create(stem.with_extension(disk))?.set_len(mib << 20)?;
        }
        let mut qemu = command(image, name, links)
            .current_dir(folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .context("setpriv can't be run")?;
        let console = qemu.stdin.take().context("QEMU has no input")?;
        let output = qemu.stdout.take().context("QEMU has no output")?;
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || {
            let mut lines = BufReader::new(output).lines().map_while(Result::ok);
            lines.try_for_each(|line| sender.send(line))
        });
        let guest = Guest {
            name,
            stem,
            qemu,
            console,
            lines,
            command: "the boot".to_owned(),
        };
        // The next guest dials its links only once.
        let is_up = patience::within(Duration::from_secs(30), || {
            let is_there = |(Link::Listens(id) | Link::Connects(id))| folder.join(id).exists();
            let answers = guest.ask("query-status").is_ok();
            (answers && links.into_iter().all(is_there)).then_some(())
        });
        is_up.context("qemu-system-x86_64 does not start; its plugin needs version 7.2")?;
        Ok(guest)
    }

    /// Runs a shell command; the lines that it printed.
    ///
    /// # Errors
    /// As [`Guest::finish`].
    pub fn run(&mut self, command: &str) -> anyhow::Result<Vec<String>> {
        self.begin(command)?;
        self.finish()
    }

    /// Begins a shell command.
    ///
    /// # Errors
    /// The guest has ended.
    pub fn begin(&mut self, command: &str) -> anyhow::Result<()> {
        command.clone_into(&mut self.command);
        writeln!(self.console, "{command}").with_context(|| format!("{} has ended", self.name))
    }

    /// Waits for the end of what was begun; the lines that it printed.
    ///
    /// # Errors
    /// It fails, or the guest ends or falls silent.
    pub fn finish(&mut self) -> anyhow::Result<Vec<String>> {
        let mut said = Vec::new();
        let end = loop {
            match self.lines.recv_timeout(SILENCE_MAX) {
                Ok(line) if line.ends_with("status 0") => return Ok(said),
                Ok(line) if line.starts_with("status ") => break line,
                Ok(line) => said.push(line),
                Err(error) => break error.to_string(),
            }
        };
        let said = said.join("\n");
        bail!("{}: {} failed ({end}):\n{said}", self.name, self.command)
    }

    /// Its `/proc/kallsyms`.
    ///
    /// # Errors
    /// The guest fails.
    pub fn kernel_symbols(&mut self) -> anyhow::Result<String> {
        self.run("cat /proc/kallsyms >/dev/vdc && sync")?;
        let text = fs::read_to_string(self.stem.with_extension("symbols"))?;
        Ok(text.trim_end_matches('\0').to_owned())
    }

    /// The instructions executed so far.
    ///
    /// # Errors
    /// The plugin's file can't be read.
    pub fn blocks(&self) -> anyhow::Result<Blocks> {
        Blocks::read(&self.stem.with_extension("blocks"))
    }

    /// What its disks were asked for so far.
    ///
    /// # Errors
    /// QEMU does not say.
    pub fn disk_counts(&self, site: Site) -> anyhow::Result<Counts> {
        let disks = self.ask("query-blockstats")?;
        let mut counts = Counts::default();
        for disk in disks.as_array().context("QEMU lists no disks")? {
            for (key, counter) in [
                ("flush_operations", Counter::Flushes(site)),
                ("wr_operations", Counter::DiskWrites(site)),
                ("wr_bytes", Counter::DiskBytes(site)),
            ] {
                counts.add(counter, disk["stats"][key].as_f64().context(key)?);
            }
        }
        Ok(counts)
    }

    /// What has crossed its first link so far, in both directions.
    ///
    /// # Errors
    /// The guest fails.
    pub fn link_counts(&mut self) -> anyhow::Result<Counts> {
        let mut counts = Counts::default();
        for (unit, counter) in [("packets", Counter::Packets), ("bytes", Counter::LinkBytes)] {
            for line in self.run(&format!("cat /sys/class/net/eth0/statistics/?x_{unit}"))? {
                counts.add(counter.clone(), line.parse().context(line)?);
            }
        }
        Ok(counts)
    }

    /// The result of a command to QEMU's monitor.
    fn ask(&self, command: &str) -> anyhow::Result<Value> {
        let monitor = UnixStream::connect(self.stem.with_extension("monitor"))?;
        monitor.set_read_timeout(Some(SILENCE_MAX))?;
        let mut lines = BufReader::new(&monitor).lines();
        let mut result = Value::Null;
        for command in ["qmp_capabilities", command] {
            writeln!(&monitor, "{}", json!({ "execute": command }))?;
            result = Value::Null;
            // The greeting and events come in between.
            while result.is_null() {
                let line = lines.next().context("QEMU has ended")??;
                let mut answer: Value = serde_json::from_str(&line)?;
                ensure!(answer["error"].is_null(), "QEMU refuses {command}: {line}");
                result = answer["return"].take();
            }
        }
        Ok(result)
    }
}

impl Drop for Guest {
    fn drop(&mut self) {
        // Never by force: libfaketime removes its shared memory only at a regular end.
        if self.ask("quit").is_err() {
            let _ = kill_process(Pid::from_child(&self.qemu), Signal::TERM);
        }
        let _ = self.qemu.wait();
    }
}

fn command(image: &Path, name: &str, links: [Link; 2]) -> Command {
    let mut command = Command::new("setpriv");
    command
        .args(["--pdeathsig", "TERM", "env"])
        .arg(format!("LD_PRELOAD={FAKETIME}"))
        .arg(format!("FAKETIME=+0 x{}", 1.0 / f64::from(SLOWDOWN)))
        .args(["qemu-system-x86_64", "-accel", "tcg", "-cpu", PROCESSOR])
        .args(["-m", "1024", "-nodefaults", "-no-reboot"])
        .args(["-display", "none", "-serial", "stdio"])
        .args(["-qmp", &format!("unix:{name}.monitor,server=on,wait=off")])
        .args(["-append", &format!("{KERNEL_OPTIONS} node={name}")])
        .arg("-kernel")
        .arg(image.join("vmlinuz"))
        .arg("-initrd")
        .arg(image.join("initrd"))
        .arg("-plugin")
        .arg(image.join(format!("count.so,into={name}.blocks")));
    for (disk, _) in DISKS {
        // The guest sees a write cache, and its flushes are counted. They need not reach this machine's disk.
        let drive = format!("id={disk},file={name}.{disk},format=raw,if=none,cache=unsafe");
        command.args(["-drive", &drive]);
        command.args(["-device", &format!("virtio-blk-pci,drive={disk}")]);
    }
    for link in links {
        let (id, server, last) = match link {
            Link::Listens(id) => (id, "on", 1),
            Link::Connects(id) => (id, "off", 2),
        };
        let cable = format!("stream,id={id},server={server},addr.type=unix,addr.path={id}");
        let card = format!("virtio-net-pci,netdev={id},romfile=,mac=52:54:00:00:00:0{last}");
        command.args(["-netdev", &cable, "-device", &card]);
    }
    command
}
