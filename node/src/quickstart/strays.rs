//! Nodes of the folder that the user has started again by hand: they are no children, and end with quickstart all the same.

use super::children::STOP_WITHIN;
use isthmus_config::Config;
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

/// Only a parent can wait for a process; others have to look.
const PERIOD: Duration = Duration::from_millis(20);

/// Stops whoever runs in the nodes' data directories: politely, then by force.
///
/// # Errors
/// One still runs.
pub async fn stop(folder: &Path, configs: &[Config]) -> anyhow::Result<()> {
    let running = || {
        configs
            .iter()
            .filter_map(|config| holder(&folder.join(&config.data_dir)))
    };
    for signal in [Signal::TERM, Signal::KILL] {
        for id in running() {
            // It may have ended just now.
            let _ = kill_process(id, signal);
        }
        let begun = Instant::now();
        while running().next().is_some() && begun.elapsed() < STOP_WITHIN {
            tokio::time::sleep(PERIOD).await;
        }
    }
    match running().next() {
        Some(id) => anyhow::bail!(
            "process {} still runs a node in {}: stop it by hand",
            id.as_raw_nonzero(),
            folder.display()
        ),
        None => Ok(()),
    }
}

/// The process that the lock names, if it has the lock open: the id of one that has ended may be anybody's by now.
fn holder(data_dir: &Path) -> Option<Pid> {
    let lock = data_dir.join("lock").canonicalize().ok()?;
    let id: i32 = fs::read_to_string(&lock).ok()?.trim().parse().ok()?;
    let mut open = fs::read_dir(format!("/proc/{id}/fd")).ok()?.flatten();
    open.find(|file| fs::read_link(file.path()).is_ok_and(|target| target == lock))?;
    Pid::from_raw(id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_disk::DirectoryLock;

    #[test]
    fn a_process_that_only_has_the_id_in_an_old_lock_is_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let lock = DirectoryLock::acquire(folder.path()).unwrap();
        assert_eq!(holder(folder.path()), Some(rustix::process::getpid()));
        drop(lock);
        assert_eq!(holder(folder.path()), None);
    }
}
