//! The three guests together, and how a write's cost is told from everything else that they do.

use super::counts::{Counter, Counts, Site};
use super::guest::{Guest, Link, SLOWDOWN};
use super::job::{EMPTY, JOBS, Job};
use super::profile::{Blocks, Part, Profiler, Symbols};
use super::server::Server;
use anyhow::{Context, ensure};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tests::{binaries, patience};

/// Both data sites and the witness.
pub struct Sites {
    /// Where the load runs.
    pub primary: Guest,
    /// The other data site.
    pub secondary: Guest,
    witness: Guest,
    /// Of the primary and of the secondary.
    profilers: [Profiler; 2],
    _folder: TempDir,
}

/// What was counted in a while, and how long that was on this machine.
struct Window {
    counts: Counts,
    seconds: f64,
}

impl Sites {
    /// Makes the guests' image in `image`, where downloads are kept, and boots them.
    ///
    /// # Errors
    /// The image can't be made, or a guest does not start.
    pub fn boot(image: &Path) -> anyhow::Result<Sites> {
        let isthmusd = binaries::isthmusd().canonicalize().context("isthmusd")?;
        let domain_ctl = binaries::domain_ctl().canonicalize();
        let made = Command::new(binaries::workspace().join("tests/guest/drbd/make"))
            .args([image, &isthmusd, &domain_ctl.context("domain-ctl")?])
            .status()?;
        ensure!(made.success(), "the guests' image can't be made");

        let folder = tempfile::tempdir()?;
        let start = |name, links| Guest::start(image, folder.path(), name, links);
        let mut primary = start("a1", [Link::Listens("ab"), Link::Listens("aw")])?;
        let mut secondary = start("b1", [Link::Connects("ab"), Link::Listens("bw")])?;
        let mut witness = start("w1", [Link::Connects("aw"), Link::Connects("bw")])?;
        for guest in [&mut primary, &mut secondary, &mut witness] {
            guest.finish()?;
        }
        let program = Symbols::of_program(&isthmusd)?;
        let profilers = [
            Profiler::new(&primary.kernel_symbols()?, program.clone())?,
            Profiler::new(&secondary.kernel_symbols()?, program)?,
        ];
        Ok(Sites {
            primary,
            secondary,
            witness,
            profilers,
            _folder: folder,
        })
    }

    /// Runs a command at both data sites at once.
    ///
    /// # Errors
    /// It fails at one of them.
    pub fn at_both(&mut self, command: &str) -> anyhow::Result<()> {
        self.secondary.begin(command)?;
        self.primary.run(command)?;
        self.secondary.finish().map(drop)
    }

    /// Runs a command in all three guests at once.
    ///
    /// # Errors
    /// It fails in one of them.
    pub fn at_all(&mut self, command: &str) -> anyhow::Result<()> {
        self.witness.begin(command)?;
        self.at_both(command)?;
        self.witness.finish().map(drop)
    }

    /// What one write of each of the [`JOBS`] costs with the server that runs now. An empty job gives the fixed cost, and a long empty one
    /// what the guests do by the clock. Both are subtracted.
    ///
    /// # Errors
    /// A job fails, or its writes did not reach both disks.
    pub fn measure(&mut self, server: Server) -> anyhow::Result<Vec<Counts>> {
        let guests = [&mut self.primary, &mut self.secondary];
        for (guest, profiler) in guests.into_iter().zip(&mut self.profilers) {
            profiler.locate(&guest.run("site mappings")?)?;
        }
        let rest = server.rest() * SLOWDOWN;
        // What is left of the server's start falls into this one.
        self.window(server, &EMPTY, rest)?;
        let idle = self.window(server, &EMPTY, rest)?;
        let fixed = self.window(server, &EMPTY, Duration::ZERO)?;
        let per_second = idle
            .counts
            .minus(&fixed.counts)
            .times(1.0 / (idle.seconds - fixed.seconds));

        let mut costs = Vec::new();
        for job in &JOBS {
            let whole = self.window(server, job, Duration::ZERO)?;
            let background = per_second.times(whole.seconds - fixed.seconds);
            let writes = whole.counts.minus(&fixed.counts).minus(&background);
            eprintln!(
                "{}, {}: {:.0} % of the instructions were subtracted",
                server.name(),
                job.name,
                100.0 * (1.0 - writes.instructions() / whole.counts.instructions())
            );
            let cost = writes.times(1.0 / f64::from(job.writes));
            check(server, job, &cost)
                .with_context(|| format!("{}, {}", server.name(), job.name))?;
            costs.push(cost);
        }
        Ok(costs)
    }

    /// Counts a job, a pause, and the writing back of what the job left in the page caches.
    fn window(&mut self, server: Server, job: &Job, pause: Duration) -> anyhow::Result<Window> {
        // Asking for the link's counters takes instructions, so it is done outside of their window.
        let mut before = self.primary.link_counts()?;
        before.merge(self.disk_counts()?);
        let blocks_before = self.blocks()?;
        let start = Instant::now();

        self.primary.run(&job.command(server.device()))?;
        patience::pass(pause);
        self.at_both("sync")?;

        let seconds = start.elapsed().as_secs_f64();
        let blocks_after = self.blocks()?;
        let mut after = self.disk_counts()?;
        after.merge(self.primary.link_counts()?);
        let mut counts = after.minus(&before);
        for (index, site) in Site::BOTH.into_iter().enumerate() {
            let executed = blocks_after[index].since(&blocks_before[index]);
            counts.merge(self.profilers[index].attribute(site, executed));
        }
        Ok(Window { counts, seconds })
    }

    fn blocks(&self) -> anyhow::Result<[Blocks; 2]> {
        Ok([self.primary.blocks()?, self.secondary.blocks()?])
    }

    fn disk_counts(&self) -> anyhow::Result<Counts> {
        let mut counts = self.primary.disk_counts(Site::Primary)?;
        counts.merge(self.secondary.disk_counts(Site::Secondary)?);
        Ok(counts)
    }
}

/// A server that had lost its peer, or its encryption, would look cheap.
fn check(server: Server, job: &Job, cost: &Counts) -> anyhow::Result<()> {
    // The subtraction is not exact.
    let bytes_min = 0.9 * f64::from(job.bytes);
    let ways = Site::BOTH.map(Counter::DiskBytes);
    for counter in ways.iter().chain([&Counter::LinkBytes]) {
        let bytes = cost.get(counter);
        ensure!(
            bytes >= bytes_min,
            "{counter:?} is {bytes:.0} a write, so the writes were not mirrored"
        );
    }
    ensure!(
        (cost.instructions_in(Part::Cipher) > 0.0) == server.encrypts(),
        "the profile finds a cipher where there is none, or none where there is one"
    );
    Ok(())
}
