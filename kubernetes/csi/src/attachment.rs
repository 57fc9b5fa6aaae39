//! The driver's attachments: how their process, `isthmus-csi attach`, is started, and what it does.
//!
//! An attachment is of *one* publication. After each interruption the process asks the cluster whether the volume is still the one that was
//! published to this node at that time; if it was unpublished meanwhile, another node may have written to it, and all that waits here
//! fails instead of being written over that. A volume that loses acknowledged writes is published anew, with the same effect.
//!
//! From level 4 the primary makes that check, as it does for a shared attachment. The device then needs no particular node: see `route`.

mod route;

use crate::cluster::{Cluster, Trouble};
use isthmus_api::Durability;
use isthmus_attach::device::Device;
use isthmus_attach::nbd::{self, OpenError};
use isthmus_attach::partitions::Partitions;
use isthmus_attach::requests::{Caching, Dialed, Requests};
use isthmus_attach::route::{Forwarding, Place};
use isthmus_attach::{AttachError, Attachments, Launch, process};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};
use tracing::warn;

/// How long a volume may take until it can be opened: the local replica may have to be made, or to be promoted.
const OPEN_LIMIT: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(50);

/// What to attach.
#[derive(Clone, Debug)]
pub struct Wanted<'a> {
    /// The volume.
    pub volume: &'a str,
    /// This node's name.
    pub node: &'a str,
    /// Its NBD server.
    pub nbd: &'a str,
    /// Since when it is published to this node.
    pub since_ms: u64,
    /// The ID of the node's attachment, if the volume is shared.
    pub attachment: Option<&'a str>,
    /// The ID of the publication's device, if it has one.
    pub device: Option<&'a str>,
    /// Whether writes stay on this machine, so that a read-only file system can replay its journal.
    pub has_overlay: bool,
}

/// Starts attachments' processes.
#[derive(Debug)]
pub struct Attacher {
    /// Words before the command that starts one.
    pub launcher: Vec<String>,
    /// The program that it runs.
    pub program: PathBuf,
    /// The cluster's API.
    pub api: Vec<String>,
}

impl Attacher {
    /// Attaches a volume, or finds it attached; whether it was.
    pub fn attach(
        &self,
        attachments: &Attachments,
        wanted: &Wanted<'_>,
    ) -> Result<(Device, bool), AttachError> {
        let volume = wanted.volume;
        if let Some(device) = attachments.device(volume)? {
            if attachments.serves(volume, wanted.since_ms)? {
                return Ok((device, true));
            }
            warn!(volume, "this attachment has ended: reattaching");
            attachments.detach(volume)?;
        }
        let block_bytes = wait_until_served(wanted)?;
        let launch = self.launch(attachments, wanted);
        let device = attachments.attach(volume, block_bytes, Partitions::Hidden, launch)?;
        Ok((device, false))
    }

    fn launch(&self, attachments: &Attachments, wanted: &Wanted<'_>) -> Launch {
        let volume = wanted.volume;
        let mut words = self
            .launcher
            .iter()
            .map(|word| word.replace("{volume}", volume));
        let mut command = match words.next() {
            Some(first) => {
                let mut command = Command::new(first);
                command.args(words).arg(&self.program);
                command
            }
            None => Command::new(&self.program),
        };
        command
            .arg("attach")
            .args([
                "--volume",
                volume,
                "--node",
                wanted.node,
                "--nbd",
                wanted.nbd,
            ])
            .arg("--at")
            .arg(attachments.mount_point(volume))
            .arg("--lock")
            .arg(attachments.lock(volume))
            .args(["--published-since", &wanted.since_ms.to_string()])
            .args(["--api", &self.api.join(",")]);
        command.args(wanted.attachment.map(|id| format!("--attachment={id}")));
        command.args(wanted.device.map(|id| format!("--device={id}")));
        command.args(wanted.has_overlay.then_some("--overlay"));
        // Signals to the driver's process group are not for it.
        command.process_group(0);
        Launch {
            command,
            is_indirect: !self.launcher.is_empty(),
        }
    }
}

/// The driver reaches only the nodes of its site, which forward it to the primary.
fn export_name(volume: &str, attachment: Option<&str>) -> String {
    attachment.map_or_else(
        || volume.to_owned(),
        |id| format!("{volume}?attachment={id}&forward"),
    )
}

/// Asks the node for the volume, as the attachment will: its refusal says why, better than a process that ends.
fn wait_until_served(wanted: &Wanted<'_>) -> Result<u32, AttachError> {
    let end = Instant::now() + OPEN_LIMIT;
    loop {
        match nbd::open(wanted.nbd, &export_name(wanted.volume, wanted.attachment)) {
            Ok((mut stream, export)) => {
                nbd::leave(&mut stream);
                return Ok(export.device_block_bytes());
            }
            Err(error) if Instant::now() > end => {
                return Err(AttachError::NotServed(format!(
                    "volume {} can't be opened at node {}: {error}",
                    wanted.volume, wanted.node
                )));
            }
            Err(_) => thread::sleep(PAUSE),
        }
    }
}

/// Attaches one volume until it is unmounted.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The volume
    #[arg(long)]
    volume: String,
    /// This node's name
    #[arg(long)]
    node: String,
    /// The NBD server of this node, HOST:PORT
    #[arg(long)]
    nbd: String,
    /// The folder in which the file is to appear
    #[arg(long)]
    at: PathBuf,
    /// A file that this process locks for as long as it lives; it writes there since when the volume is published
    #[arg(long)]
    lock: PathBuf,
    /// The cluster's admin API
    #[arg(long, value_delimiter = ',')]
    api: Vec<String>,
    /// Since when the volume is published to this node, in ms since 1970
    #[arg(long)]
    published_since: u64,
    /// The ID of this node's attachment, if the volume is shared
    #[arg(long)]
    attachment: Option<String>,
    /// The ID of the publication's device, if it has one
    #[arg(long)]
    device: Option<String>,
    /// Keep all writes in memory, and leave the volume unchanged
    #[arg(long)]
    overlay: bool,
}

/// Runs until the volume is detached.
///
/// # Errors
/// When the volume can't be attached.
pub fn run(options: Options) -> anyhow::Result<()> {
    let lock = process::begin(&options.lock, &options.volume, options.published_since)?;
    let cluster = Cluster::new(&options.api).map_err(anyhow::Error::msg)?;
    let caching = match cluster.volume(&options.volume).map(|it| it.durability) {
        _ if options.attachment.is_some() => Caching::WriteThrough,
        Ok(Durability::Acknowledged) => Caching::WriteThrough,
        Ok(Durability::Flush) | Err(_) => Caching::EXCLUSIVE,
    };
    let (volume, at, has_overlay) = (options.volume.clone(), options.at.clone(), options.overlay);
    let (export, mut requests) =
        if let Some(id) = options.attachment.as_ref().or(options.device.as_ref()) {
            let own = Place {
                node: options.node,
                address: options.nbd,
                tls_name: None,
                holds_replica: true,
                forwarding: Forwarding::Never,
            };
            let mut route = route::through_site(cluster, own, export_name(&volume, Some(id)))?;
            match route.dial() {
                Dialed::Open(link, export) => (export, route.follow(link, export, caching)?),
                Dialed::NotNow(why) | Dialed::Never(why) => anyhow::bail!(why),
            }
        } else {
            let (link, export) =
                nbd::open(&options.nbd, &volume).map_err(|error| anyhow::anyhow!("{error}"))?;
            let dial = Box::new(move || dial(&options, &cluster));
            (export, Requests::start(link, export, caching, dial)?)
        };
    if has_overlay {
        requests.0.add_overlay()?;
    }
    process::serve(&volume, &at, &lock, export, Partitions::Hidden, requests)
}

/// For a publication that began below level 4.
fn dial(options: &Options, cluster: &Cluster) -> Dialed {
    let opened = nbd::open(&options.nbd, &options.volume);
    if let Err(error @ OpenError::Unreachable(_)) = opened {
        return Dialed::NotNow(error.to_string());
    }
    // Asked only now: while the node serves this connection, nobody else serves the volume.
    match is_still_ours(options, cluster) {
        Ok(true) => match opened {
            Ok((stream, export)) => Dialed::Open(stream, export),
            Err(error) => Dialed::NotNow(error.to_string()),
        },
        Ok(false) => Dialed::Never(format!(
            "volume {} was unpublished from node {} in the meantime, or has lost acknowledged writes",
            options.volume, options.node
        )),
        Err(trouble) => Dialed::NotNow(trouble.to_string()),
    }
}

/// Whether the volume is still published to this node, and was all the time.
fn is_still_ours(options: &Options, cluster: &Cluster) -> Result<bool, Trouble> {
    match cluster.volume_confirmed(&options.volume) {
        Ok(volume) => Ok(volume.published.iter().any(|published| {
            published.node == options.node && published.since_ms == options.published_since
        })),
        Err(Trouble::Unknown(_)) => Ok(false),
        Err(trouble) => Err(trouble),
    }
}
