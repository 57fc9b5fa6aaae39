//! Loads the history from its process at the start, and then sends it every change.

use super::entries::History;
use super::wire::{self, Batch, Entries, Failure, Key, Reply};
use anyhow::Context;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout};

const PERIOD: Duration = Duration::from_secs(1);
const ANSWER_WITHIN: Duration = Duration::from_secs(60);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// Failed loads after which the files count as damaged.
const LOADS_MAX: u32 = 2;
/// A batch ends with the entry that reaches this size.
pub(super) const BATCH_BYTES: usize = 256 << 10;

struct Mirror {
    history: Arc<History>,
    /// Whether memory has all that the files had.
    is_loaded: bool,
}

/// Keeps the files up to date for as long as the node runs.
pub async fn run(history: Arc<History>, data_dir: PathBuf) {
    let mut mirror = Mirror {
        history,
        is_loaded: false,
    };
    let (mut failed_loads, mut pause, mut logged) = (0, PERIOD, String::new());
    loop {
        let begun = Instant::now();
        let recreates = mirror.is_loaded || failed_loads >= LOADS_MAX;
        let Err(error) = mirror.use_process(&data_dir, recreates).await;
        failed_loads = match error.downcast_ref() {
            Some(Failure::NoRoom | Failure::InUse) => 0,
            _ => failed_loads.saturating_add(1),
        };
        if begun.elapsed() > RETRY_MAX {
            pause = PERIOD;
        }
        // The log comes after the pause, because systemd stops the process together with the node.
        sleep(pause).await;
        pause = RETRY_MAX.min(pause * 2);
        let cause = format!("{error:#}");
        if cause != logged {
            tracing::info!(
                cause,
                "the history of latencies and events can't be read or saved: it goes on in memory, and its files are recreated if needed"
            );
            logged = cause;
        }
    }
}

impl Mirror {
    async fn use_process(
        &mut self,
        data_dir: &Path,
        recreates: bool,
    ) -> anyhow::Result<Infallible> {
        let mut child = Command::new("/proc/self/exe")
            .arg0("isthmusd")
            .arg("history-store")
            .args(recreates.then_some("--recreate"))
            .arg("--")
            .arg(data_dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .context("can't start its process")?;
        let failure = self.follow(&mut child).await;
        // On a hung disk, this waits until the disk answers. So there is never a second process.
        if timeout(PERIOD, child.kill()).await.is_err() {
            tracing::warn!(
                "the disk of the history of latencies and events does not answer: the history goes on in memory"
            );
        }
        child.wait().await?;
        failure
    }

    async fn follow(&mut self, child: &mut Child) -> anyhow::Result<Infallible> {
        let mut saved = BTreeSet::new();
        for (key, value) in exchange(child, &[]).await? {
            self.history.restore(&key, &value);
            saved.insert(key);
            tokio::task::yield_now().await;
        }
        self.is_loaded = true;
        loop {
            let batch = next_batch(&self.history, &mut saved);
            if batch.added.is_empty() && batch.removed.is_empty() {
                sleep(PERIOD).await;
            } else {
                exchange(child, &wire::encode(&batch)?).await?;
            }
        }
    }
}

/// Removals go with the last additions, so that a merged sample replaces its parts in one step.
fn next_batch(history: &History, saved: &mut BTreeSet<Key>) -> Batch {
    let (keys, mut batch, mut bytes) = (history.keys(), Batch::default(), 0);
    for key in &keys - saved {
        if bytes >= BATCH_BYTES {
            return batch;
        }
        if let Some(value) = history.value(&key) {
            bytes += value.len();
            saved.insert(key.clone());
            batch.added.push((key, value));
        }
    }
    batch.removed = Vec::from_iter(&*saved - &keys);
    saved.retain(|key| keys.contains(key));
    batch
}

async fn exchange(child: &mut Child, request: &[u8]) -> anyhow::Result<Entries> {
    let pipes = child.stdin.as_mut().zip(child.stdout.as_mut());
    let (input, output) = pipes.context("its process has no pipes")?;
    let reply = timeout(ANSWER_WITHIN, async {
        if !request.is_empty() {
            input.write_all(request).await?;
        }
        let mut length = [0; 4];
        output.read_exact(&mut length).await?;
        let mut body = wire::buffer(length)?;
        output.read_exact(&mut body).await?;
        wire::decode::<Reply>(&body)
    });
    let reply = reply.await.context("its process does not answer")?;
    Ok(reply.context("its process has ended")??)
}
