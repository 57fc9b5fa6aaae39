//! Jobs in a repository (decision 73): whose turn it is, and which node does the work.

use super::survey::{Survey, transfer};
use crate::report::{Reports, TransferReport, can_serve};
use isthmus_catalog::{Catalog, JobId, JobRecord, JobStage, RepositoryJob, RepositoryTask};
use isthmus_engine::{NodeId, VolumeId};
use std::cmp::Reverse;

/// A job that has waited for others this long counts as blocked.
const QUEUED_MS_MAX: u64 = 24 * 3_600_000;
/// Backups and checks that run in one repository at once. Each takes memory and a share of the network.
const RUNNING_MAX: usize = 4;

/// Why a job with a worker can't continue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// No data node of an active domain answers.
    NoNode,
    /// None of those that answer has the key to the repository's secrets.
    NoKey,
    /// The worker does not answer. It is replaced after a few seconds.
    Silent(NodeId),
    /// The worker is retrying after this error.
    Retrying(NodeId, String),
}

impl Obstacle {
    /// The worker that the job keeps in spite of this.
    pub(super) fn awaited_worker(&self) -> Option<NodeId> {
        match self {
            Obstacle::Silent(node) | Obstacle::Retrying(node, _) => Some(*node),
            Obstacle::NoNode | Obstacle::NoKey => None,
        }
    }
}

/// The data nodes that could open the repository now.
///
/// # Errors
/// Why there is none.
pub fn able_nodes(
    catalog: &Catalog,
    reports: &Reports,
    name: &str,
) -> Result<Vec<NodeId>, Obstacle> {
    nodes_with_key(catalog, reports, key_of(catalog, name))
}

/// The id of the key to the repository's secrets.
pub(super) fn key_of(catalog: &Catalog, name: &str) -> Option<u64> {
    (catalog.repositories.get(name)).map(|it| it.settings.secrets.key)
}

fn nodes_with_key(
    catalog: &Catalog,
    reports: &Reports,
    key: Option<u64>,
) -> Result<Vec<NodeId>, Obstacle> {
    let mut nodes = data_nodes(catalog, reports);
    if nodes.is_empty() {
        return Err(Obstacle::NoNode);
    }
    nodes.retain(|node| key.is_some_and(|it| reports[node].secret_keys.contains(&it)));
    match nodes.is_empty() {
        true => Err(Obstacle::NoKey),
        false => Ok(nodes),
    }
}

/// The data nodes of active domains that answer.
pub fn data_nodes(catalog: &Catalog, reports: &Reports) -> Vec<NodeId> {
    let answering = (reports.iter()).filter(|(node, it)| it.process.takes_part(catalog, **node));
    let nodes = answering.map(|(node, _)| *node);
    Vec::from_iter(nodes.filter(|it| catalog.is_data_node(*it) && catalog.in_active_domain(*it)))
}

/// Chooses the worker of a job that needs the secret key with this id. A worker stays while it can; among the others, the lowest `cost` wins, and then
/// the node with the fewest jobs.
///
/// # Errors
/// Why nobody can.
pub fn choose_worker<C: Ord>(
    catalog: &Catalog,
    reports: &Reports,
    (job, key): (&JobRecord, Option<u64>),
    cost: impl Fn(NodeId) -> C,
) -> Result<NodeId, Obstacle> {
    let nodes = nodes_with_key(catalog, reports, key);
    choose_among(catalog, reports, job, nodes, cost)
}

/// The same among these nodes.
pub(super) fn choose_among<C: Ord>(
    catalog: &Catalog,
    reports: &Reports,
    job: &JobRecord,
    nodes: Result<Vec<NodeId>, Obstacle>,
    cost: impl Fn(NodeId) -> C,
) -> Result<NodeId, Obstacle> {
    // A worker that misses one report has not died, and would lose work if it were replaced.
    if let Some(worker) = job.worker
        && !reports.contains_key(&worker)
        && catalog.in_active_domain(worker)
        && job.blocked_since_ms.is_none()
    {
        return Err(Obstacle::Silent(worker));
    }
    let nodes = nodes?.into_iter();
    let rank = |node: &NodeId| {
        let load = reports[node].transfers.len();
        (job.worker != Some(*node), cost(*node), load)
    };
    nodes.min_by_key(rank).ok_or(Obstacle::NoNode)
}

/// The job that this one waits for. A prune needs the repository for itself, and waits for a gap: a queued one holds up no backup.
pub fn waits_for(catalog: &Catalog, id: JobId, job: &RepositoryJob) -> Option<JobId> {
    let before_prune = |prune: JobId| {
        let mut users =
            (catalog.jobs.running()).filter(|(_, it)| it.repository() == Some(&job.repository));
        let found =
            users.find(|(other, it)| *other < prune || (*other > prune && it.worker.is_some()));
        found.map(|(other, _)| other)
    };
    // A takeover needs no lock, and a failover may be waiting for it.
    if matches!(job.task, RepositoryTask::TakeOver { .. }) {
        return None;
    }
    if job.task == RepositoryTask::Prune {
        return before_prune(id);
    }
    let jobs = || catalog.jobs.in_repository(&job.repository);
    let prune = jobs().find(|it| it.2.task == RepositoryTask::Prune);
    if let Some((prune, ..)) =
        prune.filter(|it| it.1.worker.is_some() || before_prune(it.0).is_none())
    {
        return Some(prune);
    }
    let is_long = |it: &RepositoryJob| {
        matches!(
            it.task,
            RepositoryTask::Backup(_) | RepositoryTask::Check { .. }
        )
    };
    // The later backup of a volume builds on the earlier one, and a set's backups are numbered in the order of their jobs.
    let overlaps = |other: &RepositoryJob| {
        (job.backup().zip(other.backup())).is_some_and(|(ours, theirs)| {
            ours.volumes.iter().any(|it| theirs.volumes.contains(it))
                || (ours.client_set().is_some() && ours.client_set() == theirs.client_set())
        })
    };
    let older = jobs().take_while(|it| it.0 < id && is_long(job));
    let mut older = older.filter(|it| is_long(it.2)).enumerate();
    let found = older.find(|(before, it)| before + 1 >= RUNNING_MAX || overlaps(it.2));
    found.map(|(_, (other, ..))| other)
}

/// The job's next worker, or none while it waits for its snapshot or its turn.
///
/// # Errors
/// Why nobody can work on it.
fn worker(
    catalog: &Catalog,
    reports: &Reports,
    (id, record): (JobId, &JobRecord),
    job: &RepositoryJob,
) -> Result<Option<NodeId>, Obstacle> {
    let is_cutting = job.backup().is_some_and(|it| !it.is_ready());
    if is_cutting || (record.worker.is_none() && waits_for(catalog, id, job).is_some()) {
        return Ok(None);
    }
    let volumes = job.backup().map_or(&[][..], |it| &it.volumes);
    let cost = |node: NodeId| {
        let count = |has: &dyn Fn(VolumeId) -> bool| volumes.iter().filter(|it| has(**it)).count();
        let volume = |id| catalog.volumes.get(&id);
        let in_sync = count(&|id| {
            volume(id).is_some_and(|it| it.in_sync.iter().any(|it| it.node == node))
                && can_serve(reports, node, id)
        });
        let led = count(&|id| {
            volume(id)
                .and_then(|it| it.primary)
                .is_some_and(|it| it.node == node)
        });
        (
            job.tried.iter().filter(|it| **it == node).count(),
            Reverse(in_sync),
            led,
        )
    };
    choose_worker(
        catalog,
        reports,
        (record, key_of(catalog, &job.repository)),
        cost,
    )
    .map(Some)
}

/// The obstacle of a running job, if one is known.
pub fn obstacle(
    catalog: &Catalog,
    reports: &Reports,
    (id, record): (JobId, &JobRecord),
    job: &RepositoryJob,
) -> Option<Obstacle> {
    let retrying = || {
        let why = transfer(reports, id, record)?.obstacle.clone()?;
        Some(Obstacle::Retrying(record.worker?, why))
    };
    (worker(catalog, reports, (id, record), job).err()).or_else(retrying)
}

pub(super) fn survey(
    catalog: &Catalog,
    reports: &Reports,
    (id, record): (JobId, &JobRecord),
    job: &RepositoryJob,
) -> Survey {
    let mut survey = Survey::unchanged(record);
    survey.worker =
        worker(catalog, reports, (id, record), job).unwrap_or_else(|it| it.awaited_worker());
    survey.stage = match (survey.worker, record.stages()) {
        (Some(_), [.., working]) => *working,
        _ => JobStage::Queued,
    };
    survey.is_obstructed = obstacle(catalog, reports, (id, record), job).is_some();
    let work = |it: &TransferReport| {
        it.activity
            .saturating_add(it.progress.map_or(0, |it| it.done_bytes))
    };
    survey.progress = transfer(reports, id, record).and_then(|it| it.progress);
    let is_overdue =
        (reports.values()).any(|it| it.heard_at_ms.saturating_sub(record.begun_ms) > QUEUED_MS_MAX);
    survey.activity = match record.worker {
        Some(_) => transfer(reports, id, record).map_or(0, work),
        // A queue that moves is not blocked.
        None if !is_overdue && waits_for(catalog, id, job).is_some() => (catalog.jobs.running())
            .filter(|(_, it)| it.repository() == Some(&job.repository))
            .filter_map(|(id, it)| transfer(reports, id, it))
            .fold(0, |sum, it| work(it).saturating_add(sum)),
        None => 0,
    };
    survey
}
