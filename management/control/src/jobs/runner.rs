//! The controller of all jobs: proposes their steps, ends them, and records when one is blocked.

use super::survey::Survey;
use super::{evacuation, flatten, intake, repository, restore};
use crate::controller::{Controller, Detail, Findings, View};
use crate::report::Reports;
use isthmus_catalog::{Catalog, Command, JobCommand, JobId, JobKind, JobRecord};
use isthmus_engine::Time;
use std::collections::BTreeMap;
use std::time::Duration;

/// An obstacle is recorded once it has lasted this long. Shorter ones, like a node's restart, are only shown.
pub const OBSTRUCTED_TIME_MAX: Duration = Duration::from_secs(5);
/// A job without progress for this long is blocked, even if no cause is known (I15).
pub const IDLE_TIME_MAX: Duration = Duration::from_secs(60);
const PERIOD: Duration = Duration::from_millis(200);
/// Each look asks about all replicas, so a large cluster is asked less often.
const PERIOD_PER_VOLUME: Duration = Duration::from_micros(100);
/// Jobs may stay blocked for days.
const PERIOD_WHILE_BLOCKED: Duration = Duration::from_secs(1);

/// Advances all running jobs.
#[derive(Debug, Default)]
pub struct Runner {
    /// By job and fencing number: a cancelled job or a new worker starts with fresh timers.
    watches: BTreeMap<(JobId, u64), Watch>,
}

#[derive(Clone, Copy, Debug)]
struct Watch {
    /// The done bytes and the activity at the last look.
    counts: [u64; 2],
    advanced_at: Time,
    unobstructed_at: Time,
}

impl Runner {
    /// How a running job stands.
    pub fn survey(catalog: &Catalog, reports: &Reports, id: JobId, job: &JobRecord) -> Survey {
        match &job.kind {
            JobKind::Export(_) => super::streams::survey_export(catalog, reports, (id, job)),
            JobKind::Drill(it) => super::drill::survey(catalog, reports, (id, job), it),
            JobKind::Evacuation(it) => evacuation::survey(catalog, reports, (id, job), it),
            JobKind::Flatten { volume } => flatten::survey(catalog, reports, (id, job), *volume),
            JobKind::Restore {
                intake: Some(it), ..
            } if it.failure.is_none() => intake::survey(catalog, reports, (id, job), it),
            JobKind::Repository(it) => repository::survey(catalog, reports, (id, job), it),
            JobKind::Restore { volumes, .. } => restore::survey(catalog, reports, job, volumes),
        }
    }
}

impl Controller for Runner {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        catalog.jobs.running().next().map(|_| Detail::Replicas)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let catalog = view.catalog;
        let is_blocked = |(_, job): (_, &JobRecord)| job.blocked_since_ms.is_some();
        let period = match catalog.jobs.running().all(is_blocked) {
            true => PERIOD_WHILE_BLOCKED,
            false => PERIOD,
        };
        let volumes = u32::try_from(catalog.volumes.len()).unwrap_or(u32::MAX);
        let mut findings = Findings::again_after(period + PERIOD_PER_VOLUME * volumes);
        let watches = std::mem::take(&mut self.watches);
        for (id, job) in catalog.jobs.running() {
            let (survey, fence) = (Runner::survey(catalog, view.reports, id, job), job.fence);
            let mut watch = watches.get(&(id, fence)).copied().unwrap_or(Watch {
                counts: counts(&survey),
                advanced_at: view.now,
                unobstructed_at: view.now,
            });
            let is_blocked = watch.is_blocked(&survey, job.blocked_since_ms.is_some(), view.now);
            self.watches.insert((id, fence), watch);
            findings.progress.extend(survey.progress.map(|it| (id, it)));

            let (stage, worker, mut commands) = (survey.stage, survey.worker, survey.steps);
            if survey.is_finished {
                commands.push(JobCommand::End {
                    job: id,
                    fence,
                    failure: None,
                });
            } else if (stage, worker, is_blocked)
                != (job.stage, job.worker, job.blocked_since_ms.is_some())
            {
                // Last, because it may raise the fencing number.
                commands.push(JobCommand::Advance {
                    job: id,
                    fence,
                    stage,
                    worker,
                    is_blocked,
                });
            }
            let commands = commands
                .into_iter()
                .map(|it| (Command::Job(it), job.reason(id)));
            findings.commands.extend(commands);
        }
        findings
    }
}

impl Watch {
    /// Only progress unblocks a job, so a new leader does not clear the record by starting its timers anew.
    fn is_blocked(&mut self, survey: &Survey, was_blocked: bool, now: Time) -> bool {
        let before = self.counts;
        // A worker that misses one report has not started over.
        if survey.progress.is_some() || survey.activity > 0 {
            self.counts = counts(survey);
        }
        let has_advanced = self
            .counts
            .iter()
            .zip(before)
            .any(|(now, before)| *now > before);
        if has_advanced {
            self.advanced_at = now;
        }
        if !survey.is_obstructed {
            self.unobstructed_at = now;
        }
        match was_blocked {
            true => survey.is_obstructed || !has_advanced,
            false => {
                now.since(self.unobstructed_at) >= OBSTRUCTED_TIME_MAX
                    || now.since(self.advanced_at) >= IDLE_TIME_MAX
            }
        }
    }
}

fn counts(survey: &Survey) -> [u64; 2] {
    [
        survey.progress.map_or(0, |it| it.done_bytes),
        survey.activity,
    ]
}
