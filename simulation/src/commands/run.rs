//! One run: of a seed, or of a transcript.

use super::mutations::{break_rule, turn_on};
use simulation::scenario::{Scenario, Style};
use simulation::timeline::Recording;
use simulation::{Failure, Simulation, Summary};
use std::path::Path;
use std::process::ExitCode;

/// Lines of the timeline that are shown after a failure.
const LINES: usize = 160;

/// The options of one run.
#[derive(Debug, clap::Args)]
pub struct Manner {
    /// Print everything as it happens, not only the end.
    #[arg(long)]
    trace: bool,
    /// Print only the result.
    #[arg(long, conflicts_with = "trace")]
    quiet: bool,
    /// Break this rule on purpose (needs the feature `mutations`).
    #[arg(long, value_name = "NAME")]
    mutation: Option<String>,
}

/// Runs a seed.
pub fn run(seed: u64, style: Style, is_prompt: bool, manner: &Manner) -> ExitCode {
    run_scenario(scenario(seed, style, is_prompt), manner, "seed")
}

/// The style that `--snapshots` or `--streams` asks for.
pub fn style(has_snapshots: bool, has_streams: bool) -> Style {
    match (has_snapshots, has_streams) {
        (_, true) => Style::Streams,
        (true, false) => Style::Snapshots,
        (false, false) => Style::Swarm,
    }
}

fn scenario(seed: u64, style: Style, is_prompt: bool) -> Scenario {
    match is_prompt {
        true => Scenario::prompt(seed, style),
        false => Scenario::drawn(seed, style),
    }
}

/// Writes a seed's scenario to a file.
pub fn write(seed: u64, style: Style, is_prompt: bool, file: &Path) -> ExitCode {
    let text = scenario(seed, style, is_prompt).to_text();
    match std::fs::write(file, text) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{} can't be written: {error}", file.display());
            ExitCode::FAILURE
        }
    }
}

/// Runs a transcript.
pub fn replay(file: &Path, manner: &Manner) -> ExitCode {
    let text = match std::fs::read_to_string(file) {
        Ok(text) => text,
        Err(error) => {
            eprintln!("{} can't be read: {error}", file.display());
            return ExitCode::from(2);
        }
    };
    match Scenario::parse(&text) {
        Ok(scenario) => run_scenario(scenario, manner, "transcript of seed"),
        Err(error) => {
            eprintln!("{}: {error}", file.display());
            ExitCode::from(2)
        }
    }
}

fn run_scenario(scenario: Scenario, manner: &Manner, what: &str) -> ExitCode {
    if let Some(name) = &manner.mutation
        && let Err(error) = break_rule(name)
    {
        eprintln!("{error}");
        return ExitCode::from(2);
    }
    turn_on(manner.mutation.as_deref());
    let seed = scenario.seed;
    let recording = if manner.trace {
        Recording::Print
    } else if manner.quiet {
        Recording::Off
    } else {
        Recording::Last(LINES)
    };
    match Simulation::new(scenario, recording).run() {
        Ok(summary) => {
            println!("{what} {seed}: fine; {}", describe(&summary));
            ExitCode::SUCCESS
        }
        Err(failure) => {
            for line in &failure.lines {
                println!("{line}");
            }
            println!("{what} {seed} {}", headline(&failure));
            ExitCode::FAILURE
        }
    }
}

/// What a failure is, in the form that `search` reads from a process of its own: rule and time come first.
pub fn headline(failure: &Failure) -> String {
    format!(
        "BROKE A RULE: {} at {} us: {}",
        failure.rule,
        failure.at / 1000,
        failure.what
    )
}

/// A run's numbers.
pub fn describe(summary: &Summary) -> String {
    format!(
        "{:.1} s of virtual time, {} events, {} of {} operations answered, {} faults, {} promotions, {} shrinks, {} growths, {} deactivations, {} sites failed over by the policy, {} takeovers in a site, {} replicas added or removed, {} forced generations, {} rises of the level, {} starts with the version before, {} losses of all kernels, {} disks put back, {} found out, {} runs ended by a loss in kvdb, {} snapshots, {} of groups, {} cut again, {} clones, {} origins deleted, {} restores, {} reads of images, {} lists of changes, {} older copies used, {} successors swapped, {} replayed, {} bad blocks in them, {} OK verdicts, {} refusals by planners, {} undeleted, {} scheduled snapshots, {} pruned, {} restores of kvdb, {} replicas evacuated, {} rebuilt, {} rebalanced, {} jobs cancelled, {} clones flattened, hash {:016x}",
        summary.nanoseconds as f64 / 1e9,
        summary.events,
        summary.answered,
        summary.operations,
        summary.faults,
        summary.opened,
        summary.shrunk,
        summary.grown,
        summary.deactivated,
        summary.failed_over,
        summary.taken_over,
        summary.replicas_changed,
        summary.forced,
        summary.risen,
        summary.gone_back,
        summary.kernels_lost,
        summary.restored,
        summary.renewed,
        summary.forked,
        summary.snapshots,
        summary.groups,
        summary.voided,
        summary.cloned,
        summary.origins_deleted,
        summary.volumes_restored,
        summary.images_read,
        summary.changes_listed,
        summary.fallen_back,
        summary.swapped,
        summary.replayed,
        summary.rotted,
        summary.verdicts_ok,
        summary.refused,
        summary.undeleted,
        summary.scheduled,
        summary.pruned,
        summary.kvdb_restored,
        summary.evacuated,
        summary.rebuilt,
        summary.rebalanced,
        summary.jobs_cancelled,
        summary.flattened,
        summary.hash
    )
}
