//! Compares a cluster of ours with `quorum-ds` on what users have: long loads, large volumes, block devices and a database. Needs root.
//!
//! `bench-workloads [PART...]`, of `sustained`, `large`, `attached` and `pgbench` (all by default). Prints one table in Markdown.

use anyhow::ensure;
use bench::device::Device;
use bench::postgres::Database;
use bench::server::{Rival, Server};
use std::time::Duration;
use tempfile::TempDir;
use tests::cluster::config::Timing;
use tests::cluster::{Cluster, Options};
use tests::fio::{self, JOBS, Job, Place};

const GIB: u64 = 1 << 30;
const REPETITIONS: usize = 3;
const SHORT: Duration = Duration::from_secs(5);
const LONG: Duration = Duration::from_secs(40);

type Part = fn() -> anyhow::Result<()>;
const PARTS: [(&str, Part); 4] = [
    ("sustained", sustained),
    ("large", large),
    ("attached", attached),
    ("pgbench", pgbench),
];

fn main() -> anyhow::Result<()> {
    let named: Vec<String> = std::env::args().skip(1).collect();
    let names = PARTS.map(|(name, _)| name);
    for name in &named {
        let choice = names.join(", ");
        ensure!(
            names.contains(&&**name),
            "there is no part {name}: choose of {choice}"
        );
    }
    println!(
        "| job | compared with | ours, per second | theirs | multiple | our p99 µs | theirs |"
    );
    println!("| --- | --- | ---: | ---: | ---: | ---: | ---: |");
    let is_wanted = |name: &str| named.is_empty() || named.iter().any(|it| it == name);
    for (name, part) in PARTS.into_iter().filter(|(name, _)| is_wanted(name)) {
        eprintln!("{name}: starting the servers");
        part()?;
    }
    Ok(())
}

/// Both servers, each with an empty volume.
struct Pair {
    cluster: Cluster,
    baseline: Server,
    folder: TempDir,
    volume: String,
    uri: String,
    bytes: u64,
}

impl Pair {
    fn start(bytes: u64) -> anyhow::Result<Pair> {
        // Devices' names are the whole machine's.
        let volume = format!("bench-{}", std::process::id());
        let options = Options {
            timing: Timing::USUAL,
            ..Options::with_volume(1 << 20)
        };
        let cluster = Cluster::start(&options.and_volume(&volume, bytes, &[]));
        let folder = tempfile::tempdir()?;
        Ok(Pair {
            baseline: Server::rival(Rival::QuorumDurable, folder.path(), bytes)?,
            uri: Server::beside(&cluster, &volume).uri().to_owned(),
            cluster,
            folder,
            volume,
            bytes,
        })
    }

    fn place<'a>(&self, uri: &'a str) -> Place<'a> {
        Place {
            uri,
            namespace: None,
            bytes: self.bytes,
        }
    }

    fn places(&self) -> [Place<'_>; 2] {
        [self.place(&self.uri), self.place(self.baseline.uri())]
    }
}

/// A rate, and the 99th percentile of latency in microseconds if it is known.
type Measured = (f64, Option<f64>);

/// Measures ours (0) and the other (1) in turn, and prints the medians.
fn compare(
    (job, other): (&str, &str),
    mut measure: impl FnMut(usize) -> anyhow::Result<Measured>,
) -> anyhow::Result<()> {
    let mut runs = [Vec::new(), Vec::new()];
    for repetition in 1..=REPETITIONS {
        for (side, runs) in runs.iter_mut().enumerate() {
            // Dirty pages of the previous run would otherwise be written during this run.
            rustix::fs::sync();
            runs.push(measure(side)?);
        }
        eprintln!("{job}: {repetition} of {REPETITIONS}");
    }
    let [ours, theirs] = runs.map(|runs| {
        let rate = median(runs.iter().map(|run| run.0)).unwrap_or_default();
        let high = median(runs.iter().filter_map(|run| run.1));
        (rate, high.map_or_else(String::new, |it| format!("{it:.0}")))
    });
    let multiple = ours.0 / theirs.0;
    println!(
        "| {job} | {other} | {:.0} | {:.0} | {multiple:.2} | {} | {} |",
        ours.0, theirs.0, ours.1, theirs.1
    );
    Ok(())
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

fn run(place: &Place<'_>, job: &Job, time: Duration) -> anyhow::Result<Measured> {
    let figures = fio::run(place, job, Some(time))?;
    Ok((figures.per_second, Some(figures.high_us)))
}

fn sustained() -> anyhow::Result<()> {
    let pair = Pair::start(GIB)?;
    let (places, job) = (pair.places(), JOBS[1]);
    places.iter().try_for_each(fio::fill)?;
    let name = format!("{}, {} s", job.name, LONG.as_secs());
    compare((&name, "quorum-ds"), |side| run(&places[side], &job, LONG))
}

/// One block in each MiB stands for a full volume: it touches as much metadata.
fn large() -> anyhow::Result<()> {
    let pair = Pair::start(16 * GIB)?;
    let places = pair.places();
    places.iter().try_for_each(fio::fill_sparsely)?;
    for job in [JOBS[0], JOBS[1]].map(Job::sparse) {
        let name = format!("{}, over 16 GiB", job.name);
        compare((&name, "quorum-ds"), |side| {
            run(&places[side], &job, 2 * SHORT)
        })?;
    }
    Ok(())
}

fn attached() -> anyhow::Result<()> {
    let pair = Pair::start(GIB)?;
    let direct = pair.place(&pair.uri);
    fio::fill(&direct)?;
    for job in JOBS.iter().filter(|job| job.pattern.ends_with("write")) {
        let name = format!("{}, attached", job.name);
        compare((&name, "our NBD"), |side| match side {
            0 => {
                let device = Device::attached(&pair.cluster, &pair.volume)?;
                run(&pair.place(&device.path), job, SHORT)
            }
            _ => run(&direct, job, SHORT),
        })?;
    }
    Ok(())
}

fn pgbench() -> anyhow::Result<()> {
    let pair = Pair::start(2 * GIB)?;
    pair.places().iter().try_for_each(fio::fill)?;
    let databases = [
        Database::start(Device::attached(&pair.cluster, &pair.volume)?)?,
        Database::start(Device::over_fuse(pair.baseline.uri(), pair.folder.path())?)?,
    ];
    for clients in [1, 8] {
        let name = format!("pgbench -c {clients}, attached");
        compare((&name, "quorum-ds by nbdfuse"), |side| {
            Ok((databases[side].rate(clients, 2 * SHORT)?, None))
        })?;
    }
    Ok(())
}
