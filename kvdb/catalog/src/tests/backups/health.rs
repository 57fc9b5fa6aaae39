//! What jobs find out about a repository, and its automatic checks.

use super::*;
use crate::{RepositoryHealth, RepositoryTask, TaskFindings};

impl Cluster {
    fn with_health() -> Cluster {
        let mut cluster = Cluster::with_repository();
        cluster.catalog.level = Level::FOURTH;
        cluster.backed_up(&[DEMO, WAL]);
        cluster
    }

    fn health(&self) -> &RepositoryHealth {
        assert_eq!(
            Catalog::decode(&self.catalog.encode().unwrap()).unwrap(),
            self.catalog
        );
        &self.catalog.repositories[NAME].health
    }

    fn checking(&mut self) -> JobId {
        self.done(of(RepositoryCommand::Begin {
            name: NAME.to_owned(),
            task: RepositoryTask::Check { read_per_mille: 0 },
        }));
        let job = JobId(self.catalog.jobs.last_id);
        self.done(Command::Job(JobCommand::Advance {
            job,
            fence: 1,
            stage: JobStage::Checking,
            worker: Some(NodeId(2)),
            is_blocked: false,
        }));
        job
    }

    fn finish_with(&mut self, job: JobId, result: TaskResult, findings: TaskFindings) {
        self.done(of(RepositoryCommand::FinishWith {
            job,
            fence: 2,
            result,
            findings,
        }));
    }
}

#[test]
fn only_a_later_check_with_a_verdict_ends_a_suspicion() {
    let mut cluster = Cluster::with_health();
    let (weekly_ms, job) = (
        cluster.catalog.check_due_ms(NAME).unwrap(),
        cluster.checking(),
    );
    cluster.done(of(RepositoryCommand::Suspect {
        job,
        damage: "a pack".to_owned(),
    }));
    cluster.finish_with(job, TaskResult::default(), TaskFindings::default());
    assert!(cluster.catalog.check_due_ms(NAME).unwrap() < weekly_ms);
    let job = cluster.checking();
    cluster.done(of(RepositoryCommand::GiveUp {
        job,
        fence: 2,
        why: "down".to_owned(),
        is_final: true,
    }));
    assert!(cluster.health().suspicion.is_some() && cluster.health().failed_check.is_some());
    let job = cluster.checking();
    cluster.finish_with(job, TaskResult::default(), TaskFindings::default());
    assert_eq!(
        (&cluster.health().suspicion, &cluster.health().failed_check),
        (&None, &None)
    );
}

#[test]
fn a_lost_backup_is_remembered_until_it_returns_or_is_replaced() {
    let mut cluster = Cluster::with_health();
    let (point, saved) = (
        cluster.catalog.newest_backup(DEMO).unwrap().1.clone(),
        cluster.catalog.clone(),
    );
    let (job, missing) = (
        cluster.checking(),
        [DEMO, WAL].map(|it| (it, (point.id.clone(), None))).into(),
    );
    cluster.finish_with(
        job,
        TaskResult {
            missing,
            ..TaskResult::default()
        },
        TaskFindings::default(),
    );
    cluster.backed_up(&[WAL]);
    cluster.restore_kvdb(&saved);
    assert_eq!(
        (
            Vec::from_iter(cluster.health().lost.keys()),
            cluster.catalog.newest_backup(DEMO)
        ),
        (vec![&DEMO], None)
    );
    let (job, found) = (cluster.checking(), [(DEMO, point.clone())].into());
    cluster.finish_with(
        job,
        TaskResult::default(),
        TaskFindings {
            found,
            ..TaskFindings::default()
        },
    );
    assert_eq!(
        (
            cluster.health().lost.len(),
            cluster.catalog.newest_backup(DEMO)
        ),
        (0, Some((NAME, &point)))
    );
}

#[test]
fn a_partial_backup_counts_only_for_the_volumes_that_it_has() {
    let mut cluster = Cluster::with_health();
    let (old, (job, new)) = (cluster.base(WAL), cluster.backing_up(&[DEMO, WAL]));
    let result = TaskResult {
        backup: Some("b".repeat(64)),
        failure: Some("partial".to_owned()),
        ..TaskResult::default()
    };
    cluster.finish_with(
        job,
        result,
        TaskFindings {
            left_out: [WAL].into(),
            ..TaskFindings::default()
        },
    );
    let known = [DEMO, WAL].map(|it| {
        (
            cluster.base(it),
            cluster.catalog.repositories[NAME].volumes[&it].failed,
        )
    });
    assert_eq!(known, [(Some(new), None), (old, Some(job))]);
}

#[test]
fn only_a_check_of_all_data_ends_an_overflow_of_unwritten_marks() {
    let mut cluster = Cluster::with_health();
    let marks = || {
        (0..2 * RepositoryHealth::UNWRITTEN_MARKS_MAX)
            .map(|it| it.to_string())
            .collect()
    };
    let note = |job, added, removed| {
        of(RepositoryCommand::NoteUnwrittenMarks {
            job,
            added,
            removed,
        })
    };
    let sample = cluster.checking();
    cluster.done(note(sample, marks(), [].into()));
    cluster.done(note(sample, [].into(), marks()));
    assert_eq!(
        cluster.health().unwritten_marks.len(),
        RepositoryHealth::UNWRITTEN_MARKS_MAX
    );
    cluster.finish_with(sample, TaskResult::default(), TaskFindings::default());

    let next = cluster.checking();
    let job = cluster.catalog.jobs.get(next).unwrap().repository_job();
    assert_eq!(
        job.unwrap().task,
        RepositoryTask::Check {
            read_per_mille: 1000
        }
    );
    cluster.done(note(next, [].into(), marks()));
    assert!(cluster.health().unwritten_marks.is_empty());
}

#[test]
fn the_first_check_at_level_4_reads_all_data_if_one_before_has_found_damage() {
    for (damage, read_per_mille) in [(None, 0), (Some("a bad pack".to_owned()), 1000)] {
        let mut cluster = Cluster::with_repository();
        cluster.catalog.repositories[NAME].checked =
            Some(crate::RepositoryCheck { at_ms: 1, damage });
        let (to, mut reports) = (Level::FOURTH, crate::tests::levels::reports());
        reports.values_mut().for_each(|it| it.terms.newest = to);
        cluster.done(Command::Cluster(crate::ClusterCommand::RaiseLevel {
            to,
            reports,
        }));
        let check = cluster.checking();
        let job = cluster.catalog.jobs.get(check).unwrap().repository_job();
        assert_eq!(job.unwrap().task, RepositoryTask::Check { read_per_mille });
    }
}
