//! Compares our backups of a volume with `restic backup` of the same image, each into a folder on the same disk.
//!
//! `bench-backups [GIB]`, by default 4. The data can't be compressed. Prints two tables in Markdown: the times, and clients'
//! latency beside a backup.

use anyhow::{Context, ensure};
use isthmus_api::{Backup, ObservedJob, size};
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use tests::cluster::config::Timing;
use tests::cluster::{Cluster, Options};
use tests::fio::{self, JOBS, Place};
use tests::random::Random;
use tests::{Node, verify};

const MIB: u64 = 1 << 20;
const LOAD_TIME: Duration = Duration::from_secs(20);
/// The loads take turns, since a virtual machine's speed drifts.
const ROUNDS: usize = 3;

struct Bench<'a> {
    cluster: Cluster,
    folder: &'a Path,
    bytes: u64,
}

fn main() -> anyhow::Result<()> {
    let gib: u64 = std::env::args()
        .nth(1)
        .map_or(Ok(4), |it| it.parse())
        .context("usage: bench-backups [GIB]")?;
    let (folder, bytes) = (tempfile::tempdir()?, gib << 30);
    let options = Options {
        timing: Timing::USUAL,
        ..Options::with_volume(bytes)
    };
    let cluster = Cluster::start(&options.and_volume("busy", 256 * MIB, &[]));
    let bench = Bench {
        cluster,
        folder: folder.path(),
        bytes,
    };
    fs::write(folder.path().join("password"), "bench")?;
    bench.add_repository("ours", folder.path());
    bench.restic(&["init"])?;
    println!(
        "| Job | Isthmus, s | restic, s | Multiple | Isthmus stores | Of that, metadata | restic stores |"
    );
    println!("| --- | ---: | ---: | ---: | ---: | ---: | ---: |");
    bench.write((0..bytes).step_by(MIB as usize), MIB)?;
    bench.back_up(&format!("First backup of {gib} GiB"))?;
    let mut random = Random::new(1);
    for (what, length) in [
        ("1 % in runs of 1 MiB", MIB),
        ("1 % scattered in 4 KiB blocks", 4096),
    ] {
        bench.write(
            (0..bytes / 100 / length).map(|_| random.below(bytes / length) * length),
            length,
        )?;
        bench.back_up(what)?;
    }
    bench.restore()?;
    bench.latencies()
}

impl Bench<'_> {
    fn add_repository(&self, name: &str, parent: &Path) {
        let url = format!("file://{}/{name}", parent.display());
        let password = format!("{}/password", self.folder.display());
        (self.cluster).done(&[
            "create",
            "repository",
            name,
            "--url",
            &url,
            "--password-file",
            &password,
        ]);
    }

    /// Returns the seconds that it took.
    fn restic(&self, arguments: &[&str]) -> anyhow::Result<f64> {
        let (mut restic, begun) = (Command::new("restic"), Instant::now());
        restic.args([
            "-q",
            "-r",
            "theirs",
            "-p",
            "password",
            "--cache-dir",
            "cache",
        ]);
        let output = restic.args(arguments).current_dir(self.folder).output()?;
        ensure!(output.status.success(), "restic {arguments:?}: {output:?}");
        Ok(begun.elapsed().as_secs_f64())
    }

    /// Runs a command that begins a job and prints it, and follows the job. Returns the seconds that it took, and its id.
    fn job(&self, arguments: &[&str]) -> anyhow::Result<(f64, String)> {
        let begun = Instant::now();
        let shown: serde_json::Value =
            serde_json::from_str(&self.cluster.done(&[arguments, &["-o", "json"]].concat()))?;
        let id = shown["job"]
            .as_str()
            .or(shown["id"].as_str())
            .context("no job")?;
        self.wait(id);
        Ok((begun.elapsed().as_secs_f64(), id.to_owned()))
    }

    fn wait(&self, job: &str) {
        (self.cluster).until_done(
            &["describe", "job", job, "--wait"],
            Duration::from_secs(3600),
        );
    }

    /// Writes the same random data to the volume and to the image file.
    fn write(&self, offsets: impl Iterator<Item = u64>, length: u64) -> anyhow::Result<()> {
        let image = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(self.folder.join("demo.img"))?;
        let mut session =
            verify::open(&self.cluster.nbd(Node::A1), "demo", Duration::from_secs(30));
        let (mut source, mut data) = (File::open("/dev/urandom")?, vec![0; length as usize]);
        for offset in offsets {
            source.read_exact(&mut data)?;
            image.write_all_at(&data, offset)?;
            session
                .write(offset, &data)
                .map_err(|it| anyhow::anyhow!("{it:?}"))?;
        }
        session.close();
        Ok(image.sync_all()?)
    }

    fn back_up(&self, what: &str) -> anyhow::Result<()> {
        let (ours, job) = self.job(&["backup", "volume", "demo", "--repository", "ours"])?;
        let job: ObservedJob = self
            .cluster
            .get(&["describe", "job", &job])
            .context("no job")?;
        let id = job.job.backup.context("no backup")?;
        let backup: Backup = self
            .cluster
            .get(&["describe", "backup", &id])
            .context("no backup")?;
        let before = bytes_under(&self.folder.join("theirs"))?;
        let theirs = self.restic(&["backup", "demo.img"])?;
        let added = bytes_under(&self.folder.join("theirs"))? - before;
        let [stored, metadata, added] =
            [backup.stored_bytes, backup.metadata_bytes, added].map(size::format);
        println!(
            "| {what} | {ours:.1} | {theirs:.1} | {:.1} | {stored} | {metadata} | {added} |",
            theirs / ours
        );
        Ok(())
    }

    /// Ours writes two durable copies, and restic one file, which is synced afterwards.
    fn restore(&self) -> anyhow::Result<()> {
        let (ours, _) = self.job(&[
            "restore",
            "volume",
            "copy",
            "--repository",
            "ours",
            "--no-wait",
        ])?;
        self.cluster.until_done(
            &["delete", "volume", "copy", "--now"],
            Duration::from_secs(30),
        );
        let begun = Instant::now();
        self.restic(&["restore", "latest", "--target", "restored"])?;
        let restored = File::open(self.folder.join("restored/demo.img"))?;
        restored.sync_all()?;
        let theirs = begun.elapsed().as_secs_f64();
        ensure!(
            restored.metadata()?.len() == self.bytes,
            "restic's file is short"
        );
        println!(
            "| Restore | {ours:.1} | {theirs:.1} | {:.1} | | | |",
            theirs / ours
        );
        for name in ["restored", "theirs"] {
            fs::remove_dir_all(self.folder.join(name))?;
        }
        Ok(())
    }

    /// A client of another volume on the same nodes, alone and beside a first backup.
    fn latencies(&self) -> anyhow::Result<()> {
        let uri = self.cluster.nbd(Node::A1).uri("busy");
        let place = Place {
            uri: &uri,
            namespace: None,
            bytes: 256 * MIB,
        };
        fio::fill(&place)?;
        println!(
            "\n| {} | Round | p99, µs | Multiple | Requests/s | Backup, MiB/s |",
            JOBS[0].name
        );
        println!("| --- | ---: | ---: | ---: | ---: | ---: |");
        for round in 1..=ROUNDS {
            let alone = fio::run(&place, &JOBS[0], Some(LOAD_TIME))?;
            println!(
                "| Alone | {round} | {:.0} | | {:.0} | |",
                alone.high_us, alone.per_second
            );
            for (what, name, flags) in [
                ("Beside a backup", "usual", &[][..]),
                (
                    "Beside one with `--limit none`",
                    "unlimited",
                    &["--limit", "none"],
                ),
            ] {
                let (beside, rate) =
                    self.load_beside_backup(&place, &format!("{name}-{round}"), flags)?;
                println!(
                    "| {what} | {round} | {:.0} | {:.2} | {:.0} | {rate:.0} |",
                    beside.high_us,
                    beside.high_us / alone.high_us,
                    beside.per_second
                );
            }
        }
        Ok(())
    }

    /// Returns the client's figures, and the backup's MiB a second.
    fn load_beside_backup(
        &self,
        place: &Place<'_>,
        repository: &str,
        flags: &[&str],
    ) -> anyhow::Result<(fio::Figures, f64)> {
        // A real repository is not on the nodes' disk.
        let memory = tempfile::tempdir_in("/dev/shm")?;
        self.add_repository(repository, memory.path());
        let backup = ["backup", "volume", "demo", "--repository", repository];
        let job: ObservedJob = self
            .cluster
            .get(&[&backup, flags].concat())
            .context("no job")?;
        let (id, begun) = (job.job.id, Instant::now());
        let figures = fio::run(place, &JOBS[0], Some(LOAD_TIME))?;
        let job: ObservedJob = self
            .cluster
            .get(&["describe", "job", &id])
            .context("no job")?;
        let progress = job
            .job
            .progress
            .context("the backup did not run all the while: use a larger volume")?;
        let rate = progress.done_bytes as f64 / MIB as f64 / begun.elapsed().as_secs_f64();
        self.cluster.done(&["cancel", "job", &id]);
        (self.cluster).until_done(
            &["delete", "repository", repository],
            Duration::from_secs(60),
        );
        Ok((figures, rate))
    }
}

fn bytes_under(path: &Path) -> anyhow::Result<u64> {
    match path.is_dir() {
        true => fs::read_dir(path)?.map(|it| bytes_under(&it?.path())).sum(),
        false => Ok(path.metadata()?.len()),
    }
}
