//! What changes when systemd's `isthmus-attach@.service` runs the command.

use anyhow::Context;
use std::fs;
use std::path::{Path, PathBuf};

/// The unit's control group, if this process is in it.
fn group() -> Option<PathBuf> {
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/"))?;
    let is_the_unit = own.rsplit('/').next()?.starts_with("isthmus-attach@");
    is_the_unit.then(|| Path::new("/sys/fs/cgroup").join(own))
}

/// Whether the unit runs this process.
pub fn is_running_this() -> bool {
    group().is_some()
}

/// Moves a device's process into the unit, if that runs this one. Left in a login session, it would be killed at shutdown before its file
/// system is unmounted.
pub fn adopt(process: u32) -> anyhow::Result<()> {
    let Some(group) = group() else {
        return Ok(());
    };
    fs::write(group.join("cgroup.procs"), process.to_string()).context(
        "the volume was attached by hand, and the unit can't take its process over: unmount and detach it first",
    )
}
