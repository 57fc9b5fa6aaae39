//! Backups. The leader's real controller chooses the worker, which makes each volume from its parent backup and the changes since the base,
//! at whichever replica answers. The result must equal the snapshot.

use super::Simulation;
use super::intakes::{AGAIN, REPOSITORY};
use super::node::{Input, id_of, index_of};
use crate::checkers::backups::check_holds;
use crate::checkers::{Image, Kind, Operation};
use crate::content::{self, SECTOR_BYTES, ZEROES};
use crate::scenario::VolumeSet;
use crate::schedule::SECOND;
use isthmus_catalog::{
    BackupTask, Catalog, Command, JobId, Level, Lineage, RepositoryCommand, TaskResult,
};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_host::{ImageRequest, Outcome};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// A worker gives up after this time without an answer that it can use.
const PATIENCE: u64 = 3 * SECOND;
const PIECE_SECTORS: u64 = 512;

/// The workers, and the repository's content.
#[derive(Debug, Default)]
pub(super) struct Backups {
    workers: BTreeMap<Key, Worker>,
    /// The requests that are not answered.
    asked: BTreeMap<u64, Key>,
    /// By backup id.
    stored: BTreeMap<String, Stored>,
}

/// A job and its fencing number.
type Key = (JobId, u64);

#[derive(Debug)]
struct Stored {
    lineage: Lineage,
    volumes: BTreeMap<VolumeId, Vec<u64>>,
}

#[derive(Debug)]
struct Worker {
    node: usize,
    life: u64,
    /// The id of its backup.
    id: String,
    /// The volumes that are left, the current one last.
    parts: Vec<Part>,
    /// The request that it waits for.
    request: Option<u64>,
    /// Selects the replica. It rises with every request that brought nothing.
    turn: usize,
    acts_at: u64,
    advanced_at: u64,
}

/// One volume of a backup, while it is being made.
#[derive(Debug)]
struct Part {
    image: Image,
    base: Option<SnapshotId>,
    content: Vec<u64>,
    /// Where the next page of changes begins.
    next_page: Option<u64>,
    /// The sectors that are still to be read.
    pieces: Vec<Range<u64>>,
}

impl Part {
    fn new(image: Image, sectors: usize, parent: Option<(SnapshotId, Vec<u64>)>) -> Part {
        let (base, content) = parent.unzip();
        let mut content = content.unwrap_or_default();
        content.resize(sectors, ZEROES);
        Part {
            image,
            base,
            content,
            next_page: Some(0),
            pieces: Vec::new(),
        }
    }

    /// None once it is complete.
    fn request(&self) -> Option<ImageRequest> {
        let read = self.pieces.last().map(|it| ImageRequest::Read {
            offset: it.start * SECTOR_BYTES,
            length: (it.end - it.start) * SECTOR_BYTES,
        });
        let since = self.base;
        read.or(self
            .next_page
            .map(|offset| ImageRequest::Changes { since, offset }))
    }

    /// Takes the answer to its request, and returns whether that was of use.
    fn take(&mut self, number: u64, root: VolumeId, outcome: &Outcome) -> Result<bool, String> {
        match (outcome, self.pieces.last().cloned()) {
            (Outcome::Data(parts), Some(Range { start, end })) => {
                let read =
                    Operation::new(number, self.image.volume, Kind::Read, start, end - start);
                let saw = content::read_all(&read, root, parts)?;
                self.content[start as usize..end as usize].copy_from_slice(&saw);
                self.pieces.pop();
            }
            (Outcome::Changes { changes, next }, None) => {
                self.next_page = *next;
                for it in changes {
                    let (start, end) = (
                        it.offset / SECTOR_BYTES,
                        (it.offset + it.length) / SECTOR_BYTES,
                    );
                    self.content[start as usize..end as usize].fill(ZEROES);
                    let starts = (start..end)
                        .step_by(PIECE_SECTORS as usize)
                        .filter(|_| !it.is_zero);
                    self.pieces
                        .extend(starts.map(|at| at..end.min(at + PIECE_SECTORS)));
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

impl Backups {
    /// The volumes of a task. As in a real repository, a backup of another generation is no parent.
    fn plan(&self, catalog: &Catalog, task: &BackupTask) -> Option<Vec<Part>> {
        let snapshot = task.snapshot?;
        let part = |&volume: &VolumeId| {
            let cut = catalog
                .snapshots
                .get(&snapshot)?
                .members
                .get(&volume)?
                .cut?;
            let base = catalog.backup_base(REPOSITORY, volume);
            let parent = base
                .filter(|(_, base)| *base < snapshot)
                .and_then(|(backup, base)| {
                    let stored = &self.stored[&backup.id];
                    (stored.lineage == catalog.lineage)
                        .then(|| (base, stored.volumes[&volume].clone()))
                });
            Some(Part::new(
                Image { volume, snapshot },
                (cut.bytes / SECTOR_BYTES) as usize,
                parent,
            ))
        };
        task.volumes.iter().map(part).collect()
    }
}

impl Simulation {
    pub(super) fn wish_backup(&mut self, volumes: VolumeSet) {
        if self.kvdb.catalog().level >= Level::THIRD {
            self.wake_workers();
            self.ask_about_backups(RepositoryCommand::BackUp {
                name: REPOSITORY.to_owned(),
                volumes: self.live_volumes(volumes),
                bytes_per_second_max: None,
            });
        }
    }

    pub(super) fn cancel_backup(&mut self) {
        let oldest = self
            .kvdb
            .catalog()
            .jobs
            .in_repository(REPOSITORY)
            .next()
            .map(|it| it.0);
        if let Some(job) = oldest {
            self.cancel_job(job);
        }
    }

    pub(super) fn drop_bases(&mut self, volumes: VolumeSet) {
        if self.kvdb.catalog().level >= Level::THIRD {
            let volumes = self.live_volumes(volumes);
            self.ask_about_backups(RepositoryCommand::DropBases { volumes });
        }
    }

    /// kvdb has committed something.
    pub(super) fn follow_backups(&mut self, catalog: &Catalog) {
        let may_lack = self.settling.is_some() || catalog.lineage.number() > 0;
        if let Err(what) = check_holds(catalog, may_lack) {
            self.fail("holds", what);
        }
    }

    /// Starts and stops workers as their nodes' catalogs say, and lets them act.
    pub(super) fn look_at_backups(&mut self) {
        let (now, nodes) = (self.schedule.now(), &self.nodes);
        self.backups.workers.retain(|(job, fence), it| {
            nodes[it.node].life == it.life && nodes[it.node].known.fenced_job(*job, *fence).is_ok()
        });
        for node in self.nodes.indexes() {
            self.start_backups(node);
        }
        let due = (self.backups.workers.iter())
            .filter(|(_, it)| it.acts_at <= now && self.nodes[it.node].answers());
        for key in Vec::from_iter(due.map(|(key, _)| *key)) {
            self.work_on_backup(key);
        }
    }

    fn start_backups(&mut self, node: usize) {
        let (known, backups) = (Arc::clone(&self.nodes[node].known), &mut self.backups);
        for (id, job, work) in known.jobs.in_repository(REPOSITORY) {
            let key = (id, job.fence);
            if job.worker == Some(id_of(node))
                && self.nodes[node].answers()
                && !backups.workers.contains_key(&key)
                && let Some(parts) = work.backup().and_then(|it| backups.plan(&known, it))
            {
                let id = format!("{:064x}", backups.stored.len());
                let stored = Stored {
                    lineage: known.lineage.clone(),
                    volumes: BTreeMap::new(),
                };
                backups.stored.insert(id.clone(), stored);
                let (life, advanced_at) = (self.nodes[node].life, self.schedule.now());
                let worker = Worker {
                    node,
                    life,
                    id,
                    parts,
                    request: None,
                    turn: 0,
                    acts_at: 0,
                    advanced_at,
                };
                backups.workers.insert(key, worker);
            }
        }
    }

    /// Sends the worker's next request or command, or the last one again.
    fn work_on_backup(&mut self, key @ (job, fence): Key) {
        let (now, number) = (self.schedule.now(), self.clients.number());
        let Some(worker) = self.backups.workers.get_mut(&key) else {
            return;
        };
        let (node, known) = (worker.node, Arc::clone(&self.nodes[worker.node].known));
        worker.acts_at = now + AGAIN;
        let Some(part) = worker.parts.last_mut() else {
            let result = TaskResult {
                backup: Some(worker.id.clone()),
                ..TaskResult::default()
            };
            return self.ask_about_backups(RepositoryCommand::Finish { job, fence, result });
        };
        let image = part.image;
        if now > worker.advanced_at + PATIENCE {
            let why = format!("no replica shows {image}");
            return self.ask_about_backups(RepositoryCommand::GiveUp {
                job,
                fence,
                why,
                is_final: false,
            });
        }
        if part
            .base
            .is_some_and(|it| known.is_image_dropped(it, image.volume))
        {
            *part = Part::new(image, part.content.len(), None);
        }
        worker.turn += usize::from(worker.request.replace(number).is_some());
        let replicas = known.volumes.get(&image.volume).map(|it| &it.replicas);
        let replica = replicas.and_then(|it| it.iter().cycle().nth(node + worker.turn));
        if let Some((replica, request)) = replica.map(|it| index_of(*it)).zip(part.request())
            && self.nodes[replica].answers()
            && self.can_ask(node, replica)
        {
            self.backups.asked.insert(number, key);
            self.send_to(
                replica,
                0,
                Input::AskImage {
                    image,
                    number,
                    request,
                },
            );
        }
    }

    /// An answer; returns whether it was one to a backup's worker.
    pub(super) fn backup_hears(&mut self, number: u64, outcome: &Outcome) -> bool {
        let Some(key) = self.backups.asked.remove(&number) else {
            return false;
        };
        if let Err(what) = self.take_for_backup(key, number, outcome) {
            self.fail("backups", format!("job {}: {what}", key.0));
        }
        true
    }

    fn take_for_backup(&mut self, key: Key, number: u64, outcome: &Outcome) -> Result<(), String> {
        let worker = self.backups.workers.get_mut(&key);
        let Some(worker) = worker.filter(|it| it.request == Some(number)) else {
            return Ok(());
        };
        let Some(part) = worker.parts.last_mut() else {
            return Ok(());
        };
        if !part.take(number, self.checkers.root_of(part.image.volume), outcome)? {
            return Ok(());
        }
        let now = self.schedule.now();
        (worker.request, worker.acts_at, worker.advanced_at) = (None, now, now);
        let Some(part) = worker.parts.pop_if(|it| it.request().is_none()) else {
            return Ok(());
        };
        self.summary.increments += u64::from(part.base.is_some());
        if let Some(stored) = self.backups.stored.get_mut(&worker.id) {
            stored
                .volumes
                .insert(part.image.volume, part.content.clone());
        }
        (self.checkers.images).saw_whole(part.image, id_of(worker.node), part.content)
    }

    fn ask_about_backups(&mut self, command: RepositoryCommand) {
        self.ask_kvdb(Command::Repository(Box::new(command)));
    }
}
