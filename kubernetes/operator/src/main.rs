//! `isthmus-operator`: keeps a stopped copy of applications in a second Kubernetes cluster, and fails them over.
//!
//! One operator runs in each of the two clusters (decision 49). It keeps no state of its own, so it can be killed at any time.
//!
//! Reading order: [`server`] starts the controllers: [`domains`], [`pairs`], [`migrations`], [`schedules`], [`actions`], [`backups`], [`restores`] and [`volsync`].
//! They share [`controller`], [`options`], [`site`], [`storage`], [`workers`], [`events`], [`leftovers`] and [`hook`].
//! [`far`] is what they need for a pair with two storage clusters. [`chart`] is for nodes that the Helm chart runs.

mod actions;
mod backups;
mod chart;
mod controller;
mod domains;
mod events;
mod far;
mod hook;
mod jobs;
mod leftovers;
mod metrics;
mod migrations;
mod names;
mod options;
mod pairs;
mod quiescing;
mod repositories;
mod restores;
mod schedules;
mod server;
mod site;
mod snapshots;
mod storage;
mod volsync;
mod workers;

use clap::{Parser, Subcommand, ValueEnum};
use std::io::Write;
use std::process::ExitCode;
use tracing_subscriber::EnvFilter;

/// The Kubernetes operator of Isthmus: fails applications over between two sites
#[derive(Debug, Parser)]
#[command(name = "isthmus-operator", version, propagate_version = true)]
struct Arguments {
    /// Log format (logs go to standard error; filter them with RUST_LOG)
    #[arg(long, global = true, value_enum, default_value_t)]
    log_format: LogFormat,
    #[command(subcommand)]
    command: Command,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum LogFormat {
    /// Human-readable text
    #[default]
    Text,
    /// One JSON object per line
    Json,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the operator for one Kubernetes cluster
    #[command(
        after_help = "Example:\n  isthmus-operator run --kubeconfig site-a.kubeconfig --api http://127.0.0.1:9440"
    )]
    Run(Box<options::Options>),
    /// Print the custom resource definitions as YAML
    Crds,
    /// Found or join a storage cluster, then run this machine's node; started by the Helm chart
    #[command(hide = true)]
    Node(Box<chart::entry::Options>),
    /// Guard this machine's node against rollouts and drains; started by the Helm chart
    #[command(hide = true)]
    Agent(chart::release::Placement),
    /// Stop the operator and remove its finalizers; started by helm uninstall
    #[command(hide = true)]
    Uninstall {
        /// The release's namespace
        #[arg(long, env = "POD_NAMESPACE")]
        namespace: String,
    },
}

fn main() -> ExitCode {
    match act(Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Where even this can't be written, the exit code says it.
            let _ = writeln!(std::io::stderr(), "error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn act(arguments: Arguments) -> anyhow::Result<()> {
    if !matches!(arguments.command, Command::Crds) {
        start_log(arguments.log_format)?;
    }
    match arguments.command {
        Command::Run(options) => server::run(*options),
        Command::Node(options) => chart::entry::run(&options),
        Command::Agent(placement) => chart::agent::run(&placement),
        Command::Uninstall { namespace } => chart::uninstall::run(&namespace),
        Command::Crds => {
            let mut text = String::new();
            for definition in isthmus_resources::definitions() {
                text += "---\n";
                text += &serde_saphyr::to_string(&definition)?;
            }
            Ok(std::io::stdout().write_all(text.as_bytes())?)
        }
    }
}

fn start_log(format: LogFormat) -> anyhow::Result<()> {
    let text = std::env::var("RUST_LOG")
        .ok()
        .filter(|text| !text.is_empty());
    // kube logs each failed request, which we report ourselves, and only once.
    let text = text.unwrap_or_else(|| "info,kube_client=off,kube_runtime=off".to_owned());
    let filter =
        EnvFilter::try_new(&text).map_err(|error| anyhow::anyhow!("RUST_LOG '{text}': {error}"))?;
    let lines = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr);
    match format {
        LogFormat::Text => lines.with_ansi(false).init(),
        LogFormat::Json => lines.json().init(),
    }
    Ok(())
}
