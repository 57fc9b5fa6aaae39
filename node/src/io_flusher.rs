//! Tells the kernel that this process is in the I/O path of the machine's own mounts (`PR_SET_IO_FLUSHER`).
//!
//! Without it, the node's allocations can wait for writeback to a volume, and its writes are throttled for the dirty pages of that volume.
//! Only the node can clean those pages, so both can deadlock.

use rustix::thread::{CapabilitySet, capabilities, set_capabilities};
use std::io;

/// `PF_MEMALLOC_NOIO` and `PF_LOCAL_THROTTLE`, from linux/sched.h.
const TASK_FLAGS: u64 = 0x0008_0000 | 0x0010_0000;

/// Marks the calling thread, and so all that it starts later. Call it before any other thread starts.
///
/// # Errors
/// The process lacks `CAP_SYS_RESOURCE`, or Linux is older than 5.6.
pub fn enable() -> io::Result<()> {
    let marked = rustix::process::configure_io_flusher_behavior(true);
    if !rustix::process::geteuid().is_root() {
        drop_capability()?;
    }
    match marked {
        // A node that restarts itself keeps the mark, but not the capability.
        Err(_) if is_enabled() => Ok(()),
        marked => Ok(marked?),
    }
}

/// The unit grants it only for this. It would also let the node ignore quotas and fill the blocks that are reserved for root.
fn drop_capability() -> io::Result<()> {
    let mut sets = capabilities(None)?;
    for set in [
        &mut sets.effective,
        &mut sets.permitted,
        &mut sets.inheritable,
    ] {
        set.remove(CapabilitySet::SYS_RESOURCE);
    }
    Ok(set_capabilities(None, sets)?)
}

/// `PR_GET_IO_FLUSHER` needs the capability, too.
fn is_enabled() -> bool {
    let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap_or_default();
    let flags = stat
        .rsplit_once(')')
        .and_then(|(_, rest)| rest.split_whitespace().nth(6));
    let flags = flags.and_then(|flags| flags.parse::<u64>().ok());
    flags.is_some_and(|flags| flags & TASK_FLAGS == TASK_FLAGS)
}
