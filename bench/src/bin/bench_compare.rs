//! Compares a cluster of ours with other servers, by the same fio jobs on the same machine and disk, in turn, and prints one table in
//! Markdown: medians over the repetitions.
//!
//! `bench-compare [--picture FILE] [--other ISTHMUSD] [--slow-disks MB/S] [--free-flushes] [SECONDS [REPETITIONS [RIVAL...]]]`: how long each job runs (5 by default), how often (3), and against
//! whom (all that are installed). The picture is an SVG. `--other` adds a cluster of another build, such as the one before a change.
//! `--slow-disks` limits what each process may write, once the volumes are filled, and runs only the jobs that write.
//! `--free-flushes` puts all servers on a device in memory that needs no flushes.

use anyhow::{Context, bail};
use bench::free_flushes::FreeFlushes;
use bench::picture;
use bench::server::{Rival, Server};
use bench::slow_disk::SlowDisk;
use bench::table::{self, Column, Row};
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tests::cluster::config::Timing;
use tests::cluster::{Cluster, Options};
use tests::fio::{self, JOBS, Job, Place};
use tests::{binaries, tool};

const VOLUME_BYTES: u64 = 1 << 30;

struct Wishes {
    time: Duration,
    repetitions: usize,
    rivals: Vec<Rival>,
    picture: Option<PathBuf>,
    other: Option<PathBuf>,
    /// In bytes a second.
    slow_disks: Option<u64>,
    has_free_flushes: bool,
    jobs: Vec<Job>,
}

impl Wishes {
    fn read() -> anyhow::Result<Wishes> {
        let mut words = std::env::args().skip(1).peekable();
        let mut picture = None;
        if words.next_if_eq("--picture").is_some() {
            let file = words.next().context("--picture takes a file's name")?;
            picture = Some(PathBuf::from(file));
        }
        let mut other = None;
        if words.next_if_eq("--other").is_some() {
            let file = words
                .next()
                .context("--other takes the path of an isthmusd")?;
            other = Some(fs::canonicalize(&file).with_context(|| format!("--other {file}"))?);
        }
        let mut slow_disks = None;
        if words.next_if_eq("--slow-disks").is_some() {
            let rate = words.next().and_then(|word| word.parse::<u32>().ok());
            slow_disks =
                Some(u64::from(rate.context("--slow-disks takes MB a second")?) * 1_000_000);
        }
        let has_free_flushes = words.next_if_eq("--free-flushes").is_some();
        let is_run = |job: &Job| slow_disks.is_none() || job.pattern.ends_with("write");
        let jobs = JOBS.into_iter().filter(is_run).collect();
        let mut number = |what: &str, usual: u64| match words.next() {
            Some(word) => word
                .parse()
                .ok()
                .filter(|number| *number > 0)
                .with_context(|| format!("{what} is a number from 1 on, not {word}")),
            None => Ok(usual),
        };
        let time = Duration::from_secs(number("the first argument (seconds a job)", 5)?);
        let repetitions = number("the second argument (repetitions)", 3)? as usize;
        let named: Vec<String> = words.collect();
        let mut rivals = Vec::new();
        for name in &named {
            match Rival::ALL.into_iter().find(|rival| rival.name() == name) {
                Some(rival) => rivals.push(rival),
                None => bail!(
                    "there is no rival {name}: choose of {}",
                    Rival::ALL.map(Rival::name).join(", ")
                ),
            }
        }
        if named.is_empty() {
            rivals = Rival::ALL.to_vec();
        }
        rivals.retain(|rival| {
            let missing = rival.programs().iter().find(|program| !installed(program));
            if let Some(program) = missing {
                eprintln!("{} is left out: {program} is not installed", rival.name());
            }
            missing.is_none()
        });
        Ok(Wishes {
            time,
            repetitions,
            rivals,
            picture,
            other,
            slow_disks,
            has_free_flushes,
            jobs,
        })
    }
}

fn main() -> anyhow::Result<()> {
    let wishes = Wishes::read()?;
    let device = wishes
        .has_free_flushes
        .then(FreeFlushes::mount)
        .transpose()?;
    if let Some(device) = &device {
        // SAFETY: no other thread runs yet.
        unsafe { std::env::set_var("TMPDIR", device.folder()) };
    }
    let options = Options {
        timing: Timing::USUAL,
        ..Options::with_volume(VOLUME_BYTES)
    }
    .and_volume("held", VOLUME_BYTES, &["--durability", "flush"]);
    let folders: Vec<tempfile::TempDir> = wishes
        .rivals
        .iter()
        .map(|_| tempfile::tempdir())
        .collect::<Result<_, _>>()?;
    let cluster = Cluster::start(&options);
    let held = Server::beside(&cluster, "held");
    let mut servers = vec![
        (
            "isthmus",
            "durable at both",
            Server::isthmus(cluster, "demo"),
        ),
        ("isthmus-flush", "in the caches of both", held),
    ];
    if let Some(program) = &wishes.other {
        let second = Cluster::start(&Options {
            is_second: true,
            ..options.running(program)
        });
        servers.push((
            "isthmus-other",
            "durable at both",
            Server::isthmus(second, "demo"),
        ));
    }
    for (rival, folder) in wishes.rivals.iter().zip(&folders) {
        let server = Server::rival(*rival, folder.path(), VOLUME_BYTES)?;
        servers.push((rival.name(), "durable at both", server));
    }
    for (name, _, server) in &servers {
        eprintln!("filling {name}");
        fio::fill(&place(server))?;
    }
    // What the caches still hold of that would go to the disk beside the first jobs.
    rustix::fs::sync();
    let mut limits = Vec::new();
    if let Some(rate) = wishes.slow_disks {
        let processes: BTreeSet<u32> = servers.iter().flat_map(|it| it.2.processes()).collect();
        for process in processes {
            limits.push(SlowDisk::impose(process, &std::env::temp_dir(), rate)?);
        }
    }
    let columns = measure(&wishes, &servers)?;
    drop(limits);
    print(&wishes, &columns)
}

fn place(server: &Server) -> Place<'_> {
    Place {
        uri: server.uri(),
        namespace: None,
        bytes: VOLUME_BYTES,
    }
}

/// Each job at each server in turn, so that what disturbs the machine disturbs all of them.
fn measure(
    wishes: &Wishes,
    servers: &[(&'static str, &'static str, Server)],
) -> anyhow::Result<Vec<Column>> {
    let rounds = wishes.repetitions * wishes.jobs.len() * servers.len();
    let (start, mut done) = (Instant::now(), 0);
    let mut runs = vec![vec![Vec::new(); wishes.jobs.len()]; servers.len()];
    for _ in 0..wishes.repetitions {
        for (index, job) in wishes.jobs.iter().enumerate() {
            for (index_of, (name, _, server)) in servers.iter().enumerate() {
                let before = server.processor_us()?;
                let figures = fio::run(&place(server), job, Some(wishes.time))?;
                let processor_us = (server.processor_us()? - before) / figures.requests.max(1.0);
                runs[index_of][index].push(Row {
                    figures,
                    processor_us,
                    spread: 0.0,
                });
                done += 1;
                let left = start.elapsed() / done * (rounds as u32 - done);
                eprintln!(
                    "{done} of {rounds}, {} s left: {name}, {}: {:.0} requests/s",
                    left.as_secs(),
                    job.name,
                    figures.per_second
                );
            }
        }
    }
    Ok(servers
        .iter()
        .zip(runs)
        .map(|((name, promise, _), runs)| Column {
            name: (*name).to_owned(),
            promise: (*promise).to_owned(),
            rows: runs.iter().map(|runs| Row::median(runs)).collect(),
        })
        .collect())
}

fn print(wishes: &Wishes, columns: &[Column]) -> anyhow::Result<()> {
    let commit = tool::attempt(
        "git",
        &[
            "-C",
            &binaries::workspace().to_string_lossy(),
            "rev-parse",
            "--short",
            "HEAD",
        ],
    );
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let title = format!(
        "commit {}, {} processors, Linux {}, {} s a job, medians of {}",
        String::from_utf8_lossy(&commit.stdout).trim(),
        std::thread::available_parallelism()?,
        kernel.trim(),
        wishes.time.as_secs(),
        wishes.repetitions
    );
    println!("{title}\n");
    for column in columns {
        println!("* {}: {}", column.name, column.promise);
    }
    println!("\n{}", table::markdown(&wishes.jobs, columns));
    if let Some(file) = &wishes.picture {
        fs::write(file, picture::svg(&title, &wishes.jobs, columns))
            .with_context(|| format!("can't write {}", file.display()))?;
    }
    Ok(())
}

fn installed(program: &str) -> bool {
    std::env::var_os("PATH").is_some_and(|path| {
        std::env::split_paths(&path).any(|folder| folder.join(program).exists())
    })
}
