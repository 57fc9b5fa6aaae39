//! Seeds of two clusters with far copies and backups. One seed is shown in full; of several, those that break each rule are listed.

use super::child;
use super::mutations::{break_rule, turn_on};
use super::search::{fresh_seed, show_progress};
use clap::Args;
use parking_lot::Mutex;
use simulation::regions::{self, plan::Plan};
use simulation::timeline::Recording;
use std::collections::BTreeMap;
use std::num::NonZero;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

/// Most seeds take a few seconds.
const SEED_TIME_MAX: Duration = Duration::from_secs(600);
const SEEDS_LISTED_MAX: usize = 12;
/// Begins each line of a run that reports a broken rule.
const BROKEN: &str = "BROKE ";

#[derive(Debug, Args)]
pub struct Options {
    /// Run only this seed.
    #[arg(long, conflicts_with_all = ["seeds", "from", "jobs"])]
    seed: Option<u64>,
    /// Print the steps, jobs and points of that seed as they happen. Twice: also the events inside each cluster.
    #[arg(long, action = clap::ArgAction::Count, requires = "seed")]
    trace: u8,
    /// How many seeds.
    #[arg(long, default_value = "200")]
    seeds: NonZero<u32>,
    /// The first one; by default, it is derived from the time.
    #[arg(long, value_parser = clap::value_parser!(u64).range(..1 << 63))]
    from: Option<u64>,
    /// Processes at once; by default, one for each processor.
    #[arg(long)]
    jobs: Option<NonZero<usize>>,
    /// Break this rule on purpose (needs the feature `mutations`).
    #[arg(long, value_name = "NAME")]
    mutation: Option<String>,
}

/// Runs the seeds. Fails if any breaks a rule.
pub fn regions(options: &Options) -> ExitCode {
    if let Some(Err(error)) = options.mutation.as_deref().map(break_rule) {
        eprintln!("{error}");
        return ExitCode::from(2);
    }
    let is_fine = match options.seed {
        Some(seed) => run_one(seed, options),
        None => run_many(options),
    };
    ExitCode::from(u8::from(!is_fine))
}

fn run_one(seed: u64, options: &Options) -> bool {
    turn_on(options.mutation.as_deref());
    let recording = |level| {
        if options.trace >= level {
            Recording::Print
        } else {
            Recording::Off
        }
    };
    let outcome = regions::run(Plan::drawn(seed), recording(1), recording(2));
    for (rule, what) in &outcome.findings.broken {
        println!("{BROKEN}{rule:?}: {what}");
    }
    let (seconds, sights) = (outcome.nanoseconds as f64 / 1e9, &outcome.findings.sights);
    println!(
        "seed {seed}: {seconds:.1} s of virtual time, compared {sights:?}, hash {:016x}",
        outcome.hash
    );
    outcome.findings.broken.is_empty()
}

fn run_many(options: &Options) -> bool {
    let (from, count) = (
        options.from.unwrap_or_else(fresh_seed),
        u64::from(options.seeds.get()),
    );
    let jobs = options.jobs.or(std::thread::available_parallelism().ok());
    let (seeds, results, begun) = (
        Mutex::new(from..from + count),
        Mutex::new(BTreeMap::new()),
        Instant::now(),
    );
    println!("{count} seeds of two clusters from {from} on");
    let work = || {
        for seed in std::iter::from_fn(|| seeds.lock().next()) {
            let broken = run_child(seed, options.mutation.as_deref());
            let mut results = results.lock();
            results.insert(seed, broken);
            show_progress(results.len() as u64, count, begun);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..jobs.map_or(1, NonZero::get) {
            scope.spawn(work);
        }
    });
    let (results, mut rules) = (results.into_inner(), BTreeMap::<_, Vec<_>>::new());
    for (seed, broken) in &results {
        broken
            .iter()
            .for_each(|(rule, what)| rules.entry(rule).or_default().push((seed, what)));
    }
    for (rule, seeds) in rules {
        println!("\n{rule}: {} seeds", seeds.len());
        for (seed, what) in seeds.iter().take(SEEDS_LISTED_MAX) {
            println!("    regions --seed {seed}: {what:.240}");
        }
    }
    let failed = results.values().filter(|it| !it.is_empty()).count() as u64;
    println!(
        "\nseeds {from} to {}: {} passed, {failed} failed, in {} s",
        from + count - 1,
        count - failed,
        begun.elapsed().as_secs()
    );
    failed == 0
}

/// The rules that a seed breaks, each with what was found.
fn run_child(seed: u64, mutation: Option<&str>) -> Vec<(String, String)> {
    let ended = std::env::current_exe().and_then(|program| {
        let mut command = Command::new(program);
        command.args(["regions", "--seed", &seed.to_string()]);
        command.args(mutation.iter().flat_map(|name| ["--mutation", name]));
        child::run(command, SEED_TIME_MAX)
    });
    let output = match ended {
        Ok(ended) if ended.is_success => return Vec::new(),
        Ok(ended) => ended.output,
        Err(error) => error.to_string(),
    };
    let broken = output
        .lines()
        .filter_map(|it| it.strip_prefix(BROKEN)?.split_once(": "));
    let broken = Vec::from_iter(broken.map(|(rule, what)| (rule.to_owned(), what.to_owned())));
    match broken.is_empty() {
        // A panic has its message on the second line.
        true => vec![(
            "Crash".to_owned(),
            Vec::from_iter(output.trim().lines().take(2)).join(" "),
        )],
        false => broken,
    }
}
