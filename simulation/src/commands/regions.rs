//! Runs two clusters with far copies and backups: one seed or transcript in full, or many seeds, listed by the rule that they break.

use super::child;
use super::mutations::{break_rule, turn_on};
use super::search::{fresh_seed, show_progress};
use clap::{ArgGroup, Args, ValueEnum};
use parking_lot::Mutex;
use simulation::regions::{self, Rule, Sight, Violation, plan::Plan};
use simulation::shrink::Trial;
use simulation::timeline::Recording;
use std::collections::BTreeMap;
use std::fs;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

/// Most runs take a few seconds.
const RUN_TIME_MAX: Duration = Duration::from_secs(600);
const SEEDS_LISTED_MAX: usize = 12;
/// Begins each line of a run that reports a broken rule.
const BROKEN: &str = "BROKE ";
const INCOMPLETE: &str =
    "progress was not checked: a job has outlasted the run, or kvdb has lost commits";

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("one").conflicts_with_all(["seeds", "from", "jobs", "only"])))]
pub struct Options {
    /// Run only this seed.
    #[arg(long, group = "one")]
    seed: Option<u64>,
    /// Run this transcript.
    #[arg(long, group = "one", value_name = "FILE")]
    replay: Option<PathBuf>,
    /// Print the steps, jobs and points as they happen. Twice: also the events inside each cluster.
    #[arg(long, action = clap::ArgAction::Count, requires = "one")]
    trace: u8,
    /// Stop as soon as this rule breaks, and ignore the others except `cluster`.
    #[arg(long)]
    rule: Option<Rule>,
    /// Write the plan to this file. With --rule, first leave out all that is not needed to break it.
    #[arg(long, value_name = "FILE", requires = "one", conflicts_with = "trace")]
    write: Option<PathBuf>,
    /// How long to spend on making it small, in seconds.
    #[arg(long, default_value_t = 120, requires = "write")]
    shrink_s: u32,
    /// How many seeds.
    #[arg(long, default_value = "200")]
    seeds: NonZero<u32>,
    /// The first one; by default, it is derived from the time.
    #[arg(long, value_parser = clap::value_parser!(u64).range(..1 << 63))]
    from: Option<u64>,
    /// Skip the other seeds, and do not count them.
    #[arg(long)]
    only: Option<Feature>,
    /// Processes at once; by default, one for each processor.
    #[arg(long)]
    jobs: Option<NonZero<usize>>,
    /// Make this mistake on purpose (needs the feature `mutations`). A search omits the rules that a seed also breaks without it.
    #[arg(long, value_name = "NAME")]
    mutation: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Feature {
    /// Far copies without a repository.
    Far,
    /// Backups, with or without far copies.
    Backups,
}

/// The broken rules of one run, by name.
type Broken = BTreeMap<String, Violation>;

/// Exits with 1 if a rule breaks, and with 2 if nothing could be run.
pub fn regions(options: &Options) -> ExitCode {
    match run(options) {
        Ok(is_fine) => ExitCode::from(u8::from(!is_fine)),
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(2)
        }
    }
}

fn run(options: &Options) -> Result<bool, String> {
    options.mutation.as_deref().map(break_rule).transpose()?;
    let plan = match (options.seed, &options.replay) {
        (Some(seed), _) => Plan::drawn(seed),
        (None, Some(file)) => {
            let text = fs::read_to_string(file)
                .map_err(|it| format!("{} can't be read: {it}", file.display()))?;
            Plan::parse(&text).map_err(|it| format!("{}: {it}", file.display()))?
        }
        (None, None) => return Ok(run_many(options)),
    };
    match &options.write {
        Some(file) => write(plan, file, options).map(|()| true),
        None => Ok(run_one(plan, options)),
    }
}

fn run_one(plan: Plan, options: &Options) -> bool {
    turn_on(options.mutation.as_deref());
    let recording = |level| match options.trace >= level {
        true => Recording::Print,
        false => Recording::Off,
    };
    let mut outcome = regions::run(plan, options.rule, recording(1), recording(2));
    outcome
        .findings
        .broken
        .retain(|rule, _| *rule == Rule::Cluster || options.rule.is_none_or(|it| it == *rule));
    for (rule, Violation { at_us, what }) in &outcome.findings.broken {
        println!("{BROKEN}{rule} at {at_us} us: {what}");
    }
    if outcome.findings.broken.is_empty() && !outcome.findings.sights.contains_key(&Sight::End) {
        println!("{INCOMPLETE}");
    }
    let (seconds, sights) = (outcome.nanoseconds as f64 / 1e9, &outcome.findings.sights);
    println!(
        "{seconds:.1} s of virtual time, compared {sights:?}, hash {:016x}",
        outcome.hash
    );
    outcome.findings.broken.is_empty()
}

fn write(mut plan: Plan, file: &Path, options: &Options) -> Result<(), String> {
    let mut head = String::new();
    if let Some(rule) = options.rule {
        let length = plan.length();
        println!("making it small, for about {} s at most", options.shrink_s);
        let until = Instant::now() + Duration::from_secs(options.shrink_s.into());
        let shrunk = plan.shrink(&mut Trials {
            options,
            rule,
            until,
        });
        plan = shrunk
            .ok_or_else(|| format!("this run does not break {rule}, so nothing was written"))?;
        println!(
            "{} of {length} steps, faults and commands are left",
            plan.length()
        );
        head = match &options.mutation {
            Some(name) => format!("# mutation: {name} breaks {rule}\n"),
            None => format!("# This broke {rule}.\n"),
        };
    }
    fs::write(file, head + &plan.to_text())
        .map_err(|it| format!("{} can't be written: {it}", file.display()))
}

struct Trials<'a> {
    options: &'a Options,
    rule: Rule,
    until: Instant,
}

impl Trial<Plan> for Trials<'_> {
    fn breaks(&mut self, plan: &Plan) -> Option<u64> {
        let file = tempfile::NamedTempFile::new().ok()?;
        fs::write(&file, plan.to_text()).ok()?;
        let broken = find_broken(["--replay", file.path().to_str()?], self.options);
        Some(broken.get(&self.rule.to_string())?.at_us)
    }

    fn may_go_on(&self) -> bool {
        Instant::now() < self.until
    }
}

fn run_many(options: &Options) -> bool {
    let (from, count) = (
        options.from.unwrap_or_else(fresh_seed),
        u64::from(options.seeds.get()),
    );
    let jobs = options.jobs.or(std::thread::available_parallelism().ok());
    let is_wanted = |seed: &u64| {
        options
            .only
            .is_none_or(|it| Plan::drawn(*seed).setup.has_repository == (it == Feature::Backups))
    };
    let (seeds, results, begun) = (
        Mutex::new(Some((from..).filter(is_wanted).take(count as usize))),
        Mutex::new(BTreeMap::new()),
        Instant::now(),
    );
    println!("{count} seeds of two clusters from {from} on");
    let work = || {
        for seed in std::iter::from_fn(|| seeds.lock().as_mut()?.next()) {
            let broken = find_broken(["--seed", &seed.to_string()], options);
            if options.rule.is_some() && !broken.is_empty() {
                *seeds.lock() = None;
            }
            if !broken.is_empty() {
                println!("regions --seed {seed} breaks {:?}", broken.keys());
            }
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
        for (rule, it) in broken {
            rules.entry(rule).or_default().push((seed, &it.what));
        }
    }
    for (rule, seeds) in rules {
        println!("\n{rule}: {} seeds", seeds.len());
        for (seed, what) in seeds.iter().take(SEEDS_LISTED_MAX) {
            println!("    regions --seed {seed}: {what:.240}");
        }
    }
    let failed = results.values().filter(|it| !it.is_empty()).count();
    println!(
        "\ntwo clusters, seeds {from} to {}: {} passed, {failed} failed, in {} s",
        results.keys().next_back().unwrap_or(&from),
        results.len() - failed,
        begun.elapsed().as_secs()
    );
    failed == 0
}

/// The rules that a seed or transcript breaks. With a mutation, only those that it keeps without.
fn find_broken(source: [&str; 2], options: &Options) -> Broken {
    let mut broken = run_child(source, options.rule, options.mutation.as_deref());
    if options.mutation.is_some() && !broken.is_empty() {
        let anyway = run_child(source, options.rule, None);
        broken.retain(|rule, _| !anyway.contains_key(rule));
    }
    broken
}

fn run_child(source: [&str; 2], rule: Option<Rule>, mutation: Option<&str>) -> Broken {
    let ended = std::env::current_exe().and_then(|program| {
        let mut command = Command::new(program);
        command.arg("regions").args(source);
        command.args(rule.map(|it| format!("--rule={it}")));
        command.args(mutation.map(|it| format!("--mutation={it}")));
        child::run(command, RUN_TIME_MAX)
    });
    let output = match ended {
        Ok(ended) if ended.is_success => {
            if rule.is_none() && ended.output.contains(INCOMPLETE) {
                println!("regions {}: {INCOMPLETE}", source.join(" "));
            }
            return Broken::new();
        }
        Ok(ended) => ended.output,
        Err(error) => error.to_string(),
    };
    let mut broken = Broken::from_iter(output.lines().filter_map(|line| {
        let (rule, rest) = line.strip_prefix(BROKEN)?.split_once(" at ")?;
        let (at_us, what) = rest.split_once(" us: ")?;
        Some((
            rule.to_owned(),
            Violation {
                at_us: at_us.parse().ok()?,
                what: what.to_owned(),
            },
        ))
    }));
    if broken.is_empty() {
        // A panic has its message on the second line.
        let what = Vec::from_iter(output.trim().lines().take(2)).join(" ");
        broken.insert("crash".to_owned(), Violation { at_us: 0, what });
    }
    broken
}
