//! A rival's processes.

use anyhow::{Context, ensure};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tests::patience;

pub(crate) const READY_WITHIN: Duration = Duration::from_secs(20);

/// A process, killed when dropped.
pub struct Killed(pub(crate) Child);

impl Drop for Killed {
    fn drop(&mut self) {
        // It may have ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) fn spawn(command: &mut Command, is_up: impl Fn() -> bool) -> anyhow::Result<Killed> {
    let child = command
        .stdin(Stdio::null())
        .spawn()
        .with_context(|| format!("{command:?} can't be run"))?;
    let mut process = Killed(child);
    let ready = patience::within(READY_WITHIN, || is_up().then_some(()));
    let ended = process.0.try_wait()?;
    ensure!(
        ready.is_some() && ended.is_none(),
        "{command:?} does not come up"
    );
    Ok(process)
}
