//! Jobs in words: their state, their progress, and what a blocked one waits for.

use crate::facts::Facts;
use crate::observation::reports;
use crate::rejection::{Rejection, Unavailable};
use crate::snapshots::flattening;
use crate::snapshots::names::volume_name;
use crate::{backups, evacuation, work_owners};
use isthmus_api::{
    ApiError, Finding, Job, JobKind, JobList, JobState, MoveState, ObservedJob, Progress,
    ReplicaMove, VerdictLevel,
};
use isthmus_catalog::{
    Catalog, DrillJob, EvacuationJob, Intake, JobId, JobKind as Kind, JobOutcome, JobRecord,
    JobStage, Level, Purpose, Refusal,
};
use isthmus_control::Reports;
use isthmus_control::jobs::evacuation::moves_left;
use isthmus_control::jobs::{Runner, drill, restore, survey::transfer};
use isthmus_engine::VolumeId;

/// Volumes that a reason names.
const NAMED_MAX: usize = 5;

/// All jobs, oldest first.
///
/// # Errors
/// Below level 3.
pub fn list(facts: &Facts) -> Result<JobList, Rejection> {
    check_level(&facts.catalog)?;
    let reports = reports(&facts.whole_catalog, &facts.observations);
    let mut jobs = Vec::from_iter(facts.catalog.jobs.iter());
    jobs.sort_by_key(|(id, _)| *id);
    let items = jobs.into_iter().map(|(id, record)| Job {
        moves: Vec::new(),
        ..job(facts, &reports, id, record)
    });
    Ok(JobList {
        items: items.collect(),
        observed: facts.observed(),
    })
}

/// The job with this ID.
///
/// # Errors
/// See [`named`]. Without a majority, an unknown job may only be new.
pub fn one(facts: &Facts, id: &str) -> Result<ObservedJob, Rejection> {
    let (id, record) = named(&facts.catalog, id).map_err(|error| match facts.confirmed {
        true => error,
        false => Unavailable(format!(
            "this node knows of no job {id}, but its view may be stale"
        ))
        .into(),
    })?;
    let reports = reports(&facts.whole_catalog, &facts.observations);
    Ok(ObservedJob {
        job: job(facts, &reports, id, record),
        observed: facts.observed(),
    })
}

/// The record of the job with this ID.
///
/// # Errors
/// Below level 3, or if there is no such job.
pub fn named<'a>(catalog: &'a Catalog, id: &str) -> Result<(JobId, &'a JobRecord), Rejection> {
    check_level(catalog)?;
    let unknown =
        |_| Rejection::not_found(format!("job {id} does not exist: see domain-ctl get jobs"));
    let id = JobId(id.parse().map_err(unknown)?);
    Ok((id, catalog.jobs.get(id).ok_or(Refusal::UnknownJob(id))?))
}

/// A warning for each blocked job.
pub fn findings(facts: &Facts) -> Vec<Finding> {
    if facts.catalog.jobs.running().next().is_none() {
        return Vec::new();
    }
    let reports = reports(&facts.whole_catalog, &facts.observations);
    let jobs = (facts.catalog.jobs.running()).map(|(id, record)| job(facts, &reports, id, record));
    let findings = jobs.filter(|it| it.state == JobState::Blocked).map(|job| {
        let text = format!("job {} ({}) is blocked: {}", job.id, job.title, job.reason);
        Finding {
            since_ms: job.blocked_since_ms,
            ..Finding::new(VerdictLevel::Warning, text, job.next)
        }
    });
    findings.collect()
}

/// The job's kind, and its state as the catalog records it.
pub fn recorded(job: &JobRecord) -> (JobKind, JobState) {
    let kind = match &job.kind {
        Kind::Export(_) => JobKind::Export,
        Kind::Evacuation(it) => match it.purpose {
            Purpose::Evacuate => JobKind::Evacuation,
            Purpose::Rebuild | Purpose::Repair(_) => JobKind::Rebuild,
            Purpose::Rebalance(_) => JobKind::Rebalance,
        },
        Kind::Flatten { .. } => JobKind::Flatten,
        Kind::Drill(_) => JobKind::Drill,
        Kind::Repository(it) => backups::jobs::kind(it),
        Kind::Restore { .. } => JobKind::Restore,
    };
    let state = match job.end.as_ref().map(|it| &it.outcome) {
        Some(JobOutcome::Succeeded) => JobState::Succeeded,
        Some(JobOutcome::Cancelled) => JobState::Cancelled,
        Some(JobOutcome::Failed(_)) => JobState::Failed,
        None if job.blocked_since_ms.is_some() => JobState::Blocked,
        None if job.cancelled_by.is_some() => JobState::Cancelling,
        None => JobState::Running,
    };
    (kind, state)
}

/// Refuses a cluster that can have no jobs.
///
/// # Errors
/// Below level 3.
pub fn check_level(catalog: &Catalog) -> Result<(), Rejection> {
    if catalog.level >= Level::THIRD {
        return Ok(());
    }
    let error = ApiError::new("this cluster has no jobs yet")
        .because(format!(
            "they need level 3, and it is at level {}",
            catalog.level
        ))
        .next("upgrade all nodes, then run domain-ctl upgrade finish");
    Err(Rejection::conflict(error))
}

fn job(facts: &Facts, reports: &Reports, id: JobId, record: &JobRecord) -> Job {
    let (kind, state) = recorded(record);
    let mut job = Job {
        id: id.to_string(),
        kind,
        title: record.title.clone(),
        state,
        stage: record.stage.to_string(),
        worker: record.worker.map(|node| facts.node_name(node)),
        who: record.who.clone(),
        why: record.why.clone(),
        owner: work_owners::of_job(record),
        begun_ms: record.begun_ms,
        cancelled_by: record.cancelled_by.clone(),
        blocked_since_ms: record.blocked_since_ms,
        ended_ms: record.end.as_ref().map(|it| it.at_ms),
        progress: None,
        reason: String::new(),
        next: String::new(),
        summary: String::new(),
        backup: None,
        moves: Vec::new(),
    };
    match &record.kind {
        Kind::Export(_) => add_worker(reports, (id, record), &mut job),
        Kind::Evacuation(it) => add_evacuation(facts, reports, record, it, &mut job),
        Kind::Repository(it) => backups::jobs::add(facts, reports, (id, record), it, &mut job),
        Kind::Drill(it) => add_drill(facts, reports, (id, record), it, &mut job),
        Kind::Flatten { volume } => add_flatten(facts, reports, *volume, &mut job),
        Kind::Restore { volumes, .. } => add_restore(facts, reports, record, volumes, &mut job),
    }
    if let Some(it) = record.intake() {
        add_intake(&facts.whole_catalog, reports, (id, record), it, &mut job);
    }
    match &record.end {
        Some(end) => {
            if let JobOutcome::Failed(why) = &end.outcome {
                job.reason.clone_from(why);
            }
        }
        None => {
            let survey = Runner::survey(&facts.whole_catalog, reports, id, record);
            job.stage = survey.stage.to_string();
            if survey.is_obstructed {
                job.state = JobState::Blocked;
            }
            // The mean says nothing about a job that stands still, or goes back.
            let ms = match job.state {
                JobState::Running => facts.now_ms.saturating_sub(record.begun_ms),
                _ => 0,
            };
            job.progress = survey
                .progress
                .map(|it| Progress::after(it.done_bytes, it.total_bytes, it.done_bytes, ms));
        }
    }
    job
}

fn add_drill(
    facts: &Facts,
    reports: &Reports,
    (id, record): (JobId, &JobRecord),
    it: &DrillJob,
    job: &mut Job,
) {
    match job.state {
        JobState::Succeeded => job.summary = "all data was read and verified".to_owned(),
        JobState::Failed => job.next = "domain-ctl get drills".to_owned(),
        JobState::Cancelled => {}
        JobState::Running | JobState::Blocked | JobState::Cancelling => {
            let repository = it.target.repository().unwrap_or_default();
            (job.reason, job.next) =
                match drill::obstacle(&facts.whole_catalog, reports, (id, record), it) {
                    Some(obstacle) => backups::jobs::words(facts, repository, obstacle),
                    None if job.state == JobState::Blocked => (
                        "it makes no progress".to_owned(),
                        format!("domain-ctl cancel job {id}"),
                    ),
                    None => return,
                };
        }
    }
}

fn add_evacuation(
    facts: &Facts,
    reports: &Reports,
    record: &JobRecord,
    it: &EvacuationJob,
    job: &mut Job,
) {
    let catalog = &facts.whole_catalog;
    let source = |node| it.purpose.is_rebalance().then(|| facts.node_name(node));
    job.moves.extend(it.moved.iter().map(|moved| ReplicaMove {
        from: source(moved.from),
        ..evacuation::done(facts, moved)
    }));
    if record.end.is_some() {
        if !it.kept.is_empty() {
            let named = Vec::from_iter(
                it.kept
                    .iter()
                    .take(NAMED_MAX)
                    .map(|id| volume_name(catalog, *id)),
            );
            let more = if it.kept.len() > NAMED_MAX {
                ", and more"
            } else {
                ""
            };
            job.reason = format!(
                "these volumes kept both the old and the new replica: {}{more}",
                named.join(", ")
            );
            job.next = "keep both, or remove one with domain-ctl remove replica".to_owned();
        }
        return;
    }
    let left = moves_left(catalog, reports, record, it);
    job.moves.extend(left.iter().map(|planned| ReplicaMove {
        from: source(planned.from),
        ..evacuation::shown(facts, planned.from, planned)
    }));
    let left = &job.moves[it.moved.len()..];
    let blocked = left.iter().find(|it| it.state == MoveState::Blocked);
    let stalled = left
        .iter()
        .find(|it| it.state != MoveState::Waiting)
        .or(left.first());
    if let Some(one) = blocked {
        job.reason = format!("volume {}: {}", one.volume, one.reason);
        job.next.clone_from(&one.next);
    } else if let Some(one) = stalled.filter(|_| job.state == JobState::Blocked) {
        job.reason = without_progress(&one.volume, &one.reason);
        job.next = format!("domain-ctl explain volume {}", one.volume);
    }
}

fn add_restore(
    facts: &Facts,
    reports: &Reports,
    record: &JobRecord,
    volumes: &[VolumeId],
    job: &mut Job,
) {
    let catalog = &facts.whole_catalog;
    let (blocked, obstacle) = restore::obstacle(catalog, reports, record)
        .filter(|_| record.end.is_none())
        .unzip();
    let is_open = |id: &VolumeId| {
        let volume = catalog.volumes.get(id);
        volume.is_some_and(|it| {
            it.restore_to_write().is_some() || it.is_receiving() || it.is_half_restored()
        })
    };
    let id = blocked
        .or(volumes.iter().copied().find(is_open))
        .or(volumes.first().copied());
    let Some((&id, volume)) = id.and_then(|id| facts.catalog.volumes.get_key_value(&id)) else {
        return;
    };
    let name = &volume.name;
    let explain = format!("domain-ctl explain volume {name}");
    (job.reason, job.next) = match obstacle {
        Some(restore::Obstacle::Silent(node)) => (
            format!(
                "volume {name} waits for {}, which does not answer",
                facts.node_name(node)
            ),
            explain,
        ),
        Some(restore::Obstacle::NoSpace(node)) => {
            let node = facts.node_name(node);
            (
                format!("the disk of {node} is full"),
                match record.stage {
                    JobStage::Reverting => format!("make room on the disk of {node}, or grow it"),
                    _ => format!(
                        "make room on the disk of {node}, or undo the restore with domain-ctl cancel job {}",
                        job.id
                    ),
                },
            )
        }
        Some(restore::Obstacle::Unserved) => (
            format!("no node that answers can serve volume {name}"),
            explain,
        ),
        None if job.state == JobState::Blocked => {
            let said = volume.primary.and_then(|it| facts.runtime(it.node, id));
            (
                without_progress(name, said.map_or("", |it| &it.reason)),
                explain,
            )
        }
        None if job.state == JobState::Failed => (String::new(), explain),
        None => return,
    };
}

/// Adds to the words of [`add_restore`].
fn add_intake(
    catalog: &Catalog,
    reports: &Reports,
    (id, record): (JobId, &JobRecord),
    it: &Intake,
    job: &mut Job,
) {
    match (&record.end, &it.failure) {
        (Some(_), None) => {
            let snapshot =
                (it.snapshot.as_ref()).map(|name| format!("the result is kept as snapshot {name}"));
            let remarks = (!it.note.is_empty())
                .then(|| it.note.clone())
                .into_iter()
                .chain(snapshot);
            job.reason = Vec::from_iter(remarks).join("; ");
        }
        (None, Some(why)) if job.reason.is_empty() => job.reason.clone_from(why),
        // An obstacle at the volume says more than the worker's error.
        (None, None)
            if !it.is_finished && restore::obstacle(catalog, reports, record).is_none() =>
        {
            add_worker(reports, (id, record), job)
        }
        _ => {}
    }
}

/// Adds the worker's obstacle, or that it is silent.
fn add_worker(reports: &Reports, (id, record): (JobId, &JobRecord), job: &mut Job) {
    let cancel = || format!("remove the cause, or run domain-ctl cancel job {id}");
    let obstacle = transfer(reports, id, record).map(|it| it.obstacle.clone());
    (job.reason, job.next) = match (obstacle, &job.worker) {
        _ if record.end.is_some() => return,
        (Some(Some(obstacle)), _) => (obstacle, cancel()),
        (Some(None), _) if job.state == JobState::Blocked => {
            ("it makes no progress".to_owned(), cancel())
        }
        (Some(None), _) => return,
        (None, Some(node)) => (
            format!("its worker {node} does not report it"),
            "domain-ctl get nodes".to_owned(),
        ),
        (None, None) => (
            "it has no worker yet".to_owned(),
            "domain-ctl get nodes".to_owned(),
        ),
    };
}

fn add_flatten(facts: &Facts, reports: &Reports, id: VolumeId, job: &mut Job) {
    let name = volume_name(&facts.whole_catalog, id);
    let obstacle = flattening::obstacle(facts, reports, id).filter(|_| job.ended_ms.is_none());
    (job.reason, job.next) = match (obstacle, job.state) {
        (Some(obstacle), _) => obstacle,
        (None, JobState::Blocked) => (
            without_progress(&name, ""),
            format!("domain-ctl explain volume {name}"),
        ),
        (None, JobState::Failed) if facts.catalog.volumes.contains_key(&id) => (
            String::new(),
            format!(
                "the volume is still a clone; remove the cause, then repeat domain-ctl flatten volume {name}"
            ),
        ),
        (None, _) => return,
    };
}

fn without_progress(volume: &str, detail: &str) -> String {
    match detail {
        "" => format!("volume {volume} makes no progress"),
        detail => format!("volume {volume} makes no progress ({detail})"),
    }
}
