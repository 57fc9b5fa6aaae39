//! The process of one attachment.

use super::device::kernel::{self, NbdDevice};
use super::export::{self, ExportFolder};
use super::guard::Guard;
use super::nbd::Export;
use super::partitions::Partitions;
use super::requests::Requests;
use super::{shutdown, transmission, udev};
use anyhow::Context;
use fuser::MountOption;
use rustix::fs::FlockOperation;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::thread::JoinHandle;
use std::time::Duration;
use tracing::{info, warn};

/// Sockets between the kernel's NBD client and this process: it has a queue for each.
const SOCKETS: usize = 4;
/// Whoever looks whether the lock is taken holds it for a moment.
const LOCK_TRIES_MAX: u32 = 10;
const LOCK_PAUSE: Duration = Duration::from_millis(20);

/// Makes this the process of an attachment, for as long as the file stays open. `since_ms` tells which one.
///
/// # Errors
/// When another process is.
pub fn begin(lock: &Path, volume: &str, since_ms: u64) -> anyhow::Result<File> {
    // What is there belongs to whoever holds the lock.
    let mut lock = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(lock)
        .with_context(|| format!("{} can't be created", lock.display()))?;
    let mut tries = 1;
    while let Err(error) = rustix::fs::flock(&lock, FlockOperation::NonBlockingLockExclusive) {
        anyhow::ensure!(
            tries < LOCK_TRIES_MAX,
            "volume {volume} is already attached: {error}"
        );
        tries += 1;
        std::thread::sleep(LOCK_PAUSE);
    }
    lock.set_len(0)?;
    lock.write_all(since_ms.to_string().as_bytes())?;
    survive_lack_of_memory();
    Ok(lock)
}

/// Runs until the kernel's NBD client lets go, or the folder `at` is unmounted.
///
/// # Errors
/// When the volume can't be attached.
pub fn serve(
    volume: &str,
    at: &Path,
    lock: &File,
    export: Export,
    partitions: Partitions,
    (requests, sender): (Requests, JoinHandle<()>),
) -> anyhow::Result<()> {
    info!(volume, write_cache = requests.has_cache(), "attaching");
    shutdown::release_at_sigterm(at).context("can't handle SIGTERM")?;
    let by_kernel = kernel::find().and_then(|()| {
        let (guard, file) = (Guard::start(at, lock)?, at.join(export::FILE));
        if partitions == Partitions::Hidden
            && let Err(error) = udev::exclude(&file)
        {
            warn!(%error, "udev may probe this device, and activate LVM or RAID on it");
        }
        let served = serve_by_kernel(&requests, export, volume, &file);
        guard.dismiss();
        udev::forget(&file);
        served
    });
    let served = match by_kernel {
        Ok(()) => Ok(()),
        Err(reason) => {
            info!(volume, bytes = export.bytes, at = %at.display(), %reason, "attached by FUSE, not by the kernel's NBD client");
            serve_by_fuse(&requests, export, volume, at)
        }
    };
    requests.stop();
    let ended = sender.join().is_ok();
    info!(volume, ended, "detached");
    served
}

/// Makes a device of the kernel's NBD client, and serves it until it is disconnected.
fn serve_by_kernel(
    requests: &Requests,
    export: Export,
    volume: &str,
    file: &Path,
) -> io::Result<()> {
    let mut serving = Vec::new();
    let mut theirs = Vec::new();
    for _ in 0..SOCKETS {
        let (kernels, ours) = UnixStream::pair()?;
        serving.push(transmission::serve(ours, requests.clone())?);
        theirs.push(kernels);
    }
    let block_bytes = export.device_block_bytes();
    NbdDevice::over(
        &theirs,
        export.bytes,
        block_bytes,
        requests.has_cache(),
        file,
    )?;
    drop(theirs);
    info!(
        volume,
        bytes = export.bytes,
        "attached by the kernel's NBD client"
    );
    // One that panicked has ended, too.
    serving.into_iter().for_each(|socket| _ = socket.join());
    Ok(())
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
    // No request waits in this thread. Two would take turns, each with cold caches.
    config.n_threads = Some(1);
    ExportFolder::new(requests.clone(), export.block_bytes)
        .serve(at, &config)
        .with_context(|| format!("{} can't be served by FUSE", at.display()))
}

/// The kernel may need this process to free memory, so it must not wait for memory that only it can free, nor be killed for it.
fn survive_lack_of_memory() {
    if let Err(error) = rustix::process::configure_io_flusher_behavior(true) {
        warn!(%error, "could not register as an I/O flusher: this attachment may hang if memory runs low");
    }
    if let Err(error) = fs::write("/proc/self/oom_score_adj", "-1000") {
        warn!(%error, "this process may be killed if memory runs out");
    }
}
