//! A job in a repository, in words.

use super::view;
use crate::facts::Facts;
use isthmus_api::{Job, JobKind, JobState};
use isthmus_catalog::{JobId, JobRecord, RepositoryJob, RepositoryTask};
use isthmus_control::Reports;
use isthmus_control::jobs::repository::{self, Obstacle};

/// The kind that the API shows.
pub fn kind(job: &RepositoryJob) -> JobKind {
    match job.task {
        RepositoryTask::Backup(_) => JobKind::Backup,
        RepositoryTask::Check { .. } => JobKind::Check,
        RepositoryTask::Prune => JobKind::Prune,
        RepositoryTask::Forget { .. } | RepositoryTask::ForgetVolume { .. } => JobKind::Forget,
        RepositoryTask::TakeOver { .. } => JobKind::Takeover,
    }
}

/// Adds the result, or what the job waits for.
pub fn add(
    facts: &Facts,
    reports: &Reports,
    (id, record): (JobId, &JobRecord),
    it: &RepositoryJob,
    job: &mut Job,
) {
    let (catalog, name) = (&facts.whole_catalog, &it.repository);
    job.backup = it.backup().and_then(|it| it.backup.clone());
    if let Some(end) = &record.end {
        let checked = catalog
            .repositories
            .get(name)
            .and_then(|it| it.checked.as_ref());
        if job.state == JobState::Succeeded {
            job.summary.clone_from(&it.note);
        } else if job.kind == JobKind::Check && checked.is_some_and(|it| it.at_ms == end.at_ms) {
            job.next = view::after_damage(name);
        }
        return;
    }
    let ahead = repository::waits_for(catalog, id, it).filter(|_| record.worker.is_none());
    (job.reason, job.next) = match (
        repository::obstacle(catalog, reports, (id, record), it),
        ahead,
    ) {
        (Some(obstacle), _) => words(facts, name, obstacle),
        (None, Some(other)) => (
            format!("it waits for job {other}"),
            format!("domain-ctl describe job {other}"),
        ),
        (None, None) if job.state == JobState::Blocked => (
            "it makes no progress".to_owned(),
            format!("check the connection to repository {name}, or run domain-ctl cancel job {id}"),
        ),
        (None, None) if it.note.is_empty() => return,
        (None, None) => (
            format!("an earlier attempt failed: {}", it.note),
            String::new(),
        ),
    };
}

/// Why no node works in this repository, and what to do.
pub fn words(facts: &Facts, repository: &str, obstacle: Obstacle) -> (String, String) {
    match obstacle {
        Obstacle::NoNode => (
            "no data node of an active domain answers".to_owned(),
            "domain-ctl get nodes".to_owned(),
        ),
        Obstacle::NoKey => view::lost_key(repository),
        Obstacle::Silent(node) => (
            format!("its worker {} does not answer", facts.node_name(node)),
            "another node takes over in a few seconds".to_owned(),
        ),
        Obstacle::Retrying(node, why) => (
            format!("at {}: {why}", facts.node_name(node)),
            "the job retries by itself, and fails if this lasts".to_owned(),
        ),
    }
}
