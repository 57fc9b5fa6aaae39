//! Runs the simulator: one seed, many, or a transcript; and measures how fast it is.

mod commands {
    pub mod child;
    pub mod failures;
    pub mod mutations;
    pub mod regions;
    pub mod run;
    pub mod search;
    pub mod speed;
    pub mod sweep;
}

use clap::{Parser, Subcommand};
use commands::{mutations, regions, run, search, speed, sweep};
use std::path::PathBuf;
use std::process::ExitCode;

/// Whole clusters in one thread from one seed: finds, shrinks, replays and explains broken rules.
#[derive(Debug, Parser)]
#[command(name = "simulation")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Runs one seed, and shows what happened.
    Run {
        /// The seed.
        #[arg(long)]
        seed: u64,
        /// Leave out what is late and does not fail: sick disks, unsteady links. So the tests run their fresh seeds.
        #[arg(long)]
        prompt: bool,
        /// Add snapshots, groups, clones and restores.
        #[arg(long)]
        snapshots: bool,
        /// Add long writes in a row, and to some seeds snapshots.
        #[arg(long, conflicts_with = "snapshots")]
        streams: bool,
        #[command(flatten)]
        manner: run::Manner,
        /// Write the scenario of the seed to this file, for `replay`, instead of running it.
        #[arg(long, value_name = "FILE")]
        write: Option<PathBuf>,
    },
    /// Runs many seeds; stops at the first that breaks a rule, makes it small, and shows what happened.
    Search(search::Options),
    /// Runs consecutive seeds over all families of scenarios, and lists those that fail.
    Sweep(sweep::Options),
    /// Runs two clusters with far copies and backups, and lists the seeds that break each rule.
    Regions(regions::Options),
    /// Runs a transcript: the scenario in a file, as `search` and `run --write` leave it.
    Replay {
        /// The file.
        file: PathBuf,
        #[command(flatten)]
        manner: run::Manner,
    },
    /// Breaks rules on purpose, and counts the seeds until that is seen.
    Mutations(mutations::Options),
    /// Measures how many simulated seconds pass in one second, with 200 operations in each.
    Speed {
        /// Runs.
        #[arg(long, default_value_t = 5)]
        seeds: u64,
    },
    /// Explores the protocol's model.
    Model(isthmus_model::Arguments),
}

fn main() -> ExitCode {
    match Arguments::parse().command {
        Command::Run {
            seed,
            prompt,
            snapshots,
            streams,
            manner,
            write: None,
        } => run::run(seed, run::style(snapshots, streams), prompt, &manner),
        Command::Run {
            seed,
            prompt,
            snapshots,
            streams,
            write: Some(file),
            ..
        } => run::write(seed, run::style(snapshots, streams), prompt, &file),
        Command::Search(options) => search::search(&options),
        Command::Sweep(options) => sweep::sweep(&options),
        Command::Regions(options) => regions::regions(&options),
        Command::Replay { file, manner } => run::replay(&file, &manner),
        Command::Mutations(options) => mutations::mutations(&options),
        Command::Speed { seeds } => speed::speed(seeds),
        Command::Model(arguments) => isthmus_model::run(&arguments),
    }
}
