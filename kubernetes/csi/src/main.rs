//! `isthmus-csi`: the CSI driver, as controller, as node service, or both, on one Unix socket.
//!
//! Reading order: [`server`], [`identity`], [`controller`], [`snapshots`], [`addons`], [`node`], [`attachment`], [`devices`]; what they share: [`cluster`] (the admin API),
//! [`contact`], [`names`], [`parameters`], [`capabilities`], [`sizes`], [`refusals`], [`programs`], [`kubernetes`], [`log`],
//! [`service`], [`claims`], [`labels`], [`paging`], [`source_content`], [`waiting`].

mod addons;
mod attachment;
mod capabilities;
mod claims;
mod cluster;
mod contact;
mod controller;
mod devices;
mod identity;
mod kubernetes;
mod labels;
mod log;
mod names;
mod node;
mod paging;
mod parameters;
mod programs;
mod refusals;
mod server;
mod service;
mod sizes;
mod snapshots;
mod source_content;
mod waiting;

use clap::{Parser, Subcommand, ValueEnum};
use isthmus_attach::{guard, shutdown};
use std::io::Write;
use std::process::ExitCode;
use tracing_subscriber::EnvFilter;

/// The CSI driver of Isthmus: mirrored volumes for Kubernetes and other orchestrators
#[derive(Debug, Parser)]
#[command(name = "isthmus-csi", version, propagate_version = true)]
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
    /// Run the driver
    #[command(
        after_help = "Example:\n  isthmus-csi run --endpoint unix:///run/csi/csi.sock --api http://127.0.0.1:9440 --node"
    )]
    Run(server::Options),
    /// Keep one volume attached to this machine; started automatically by the driver
    #[command(hide = true)]
    Attach(attachment::Options),
    /// Be the parent of this machine's attachments; started by the Helm chart
    #[command(hide = true)]
    Devices(devices::Options),
    /// Have that parent start an attachment; for --attach-launcher
    #[command(hide = true)]
    Launch(devices::Launch),
}

fn main() -> ExitCode {
    let companion = guard::run_if_started(|_, _| {}).or_else(shutdown::run_if_started);
    match companion.map_or_else(|| act(Arguments::parse()), |ended| Ok(ended?)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Where even this can't be written, the exit code says it.
            let _ = writeln!(std::io::stderr(), "error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn act(arguments: Arguments) -> anyhow::Result<()> {
    start_log(arguments.log_format)?;
    match arguments.command {
        Command::Run(options) => server::run(options),
        Command::Attach(options) => attachment::run(options),
        Command::Devices(options) => devices::run(&options),
        Command::Launch(wanted) => devices::launch(wanted),
    }
}

fn start_log(format: LogFormat) -> anyhow::Result<()> {
    let text = std::env::var("RUST_LOG").unwrap_or_default();
    let text = if text.is_empty() {
        "info,fuser=error"
    } else {
        text.as_str()
    };
    let filter =
        EnvFilter::try_new(text).map_err(|error| anyhow::anyhow!("RUST_LOG '{text}': {error}"))?;
    let lines = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr);
    match format {
        LogFormat::Text => lines.with_ansi(false).init(),
        LogFormat::Json => lines.json().init(),
    }
    Ok(())
}
