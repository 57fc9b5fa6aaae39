//! A whole cluster on this machine, to try it: `a1` in `site-a`, `b1` in `site-b`, `w1` in `witness`, each a process of its own.
//!
//! The folder keeps everything: certificates, `kubeconfig`, `a1.toml`, `a1.pid`, `a1.log`, `a1/` … A start with the same folder goes on with
//! the same data. A node that ends is reported, not restarted: its user may be testing. If quickstart itself is killed, its nodes
//! go on; the next start then finds their ports in use and says so.
//!
//! Reading order: [`folder`] (files, made so that a crash at any point can be resumed), [`kubeconfig`], [`ports`], [`children`], [`ready`], [`strays`].

mod children;
mod folder;
mod kubeconfig;
mod ports;
mod ready;
mod strays;

#[cfg(test)]
mod tests;

use crate::logging::LogFormat;
use crate::standard_output::say;
use anyhow::Context;
use children::Children;
use isthmus_api::size;
use isthmus_config::Config;
use ports::PortOptions;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::signal::unix::{SignalKind, signal};

/// How long the nodes may take until they serve; three seconds are usual.
const READY_WITHIN: Duration = Duration::from_secs(60);

/// The command line of quickstart.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  isthmusd quickstart\n  isthmusd quickstart --data-dir /tmp/isthmus --volume vm1:10GiB --volume vm2:512MiB\nCtrl-C stops all nodes; run the same command to resume with the same data."
)]
pub struct Options {
    /// Where the nodes keep their data and files
    #[arg(long, default_value = "./isthmus-data")]
    data_dir: PathBuf,
    /// Create this volume if it does not exist, e.g. demo:1GiB; may be repeated
    #[arg(long = "volume", value_name = "NAME:SIZE", value_parser = volume, default_value = "demo:1GiB")]
    volumes: Vec<Volume>,
    #[command(flatten)]
    ports: PortOptions,
}

/// A volume to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Volume {
    name: String,
    bytes: u64,
}

fn volume(text: &str) -> Result<Volume, String> {
    let (name, size) = text
        .split_once(':')
        .ok_or_else(|| format!("'{text}' is not a valid volume: use NAME:SIZE, e.g. demo:1GiB"))?;
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let well_formed = name.bytes().next().is_some_and(plain)
        && name.len() <= 63
        && name
            .bytes()
            .all(|byte| plain(byte) || b"._-".contains(&byte));
    if !well_formed {
        return Err(format!(
            "'{name}' is not a valid volume name: use 1 to 63 characters from a-z 0-9 . _ -, beginning with a letter or digit"
        ));
    }
    let bytes = size::parse(size)?;
    if !bytes.is_multiple_of(4096) {
        return Err(format!(
            "the size of {name} is not a multiple of 4096 bytes"
        ));
    }
    Ok(Volume {
        name: name.to_owned(),
        bytes,
    })
}

/// Runs the cluster until it is told to stop.
///
/// # Errors
/// One line for the user; nothing is damaged then, and no node runs.
pub fn run(options: &Options, format: LogFormat) -> anyhow::Result<()> {
    let begun = Instant::now();
    let folder = folder::open(&options.data_dir)?;
    let configs = folder.configs(&options.ports)?;
    ports::check_free(&configs, &options.data_dir)?;
    folder.write(&configs)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("can't start")?;
    let ended = runtime.block_on(live(options, &configs, format, begun));
    // Whoever still waits for nodes to be ready is not waited for: they have ended.
    runtime.shutdown_background();
    ended
}

async fn live(
    options: &Options,
    configs: &[Config],
    format: LogFormat,
    begun: Instant,
) -> anyhow::Result<()> {
    let (mut terminate, mut interrupt) = (
        signal(SignalKind::terminate())?,
        signal(SignalKind::interrupt())?,
    );
    let mut children = Children::start(&options.data_dir, configs, format)?;
    let addresses: Vec<String> = configs
        .iter()
        .map(|config| format!("http://{}", config.listen.api))
        .collect();
    let wanted = options.volumes.clone();
    let cluster = addresses.clone();
    let readying =
        tokio::task::spawn_blocking(move || ready::make(&cluster, &wanted, READY_WITHIN));
    let outcome = tokio::select! {
        made = readying => made.context("waiting for the nodes ended")?,
        ended = children.ended() => Err(anyhow::anyhow!(children::ended_text(&options.data_dir, &ended))),
        _ = terminate.recv() => Err(anyhow::anyhow!("stopped before the cluster was ready")),
        _ = interrupt.recv() => Err(anyhow::anyhow!("stopped before the cluster was ready")),
    };
    if let Err(error) = outcome {
        children.stop().await;
        return Err(error);
    }
    // The cluster goes on where nobody reads this.
    let tell = |text: &str| _ = say(text);
    tell(&greeting(options, configs, &addresses, begun.elapsed()));
    loop {
        tokio::select! {
            ended = children.ended(), if children.any() => {
                let (why, again) = (children::ended_text(&options.data_dir, &ended), again(&options.data_dir, &ended.name));
                tell(&format!("{why}\nit will not be restarted; start it with: {again}\n"));
            }
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
        }
    }
    tell("stopping all nodes\n");
    children.stop().await;
    strays::stop(&options.data_dir, configs).await
}

fn again(data_dir: &Path, name: &str) -> String {
    let config = data_dir.join(format!("{name}.toml"));
    format!("{} run --config {}", command("isthmusd"), config.display())
}

/// How to run one of our programs in the way that this one was started.
fn command(program: &str) -> String {
    let exe = std::env::var_os("CARGO").and(std::env::current_exe().ok());
    let folder = exe
        .as_deref()
        .and_then(|it| it.parent()?.file_name()?.to_str());
    match folder {
        None => program.to_owned(),
        Some("debug") => format!("cargo run --bin {program} --"),
        Some("release") => format!("cargo run --release --bin {program} --"),
        Some(profile) => format!("cargo run --profile {profile} --bin {program} --"),
    }
}

fn greeting(options: &Options, configs: &[Config], addresses: &[String], took: Duration) -> String {
    let first = options
        .volumes
        .first()
        .map_or("demo", |volume| volume.name.as_str());
    let mut text = format!(
        "Isthmus is ready after {:.1} s; data in {}\n",
        took.as_secs_f64(),
        options.data_dir.display()
    );
    for (config, address) in configs.iter().zip(addresses) {
        let nbd = config
            .listen
            .nbd
            .map_or_else(String::new, |nbd| format!("nbd://{nbd}/{first}"));
        let domain = &config.this_member().domain;
        text.push_str(&format!(
            "  {:<3} in {domain:<8} {nbd:<32} API {address}\n",
            config.node
        ));
    }
    for volume in &options.volumes {
        text.push_str(&format!(
            "  volume {}, {}, mirrored at both sites\n",
            volume.name,
            size::format(volume.bytes)
        ));
    }
    if let Some(address) = addresses.first() {
        text.push_str(&format!("Open the web page at {address}/\n"));
    }
    let api = if addresses.iter().map(String::as_str).eq(ports::API_DEFAULTS) {
        String::new()
    } else {
        format!("--api {} ", addresses.join(","))
    };
    let control = format!("{} {api}", command("domain-ctl"));
    let kubeconfig = options.data_dir.join(kubeconfig::FILE);
    text.push_str(&format!(
        "Try next, in another terminal:\n  {control}status\n  {control}describe volume {first}\n  \
         {control}deactivate clusterdomain site-a --wait\n  kubectl --kubeconfig {} get cds\n\
         Ctrl-C stops all nodes.\n",
        kubeconfig.display()
    ));
    text
}
