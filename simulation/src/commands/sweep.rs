//! Consecutive seeds over all families of scenarios, for `./test --search`. It goes on after a broken rule, a panic or a hang.

use super::child;
use super::search::{Only, fresh_seed, show_progress};
use clap::{Args, ValueEnum};
use parking_lot::Mutex;
use simulation::scenario::{Scenario, Style};
use std::collections::BTreeMap;
use std::num::NonZero;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

/// Most seeds take less than a second.
const SEED_TIME_MAX: Duration = Duration::from_secs(600);

#[derive(Debug, Args)]
pub struct Options {
    /// How many.
    #[arg(long, default_value = "2000")]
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

#[derive(Default)]
struct Tally {
    passed: u64,
    failed: u64,
    /// The seeds of each family. A seed may belong to several.
    families: BTreeMap<String, u64>,
}

/// Runs the seeds, and ends with a summary of one line.
pub fn sweep(options: &Options) -> ExitCode {
    let (from, count) = (
        options.from.unwrap_or_else(fresh_seed),
        u64::from(options.seeds.get()),
    );
    let jobs = options.jobs.or(std::thread::available_parallelism().ok());
    let (seeds, tally) = (Mutex::new(from..from + count), Mutex::new(Tally::default()));
    let begun = Instant::now();
    println!("{count} seeds from {from} on");
    let work = || {
        for seed in std::iter::from_fn(|| seeds.lock().next()) {
            let (style, flag) = style_of(seed);
            let result = run(seed, flag, options.mutation.as_deref());
            let mut tally = tally.lock();
            match result {
                Ok(()) => tally.pass(&Scenario::drawn(seed, style), style),
                Err(why) => {
                    tally.failed += 1;
                    println!(
                        "\nrun --seed {seed} {}\n    {why}",
                        flag.unwrap_or_default()
                    );
                }
            }
            show_progress(tally.passed + tally.failed, count, begun);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..jobs.map_or(1, NonZero::get) {
            scope.spawn(work);
        }
    });
    let Tally {
        passed,
        failed,
        families,
    } = tally.into_inner();
    let families = families
        .iter()
        .map(|(name, count)| format!("{name} {count}"));
    println!(
        "\npassed by family: {}",
        Vec::from_iter(families).join(", ")
    );
    println!(
        "seeds {from} to {}: {passed} passed, {failed} failed, in {} s",
        from + count - 1,
        begun.elapsed().as_secs()
    );
    ExitCode::from(u8::from(failed > 0))
}

/// The style of a seed, and its flag. The plain style draws all other families.
fn style_of(seed: u64) -> (Style, Option<&'static str>) {
    match seed % 5 {
        3 => (Style::Snapshots, Some("--snapshots")),
        4 => (Style::Streams, Some("--streams")),
        _ => (Style::Swarm, None),
    }
}

fn run(seed: u64, flag: Option<&str>, mutation: Option<&str>) -> Result<(), String> {
    let mut command = Command::new(std::env::current_exe().map_err(|it| it.to_string())?);
    command
        .args(["run", "--quiet", "--seed", &seed.to_string()])
        .args(flag);
    command.args(mutation.iter().flat_map(|name| ["--mutation", name]));
    let ended = child::run(command, SEED_TIME_MAX).map_err(|it| it.to_string())?;
    if ended.is_success {
        return Ok(());
    }
    // A panic has its message on the second line.
    let lines = Vec::from_iter(ended.output.trim().lines().take(2));
    Err(format!("{:.300}", lines.join(" ")))
}

impl Tally {
    fn pass(&mut self, scenario: &Scenario, style: Style) {
        self.passed += 1;
        let mut count = |name: &str, is_in| {
            *self.families.entry(name.to_owned()).or_default() += u64::from(is_in)
        };
        count("snapshots", scenario.has_snapshots());
        count("streams", style == Style::Streams);
        for family in Only::value_variants() {
            if let Some(value) = family.to_possible_value() {
                count(value.get_name(), family.is_in(scenario));
            }
        }
    }
}
