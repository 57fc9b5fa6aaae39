//! The worker of a drill of a site or a far copy: reads all data of each volume's snapshot (decision 54). Replicas verify every block that
//! they read. A drill of backups is in `backups/drilling.rs`.

use crate::commit::Patience;
use crate::node::Node;
use crate::transfer_reports::Transfer;
use crate::transfers::reading::ImageReader;
use isthmus_catalog::{DrillCommand, DrillJob, DrillResults, DrillTarget, JobId};
use isthmus_engine::BLOCK_BYTES;
use isthmus_runtime::{Instant, sleep};
use isthmus_transfer::{Change, Image, VolumeError};
use std::sync::Arc;
use std::time::Duration;

/// One such request at a time leaves the disks to production.
const READ_BYTES_MAX: u64 = 1 << 20;
/// Longer than an election, or a node's restart.
const PATIENCE: Duration = Duration::from_secs(20);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Runs the drill, and records its results.
pub async fn run(own: Arc<Node>, (job, fence): (JobId, u64), drill: DrillJob) {
    let mut reading = Reading {
        report: own.transfers.begin(job, fence),
        failing_since: None,
    };
    let mut results = DrillResults::new();
    let mut images = Vec::new();
    for (&volume, snapshot) in &drill.volumes {
        let Some(snapshot) = snapshot else {
            results.insert(volume, Some("no usable point has this volume".to_owned()));
            continue;
        };
        let image = ImageReader::of(&own, volume, *snapshot);
        let image = match drill.target {
            DrillTarget::Site(site) => image.at_site(site),
            _ => image.without_absent_replicas(),
        };
        // First the total, so that the time left is known from the start.
        match reading.walk(&image, Pass::Count).await {
            Ok(()) => images.push((volume, image)),
            Err(error) => _ = results.insert(volume, Some(error.to_string())),
        }
    }
    for (volume, image) in images {
        let outcome = reading.walk(&image, Pass::Read).await;
        results.insert(volume, outcome.err().map(|it| it.to_string()));
    }
    finish(&own, (job, fence), results).await;
}

/// Commits the results of any drill.
pub async fn finish(own: &Node, (job, fence): (JobId, u64), mut results: DrillResults) {
    for problem in results.values_mut().flatten() {
        *problem = format!("{problem:.400}");
    }
    let command = DrillCommand::Finish {
        job,
        fence,
        results,
    };
    // It is refused only if the job has ended, or has another worker.
    let _ = (own.commit(own.cause_of(job), command.into(), Patience::WhileWorker)).await;
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Count,
    Read,
}

struct Reading {
    report: Transfer,
    /// Shared by the volumes, so that a site that is down is waited for once.
    failing_since: Option<Instant>,
}

impl Reading {
    async fn walk(&mut self, image: &ImageReader, pass: Pass) -> Result<(), VolumeError> {
        if pass == Pass::Read {
            // An empty volume must be readable too.
            self.retry(|| image.read(0, BLOCK_BYTES)).await?;
        }
        let mut next = Some(0);
        while let Some(offset) = next {
            let page = self.retry(|| image.changes(None, offset)).await?;
            for range in page.ranges.iter().filter(|it| !it.is_zero) {
                match pass {
                    Pass::Count => self.report.update(|it| it.total_bytes += range.length),
                    Pass::Read => self.read(image, range).await?,
                }
            }
            if page.next.is_some_and(|it| it <= offset) {
                let why = "the list of its data does not advance".to_owned();
                return Err(VolumeError::Failed(why));
            }
            next = page.next;
        }
        Ok(())
    }

    async fn read(&mut self, image: &ImageReader, range: &Change) -> Result<(), VolumeError> {
        let end = range.offset.saturating_add(range.length).min(image.bytes());
        for offset in (range.offset..end).step_by(READ_BYTES_MAX as usize) {
            let length = READ_BYTES_MAX.min(end - offset);
            self.retry(|| image.read(offset, length)).await?;
            self.report.update(|it| it.done_bytes += length);
        }
        Ok(())
    }

    async fn retry<T, F>(&mut self, attempt: impl Fn() -> F) -> Result<T, VolumeError>
    where
        F: Future<Output = Result<T, VolumeError>>,
    {
        loop {
            match attempt().await {
                Err(VolumeError::Unavailable(why))
                    if self
                        .failing_since
                        .get_or_insert_with(Instant::now)
                        .elapsed()
                        < PATIENCE =>
                {
                    self.report.update(|it| it.obstacle = Some(why));
                    sleep(RETRY_PAUSE).await;
                }
                outcome => {
                    self.failing_since.take_if(|_| outcome.is_ok());
                    self.report.update(|it| {
                        it.obstacle = None;
                        it.activity += 1;
                    });
                    return outcome;
                }
            }
        }
    }
}
