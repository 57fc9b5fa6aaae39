//! Measures a new cluster's use of a large repository on an S3 server with 80 ms of latency, and a group of large thin volumes.
//!
//! A first cluster writes 10 backups of 200 volumes. Their snapshot and index files are then encrypted again under new names, until there
//! are 1,000 of each. Prints a table in Markdown.
//!
//! `bench-repository ext4` or `xfs` instead gets one small file back from a backup of 10 GiB. That needs root and 30 GiB of disk.

use anyhow::{Context, anyhow, ensure};
use bench::device::Device;
use bench::{growth, volumes};
use isthmus_repository_key::Key;
use ring::digest::{SHA256, digest};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use test_s3::{Faults, KEY_ID, SECRET, Server};
use tests::cluster::config::Timing;
use tests::cluster::{Cluster, Options};
use tests::{Node, binaries, patience, tool, verify};

const PASSWORD: &str = "bench";
const BACKUPS: usize = 1000;
const REAL_BACKUPS: usize = 10;
const LATENCY: Duration = Duration::from_millis(80);
const VOLUMES: usize = 200;
const VOLUME_BYTES: u64 = 64 << 20;
const THIN_VOLUMES: usize = 256;
const THIN_BYTES: u64 = 1 << 40;
const WRITE_BYTES: usize = 64 << 10;
const FILES: usize = 9000;
const FILE_BYTES: u64 = 1 << 20;
const NOTE: &str = "folder-42/note";
const PATIENCE: Duration = Duration::from_secs(1800);
const SAMPLE_PERIOD: Duration = Duration::from_millis(10);

/// A new cluster whose repository `r` is on the server.
struct Bench {
    cluster: Cluster,
    server: Server,
}

fn main() -> anyhow::Result<()> {
    if let Some(file_system) = std::env::args().nth(1) {
        return one_file(prepare()?.path(), &file_system);
    }
    println!("| Job | Seconds | Requests | Largest node before, MiB | At most, MiB |");
    println!("| --- | ---: | ---: | ---: | ---: |");
    many_backups(prepare()?.path())?;
    thin_volumes(prepare()?.path())
}

fn prepare() -> anyhow::Result<TempDir> {
    let folder = tempfile::tempdir()?;
    fs::create_dir(folder.path().join("bucket"))?;
    fs::write(folder.path().join("password"), PASSWORD)?;
    fs::write(
        folder.path().join("keys"),
        format!("AWS_ACCESS_KEY_ID={KEY_ID}\nAWS_SECRET_ACCESS_KEY={SECRET}\n"),
    )?;
    Ok(folder)
}

fn start_cluster(folder: &Path, place: &[&str]) -> Cluster {
    let cluster = Cluster::start(&Options {
        timing: Timing::USUAL,
        ..Options::with_volume(VOLUME_BYTES)
    });
    let password = format!("{}/password", folder.display());
    cluster.done(
        &[
            &["create", "repository", "r", "--password-file", &password],
            place,
        ]
        .concat(),
    );
    cluster
}

/// One volume changes before each backup.
fn fill(folder: &Path) -> anyhow::Result<()> {
    let cluster = start_cluster(
        folder,
        &["--url", &format!("file://{}/bucket/r", folder.display())],
    );
    make_volumes(&cluster, VOLUMES, VOLUME_BYTES)?;
    for volume in 0..REAL_BACKUPS {
        write(&cluster, volume, 0)?;
        run(&cluster, &backup_command(VOLUMES))?;
    }
    let key_file = fs::read(
        files(&folder.join("bucket/r/keys"))?
            .first()
            .context("no key")?,
    )?;
    let key = Key::from_file(&key_file, PASSWORD)
        .map_err(|it| anyhow!(it))?
        .context("wrong password")?;
    multiply(&folder.join("bucket/r/snapshots"), &key)?;
    multiply(&folder.join("bucket/r/index"), &key)
}

fn files(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    fs::read_dir(folder)?.map(|it| Ok(it?.path())).collect()
}

/// A file's name is its hash, which differs with each encryption.
fn multiply(folder: &Path, key: &Key) -> anyhow::Result<()> {
    let originals = files(folder)?;
    for path in originals.iter().cycle().take(BACKUPS).skip(originals.len()) {
        let copy = key.seal(&key.open(&fs::read(path)?).context("a file is damaged")?);
        let name = String::from_iter(
            digest(&SHA256, &copy)
                .as_ref()
                .iter()
                .map(|it| format!("{it:02x}")),
        );
        fs::write(folder.join(name), copy)?;
    }
    Ok(())
}

fn many_backups(folder: &Path) -> anyhow::Result<()> {
    fill(folder)?;
    let bench = Bench::start(folder)?;
    bench.measure(&format!("List {BACKUPS} backups, cold"), "get backups")?;
    bench.measure("List them again", "get backups")?;
    bench.measure("List them as JSON", "get backups -o json")?;
    bench.restore(VOLUMES)?;
    for count in [VOLUMES / 2, VOLUMES / 4] {
        bench.delete(count);
        bench.restore(count)?;
    }
    Ok(())
}

fn thin_volumes(folder: &Path) -> anyhow::Result<()> {
    let bench = Bench::start(folder)?;
    let written = make_volumes(&bench.cluster, THIN_VOLUMES, THIN_BYTES)?;
    bench.measure(
        "Back up 256 thin volumes of 1 TiB",
        &backup_command(THIN_VOLUMES),
    )?;
    drop(bench);
    let bench = Bench::start(folder)?;
    bench.restore(THIN_VOLUMES)?;
    for (mut session, expected) in volumes::open(&bench.cluster.nbd(Node::A1), 0..THIN_VOLUMES)?
        .into_iter()
        .zip(written)
    {
        let mut found = vec![0; WRITE_BYTES];
        session
            .read(THIN_BYTES / 2, &mut found)
            .map_err(|it| anyhow!("{it:?}"))?;
        ensure!(found == expected, "a restored volume has other data");
    }
    Ok(())
}

fn one_file(folder: &Path, file_system: &str) -> anyhow::Result<()> {
    let place = folder.join("mounted");
    let name = place.to_str().context("TMPDIR is not UTF-8")?;
    back_up_files(folder, file_system, name)?;
    println!("| Backup of {file_system} | Seconds | Requests | Downloaded, MiB |");
    println!("| --- | ---: | ---: | ---: |");
    for (state, flag) in [("In use", " --previous 1"), ("Unmounted", "")] {
        let Bench { cluster, server } = &Bench::start(folder)?;
        server.faults().requests = 0;
        server.faults().downloaded_bytes = 0;
        let begun = Instant::now();
        run(
            cluster,
            &format!("mount volume files {name} --backup latest{flag}"),
        )?;
        let found = fs::read_to_string(place.join(NOTE));
        let seconds = begun.elapsed().as_secs_f64();
        run(cluster, &format!("unmount {name}"))?;
        ensure!(found? == NOTE, "the file has other content");
        let counts = server.faults();
        let mib = counts.downloaded_bytes as f64 / f64::from(1 << 20);
        println!(
            "| {state} | {seconds:.1} | {} | {mib:.1} |",
            counts.requests
        );
    }
    Ok(())
}

/// Fills a volume with random files, and backs it up before and after it is unmounted.
fn back_up_files(folder: &Path, file_system: &str, place: &str) -> anyhow::Result<()> {
    let url = format!("file://{}/bucket/r", folder.display());
    let cluster = start_cluster(folder, &["--url", &url]);
    run(&cluster, "create volume files --size 10GiB")?;
    let device = Device::attached(&cluster, "files")?;
    tool::run(&format!("mkfs.{file_system}"), &["-q", &device.path]);
    tool::run("mount", &["--mkdir", &device.path, place]);
    let back_up = || run(&cluster, "backup volume files --limit none --wait");
    let in_use = write_files(Path::new(place)).and_then(|()| back_up());
    tool::run("umount", &[place]);
    in_use.and_then(|()| back_up())
}

fn write_files(place: &Path) -> anyhow::Result<()> {
    let random = File::open("/dev/urandom")?;
    for number in 0..FILES {
        let folder = place.join(format!("folder-{}", number / 100));
        fs::create_dir_all(&folder)?;
        let mut file = File::create(folder.join(number.to_string()))?;
        io::copy(&mut (&random).take(FILE_BYTES), &mut file)?;
    }
    fs::write(place.join(NOTE), NOTE)?;
    Ok(rustix::fs::syncfs(File::open(place)?)?)
}

impl Bench {
    fn start(folder: &Path) -> anyhow::Result<Bench> {
        let server = Server::start(
            folder,
            0,
            None,
            Faults {
                latency: Some(|| tokio::time::sleep(LATENCY)),
                ..Faults::default()
            },
        )?;
        let (endpoint, keys) = (server.endpoint(), format!("{}/keys", folder.display()));
        let cluster = start_cluster(
            folder,
            &[
                "--url",
                "s3://bucket/r",
                "--endpoint",
                &endpoint,
                "--credentials",
                &keys,
            ],
        );
        Ok(Bench { cluster, server })
    }

    fn restore(&self, missing: usize) -> anyhow::Result<()> {
        self.measure(
            &format!("Restore {missing} volumes"),
            "restore volumes --all --skip-existing --repository r",
        )
    }

    fn delete(&self, count: usize) {
        for name in (0..count).map(volumes::name) {
            self.cluster.done(&["delete", "volume", &name, "--now"]);
        }
    }

    fn measure(&self, job: &str, command: &str) -> anyhow::Result<()> {
        let mib = || -> anyhow::Result<u64> {
            let mut nodes = self.cluster.process_ids().into_iter();
            nodes.try_fold(0, |most, it| {
                Ok(most.max(growth::resident_bytes(it.1)? >> 20))
            })
        };
        self.server.faults().requests = 0;
        let (before, begun) = (mib()?, Instant::now());
        let most = thread::scope(|scope| {
            let (running, mut most) = (scope.spawn(|| run(&self.cluster, command)), before);
            while !running.is_finished() {
                patience::pass(SAMPLE_PERIOD);
                most = most.max(mib()?);
            }
            running
                .join()
                .map_err(|_| anyhow!("its thread panicked"))?
                .map(|()| most)
        })?;
        let (seconds, requests) = (begun.elapsed().as_secs_f64(), self.server.faults().requests);
        println!("| {job} | {seconds:.1} | {requests} | {before} | {most} |");
        Ok(())
    }
}

/// Unlike [`Cluster::done`], it allows a command more than a minute.
fn run(cluster: &Cluster, command: &str) -> anyhow::Result<()> {
    let output = tool::command(None, PATIENCE, binaries::domain_ctl())
        .env(
            "ISTHMUS_API",
            format!("http://{}", cluster.addresses(Node::A1).api()),
        )
        .args(command.split(' '))
        .output()?;
    ensure!(
        output.status.success(),
        "{command:.60}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

fn backup_command(count: usize) -> String {
    format!(
        "backup volume --repository r --wait {}",
        Vec::from_iter((0..count).map(volumes::name)).join(" ")
    )
}

/// Returns the data in the middle of each.
fn make_volumes(cluster: &Cluster, count: usize, bytes: u64) -> anyhow::Result<Vec<Vec<u8>>> {
    volumes::make(cluster, 0..count, bytes)?;
    (0..count).map(|it| write(cluster, it, bytes / 2)).collect()
}

/// Writes random data, and returns it.
fn write(cluster: &Cluster, volume: usize, offset: u64) -> anyhow::Result<Vec<u8>> {
    let mut data = vec![0; WRITE_BYTES];
    File::open("/dev/urandom")?.read_exact(&mut data)?;
    let mut session = verify::open(&cluster.nbd(Node::A1), &volumes::name(volume), PATIENCE);
    session
        .write(offset, &data)
        .map_err(|it| anyhow!("{it:?}"))?;
    session.close();
    Ok(data)
}
