//! `isthmusd`: one node of an Isthmus cluster, and `quickstart`, a whole one on this machine.
//!
//! Reading order: `run` (a node's life), [`parts`], [`limits`], [`store`], [`founding`], [`membership`], [`neighbours`], [`switchboard`], [`own_state`], [`cluster`],
//! [`isthmusd_data_path`] (a crate of its own), [`listeners`] (of [`isthmusd_admin`]), [`control`] (what a leader does by itself),
//! [`generation`], [`links`], [`metrics`], [`quickstart`], [`attach`], [`diagnosis`], [`config_check`], [`setup`], [`new_node`], [`renewal`].

#![allow(rustdoc::private_intra_doc_links)]

mod admission;
mod attach;
mod boot;
mod certificates;
mod clock_check;
mod cluster;
mod config_check;
mod control;
mod counters;
mod diagnosis;
mod diagnostics;
mod founding;
mod generation;
mod history;
mod io_flusher;
mod job_progress;
mod kvdb_recovery;
mod latencies;
mod limits;
mod links;
mod listeners;
mod logging;
mod membership;
mod memory;
mod metrics;
mod neighbours;
mod new_node;
mod own_state;
mod parts;
mod pod;
mod prerequisites;
mod quickstart;
mod renewal;
mod rollback;
mod run;
mod salvage;
mod sampling;
mod scrub;
pub mod secrets;
mod series;
mod setup;
mod standard_output;
mod store;
mod switchboard;
mod updates_waiting;
mod visitors;
mod workers;

use anyhow::Context as _;
use clap::{CommandFactory, Parser, Subcommand};
use logging::LogFormat;
use setup::layout::or_installed;
use standard_output::say;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

/// A node of an Isthmus cluster: synchronous block storage over two sites
#[derive(Debug, Parser)]
#[command(name = "isthmusd", version, propagate_version = true)]
struct Arguments {
    /// Log format (logs go to standard error; filter them with RUST_LOG)
    #[arg(long, global = true, value_enum, default_value_t)]
    log_format: LogFormat,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node
    #[command(
        after_help = "Examples:\n  isthmusd run --config /etc/isthmus/a1.toml\n  isthmusd run --config /etc/isthmus/a1.toml --form-without w1\nSIGTERM and SIGINT stop it cleanly. To validate the file first, run isthmusd config check."
    )]
    Run {
        /// The node's configuration file [default: /etc/isthmus/isthmusd.toml]
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        /// Form a new cluster without waiting for this node; may be repeated. Ignored if a cluster already exists
        #[arg(long, value_name = "NODE")]
        form_without: Vec<String>,
        #[command(flatten)]
        pod: pod::PodFlags,
    },
    /// Found a cluster with this machine as its first node; others join with tokens
    Init(Box<setup::init::Init>),
    /// Add this machine to a cluster, with a token from domain-ctl create join-token
    Join(Box<setup::join::Join>),
    /// Run a trial cluster on this machine: two data nodes and a witness
    Quickstart(quickstart::Options),
    /// Make a volume a block device of this machine, and print its path
    Attach(attach::Attach),
    /// Remove a volume's block device, and let other machines attach it
    Detach(attach::Detach),
    /// List the volumes that are attached to this machine
    Attachments(attach::List),
    /// Keep one volume attached; started by attach
    #[command(hide = true)]
    Attachment {
        /// The attachment's folder
        folder: PathBuf,
    },
    /// Keep a node's history on disk; started by run
    #[command(hide = true)]
    HistoryStore(history::store::Options),
    /// List the volumes in a stopped node's data directory, or copy one to a raw file
    Salvage(salvage::Options),
    /// Force a new generation on the last data node, if its kvdb files are damaged
    RecoverKvdb(kvdb_recovery::Options),
    /// List the Prometheus metrics (same as docs/reference/metrics.md)
    #[command(after_help = "Example:\n  isthmusd metrics | grep resync")]
    Metrics,
    /// Set up clusters and nodes, check configuration files, and renew certificates
    Config {
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// Print a shell completion script
    #[command(
        after_help = "Example:\n  isthmusd completion bash > /etc/bash_completion.d/isthmusd"
    )]
    Completion {
        /// The shell to generate it for
        #[arg(value_enum)]
        shell: isthmus_manual::Shell,
    },
    /// Print the manual page for this program or one of its commands, in roff
    #[command(
        after_help = "Examples:\n  isthmusd manual config new-node | man -l -\n  isthmusd manual --all /usr/share/man/man1"
    )]
    Manual {
        /// The command, e.g. config check
        command: Vec<String>,
        /// Write all pages to this directory, creating it if needed
        #[arg(long, value_name = "FOLDER", conflicts_with = "command")]
        all: Option<PathBuf>,
    },
}

#[derive(Debug, Subcommand)]
enum ConfigCommand {
    /// Create a bundle of configuration and certificates for each node of a new cluster
    NewCluster(Box<setup::new_cluster::NewCluster>),
    /// Install a node's bundle on this machine
    Install(setup::install::Install),
    /// Report every problem in a configuration file, one per line; fail if there are errors
    #[command(after_help = "Example:\n  isthmusd config check /etc/isthmus/a1.toml")]
    Check {
        /// The file [default: /etc/isthmus/isthmusd.toml]
        file: Option<PathBuf>,
    },
    /// List all keys with type, default and meaning (same as docs/reference/configuration.md)
    #[command(after_help = "Example:\n  isthmusd config reference | less")]
    Reference,
    /// Create the configuration file and certificate for a new node
    NewNode(Box<new_node::NewNode>),
    /// Add and start a node for another disk of this machine
    AddDisk(setup::add_disk::AddDisk),
    /// Rewrite a node's file with another address or other settings; run by the Helm chart
    #[command(hide = true)]
    Adapt(setup::settings::Adapt),
    /// Renew a node's certificate by hand, keeping its key and its names
    #[command(
        after_help = "Example:\n  isthmusd config renew /etc/isthmus/b1.toml\nRun it where ca-key.pem is next to the authority's certificate."
    )]
    Renew {
        /// The node's configuration file
        file: PathBuf,
        /// Renew this certificate of another node instead; that node's key is not needed
        #[arg(long, value_name = "FILE")]
        certificate: Option<PathBuf>,
    },
}

/// Does what the command line says.
pub fn main() -> ExitCode {
    match attach::run_companion().unwrap_or_else(|| act(Arguments::parse())) {
        Ok(code) => code,
        Err(error) => {
            // Where even this can't be written, the exit code says it.
            let _ = writeln!(std::io::stderr(), "error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn act(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let done = match arguments.command {
        Command::Salvage(options) => return salvage::run(&options),
        Command::RecoverKvdb(options) => kvdb_recovery::run(&options),
        Command::Run {
            config,
            form_without,
            pod,
        } => {
            let config = isthmus_config::Config::load(&or_installed(config)?)?;
            let flusher = io_flusher::enable();
            logging::start(arguments.log_format)?;
            if let Err(error) = flusher {
                tracing::info!(%error, "the node could not register as an I/O flusher, so volumes that are mounted on this machine may hang when memory runs low: give it CAP_SYS_RESOURCE");
            }
            config_check::warn(&config);
            isthmus_disk::modes::make_new_files_private();
            run::run(config, &form_without, &pod)
        }
        Command::HistoryStore(options) => {
            parts::end_at_a_panic();
            history::store::run(&options)
        }
        Command::Init(wanted) => setup::init::init(&wanted),
        Command::Join(wanted) => setup::join::join(&wanted),
        Command::Config {
            command: ConfigCommand::Adapt(wanted),
        } => setup::settings::adapt(&wanted),
        Command::Quickstart(options) => quickstart::run(&options, arguments.log_format),
        Command::Attach(wanted) => attach::attach(&wanted, arguments.log_format),
        Command::Detach(wanted) => attach::detach(&wanted),
        Command::Attachments(wanted) => attach::list(&wanted),
        Command::Attachment { folder } => {
            logging::start(arguments.log_format)?;
            attach::serve(&folder)
        }
        Command::Config {
            command: ConfigCommand::Check { file },
        } => config_check::check(&or_installed(file)?),
        Command::Config {
            command: ConfigCommand::NewCluster(wanted),
        } => setup::new_cluster::write(&wanted),
        Command::Config {
            command: ConfigCommand::Install(wanted),
        } => setup::install::install(&wanted),
        Command::Config {
            command: ConfigCommand::Renew { file, certificate },
        } => renewal::renew(&file, certificate.as_deref()),
        Command::Config {
            command: ConfigCommand::Reference,
        } => say(&isthmus_config::document()),
        Command::Config {
            command: ConfigCommand::NewNode(wanted),
        } => new_node::write(&wanted),
        Command::Config {
            command: ConfigCommand::AddDisk(wanted),
        } => setup::add_disk::add(&wanted),
        Command::Metrics => say(&series::document()),
        Command::Completion { shell } => {
            say(&isthmus_manual::completion(Arguments::command(), shell))
        }
        Command::Manual {
            command: _,
            all: Some(folder),
        } => isthmus_manual::write_all(Arguments::command(), &folder)
            .with_context(|| format!("can't write manual pages into {}", folder.display())),
        Command::Manual { command, all: None } => {
            let page = isthmus_manual::page(Arguments::command(), &command);
            say(&page.map_err(anyhow::Error::msg)?)
        }
    };
    done.map(|()| ExitCode::SUCCESS)
}
