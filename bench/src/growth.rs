//! How costs grow with the number of volumes: for each count, one cluster goes through creation, a start, a failover and the return.
//!
//! The volumes are thin. Some are written before and after the failover, the others stay empty. Memory and open files are those of the
//! first site's node; processor time is that of all nodes.

use crate::server::used_us;
use crate::volumes;
use anyhow::{Context, ensure};
use std::fs;
use std::time::{Duration, Instant};
use tests::cluster::config::Timing;
use tests::cluster::{Cluster, Node, Options};
use tests::patience;

const VOLUME_BYTES: u64 = 1 << 30;
const BLOCK_BYTES: usize = 4096;
/// Volumes that are written, whatever the count: each takes some MiB of the disk at both sites.
const WRITTEN: usize = 20;
const WITHIN: Duration = Duration::from_secs(600);
/// For how long idle nodes are watched, and left alone before that.
const IDLE: Duration = Duration::from_secs(5);
/// Asking costs the nodes time, too: so many times as long passes before the next question.
const PAUSE_FACTOR: u32 = 3;
/// How often a command is run; the median counts.
const REPETITIONS: usize = 5;

/// Measures with each of these counts of volumes, and gives the table in Markdown. Progress goes to standard error.
///
/// # Errors
/// A step fails, or a write is lost.
pub fn table(counts: &[u64]) -> anyhow::Result<String> {
    let runs = counts.iter().map(|count| Run::measure(*count as usize));
    let runs = runs.collect::<anyhow::Result<Vec<_>>>()?;
    let (first, last) = runs.first().zip(runs.last()).context("no count is given")?;
    let mut lines = Vec::new();
    for (row, (name, base)) in first.iter().enumerate() {
        let cells: Vec<String> = runs.iter().map(|run| shown(run[row].1)).collect();
        lines.push(format!(
            "| {name} | {} | × {:.1} |\n",
            cells.join(" | "),
            last[row].1 / base
        ));
    }
    lines.insert(1, format!("| --- |{}\n", " ---: |".repeat(runs.len() + 1)));
    Ok(lines.concat())
}

/// The memory that a process has now.
///
/// # Errors
/// It is gone.
pub fn resident_bytes(process: u32) -> anyhow::Result<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kilobytes = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kilobytes
        .map(|kilobytes| kilobytes << 10)
        .context("/proc has another format")
}

fn shown(figure: f64) -> String {
    let decimals = if figure < 10.0 { 2 } else { 0 };
    format!("{figure:.decimals$}")
}

struct Run {
    cluster: Cluster,
    count: usize,
    figures: Vec<(&'static str, f64)>,
}

impl Run {
    fn measure(count: usize) -> anyhow::Result<Vec<(&'static str, f64)>> {
        let mut options = Options::with_volume(VOLUME_BYTES);
        options.timing = Timing::USUAL;
        options.volumes.clear();
        let mut run = Run {
            cluster: Cluster::start(&options),
            count,
            figures: vec![("volumes", count as f64)],
        };
        run.time("creation, until the last is written, s", |run| {
            volumes::make(&run.cluster, 0..count, VOLUME_BYTES)?;
            run.write(Node::A1, 1)?;
            run.until_in_sync()
        })?;
        run.idle()?;
        run.command("`get volumes`, ms", &["get", "volumes"]);
        run.command("`status`, ms", &["status"]);
        run.command(
            "`describe volume`, ms",
            &["describe", "volume", &volumes::name(0)],
        );
        run.cluster.stop_node(Node::A1);
        run.time("start of a node, until written there, s", |run| {
            run.cluster.start_node(Node::A1);
            run.write(Node::A1, 2)
        })?;
        run.until_in_sync()?;
        run.fail_over_and_return()?;
        run.memory("memory at the end, MiB")?;
        Ok(run.figures)
    }

    fn idle(&mut self) -> anyhow::Result<()> {
        patience::pass(IDLE);
        let before = self.processor_seconds()?;
        patience::pass(IDLE);
        let used = self.processor_seconds()? - before;
        self.note("idle, % of a processor", used * 100.0 / IDLE.as_secs_f64());
        let files = fs::read_dir(format!("/proc/{}/fd", self.cluster.process_id(Node::A1)))?;
        self.note("open files", files.count() as f64);
        self.memory("memory, MiB")
    }

    fn fail_over_and_return(&mut self) -> anyhow::Result<()> {
        self.cluster.kill(Node::A1);
        self.time("failover, until fenced and written, s", |run| {
            run.cluster.deactivate(Node::A1);
            run.write(Node::B1, 3)
        })?;
        self.cluster.start_node(Node::A1);
        patience::wait_until("the node is back", WITHIN, || {
            self.cluster.status()?.nodes_silent.is_empty().then_some(())
        });
        let before = self.processor_seconds()?;
        self.time("`activate`, until all are in sync, s", |run| {
            run.cluster
                .done(&["activate", "clusterdomain", Node::A1.domain()]);
            run.until_in_sync()
        })?;
        self.note(
            "processor time for that, s",
            self.processor_seconds()? - before,
        );
        self.write(Node::A1, 4)
    }

    /// Finds the last turn's block in each of the newest volumes, and writes this turn's.
    fn write(&self, node: Node, turn: u8) -> anyhow::Result<()> {
        let (endpoint, deadline) = (self.cluster.nbd(node), Instant::now() + WITHIN);
        for name in (0..self.count).rev().take(WRITTEN).map(volumes::name) {
            let mut session = volumes::open_one(&endpoint, &name, deadline)?;
            let mut found = [0; BLOCK_BYTES];
            session.read(0, &mut found)?;
            ensure!(found == [turn - 1; BLOCK_BYTES], "{name} lost a write");
            session.write(0, &[turn; BLOCK_BYTES])?;
            session.close();
        }
        Ok(())
    }

    fn until_in_sync(&self) -> anyhow::Result<()> {
        let deadline = Instant::now() + WITHIN;
        loop {
            let asked = Instant::now();
            match self
                .cluster
                .status()
                .filter(|it| it.nodes_silent.is_empty())
            {
                Some(status) if status.volumes_in_sync as usize == self.count => return Ok(()),
                Some(status) => eprintln!("in sync: {} of {}", status.volumes_in_sync, self.count),
                None => eprintln!("in sync: not known, a node does not answer"),
            }
            ensure!(asked < deadline, "not in sync within {WITHIN:?}");
            patience::pass(asked.elapsed() * PAUSE_FACTOR);
        }
    }

    fn time(
        &mut self,
        name: &'static str,
        act: impl FnOnce(&mut Run) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let begun = Instant::now();
        act(self).context(name)?;
        self.note(name, begun.elapsed().as_secs_f64());
        Ok(())
    }

    fn command(&mut self, name: &'static str, arguments: &[&str]) {
        let mut times = [(); REPETITIONS].map(|()| {
            let begun = Instant::now();
            self.cluster.done(arguments);
            begun.elapsed()
        });
        times.sort();
        self.note(name, times[REPETITIONS / 2].as_secs_f64() * 1000.0);
    }

    fn memory(&mut self, name: &'static str) -> anyhow::Result<()> {
        let bytes = resident_bytes(self.cluster.process_id(Node::A1))?;
        self.note(name, (bytes >> 20) as f64);
        Ok(())
    }

    fn processor_seconds(&self) -> anyhow::Result<f64> {
        let each = Node::ALL.map(|node| used_us(self.cluster.process_id(node)));
        Ok(each.into_iter().sum::<anyhow::Result<f64>>()? / 1e6)
    }

    fn note(&mut self, name: &'static str, figure: f64) {
        eprintln!("{} volumes: {name}: {}", self.count, shown(figure));
        self.figures.push((name, figure));
    }
}
