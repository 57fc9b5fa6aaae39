//! Measures far copies over an emulated link of 50 ms and 200 Mbit/s, beside `rsync --inplace` and plain TCP over the same link.
//!
//! `bench-far [MIB]`, by default 512. The data can't be compressed. Needs root and rsync. Prints Markdown.

use anyhow::{Context, ensure};
use isthmus_api::size;
use std::fs::{self, File};
use std::io::{self, Read};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use tests::bridge::Bridge;
use tests::cluster::Options;
use tests::fio::{self, JOBS, Place};
use tests::link::Condition;
use tests::pair::{Pair, WITHIN};
use tests::patience::{pass, wait_until};
use tests::random::Random;
use tests::{Node, verify};

const MIB: u64 = 1 << 20;
const LINK: Condition = Condition {
    delay: Duration::from_millis(25),
    ..Condition::narrow(25_000_000)
};
const BUSY_BYTES: u64 = 64 * MIB;
const LOAD_TIME: Duration = Duration::from_secs(20);
const VOLUMES: u64 = 100;
const RPO_TIME: Duration = Duration::from_secs(40);

struct Bench<'a> {
    pair: Pair,
    bridge: Bridge,
    rsync: Rsync,
    folder: &'a Path,
}

fn main() -> anyhow::Result<()> {
    let mib = std::env::args().nth(1).map_or(Ok(512), |it| it.parse());
    let bytes: u64 = MIB * mib.context("usage: bench-far [MIB]")?;
    let (folder, mut bridge) = (tempfile::tempdir()?, Bridge::start(LINK)?);
    let options = Options::with_volume(bytes).and_volume("busy", BUSY_BYTES, &[]);
    let mut bench = Bench {
        pair: Pair::start_across(&options, &mut bridge),
        rsync: Rsync::start(folder.path(), &mut bridge)?,
        bridge,
        folder: folder.path(),
    };
    bench.run("create protection demo --peer far --cron @yearly --volume demo");
    bench.run("sync protection demo --wait");
    println!(
        "| Change | Isthmus, s | rsync, s | Isthmus's stream | Isthmus's packets | rsync's packets |"
    );
    println!("| --- | ---: | ---: | ---: | ---: | ---: |");
    let ours = bench.copy(&format!("All {}", size::format(bytes)), (MIB, 1), bytes)?;
    bench.copy("1 % in runs of 1 MiB", (MIB, 100), bytes)?;
    bench.copy("1 % scattered in 4 KiB blocks", (4096, 100), bytes)?;
    println!(
        "\nStreams and packets are in bytes for each changed byte. Packets count both ways, with their headers."
    );
    let plain = bench.plain_tcp(bytes)?;
    println!(
        "\nPlain TCP takes {plain:.1} s for {}, so the full copy has {:.0} % of its rate.\n",
        size::format(bytes),
        100.0 * plain / ours
    );
    bench.client_writes()?;
    bench.many_volumes()
}

impl Bench<'_> {
    fn run(&self, line: &str) {
        self.pair.near.done(&Vec::from_iter(line.split(' ')));
    }

    /// Overwrites one run of this length in each group of so many, in the volume and in an image, and copies both. Returns our seconds.
    fn copy(&self, what: &str, (length, group): (u64, u64), bytes: u64) -> anyhow::Result<f64> {
        let image = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(self.folder.join("demo.img"))?;
        let mut session = verify::open(&self.pair.near.nbd(Node::A1), "demo", WITHIN);
        let (mut source, mut data) = (File::open("/dev/urandom")?, vec![0; length as usize]);
        let (mut random, runs) = (Random::new(length), bytes / length / group);
        for run in 0..runs {
            let offset = (run * group + random.below(group)) * length;
            source.read_exact(&mut data)?;
            image.write_all_at(&data, offset)?;
            session
                .write(offset, &data)
                .map_err(|it| anyhow::anyhow!("{it:?}"))?;
        }
        session.close();
        image.sync_all()?;

        let (ours, our_packets) = self.measure(|| {
            self.run("sync protection demo --wait");
            Ok(())
        })?;
        let sent = self
            .pair
            .far
            .protection("demo")
            .and_then(|it| it.last_transfer);
        let stream = sent.context("no transfer")?.bytes;
        let (theirs, their_packets) =
            self.measure(|| self.rsync.send(&self.folder.join("demo.img")))?;
        let [stream, our_packets, their_packets] =
            [stream, our_packets, their_packets].map(|it| it as f64 / (runs * length) as f64);
        println!(
            "| {what} | {ours:.1} | {theirs:.1} | {stream:.3} | {our_packets:.3} | {their_packets:.3} |"
        );
        Ok(ours)
    }

    /// The seconds that it takes, and the bytes that cross the link meanwhile.
    fn measure(&self, act: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<(f64, u64)> {
        let (begun, before) = (Instant::now(), self.bridge.carried());
        act()?;
        Ok((
            begun.elapsed().as_secs_f64(),
            self.bridge.carried() - before,
        ))
    }

    fn plain_tcp(&mut self, bytes: u64) -> anyhow::Result<f64> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let entrance = self.bridge.entrance(0, listener.local_addr()?)?;
        thread::spawn(move || io::copy(&mut io::repeat(1).take(bytes), &mut listener.accept()?.0));
        let (seconds, _) = self.measure(|| {
            let received = io::copy(&mut TcpStream::connect(entrance)?, &mut io::sink())?;
            ensure!(received == bytes, "plain TCP brought {received} bytes");
            Ok(())
        })?;
        Ok(seconds)
    }

    /// One client without, with and again without a protection. The far cluster shares this machine's processors and disk.
    fn client_writes(&self) -> anyhow::Result<()> {
        let uri = self.pair.near.nbd(Node::A1).uri("busy");
        let place = Place {
            uri: &uri,
            namespace: None,
            bytes: BUSY_BYTES,
        };
        let median_us = || fio::run(&place, &JOBS[0], Some(LOAD_TIME)).map(|it| it.median_us);
        fio::fill(&place)?;
        let before = median_us()?;
        self.run("create protection busy --peer far --every 5s --volume busy");
        self.run("sync protection busy --wait");
        let protected = median_us()?;
        self.run("sync protection busy --wait");
        self.run("delete protection busy");
        let after = median_us()?;
        println!(
            "{}: median {before:.0} µs unprotected, {protected:.0} µs while protected every 5 s, and {after:.0} µs afterwards.\n",
            JOBS[0].name
        );
        Ok(())
    }

    /// The age of the far point while each of many volumes gets a write about every second.
    fn many_volumes(&self) -> anyhow::Result<()> {
        let mut sessions = Vec::new();
        for number in 0..VOLUMES {
            self.run(&format!("create volume many-{number} --size 16MiB"));
            self.run(&format!("label volume many-{number} app=many"));
            sessions.push(verify::open(
                &self.pair.near.nbd(Node::A1),
                &format!("many-{number}"),
                WITHIN,
            ));
        }
        self.run("create protection many --peer far --every 2s --selector app=many");
        self.pair
            .far
            .until_protection("many", |it| it.points.len() >= 2);
        let (mut random, mut ages, begun) = (Random::new(1), Vec::new(), Instant::now());
        let (mut source, mut data) = (File::open("/dev/urandom")?, [0; 4096]);
        while begun.elapsed() < RPO_TIME {
            for tenth in sessions.chunks_mut(VOLUMES as usize / 10) {
                for session in tenth {
                    source.read_exact(&mut data)?;
                    session
                        .write(random.below(4096) * 4096, &data)
                        .map_err(|it| anyhow::anyhow!("{it:?}"))?;
                }
                ages.extend(self.pair.far.protection("many").and_then(|it| it.rpo_ms));
                pass(Duration::from_millis(100));
            }
        }
        ages.sort_unstable();
        let highest = *ages.last().context("the RPO is unknown")?;
        println!(
            "RPO of {VOLUMES} volumes protected every 2 s: median {:.1} s, highest {:.1} s.",
            ages[ages.len() / 2] as f64 / 1000.0,
            highest as f64 / 1000.0
        );
        Ok(())
    }
}

/// An rsync daemon at the far side of the link, ended when dropped.
struct Rsync {
    daemon: Child,
    entrance: SocketAddr,
}

impl Rsync {
    fn start(folder: &Path, bridge: &mut Bridge) -> anyhow::Result<Rsync> {
        let (target, config) = (folder.join("far"), folder.join("rsyncd.conf"));
        fs::create_dir(&target)?;
        fs::write(
            &config,
            format!(
                "[far]\npath = {}\nread only = no\nuid = 0\ngid = 0\n",
                target.display()
            ),
        )?;
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let entrance = bridge.entrance(1, address)?;
        let daemon = Command::new("rsync")
            .args(["--daemon", "--no-detach", "--address=127.0.0.1"])
            .arg(format!("--port={}", address.port()))
            .arg(format!("--config={}", config.display()))
            .stdin(Stdio::null())
            .spawn()
            .context("can't run rsync")?;
        let rsync = Rsync { daemon, entrance };
        wait_until("rsync listens", WITHIN, || TcpStream::connect(address).ok());
        Ok(rsync)
    }

    fn send(&self, file: &Path) -> anyhow::Result<()> {
        let output = Command::new("rsync")
            .args(["--inplace", "--ignore-times", "--fsync", "--timeout=120"])
            .arg(file)
            .arg(format!("rsync://{}/far/", self.entrance))
            .output()?;
        ensure!(output.status.success(), "rsync: {output:?}");
        Ok(())
    }
}

impl Drop for Rsync {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.daemon.kill();
        let _ = self.daemon.wait();
    }
}
