//! A whole cluster on this machine, to try it: `a1` in `site-a`, `b1` in `site-b`, `w1` in `witness`, each a process of its own.
//!
//! The folder keeps everything: certificates, `kubeconfig`, `a1.toml`, `a1.pid`, `a1.log`, `a1/` … A start with the same folder goes on with
//! the same data. A node that ends is reported, not restarted: its user may be testing. If quickstart itself is killed, its nodes
//! go on; the next start then finds their ports in use and says so.
//!
//! With `--far`, a second cluster of one node, `f1`, lives in the subfolder `far/` and receives copies of the volumes.
//!
//! Reading order: [`folder`] (files, made so that a crash at any point can be resumed), [`kubeconfig`], [`ports`], [`children`], [`ready`], [`far`], [`strays`].

mod children;
mod far;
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
use far::Far;
use isthmus_api::{Protection, size};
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
    after_help = "Examples:\n  isthmusd quickstart\n  isthmusd quickstart --far\n  isthmusd quickstart --data-dir /tmp/isthmus --volume vm1:10GiB --volume vm2:512MiB\nCtrl-C stops all nodes; run the same command to resume with the same data."
)]
pub struct Options {
    /// Where the nodes keep their data and files
    #[arg(long, default_value = "./isthmus-data")]
    data_dir: PathBuf,
    /// Create this volume if it does not exist, e.g. demo:1GiB; may be repeated
    #[arg(long = "volume", value_name = "NAME:SIZE", value_parser = volume, default_value = "demo:1GiB")]
    volumes: Vec<Volume>,
    /// Also start a far cluster of one node, pair with it, and copy the volumes there every 10 s
    #[arg(long)]
    far: bool,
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
    let folder = folder::open(&options.data_dir, &folder::STRETCHED)?;
    let far = options
        .far
        .then(|| Far::open(&options.data_dir, &options.ports))
        .transpose()?;
    let far_base = far.as_ref().map(Far::port_base);
    let configs = folder.configs(|index, had| options.ports.of(index, had, far_base))?;
    ports::check_free(&configs, &options.data_dir)?;
    if let Some(far) = &far {
        far.prepare()?;
    }
    folder.write(&configs)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("can't start")?;
    let ended = runtime.block_on(live(options, &configs, far.as_ref(), format, begun));
    // Whoever still waits for nodes to be ready is not waited for: they have ended.
    runtime.shutdown_background();
    ended
}

async fn live(
    options: &Options,
    configs: &[Config],
    far: Option<&Far>,
    format: LogFormat,
    begun: Instant,
) -> anyhow::Result<()> {
    let (mut terminate, mut interrupt) = (
        signal(SignalKind::terminate())?,
        signal(SignalKind::interrupt())?,
    );
    let names = configs.iter().map(|config| config.node.clone());
    let names = Vec::from_iter(names.chain(far.map(Far::child)));
    let mut children = Children::start(&options.data_dir, &names, format)?;
    let addresses: Vec<String> = configs.iter().map(api_url).collect();
    let wanted = options.volumes.clone();
    let cluster = addresses.clone();
    let pairing = far.map(|far| far.pairing(configs));
    let readying = tokio::task::spawn_blocking(move || {
        ready::make(&cluster, &wanted, READY_WITHIN)?;
        pairing.map_or(Ok(Vec::new()), |it| it.make(&wanted, READY_WITHIN))
    });
    let outcome = tokio::select! {
        made = readying => made.context("waiting for the nodes ended")?,
        ended = children.ended() => Err(anyhow::anyhow!(children::ended_text(&options.data_dir, &ended))),
        _ = terminate.recv() => Err(anyhow::anyhow!("stopped before the cluster was ready")),
        _ = interrupt.recv() => Err(anyhow::anyhow!("stopped before the cluster was ready")),
    };
    let protections = match outcome {
        Ok(protections) => protections,
        Err(error) => {
            children.stop().await;
            return Err(error);
        }
    };
    // The cluster goes on where nobody reads this.
    let tell = |text: &str| _ = say(text);
    tell(&greeting(
        options,
        configs,
        far,
        &protections,
        begun.elapsed(),
    ));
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
    let stopped = strays::stop(&options.data_dir, configs).await;
    match far {
        Some(far) => far.stop_stray().await.and(stopped),
        None => stopped,
    }
}

fn api_url(config: &Config) -> String {
    format!("http://{}", config.listen.api)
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

fn greeting(
    options: &Options,
    configs: &[Config],
    far: Option<&Far>,
    protections: &[Protection],
    took: Duration,
) -> String {
    let addresses: Vec<String> = configs.iter().map(api_url).collect();
    let first = options
        .volumes
        .first()
        .map_or("demo", |volume| volume.name.as_str());
    let mut text = format!(
        "Isthmus is ready after {:.1} s; data in {}\n",
        took.as_secs_f64(),
        options.data_dir.display()
    );
    text.extend(configs.iter().map(|config| node_line(config, first)));
    for volume in &options.volumes {
        text.push_str(&format!(
            "  volume {}, {}, mirrored at both sites\n",
            volume.name,
            size::format(volume.bytes)
        ));
    }
    text.push_str(&match far {
        Some(far) => far.greeting(first, protections),
        None => far::left_out(&options.data_dir),
    });
    if let Some(address) = addresses.first() {
        text.push_str(&format!("Open the web page at {address}/\n"));
    }
    let api = if addresses.iter().map(String::as_str).eq(ports::API_DEFAULTS) {
        String::new()
    } else {
        format!("--api {} ", addresses.join(","))
    };
    let control = format!("{} {api}", command("domain-ctl"));
    let far_hints = far.map_or_else(String::new, |far| far.hints(&control));
    let kubeconfig = options.data_dir.join(kubeconfig::FILE);
    text.push_str(&format!(
        "Try next, in another terminal:\n  {control}status\n  {control}describe volume {first}\n  \
         {control}deactivate clusterdomain site-a --wait\n  kubectl --kubeconfig {} get cds\n\
         {far_hints}Ctrl-C stops all nodes.\n",
        kubeconfig.display()
    ));
    text
}

fn node_line(config: &Config, volume: &str) -> String {
    let nbd = (config.listen.nbd).map_or_else(String::new, |nbd| format!("nbd://{nbd}/{volume}"));
    let (node, domain) = (&config.node, &config.this_member().domain);
    format!(
        "  {node:<3} in {domain:<8} {nbd:<32} API {}\n",
        api_url(config)
    )
}
