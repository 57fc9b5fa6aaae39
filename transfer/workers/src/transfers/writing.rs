//! Writes a volume for the worker of an intake (decision 72), at whichever node is its primary.
//!
//! Changes go in batches, and a batch is sent again until a primary has acknowledged it. That is harmless, because a worker's changes do not
//! overlap. Acknowledged changes are not kept: if the volume may have lost some, the catalog raises the job's fencing number.
//! The catalog can't detect the rollback of changes since the last flush, so the writer fails if the primary's process ends before the next.

use super::calls::{self, Change, Failure, Question};
use crate::commit::Patience;
use crate::node::Node;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use isthmus_catalog::{Catalog, Command, IntakeStep, JobCommand, JobId, JobStage};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_mutation::Mutation;
use isthmus_runtime::{Instant, Task, sleep, spawn, timeout};
use isthmus_transfer::{Target, VolumeError};
use std::sync::Arc;
use std::time::Duration;

/// Batches under way, of 1 MiB at most.
const BATCHES_MAX: usize = 8;
/// How long a batch or a commit is tried: longer than a failover takes.
const PATIENCE: Duration = Duration::from_secs(90);
const PAUSE: Duration = Duration::from_millis(200);
/// The interval between resume offsets. Each costs a flush and a commit.
const NOTE_PERIOD: Duration = Duration::from_secs(5);
/// Zeroing a range takes time in proportion to its data, so long ranges are split.
const ZERO_BYTES_MAX: u64 = 1 << 30;

/// One volume of an intake. After an error it stays failed: make a new one, and resume at the offset in the catalog.
pub struct VolumeWriter {
    route: Route,
    batch: Vec<Change>,
    batch_bytes: u64,
    under_way: FuturesUnordered<Task<Result<Bytes, VolumeError>>>,
    /// The token of the process that has acknowledged the changes since the last flush.
    acknowledged_by: Option<Bytes>,
    can_resume: bool,
    noted_at: Instant,
    failure: Option<VolumeError>,
}

#[derive(Clone)]
struct Route {
    own: Arc<Node>,
    worker: (JobId, u64),
    volume: VolumeId,
}

impl VolumeWriter {
    /// A writer for the worker with this fencing number. Its first changes wait until the volume's earlier content is saved.
    pub fn new(own: Arc<Node>, job: JobId, fence: u64, volume: VolumeId) -> VolumeWriter {
        let worker = (job, fence);
        VolumeWriter {
            route: Route {
                own,
                worker,
                volume,
            },
            batch: Vec::new(),
            batch_bytes: 0,
            under_way: FuturesUnordered::new(),
            acknowledged_by: None,
            can_resume: !Mutation::TrustEarlierPrimary.is_on(),
            noted_at: Instant::now(),
            failure: None,
        }
    }

    /// For a source that can't be read again: it goes on at a new primary, as a client does.
    #[must_use]
    pub fn without_resumption(self) -> VolumeWriter {
        VolumeWriter {
            can_resume: false,
            ..self
        }
    }

    /// Flushes, and records that the volume is complete.
    ///
    /// # Errors
    /// As for any change.
    pub async fn done(mut self) -> Result<(), VolumeError> {
        self.flush().await?;
        let Route {
            own,
            worker,
            volume,
        } = &self.route;
        commit_step(own, *worker, IntakeStep::Done(*volume)).await
    }

    /// Waits until all changes are acknowledged, which frees their memory.
    ///
    /// # Errors
    /// As for any change.
    pub async fn drain(&mut self) -> Result<(), VolumeError> {
        self.send_batch().await?;
        self.wait_until_at_most(0).await
    }

    async fn push(&mut self, change: Change, bytes: u64) -> Result<(), VolumeError> {
        if self.batch.len() == calls::CHANGES_MAX || self.batch_bytes + bytes > calls::BYTES_MAX {
            self.send_batch().await?;
        }
        self.batch.push(change);
        self.batch_bytes += bytes;
        Ok(())
    }

    async fn send_batch(&mut self) -> Result<(), VolumeError> {
        self.wait_until_at_most(BATCHES_MAX - 1).await?;
        if !self.batch.is_empty() {
            self.batch_bytes = 0;
            let delivery = self.route.clone().deliver(std::mem::take(&mut self.batch));
            self.under_way.push(spawn(delivery));
        }
        Ok(())
    }

    async fn wait_until_at_most(&mut self, batches: usize) -> Result<(), VolumeError> {
        while self.failure.is_none()
            && self.under_way.len() > batches
            && let Some(joined) = self.under_way.next().await
        {
            let stopped = |_| Err(VolumeError::Unavailable("this node is stopping".to_owned()));
            self.failure = joined
                .unwrap_or_else(stopped)
                .and_then(|token| self.check_process(&token))
                .err();
        }
        self.failure.clone().map_or(Ok(()), Err)
    }

    fn check_process(&mut self, token: &Bytes) -> Result<(), VolumeError> {
        if self.can_resume && self.acknowledged_by.get_or_insert_with(|| token.clone()) != token {
            return Err(VolumeError::Unavailable(
                "a volume's primary has changed, so the last data is written again".to_owned(),
            ));
        }
        Ok(())
    }

    fn check_range(&self, offset: u64, length: u64) -> Result<(), VolumeError> {
        let catalog = self.route.own.kvdb.catalog();
        let bytes = catalog.volumes.get(&self.route.volume).map(|it| it.bytes);
        match offset.checked_add(length) {
            Some(end) if bytes.is_none_or(|bytes| end <= bytes) => Ok(()),
            _ => Err(VolumeError::Failed(format!(
                "a change of {length} bytes at {offset} goes past the end of the volume"
            ))),
        }
    }
}

impl Target for VolumeWriter {
    async fn write(&mut self, mut offset: u64, mut data: Bytes) -> Result<(), VolumeError> {
        self.check_range(offset, data.len() as u64)?;
        while !data.is_empty() {
            let length = data.len().min(calls::BYTES_MAX as usize);
            let data = data.split_to(length);
            self.push(
                Change::Write {
                    offset,
                    length,
                    data,
                },
                length as u64,
            )
            .await?;
            offset += length as u64;
        }
        Ok(())
    }

    async fn zero(&mut self, offset: u64, length: u64) -> Result<(), VolumeError> {
        self.check_range(offset, length)?;
        let end = offset + length;
        for offset in (offset..end).step_by(ZERO_BYTES_MAX as usize) {
            let length = ZERO_BYTES_MAX.min(end - offset);
            // A batch takes 16 of the longest.
            self.push(Change::Zero { offset, length }, length / (16 << 10))
                .await?;
        }
        Ok(())
    }

    async fn reached(&mut self, offset: u64) -> Result<(), VolumeError> {
        if self.noted_at.elapsed() < NOTE_PERIOD {
            return Ok(());
        }
        self.flush().await?;
        let Route {
            own,
            worker,
            volume,
        } = &self.route;
        let volume = *volume;
        commit_step(own, *worker, IntakeStep::Reached { volume, offset }).await?;
        self.noted_at = Instant::now();
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), VolumeError> {
        self.drain().await?;
        self.batch.push(Change::Flush);
        self.drain().await?;
        self.acknowledged_by = None;
        Ok(())
    }
}

impl Route {
    /// Returns the token of the process that has acknowledged them.
    async fn deliver(self, changes: Vec<Change>) -> Result<Bytes, VolumeError> {
        let (volume, worker) = (self.volume, self.worker);
        let question = Question::Change {
            volume,
            worker,
            changes,
        };
        let mut last = "its primary does not answer".to_owned();
        let tried = timeout(PATIENCE, async {
            loop {
                let mut catalog = self.own.kvdb.catalog();
                let route = self.primary(&catalog)?;
                let rerouted = async {
                    while self.primary(&catalog).as_ref() == Ok(&route)
                        && let Some(newer) = self.own.kvdb.changed(&catalog).await
                    {
                        catalog = newer;
                    }
                };
                let attempt = async {
                    let result = match route {
                        Ok(primary) => calls::ask(&self.own, primary, &question).await,
                        Err(why) => Err(Failure::Unable(why.to_owned())),
                    };
                    if let Err(Failure::Unable(why) | Failure::Unreadable(why)) = &result {
                        last.clone_from(why);
                        sleep(PAUSE).await;
                    }
                    result
                };
                tokio::select! {
                    biased;
                    result = attempt => if let Ok(token) = result { return Ok(token) },
                    // Once kvdb has stopped, this is ready at once.
                    () = rerouted => sleep(Duration::from_millis(1)).await,
                }
            }
        });
        let tried = tried.await;
        tried.unwrap_or_else(|_| {
            let catalog = self.own.kvdb.catalog();
            let name = catalog.volumes.get(&volume).map_or("?", |it| &it.name);
            Err(VolumeError::Unavailable(format!(
                "volume {name} has accepted no write for {} s: {last}",
                PATIENCE.as_secs()
            )))
        })
    }

    /// Where changes go now, or why they wait. Fails once the worker has lost its right.
    fn primary(&self, catalog: &Catalog) -> Result<Result<NodeId, &'static str>, VolumeError> {
        let (job, fence) = self.worker;
        let Some(record) = catalog.jobs.get(job).filter(|it| it.fence >= fence) else {
            return Ok(Err("this node has not heard of the job"));
        };
        if let Err(refusal) = catalog.fenced_job(job, fence) {
            let failure = record.intake().and_then(|it| it.failure.clone());
            return Err(VolumeError::Failed(
                failure.unwrap_or_else(|| refusal.to_string()),
            ));
        }
        if record.stage == JobStage::Snapshotting {
            return Ok(Err("the snapshot of its earlier content is not ready"));
        }
        let primary = catalog.volumes.get(&self.volume).and_then(|it| it.primary);
        Ok(primary.map(|it| it.node).ok_or("it has no primary"))
    }
}

/// Commits a step of the worker with this job and fencing number.
///
/// # Errors
/// `Failed` if kvdb refuses it, `Unavailable` without a majority.
pub async fn commit_step(
    own: &Node,
    (job, fence): (JobId, u64),
    step: IntakeStep,
) -> Result<(), VolumeError> {
    let command = Command::Job(JobCommand::Received { job, fence, step });
    let patience = Patience::Within(PATIENCE);
    Ok(own.commit(own.cause_of(job), command, patience).await?)
}
