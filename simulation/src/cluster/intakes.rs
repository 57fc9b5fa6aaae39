//! Restores from outside. The operator names a known image as the backup, and the job's worker writes its content over the volume.
//!
//! A worker that has lost its job goes on writing for some seconds, as its delayed requests would. None of that may reach the volume.

use super::node::{Input, id_of, index_of};
use super::{Event, Simulation};
use crate::checkers::Image;
use crate::content::{self, SECTOR_BYTES, ZEROES};
use crate::scenario::Age;
use crate::schedule::{MILLISECOND, SECOND};
use isthmus_catalog::{
    Command, Destination, IntakePlan, IntakeSource, IntakeStep, JobCommand, JobId, JobRecord,
    Level, PlannedVolume, RepositoryCommand, RepositorySettings,
};
use isthmus_engine::{ReplicaId, SnapshotId};
use isthmus_host::{ClientRequest, Outcome};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) const REPOSITORY: &str = "far";
const LOOK: u64 = 20 * MILLISECOND;
/// After this time a request or a command is sent again.
pub(super) const AGAIN: u64 = 400 * MILLISECOND;
const STALE_FOR: u64 = 5 * SECOND;
const PIECE_SECTORS: u64 = 512;
/// Pieces between two resume offsets.
const PIECES_A_FLUSH: u64 = 3;

/// The workers, by job and fencing number.
#[derive(Debug, Default)]
pub(super) struct Workers {
    all: BTreeMap<(JobId, u64), Worker>,
    /// The requests that are not answered, with their worker and the primary that has them.
    asked: BTreeMap<u64, ((JobId, u64), ReplicaId)>,
    is_looked_at: bool,
    /// When the operator may next ask for the repository.
    creates_at: u64,
}

#[derive(Debug)]
struct Worker {
    node: usize,
    life: u64,
    source: Image,
    sectors: u64,
    /// All sectors below are acknowledged.
    written: u64,
    /// All sectors below are flushed.
    flushed: u64,
    /// The request that it waits for.
    request: Option<u64>,
    acts_at: u64,
    stale_since: Option<u64>,
}

impl Worker {
    fn needs_flush(&self) -> bool {
        self.written == self.sectors
            || self.written >= self.flushed + PIECES_A_FLUSH * PIECE_SECTORS
    }
}

/// The snapshot that stands for the job's backup.
pub(super) fn source_of(job: &JobRecord) -> Option<SnapshotId> {
    match &job.intake()?.source {
        IntakeSource::Backup { backup, .. } => backup.parse().ok().map(SnapshotId),
        IntakeSource::Stream { .. } | IntakeSource::Peer { .. } => None,
    }
}

impl Simulation {
    pub(super) fn wish_intake(&mut self, volume: usize, age: Age) {
        let catalog = Arc::clone(self.kvdb.catalog());
        let Some(Image { volume, snapshot }) = self
            .choose_known_image(volume, age)
            .filter(|_| catalog.level >= Level::THIRD)
        else {
            return;
        };
        let record = &catalog.volumes[&volume];
        let plan = Box::new(IntakePlan {
            source: IntakeSource::Backup {
                repository: REPOSITORY.to_owned(),
                backup: snapshot.0.to_string(),
                accepts_damage: false,
                bytes_per_second_max: None,
            },
            volumes: vec![PlannedVolume {
                name_in_source: record.name.clone(),
                bytes: record.bytes,
                provenance: None,
                destination: Destination::Existing(volume),
            }],
            force: true,
            keeps_before: true,
            snapshot: None,
        });
        self.ask_kvdb(Command::Job(JobCommand::Receive { plan }));
        self.wake_workers();
    }

    /// From now on the repository exists, and nodes work on their jobs.
    pub(super) fn wake_workers(&mut self) {
        if !std::mem::replace(&mut self.workers.is_looked_at, true) {
            self.schedule.after(LOOK, Event::Workers);
        }
    }

    pub(super) fn look_at_workers(&mut self) {
        self.schedule.after(LOOK, Event::Workers);
        self.keep_repository();
        self.look_at_backups();
        let (now, nodes) = (self.schedule.now(), &self.nodes);
        (self.workers.all).retain(|_, it| {
            nodes[it.node].life == it.life
                && it.stale_since.is_none_or(|since| now < since + STALE_FOR)
        });
        for node in self.nodes.indexes() {
            self.start_workers(node);
        }
        let due = (self.workers.all.iter()).filter(|(_, it)| it.acts_at <= now);
        for key in Vec::from_iter(due.map(|(key, _)| *key)) {
            self.work(key);
        }
    }

    /// A job gets a worker only if its repository exists. Every node has the key to that, whose id is 0.
    fn keep_repository(&mut self) {
        let now = self.schedule.now();
        if self.kvdb.catalog().repositories.is_empty() && now >= self.workers.creates_at {
            self.workers.creates_at = now + AGAIN;
            let (name, settings) = (REPOSITORY.to_owned(), RepositorySettings::default());
            let create = Box::new(RepositoryCommand::Create { name, settings });
            self.ask_kvdb(Command::Repository(create));
        }
    }

    fn start_workers(&mut self, node: usize) {
        let (known, life) = (Arc::clone(&self.nodes[node].known), self.nodes[node].life);
        let is_ours = |job: &JobRecord| {
            job.worker == Some(id_of(node)) && job.intake().is_some_and(|it| it.failure.is_none())
        };
        for (id, job) in
            (known.jobs.running()).filter(|(_, job)| is_ours(job) && self.nodes[node].answers())
        {
            let part = job.intake().and_then(|it| it.volumes.first_key_value());
            let Some(((&volume, part), snapshot)) = part.zip(source_of(job)) else {
                continue;
            };
            self.workers.all.entry((id, job.fence)).or_insert(Worker {
                node,
                life,
                source: Image { volume, snapshot },
                sectors: known.volumes[&volume].bytes / SECTOR_BYTES,
                written: part.offset / SECTOR_BYTES,
                flushed: part.offset / SECTOR_BYTES,
                request: None,
                acts_at: 0,
                stale_since: None,
            });
        }
    }

    /// Sends the worker's next request or command, or the last one again.
    fn work(&mut self, key @ (job, fence): (JobId, u64)) {
        let now = self.schedule.now();
        let Some(worker) =
            (self.workers.all.get_mut(&key)).filter(|it| self.nodes[it.node].answers())
        else {
            return;
        };
        let (node, source, volume) = (worker.node, worker.source, worker.source.volume);
        let known = Arc::clone(&self.nodes[node].known);
        let intake = known
            .fenced_job(job, fence)
            .ok()
            .and_then(JobRecord::intake);
        worker.acts_at = now + AGAIN;
        match intake {
            None => {
                worker.stale_since.get_or_insert(now);
                worker.written = (worker.written + PIECE_SECTORS)
                    % worker.sectors.next_multiple_of(PIECE_SECTORS)
                    / PIECE_SECTORS
                    * PIECE_SECTORS;
                worker.flushed = worker.written;
            }
            Some(intake) if worker.flushed == worker.sectors || intake.volumes[&volume].is_done => {
                worker.acts_at = now + AGAIN / 4;
                let step = match intake.volumes[&volume].is_done {
                    true => IntakeStep::Finish {
                        note: String::new(),
                    },
                    false => IntakeStep::Done(volume),
                };
                return self.ask_kvdb(Command::Job(JobCommand::Received { job, fence, step }));
            }
            Some(_) => {}
        }
        let (first, count) = (
            worker.written,
            PIECE_SECTORS.min(worker.sectors - worker.written),
        );
        let request = match worker.needs_flush() {
            true => ClientRequest::Flush,
            false => self.piece(source, first, count),
        };
        let primary = known.volumes.get(&volume).and_then(|it| it.primary);
        let primary = primary.filter(|it| self.can_ask(node, index_of(it.node)));
        let number = self.clients.number();
        self.workers.all.entry(key).and_modify(|it| match primary {
            Some(_) => it.request = Some(number),
            None => it.acts_at = now,
        });
        if let Some(primary) = primary {
            self.workers.asked.insert(number, (key, primary));
            let input = Input::SubmitForJob {
                volume,
                worker: key,
                number,
                request,
            };
            self.send_to(index_of(primary.node), MILLISECOND, input);
        }
    }

    fn piece(&self, source: Image, first: u64, count: u64) -> ClientRequest {
        let (content, root) = (
            self.checkers.images.content(source).unwrap_or_default(),
            self.checkers.root_of(source.volume),
        );
        let writes = (first..first + count)
            .map(|it| (it, content.get(it as usize).copied().unwrap_or(ZEROES)));
        let (offset, length) = (first * SECTOR_BYTES, count * SECTOR_BYTES);
        if writes.clone().all(|(_, write)| write == ZEROES) {
            return ClientRequest::Zero { offset, length };
        }
        let sectors = writes.map(|(sector, write)| match write {
            ZEROES => vec![0; SECTOR_BYTES as usize].into(),
            _ => content::written(write, root, sector, 1),
        });
        ClientRequest::Write {
            offset,
            data: Vec::from_iter(sectors).concat().into(),
        }
    }

    /// An answer; returns whether it was one to a worker.
    pub(super) fn worker_hears(&mut self, number: u64, outcome: &Outcome) -> bool {
        let Some((key @ (job, fence), primary)) = self.workers.asked.remove(&number) else {
            return false;
        };
        self.note("worker", || {
            format!("of job {job} with fence {fence} hears {outcome:?}")
        });
        let worker = self.workers.all.get_mut(&key);
        let Some(worker) =
            worker.filter(|it| it.request == Some(number) && it.stale_since.is_none())
        else {
            return true;
        };
        (worker.request, worker.acts_at) = (None, self.schedule.now());
        let volume = worker.source.volume;
        match outcome {
            Outcome::Done if worker.needs_flush() => {
                worker.flushed = worker.written;
                let step = IntakeStep::Reached {
                    volume,
                    offset: worker.flushed * SECTOR_BYTES,
                };
                if worker.flushed == worker.sectors {
                    self.restore_is_written(volume, primary);
                }
                self.ask_kvdb(Command::Job(JobCommand::Received { job, fence, step }));
            }
            Outcome::Done => worker.written = worker.sectors.min(worker.written + PIECE_SECTORS),
            _ => worker.acts_at += AGAIN / 4,
        }
        true
    }
}
