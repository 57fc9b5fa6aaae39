//! Starts, finds and ends the attachments of this machine.

use crate::device::Device;
use crate::device::crypt::CryptDevice;
use crate::device::kernel::NbdDevice;
use crate::device::loop_device::LoopDevice;
use crate::luks::{self, Key, Unlock};
use crate::partitions::{self, Partitions};
use crate::{export, mounts};
use rustix::fs::FlockOperation;
use rustix::mount::UnmountFlags;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use tracing::{info, warn};

/// How long an attachment may take to begin, or to end.
const PROCESS_LIMIT: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(50);

/// Why something was not attached or detached.
#[derive(Debug, thiserror::Error)]
pub enum AttachError {
    /// The local node does not serve the volume now.
    #[error("{0}")]
    NotServed(String),
    /// An encrypted volume could not be unlocked.
    #[error("{0}")]
    Locked(String),
    /// Something of this machine does not work.
    #[error("{0}")]
    System(String),
}

/// Starts an attachment's process.
#[derive(Debug)]
pub struct Launch {
    /// The command.
    pub command: Command,
    /// Whether it only has another program start the process, and may end as soon as it has.
    pub is_indirect: bool,
}

/// The attachments of this machine.
#[derive(Debug)]
pub struct Attachments {
    /// Holds a folder for each.
    pub folder: PathBuf,
}

impl Attachments {
    /// Where the process mounts FUSE.
    pub fn mount_point(&self, volume: &str) -> PathBuf {
        self.folder.join(volume)
    }

    fn file(&self, volume: &str) -> PathBuf {
        self.mount_point(volume).join(export::FILE)
    }

    /// The file that the process locks.
    pub fn lock(&self, volume: &str) -> PathBuf {
        self.folder.join(format!("{volume}.lock"))
    }

    /// The volume's block device, if it is attached: its mapping if it is unlocked, and otherwise its base device.
    pub fn device(&self, volume: &str) -> Result<Option<Device>, AttachError> {
        match self.mapping(volume)? {
            None => self.base(volume),
            mapping => Ok(mapping),
        }
    }

    fn mapping(&self, volume: &str) -> Result<Option<Device>, AttachError> {
        CryptDevice::of(&self.file(volume)).map_err(|error| system("dm-crypt mappings", &error))
    }

    /// Puts a dm-crypt mapping on an attached volume, or finds it there.
    pub fn unlock(&self, volume: &str, key: &Key, how: &Unlock<'_>) -> Result<Device, AttachError> {
        if let Some(base @ (Device::Loop(_) | Device::Nbd(_))) = self.device(volume)? {
            luks::open(base, &CryptDevice::name(&self.file(volume)), key, how).map_err(
                |error| {
                    AttachError::Locked(format!("volume {volume} can't be unlocked: {error:#}"))
                },
            )?;
        }
        self.mapping(volume)?
            .ok_or_else(|| AttachError::System(format!("{volume} is not attached")))
    }

    /// The device that has the volume's bytes as the cluster stores them.
    pub fn base(&self, volume: &str) -> Result<Option<Device>, AttachError> {
        let file = self.file(volume);
        let by_kernel = NbdDevice::of(&file).map_err(|error| system("NBD devices", &error))?;
        if let Some(device) = by_kernel {
            return Ok(Some(Device::Nbd(device)));
        }
        let by_fuse = LoopDevice::of(&file).map_err(|error| system("loop devices", &error))?;
        Ok(by_fuse.map(Device::Loop))
    }

    /// Whether the process behind an attachment lives, and serves it.
    ///
    /// # Errors
    /// When that can't be told: what lives must not be cut off for that.
    pub fn lives(&self, volume: &str) -> Result<bool, AttachError> {
        let file = self.file(volume);
        match fs::metadata(&file) {
            Ok(found) if found.is_file() => return Ok(true),
            Err(error) if !is_gone(&error) => return Err(system("the attachment's file", &error)),
            _ => {}
        }
        let device = NbdDevice::of(&file).map_err(|error| system("NBD devices", &error))?;
        // The lock is tried only where there is a device: a process that begins must not find it taken.
        Ok(device.is_some() && self.is_locked(volume)?)
    }

    /// Whether an attachment lives that was made for the publication that began then. One of an earlier publication fails all I/O, or will as
    /// soon as it asks. (One made by an earlier version does not say what it was made for, and counts.)
    ///
    /// # Errors
    /// When that can't be told.
    pub fn serves(&self, volume: &str, since_ms: u64) -> Result<bool, AttachError> {
        if !self.lives(volume)? {
            return Ok(false);
        }
        let made_for = fs::read_to_string(self.lock(volume));
        let made_for = made_for.map_err(|error| system("the attachment's lock", &error))?;
        Ok(made_for.is_empty() || made_for == since_ms.to_string())
    }

    /// Whether a process holds the lock, without a word to that process.
    pub fn is_locked(&self, volume: &str) -> Result<bool, AttachError> {
        let lock = match File::open(self.lock(volume)) {
            Ok(lock) => lock,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(system("the attachment's lock", &error)),
        };
        match rustix::fs::flock(&lock, FlockOperation::NonBlockingLockShared) {
            Ok(()) => Ok(false),
            Err(rustix::io::Errno::WOULDBLOCK) => Ok(true),
            Err(error) => Err(system("the attachment's lock", &error.into())),
        }
    }

    /// Lets what waits at a dead attachment fail. (FUSE does so by itself.)
    pub fn fail_if_dead(&self, volume: &str) -> Result<(), AttachError> {
        match self.base(volume)? {
            Some(Device::Nbd(device)) if !self.lives(volume)? => device
                .cut()
                .map_err(|error| system("a device whose process has ended", &error)),
            _ => Ok(()),
        }
    }

    /// Attaches a volume whose blocks have so many bytes. A process that lives is kept.
    pub fn attach(
        &self,
        volume: &str,
        block_bytes: u32,
        partitions: Partitions,
        launch: Launch,
    ) -> Result<Device, AttachError> {
        let is_new = self.base(volume)?.is_none();
        if !self.lives(volume)? {
            self.clear(volume)?;
            self.start(volume, launch)?;
        }
        let device = match self.device(volume)? {
            Some(device) => device,
            None => LoopDevice::over(&self.file(volume), block_bytes, partitions)
                .map(Device::Loop)
                .map_err(|error| system("a loop device", &error))?,
        };
        if is_new {
            make_writable(device);
        }
        hide(device, partitions);
        info!(volume, device = %device.path().display(), "attached");
        Ok(device)
    }

    fn start(&self, volume: &str, launch: Launch) -> Result<(), AttachError> {
        let Launch {
            mut command,
            is_indirect,
        } = launch;
        let folder = self.mount_point(volume);
        fs::create_dir_all(&folder).map_err(|error| system("the attachment's folder", &error))?;
        command.stdin(Stdio::null()).stdout(Stdio::null());
        let mut child = command
            .spawn()
            .map_err(|error| system("the attachment's process", &error))?;
        let end = Instant::now() + PROCESS_LIMIT;
        // What can't be told yet may be told in a moment.
        while !self.lives(volume).unwrap_or(false) {
            match child.try_wait() {
                // A launcher may end well as soon as it has launched.
                Ok(Some(status)) if !status.success() || !is_indirect => {
                    return Err(AttachError::System(format!(
                        "the process that attaches {volume} ended ({status}); see its log"
                    )));
                }
                Ok(_) => {}
                Err(error) => return Err(system("the attachment's process", &error)),
            }
            if Instant::now() > end {
                // It can't be left to succeed when nobody waits any more. One that has ended takes no signal.
                let _ = child.kill();
                let _ = child.wait();
                return Err(AttachError::System(format!(
                    "the process that attaches {volume} did not start within {PROCESS_LIMIT:?}"
                )));
            }
            thread::sleep(PAUSE);
        }
        // Somebody has to take notice of its end, or it stays a zombie.
        let waiting = thread::Builder::new().name("attachment".to_owned());
        waiting
            .spawn(move || child.wait())
            .map_err(|error| system("a thread", &error))?;
        Ok(())
    }

    /// Lets the device have the volume's size, which is at least so many bytes now.
    pub fn grow(
        &self,
        volume: &str,
        bytes: u64,
        partitions: Partitions,
    ) -> Result<(), AttachError> {
        let file = self.file(volume);
        let Some(base) = self.base(volume)? else {
            return Err(AttachError::System(format!("{volume} is not attached")));
        };
        // After a crash in between, only the mapping is left to grow.
        let base = Some(base).filter(|it| !it.bytes().is_ok_and(|it| it >= bytes));
        for device in base.into_iter().chain(self.mapping(volume)?) {
            let grown = match device {
                Device::Crypt(_) => luks::resize(device),
                // The process looks for the new size when the kernel first asks for what is beyond the old one.
                Device::Nbd(device) => device.set_bytes(bytes, &file),
                Device::Loop(device) => File::options()
                    .write(true)
                    .open(&file)
                    .and_then(|file| file.set_len(bytes))
                    .and_then(|()| device.take_size()),
            };
            grown.map_err(|error| system("the device's new size", &error))?;
            hide(device, partitions);
        }
        Ok(())
    }

    /// Detaches a volume; nothing may use its device any more.
    pub fn detach(&self, volume: &str) -> Result<(), AttachError> {
        self.free_device(volume)?;
        self.clear(volume)
    }

    /// The first half of that: the process may live on.
    pub fn free_device(&self, volume: &str) -> Result<(), AttachError> {
        self.fail_if_dead(volume)?;
        for device in self.mapping(volume)?.into_iter().chain(self.base(volume)?) {
            // The kernel keeps those of an NBD device, and those that were added by hand, for the number's next user.
            if !partitions::of(&device.path()).is_empty() {
                hide(device, Partitions::Hidden);
            }
            make_writable(device);
            let freed = match device {
                Device::Loop(device) => device.free(),
                Device::Nbd(device) => device.free(),
                Device::Crypt(device) => device.free(),
            };
            match freed {
                // Nothing that a dead attachment still holds can be made durable.
                Err(error)
                    if matches!(device, Device::Crypt(_)) || self.lives(volume).unwrap_or(true) =>
                {
                    return Err(system("the device", &error));
                }
                Err(error) => warn!(volume, %error, "unwritten data is lost"),
                Ok(()) => {}
            }
        }
        Ok(())
    }

    /// Ends the process, and leaves nothing behind.
    fn clear(&self, volume: &str) -> Result<(), AttachError> {
        let folder = self.mount_point(volume);
        let end = Instant::now() + PROCESS_LIMIT;
        let is_mounted = self.fuse_mount(volume)?.is_some();
        if is_mounted
            && !self.lives(volume)?
            && let Err(error) = LoopDevice::free_orphans(export::FILE)
        {
            warn!(volume, %error, "can't free the loop devices of dead attachments");
        }
        while let Some(point) = self.fuse_mount(volume)? {
            match rustix::mount::unmount(&point, UnmountFlags::empty()) {
                Ok(()) | Err(rustix::io::Errno::INVAL) if Instant::now() < end => {}
                Err(rustix::io::Errno::BUSY) if Instant::now() < end => thread::sleep(PAUSE),
                Ok(()) => {
                    return Err(AttachError::System(format!(
                        "{} stays mounted",
                        point.display()
                    )));
                }
                Err(error) => return Err(system("the attachment's folder", &error.into())),
            }
        }
        if is_mounted {
            // This removes the mount's copies in other containers, which would keep the process alive. A failure recurs below.
            drop(fs::remove_dir(&folder));
        }
        self.wait_for_the_lock(volume, end)?;
        for path in [&folder, &self.lock(volume)] {
            let removed = if path.is_dir() {
                fs::remove_dir(path)
            } else {
                fs::remove_file(path)
            };
            match removed {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(system("the attachment's folder", &error));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// A path at which the attachment's folder is mounted. A container that started after the mount may have several.
    fn fuse_mount(&self, volume: &str) -> Result<Option<PathBuf>, AttachError> {
        let identity = |path: &Path| fs::metadata(path).ok().map(|it| (it.dev(), it.ino()));
        let all = mounts::all().map_err(|error| system("the list of mounts", &error))?;
        let mut points = all.into_iter().rev().map(|mount| mount.point);
        let own = identity(&self.folder);
        Ok(points.find(|point| {
            point.ends_with(volume) && own.is_some() && point.parent().and_then(identity) == own
        }))
    }

    /// The process holds it to its very end.
    fn wait_for_the_lock(&self, volume: &str, end: Instant) -> Result<(), AttachError> {
        let path = self.lock(volume);
        let file = match File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(system("the attachment's lock", &error)),
        };
        loop {
            match rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive) {
                Ok(()) => return Ok(()),
                Err(rustix::io::Errno::WOULDBLOCK) if Instant::now() < end => {
                    thread::sleep(PAUSE);
                }
                Err(error) => {
                    return Err(AttachError::System(format!(
                        "the process that attaches {volume} did not exit: {error}"
                    )));
                }
            }
        }
    }
}

/// Removes the partitions that are to be hidden. The device itself works either way.
fn hide(device: Device, partitions: Partitions) {
    if partitions == Partitions::Hidden
        && let Err(error) = partitions::remove(device)
    {
        warn!(%error, "a partition of the volume stays visible: stop whatever uses it on this machine");
    }
}

/// The kernel keeps a device read-only for its number's next user.
fn make_writable(device: Device) {
    if device.is_read_only().unwrap_or(false)
        && let Err(error) = device.set_read_only(false)
    {
        warn!(%error, device = %device.path().display(), "the device stays read-only: run `blockdev --setrw` on it");
    }
}

/// Whether a file is not there, or its FUSE file system has lost its process.
fn is_gone(error: &io::Error) -> bool {
    let gone = [
        rustix::io::Errno::NOENT,
        rustix::io::Errno::NOTDIR,
        rustix::io::Errno::NOTCONN,
        rustix::io::Errno::CONNABORTED,
    ];
    rustix::io::Errno::from_io_error(error).is_some_and(|error| gone.contains(&error))
}

fn system(what: &str, error: &io::Error) -> AttachError {
    AttachError::System(format!("{what}: {error}"))
}

#[cfg(test)]
mod tests;
