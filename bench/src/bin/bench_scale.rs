//! How a cluster scales with its nodes. Each number is a cluster with so many data nodes a site.
//!
//! ```text
//! bench-scale throughput 1 2 4    each data node is capped at 15 % of a processor; needs root, for cgroups
//! bench-scale idle 1 4 12         each node's processor time while idle, and the time of a failover
//! ```

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tests::cluster::config::Timing;
use tests::cluster::{Cluster, Options};
use tests::nbd::Session;
use tests::nbd::endpoint::Endpoint;
use tests::{Node, fio, patience};

const VOLUME_BYTES: u64 = 32 << 20;
const MEASURED: Duration = Duration::from_secs(15);
const SETTLING: Duration = Duration::from_secs(12);
/// 15 %, in microseconds.
const QUOTA: (u32, u32) = (15_000, 100_000);

fn main() -> anyhow::Result<()> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let measure = match arguments.first().map(String::as_str) {
        Some("throughput") => throughput,
        Some("idle") => idle,
        _ => bail!("usage: bench-scale throughput|idle NODES_PER_SITE..."),
    };
    for text in &arguments[1..] {
        let count = text.parse().ok().filter(|it| (1..=64).contains(it));
        let count = count.context("a site has 1 to 64 nodes")?;
        println!("{count:2} a site: {}", measure(&Sites::start(count))?);
    }
    Ok(())
}

/// A cluster with as many volumes as a site has nodes.
struct Sites {
    cluster: Cluster,
    count: usize,
}

impl Sites {
    fn start(count: usize) -> Sites {
        let mut options =
            Options::with_volume(VOLUME_BYTES).with_stores(&Node::DATA.repeat(count - 1));
        (options.timing, options.volumes) = (Timing::USUAL, Vec::new());
        let options = (0..count).fold(options, |all, it| {
            all.and_volume(&format!("v{it}"), VOLUME_BYTES, &[])
        });
        Sites {
            cluster: Cluster::start(&options),
            count,
        }
    }

    /// A site's NBD servers by their nodes' names.
    fn nodes(&self, site: Node) -> BTreeMap<&str, Endpoint> {
        let workers = (site.index()..2 * (self.count - 1)).step_by(2);
        let workers = workers.map(|it| {
            (
                self.cluster.worker(it).name.as_str(),
                self.cluster.worker_nbd(it),
            )
        });
        workers
            .chain([(site.name(), self.cluster.nbd(site))])
            .collect()
    }

    /// Each volume with the server of its replica at this site.
    fn exports(&self, site: Node) -> anyhow::Result<Vec<(String, Endpoint)>> {
        let nodes = self.nodes(site);
        let export = |name: String| {
            let replicas = self.cluster.volume(&name)?.replicas;
            Some((
                name,
                replicas
                    .iter()
                    .find_map(|it| nodes.get(it.node.as_str()))?
                    .clone(),
            ))
        };
        (0..self.count)
            .map(|it| export(format!("v{it}")).context("a volume is missing"))
            .collect()
    }
}

fn throughput(sites: &Sites) -> anyhow::Result<String> {
    let uris = Vec::from_iter(
        sites
            .exports(Node::A1)?
            .iter()
            .map(|(name, at)| at.uri(name)),
    );
    let places = Vec::from_iter(uris.iter().map(|uri| fio::Place {
        uri,
        namespace: None,
        bytes: VOLUME_BYTES,
    }));
    places.iter().try_for_each(fio::fill)?;
    let data_nodes = sites
        .cluster
        .process_ids()
        .into_iter()
        .filter(|it| it.0 != Node::W1.name());
    let _caps = data_nodes
        .map(|it| Cap::on(it.1))
        .collect::<anyhow::Result<Vec<_>>>()?;
    let mut rates = Vec::new();
    for job in fio::JOBS.iter().filter(|it| it.depth == 32) {
        let runs = at_once(&places, |place| fio::run(place, job, Some(MEASURED)))?;
        rates.push(format!(
            "{}: {:.0} IOPS",
            job.name,
            runs.iter().map(|it| it.per_second).sum::<f64>()
        ));
    }
    // A volume that had dropped its replica would have been faster.
    sites.cluster.until_in_sync(Duration::from_secs(1));
    Ok(rates.join("; "))
}

fn idle(sites: &Sites) -> anyhow::Result<String> {
    let (processes, survivors) = (sites.cluster.process_ids(), sites.exports(Node::B1)?);
    let _clients = at_once(&sites.exports(Node::A1)?, |(name, at)| {
        let mut session = open(name, at);
        session
            .write(0, &[7; 4096])
            .ok()
            .context("a write has failed")?;
        Ok(session)
    })?;
    patience::pass(SETTLING);
    let times = || {
        processes
            .iter()
            .map(|it| processor_seconds(it.1))
            .collect::<anyhow::Result<Vec<_>>>()
    };
    let before = times()?;
    patience::pass(MEASURED);
    let mut shares = Vec::from_iter(
        times()?
            .iter()
            .zip(before)
            .map(|(now, then)| 100.0 * (now - then) / MEASURED.as_secs_f64()),
    );
    shares.sort_by(f64::total_cmp);

    let (lost, begun) = (sites.nodes(Node::A1), Instant::now());
    for (_, id) in processes.iter().filter(|it| lost.contains_key(it.0)) {
        kill_process(
            Pid::from_raw(id.cast_signed()).context("no process")?,
            Signal::KILL,
        )?;
    }
    sites.cluster.until_done(
        &["deactivate", "clusterdomain", Node::A1.domain()],
        Duration::from_secs(60),
    );
    at_once(&survivors, |(name, at)| {
        let (mut session, mut block) = (open(name, at), [0; 4096]);
        ensure!(
            session.read(0, &mut block).is_ok() && block == [7; 4096],
            "{name} has lost a write"
        );
        session
            .write(0, &[8; 4096])
            .ok()
            .context("a write has failed")
    })?;
    Ok(format!(
        "idle, the median node takes {:.2} % of a processor and the busiest {:.2} %; all volumes take writes {:.1?} after a site's death",
        shares[shares.len() / 2],
        shares[shares.len() - 1],
        begun.elapsed()
    ))
}

fn open(volume: &str, at: &Endpoint) -> Session {
    patience::wait_until("the volume is served", Duration::from_secs(60), || {
        Session::open(at, volume).ok()
    })
}

fn at_once<T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(&T) -> anyhow::Result<R> + Sync,
) -> anyhow::Result<Vec<R>> {
    std::thread::scope(|scope| {
        let threads = Vec::from_iter(items.iter().map(|it| scope.spawn(|| work(it))));
        threads
            .into_iter()
            .map(|it| it.join().ok().context("a client has panicked")?)
            .collect()
    })
}

/// User and system time: the 14th and 15th field of `stat`, see proc(5).
fn processor_seconds(process: u32) -> anyhow::Result<f64> {
    let text = fs::read_to_string(format!("/proc/{process}/stat"))?;
    let fields = text
        .rsplit(')')
        .next()
        .unwrap_or_default()
        .split_whitespace();
    let ticks: f64 = fields
        .skip(11)
        .take(2)
        .map(str::parse::<f64>)
        .sum::<Result<_, _>>()?;
    Ok(ticks / rustix::param::clock_ticks_per_second() as f64)
}

/// A cgroup that limits one process until it is dropped.
struct Cap {
    folder: PathBuf,
    process: u32,
}

impl Cap {
    fn on(process: u32) -> anyhow::Result<Cap> {
        let (root, file, limit) = match Path::new("/sys/fs/cgroup/cpu/cpu.cfs_quota_us").exists() {
            true => (
                "/sys/fs/cgroup/cpu",
                "cpu.cfs_quota_us",
                QUOTA.0.to_string(),
            ),
            false => (
                "/sys/fs/cgroup",
                "cpu.max",
                format!("{} {}", QUOTA.0, QUOTA.1),
            ),
        };
        let cap = Cap {
            folder: Path::new(root).join(format!("isthmus-bench-{process}")),
            process,
        };
        fs::create_dir(&cap.folder).context("can't create a cgroup; run this as root")?;
        fs::write(cap.folder.join(file), limit).context("the cgroup has no cpu controller")?;
        fs::write(cap.folder.join("cgroup.procs"), process.to_string())?;
        Ok(cap)
    }
}

impl Drop for Cap {
    fn drop(&mut self) {
        // The process may have ended.
        let _ = fs::write(
            self.folder.with_file_name("cgroup.procs"),
            self.process.to_string(),
        );
        let _ = fs::remove_dir(&self.folder);
    }
}
