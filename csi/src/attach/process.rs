//! `isthmus-csi attach`: the process of one attachment.

use super::export::{self, ExportFolder};
use super::kernel::{self, NbdDevice};
use super::nbd::{self, Export, OpenError};
use super::requests::{Dialed, Requests};
use super::{device_block_bytes, transmission};
use crate::cluster::{Cluster, Trouble};
use anyhow::Context;
use fuser::MountOption;
use rustix::fs::FlockOperation;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::thread::JoinHandle;
use tracing::{info, warn};

/// Sockets between the kernel's NBD client and this process: it has a queue for each.
const SOCKETS: usize = 4;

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
}

/// Runs until the kernel's NBD client lets go, or the folder is unmounted.
///
/// # Errors
/// When the volume can't be attached.
pub fn run(options: Options) -> anyhow::Result<()> {
    // What is there belongs to whoever holds the lock.
    let mut lock = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(&options.lock)
        .with_context(|| format!("{} can't be created", options.lock.display()))?;
    rustix::fs::flock(&lock, FlockOperation::NonBlockingLockExclusive)
        .with_context(|| format!("volume {} is already attached", options.volume))?;
    lock.set_len(0)?;
    lock.write_all(options.published_since.to_string().as_bytes())?;
    survive_lack_of_memory();
    let cluster = Cluster::new(&options.api).map_err(anyhow::Error::msg)?;
    let (stream, export) =
        nbd::open(&options.nbd, &options.volume).map_err(|error| anyhow::anyhow!("{error}"))?;
    let volume = options.volume.clone();
    let at = options.at.clone();
    let dial = move || dial(&options, &cluster);
    let (requests, sender) = Requests::start(stream, export, Box::new(dial))?;
    let served = match attach_by_kernel(&requests, export, &at) {
        Ok(sockets) => {
            info!(
                volume,
                bytes = export.bytes,
                "attached by the kernel's NBD client"
            );
            // One that panicked has ended, too.
            sockets.into_iter().for_each(|socket| _ = socket.join());
            Ok(())
        }
        Err(reason) => {
            info!(volume, bytes = export.bytes, at = %at.display(), %reason, "attached by FUSE, not by the kernel's NBD client");
            serve_by_fuse(&requests, export, &volume, &at)
        }
    };
    requests.stop();
    let ended = sender.join().is_ok();
    info!(volume, ended, "detached");
    served
}

/// A device of the kernel's NBD client; what serves its requests.
fn attach_by_kernel(
    requests: &Requests,
    export: Export,
    at: &Path,
) -> io::Result<Vec<JoinHandle<()>>> {
    kernel::find()?;
    let mut serving = Vec::new();
    let mut theirs = Vec::new();
    for _ in 0..SOCKETS {
        let (kernels, ours) = UnixStream::pair()?;
        serving.push(transmission::serve(ours, requests.clone())?);
        theirs.push(kernels);
    }
    let block_bytes = device_block_bytes(export);
    NbdDevice::over(&theirs, export.bytes, block_bytes, &at.join(export::FILE))?;
    Ok(serving)
}

fn serve_by_fuse(
    requests: &Requests,
    export: Export,
    volume: &str,
    at: &Path,
) -> anyhow::Result<()> {
    let mut config = fuser::Config::default();
    config.mount_options = vec![
        MountOption::FSName(format!("isthmus:{volume}")),
        MountOption::DefaultPermissions,
        MountOption::NoDev,
        MountOption::NoSuid,
        MountOption::NoExec,
    ];
    config.n_threads = Some(2);
    let folder = ExportFolder::new(requests.clone(), export.block_bytes);
    fuser::mount(folder, at, &config)
        .with_context(|| format!("{} can't be served by FUSE", at.display()))
}

/// The kernel may need this process to free memory, so it must not wait for memory that only it can free, nor be killed for it.
fn survive_lack_of_memory() {
    if let Err(error) = rustix::process::configure_io_flusher_behavior(true) {
        warn!(%error, "no IO flusher: this attachment may hang if memory runs low");
    }
    if let Err(error) = fs::write("/proc/self/oom_score_adj", "-1000") {
        warn!(%error, "this process may be killed if memory runs out");
    }
}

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
            "volume {} was unpublished from node {} in the meantime",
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
