//! Many seeds, until one breaks a rule.

use super::failures::{self, Found};
use super::mutations::{break_rule, turn_on};
use super::run::{describe, style};
use clap::{Args, ValueEnum};
use simulation::scenario::{FRESH_FROM, Fault, Scenario, Wish};
use simulation::timeline::Recording;
use simulation::{Simulation, Summary};
use std::cell::Cell;
use std::io::{IsTerminal, Write};
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Seeds between two lines of progress that is not shown on a terminal.
const LINE_EVERY: u64 = 500;
/// `--only` gives up after so many seeds in a row without a match. The rarest family has about one seed in 150.
const MISSES_MAX: u32 = 3000;

#[derive(Debug, Args)]
pub struct Options {
    /// How many.
    #[arg(long, default_value_t = 1000)]
    pub seeds: u64,
    /// The first one; without it, one that was not used before (the time).
    #[arg(long)]
    pub from: Option<u64>,
    /// Threads.
    #[arg(long, default_value_t = 2)]
    pub jobs: u64,
    /// Only seeds whose scenarios have this.
    #[arg(long, value_name = "WHAT")]
    pub only: Option<Only>,
    /// Add snapshots, groups, clones and restores to each.
    #[arg(long)]
    pub snapshots: bool,
    /// Add long writes in a row to each, and snapshots to some.
    #[arg(long, conflicts_with = "snapshots")]
    pub streams: bool,
    /// Go on after a broken rule, and show one line for each; nothing is made small.
    #[arg(long)]
    pub all: bool,
    /// Break this rule on purpose (needs the feature `mutations`).
    #[arg(long, value_name = "NAME")]
    pub mutation: Option<String>,
    /// How long to spend on making a failure small, in seconds.
    #[arg(long, default_value_t = 120)]
    pub shrink_s: u64,
}

/// What a scenario may have.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub enum Only {
    /// Two nodes in a site, or a forced generation.
    Large,
    /// Volumes that compete for a small journal or a narrow link.
    Contention,
    /// The failover policy.
    Failover,
    /// A disk that does things late.
    SickDisk,
    /// Nodes that run the version before, or have other leases than others.
    Versions,
    /// Transports that take no more when much is on its way.
    FullQueue,
    /// Disks that go back in time.
    Rollbacks,
    /// Automatic rebuilds, maintenance and rebalancing.
    Rebuilds,
    /// Any of the following five.
    Operations,
    /// Evacuations of nodes.
    Evacuations,
    /// Restores of volumes that are cancelled.
    CancelledRestores,
    /// Volumes that are deleted and undeleted.
    Undeletions,
    /// A snapshot schedule.
    Schedules,
    /// Restores of kvdb from a saved catalog.
    KvdbRestores,
}

impl Only {
    pub fn is_in(self, scenario: &Scenario) -> bool {
        match self {
            Only::Rollbacks => scenario.has_rollbacks(),
            Only::Rebuilds => scenario.has_wish(|it| matches!(it, Wish::RebuildAfter { .. })),
            Only::Operations => scenario.has_operations(),
            Only::Evacuations => scenario.has_wish(|it| matches!(it, Wish::EvacuateNode { .. })),
            Only::CancelledRestores => {
                scenario.has_wish(|it| matches!(it, Wish::CancelRestoreHalfway { .. }))
            }
            Only::Undeletions => scenario.has_wish(|it| matches!(it, Wish::UndeleteVolume { .. })),
            Only::Schedules => scenario.has_wish(|it| matches!(it, Wish::SetSchedule { .. })),
            Only::KvdbRestores => scenario.has_wish(|it| matches!(it, Wish::RestoreKvdb { .. })),
            Only::Contention => scenario.has_contention(),
            Only::Large => scenario.is_large(),
            Only::Failover => scenario.world.failover.is_some(),
            Only::Versions => scenario.world.versions.is_some(),
            Only::SickDisk => (scenario.faults.iter())
                .any(|planned| matches!(planned.fault, Fault::SickDisk { .. })),
            Only::FullQueue => scenario.world.queue_kib.is_some(),
        }
    }
}

std::thread_local! {
    static SEED: Cell<u64> = const { Cell::new(0) };
}

struct Search<'a> {
    options: &'a Options,
    from: u64,
    begun: Instant,
    next: AtomicU64,
    begun_runs: AtomicU64,
    done: AtomicU64,
    stop: AtomicBool,
    failed: Mutex<Vec<Found>>,
    totals: Mutex<Summary>,
}

/// Searches, and says how it ended.
pub fn search(options: &Options) -> ExitCode {
    if let Some(name) = &options.mutation
        && let Err(error) = break_rule(name)
    {
        eprintln!("{error}");
        return ExitCode::from(2);
    }
    let from = options.from.unwrap_or_else(fresh_seed);
    let search = Search {
        options,
        from,
        begun: Instant::now(),
        next: AtomicU64::new(0),
        begun_runs: AtomicU64::new(0),
        done: AtomicU64::new(0),
        stop: AtomicBool::new(false),
        failed: Mutex::default(),
        totals: Mutex::default(),
    };
    report_panics(options);
    println!(
        "{} seeds from {} on, {} threads",
        options.seeds,
        search.from,
        options.jobs.max(1)
    );
    std::thread::scope(|scope| {
        for _ in 0..options.jobs.max(1) {
            scope.spawn(|| search.work());
        }
    });
    search.conclude()
}

/// A panic in any thread is a broken rule, too: it names its seed, and is made small, before the process ends.
fn report_panics(options: &Options) {
    let (all, shrink_s, mutation) = (options.all, options.shrink_s, options.mutation.clone());
    let style = style(options.snapshots, options.streams);
    std::panic::set_hook(Box::new(move |panic| {
        let found = Found {
            seed: SEED.get(),
            style,
            rule: failures::PANIC.to_owned(),
            what: panic.to_string().replace('\n', " "),
            mutation: mutation.clone(),
        };
        println!(
            "\nseed {} BROKE A RULE: {}: {}",
            found.seed, found.rule, found.what
        );
        if !all && shrink_s > 0 {
            failures::explain(&found, Duration::from_secs(shrink_s));
        }
        if !(all && cfg!(panic = "unwind")) {
            std::process::exit(1);
        }
    }));
}

impl Search<'_> {
    fn work(&self) {
        turn_on(self.options.mutation.as_deref());
        let style = style(self.options.snapshots, self.options.streams);
        let mut misses = 0;
        while !self.stop.load(Ordering::Relaxed) && misses < MISSES_MAX {
            let seed = self.from + self.next.fetch_add(1, Ordering::Relaxed);
            SEED.set(seed);
            let scenario = Scenario::drawn(seed, style);
            if (self.options.only).is_some_and(|only| !only.is_in(&scenario)) {
                misses += 1;
                continue;
            }
            misses = 0;
            if self.begun_runs.fetch_add(1, Ordering::Relaxed) >= self.options.seeds {
                return;
            }
            let run = || Simulation::new(scenario, Recording::Off).run();
            // Without unwinding, a panic ends the process in its hook.
            let Ok(ended) = std::panic::catch_unwind(run) else {
                continue;
            };
            match ended {
                Ok(summary) => {
                    if let Ok(mut totals) = self.totals.lock() {
                        totals.add(&summary);
                    }
                }
                Err(failure) => {
                    self.stop.store(!self.options.all, Ordering::Relaxed);
                    let first = failure.what.lines().next().unwrap_or_default();
                    println!("\nseed {seed} BROKE A RULE: {}: {first}", failure.rule);
                    if let Ok(mut failed) = self.failed.lock() {
                        failed.push(Found {
                            seed,
                            style,
                            rule: failure.rule.to_owned(),
                            what: failure.what,
                            mutation: self.options.mutation.clone(),
                        });
                    }
                }
            }
            let done = self.done.fetch_add(1, Ordering::Relaxed) + 1;
            show_progress(done, self.options.seeds, self.begun);
        }
    }

    fn conclude(&self) -> ExitCode {
        let elapsed = self.begun.elapsed().as_secs_f64();
        let failed = self.failed.lock().map(|failed| failed.clone());
        let failed = failed.unwrap_or_default();
        if let Ok(totals) = self.totals.lock() {
            let last = self.from + self.next.load(Ordering::Relaxed).saturating_sub(2);
            let (done, broken) = (self.done.load(Ordering::Relaxed), failed.len());
            println!(
                "\n{done} seeds up to {last} in {elapsed:.1} s, {broken} broke a rule; {}",
                describe(&totals)
            );
        }
        let explained = !self.options.all && self.options.shrink_s > 0;
        if let Some(found) = failed.first().filter(|_| explained) {
            failures::explain(found, Duration::from_secs(self.options.shrink_s));
        }
        if failed.is_empty() && self.begun_runs.load(Ordering::Relaxed) < self.options.seeds {
            eprintln!(
                "{MISSES_MAX} seeds in a row do not match --only: leave out --from, --snapshots and --streams"
            );
            return ExitCode::from(2);
        }
        // A seed that panics is not counted as done.
        let has_passed =
            failed.is_empty() && self.done.load(Ordering::Relaxed) == self.options.seeds;
        ExitCode::from(u8::from(!has_passed))
    }
}

/// A seed that no earlier search has used: no search runs a thousand seeds a second.
pub fn fresh_seed() -> u64 {
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    FRESH_FROM + now.as_secs() * 1000
}

/// Shows a bar on a terminal, and else a line now and then.
pub fn show_progress(done: u64, seeds: u64, begun: Instant) {
    let terminal = std::io::stdout().is_terminal();
    let due = if terminal {
        done.is_multiple_of(5)
    } else {
        done.is_multiple_of(LINE_EVERY)
    };
    if !due {
        return;
    }
    let elapsed = begun.elapsed().max(Duration::from_millis(1));
    let rate = done as f64 / elapsed.as_secs_f64();
    let left = seeds.saturating_sub(done) as f64 / rate;
    if terminal {
        let filled = (done * 30 / seeds.max(1)) as usize;
        let bar = format!("{}{}", "#".repeat(filled), ".".repeat(30 - filled.min(30)));
        print!("\r[{bar}] {done} of {seeds} seeds, {rate:.1} seeds/s, {left:.0} s left   ");
        let _ = std::io::stdout().flush();
    } else {
        println!("{done} of {seeds} seeds, {rate:.1} seeds/s, {left:.0} s left");
    }
}
