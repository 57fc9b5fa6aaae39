//! Fails the I/O of a kernel NBD device as soon as its process dies.
//!
//! The kernel fails new requests on dead sockets, but leaves those in flight to their timeout, which is 40 days. The guard is a process that
//! waits for the end of a pipe from the attachment's process, and then disconnects the device.
//!
//! It shares the attachment's lock. So no new attachment of the volume can begin, and be disconnected by mistake, before it has exited.

use crate::device::Device;
use crate::device::kernel::NbdDevice;
use crate::{companion, export};
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::process::Child;

const NAME: &str = "nbd-guard";
const ROOT_GROUP: &str = "/sys/fs/cgroup/cgroup.procs";

/// A running guard. It acts when this is dropped.
pub(crate) struct Guard(Child);

impl Guard {
    /// Starts one for the device that is about to be made.
    pub(crate) fn start(at: &Path, lock: &File) -> io::Result<Guard> {
        let child = companion::start(NAME, at, lock.try_clone()?.into())?;
        // `systemctl kill` and systemd-oomd kill a whole control group. Where the guard can't leave it, it still covers all other cases.
        let root = File::options().write(true).open(ROOT_GROUP);
        let _ = root.and_then(|mut root| root.write_all(child.id().to_string().as_bytes()));
        Ok(Guard(child))
    }

    /// Ends the guard of a device that is disconnected already, or was never made.
    pub(crate) fn dismiss(mut self) {
        // It may have been killed before.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// None unless this process is a guard. Otherwise does its work. A program that serves attachments calls this first.
///
/// The kernel may give the device's number to another volume afterwards, so `forget` must remove all names that lead to it.
pub fn run_if_started(forget: impl FnOnce(&Path, Device)) -> Option<io::Result<()>> {
    Some(companion::wait_if_named(NAME)?.and_then(|at| {
        let Some(device) = NbdDevice::of(&at.join(export::FILE))? else {
            return Ok(());
        };
        forget(&at, Device::Nbd(device));
        device.cut()
    }))
}
