//! Unmounts and flushes a device when the machine shuts down, while the node and the network are still there.
//!
//! systemd does that in time only for mounts with `_netdev`. It takes all others for local disks, such as kubelet's `subPath` mounts, and
//! unmounts them after the network is gone, which hangs. It knows nothing of mounts in containers, or of raw devices.
//!
//! A companion process does the work: a thread that waited for its own process's device could never be killed.

use crate::device::Device;
use crate::{Attachments, companion, mounts, users};
use rustix::mount::{MountFlags, UnmountFlags};
use std::io::{self, Read};
use std::os::fd::IntoRawFd;
use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicI32, Ordering};
use std::thread;
use std::time::{Duration, Instant};
use tracing::{info, warn};

const NAME: &str = "unmount-volume";
const FLUSHER: &str = "flush-volume";
/// How long a device's users get to stop, and how long everything may take. systemd kills a service after 90 s.
const USERS_LIMIT: Duration = Duration::from_secs(75);
const LIMIT: Duration = Duration::from_secs(85);
const PAUSE: Duration = Duration::from_millis(200);

/// The pipe through which the signal handler wakes its thread.
static WAKE: AtomicI32 = AtomicI32::new(-1);

/// Whether systemd is shutting the machine down.
pub fn is_under_way() -> bool {
    let mut command = companion::ignoring_sigterm("systemctl");
    let state = command.arg("is-system-running").output();
    state.is_ok_and(|state| state.stdout == b"stopping\n")
}

/// Unmounts the device of the attachment at this mount point, waits for its users, and flushes it. Gives up after 85 s.
pub fn release(at: &Path) {
    info!("the machine is shutting down: unmounting and flushing the device");
    wait_for_companion(NAME, at);
}

/// Flushes that device again and again until no workload uses it, and leaves its mounts. Gives up after 85 s.
pub fn flush(at: &Path) {
    wait_for_companion(FLUSHER, at);
}

/// A command for an attachment whose parent calls [`release`] or [`flush`] for it. It ignores SIGTERM.
pub fn supervised(program: &str) -> std::process::Command {
    companion::ignoring_sigterm(program)
}

fn wait_for_companion(name: &str, at: &Path) {
    let ended = companion::start(name, at, Stdio::null()).and_then(|mut child| {
        drop(child.stdin.take());
        let end = Instant::now() + LIMIT;
        while child.try_wait()?.is_none() {
            if Instant::now() > end {
                return Err(io::Error::other("the cluster does not serve the volume"));
            }
            thread::sleep(PAUSE);
        }
        Ok(())
    });
    if let Err(error) = ended {
        warn!(%error, "the device was not flushed: writes that were not synced are lost");
    }
}

/// Lets this process [`release`] its device before a SIGTERM at shutdown ends it. At other times, SIGTERM ends it at once.
pub(crate) fn release_at_sigterm(at: &Path) -> io::Result<()> {
    extern "C" fn wake(_: libc::c_int) {
        // SAFETY: write(2) is async-signal-safe, and the pipe is never closed.
        unsafe { libc::write(WAKE.load(Ordering::Relaxed), [0_u8].as_ptr().cast(), 1) };
    }
    // SAFETY: it takes only numbers. The old setting shows whether this process is `supervised`.
    if unsafe { libc::signal(libc::SIGTERM, libc::SIG_IGN) } == libc::SIG_IGN {
        return Ok(());
    }
    let (mut reader, writer) = io::pipe()?;
    WAKE.store(writer.into_raw_fd(), Ordering::Relaxed);
    let at = at.to_owned();
    let waiting = thread::Builder::new().name("shutdown".to_owned());
    waiting.spawn(move || {
        if reader.read_exact(&mut [0]).is_ok() && is_under_way() {
            release(&at);
        }
        // SAFETY: both calls take only numbers.
        unsafe {
            libc::signal(libc::SIGTERM, libc::SIG_DFL);
            libc::raise(libc::SIGTERM);
        }
    })?;
    let handler = wake as extern "C" fn(libc::c_int) as libc::sighandler_t;
    // SAFETY: see the handler.
    unsafe { libc::signal(libc::SIGTERM, handler) };
    // SAFETY: it takes only numbers. In a login session's scope, SIGHUP follows SIGTERM at once.
    unsafe { libc::signal(libc::SIGHUP, libc::SIG_IGN) };
    Ok(())
}

/// None unless [`release`] or [`flush`] has started this process. Otherwise does its work. A program that serves attachments calls this first.
pub fn run_if_started() -> Option<io::Result<()>> {
    let unmounted = companion::wait_if_named(NAME).map(|at| with_device(&at?, unmount_and_flush));
    unmounted.or_else(|| {
        Some(companion::wait_if_named(FLUSHER)?.and_then(|at| with_device(&at, keep_flushing)))
    })
}

fn with_device(
    at: &Path,
    work: fn(&Attachments, &str, Device) -> io::Result<()>,
) -> io::Result<()> {
    let (Some(folder), Some(volume)) = (at.parent(), at.file_name().and_then(|it| it.to_str()))
    else {
        return Err(io::ErrorKind::InvalidInput.into());
    };
    let folder = folder.to_owned();
    let attachments = Attachments { folder };
    let device = attachments.device(volume).map_err(io::Error::other)?;
    device.map_or(Ok(()), |device| work(&attachments, volume, device))
}

fn keep_flushing(_: &Attachments, _: &str, device: Device) -> io::Result<()> {
    let end = Instant::now() + USERS_LIMIT;
    loop {
        let user = users::find_workload(device)?;
        // `sync` would also wait for other volumes, which may be frozen.
        for mount in users::mounts(device)?.iter().take(1) {
            rustix::fs::syncfs(std::fs::File::open(&mount.point)?)?;
        }
        device.open()?.sync_all()?;
        match user {
            None => return Ok(()),
            Some(user) if Instant::now() > end => {
                return Err(io::Error::other(format!(
                    "{user}: its I/O fails from now on"
                )));
            }
            Some(_) => thread::sleep(PAUSE),
        }
    }
}

fn unmount_and_flush(attachments: &Attachments, volume: &str, device: Device) -> io::Result<()> {
    let end = Instant::now() + USERS_LIMIT;
    loop {
        let all = users::mounts(device)?;
        for mount in all.iter().rev() {
            // A busy one is tried again.
            let is_unmounted = mounts::at(&mount.point)?.as_ref() == Some(mount)
                && rustix::mount::unmount(&mount.point, UnmountFlags::NOFOLLOW).is_ok();
            let mut outer = all.iter().filter(|it| it.point != mount.point);
            if is_unmounted && !outer.any(|it| mount.point.starts_with(&it.point)) {
                // A service that is still stopping must get errors, and not write to the directory below.
                let _ =
                    rustix::mount::mount("none", &mount.point, "tmpfs", MountFlags::RDONLY, None);
            }
        }
        let Some(user) = users::find_active(device)? else {
            break;
        };
        if Instant::now() > end {
            rustix::fs::sync();
            device.open()?.sync_all()?;
            return Err(io::Error::other(format!(
                "{user}: its I/O fails from now on"
            )));
        }
        thread::sleep(PAUSE);
    }
    match users::find(device)? {
        None => attachments.free_device(volume).map_err(io::Error::other),
        Some(_) => device.open()?.sync_all(),
    }
}
