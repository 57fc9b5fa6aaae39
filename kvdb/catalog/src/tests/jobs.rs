//! Jobs: their fencing numbers, their history, and every way in which one ends.

use super::snapshots::{Word, word};
use super::*;
use crate::{JobCommand, JobId, JobOutcome, JobRecord, JobStage, Jobs, MoveStep, SnapshotCommand};

pub(super) const FIRST: JobId = JobId(1);
const NEW: NodeId = NodeId(4);

fn evacuate(node: u32) -> Command {
    let node = NodeId(node);
    Command::Job(JobCommand::Evacuate { node })
}

pub(super) fn cancel(job: JobId) -> Command {
    Command::Job(JobCommand::Cancel { job })
}

fn end(job: JobId, fence: u64) -> Command {
    let failure = None;
    Command::Job(JobCommand::End {
        job,
        fence,
        failure,
    })
}

fn step(fence: u64, step: MoveStep) -> Command {
    Command::Job(JobCommand::Move {
        job: FIRST,
        fence,
        volume: DEMO,
        bytes: 4096,
        step,
    })
}

fn advance(fence: u64, stage: JobStage, worker: u32) -> Command {
    Command::Job(JobCommand::Advance {
        job: FIRST,
        fence,
        stage,
        worker: Some(NodeId(worker)),
        is_blocked: false,
    })
}

impl Cluster {
    pub(super) fn raise_to_third(&mut self) {
        let (to, mut reports) = (Level::THIRD, levels::reports());
        reports.values_mut().for_each(|it| it.terms.newest = to);
        self.done(Command::Cluster(ClusterCommand::RaiseLevel { to, reports }));
    }

    /// Job 1 evacuates node 1, which serves `demo`. Its successor on node 4 is not in sync yet.
    fn evacuating() -> Cluster {
        let mut cluster = Cluster::with_volume();
        cluster.refused(evacuate(1));
        cluster.done(started(4, 4, 1));
        cluster.done(started(5, 5, 1));
        cluster.catalog.level = Level::THIRD;
        cluster.serve(1);
        cluster.done(evacuate(1));
        cluster.done(step(1, MoveStep::Begin(NEW)));
        cluster
    }

    /// Job 1 restores `demo` to `old`. It began at level 2, and the snapshot `before` is being cut.
    fn restoring() -> Cluster {
        let mut cluster = Cluster::with_two();
        cluster.snapshot("old", &[DEMO]);
        cluster.done(cluster.restore("old", false));
        cluster.raise_to_third();
        cluster.lead(DEMO);
        cluster
    }

    /// The same once the primary may write.
    pub(super) fn writing() -> Cluster {
        let mut cluster = Cluster::restoring();
        cluster.say(Word::Cut, "before", DEMO);
        cluster
    }

    fn job(&self, id: JobId) -> &JobRecord {
        let bytes = self.catalog.encode().unwrap();
        assert_eq!(Catalog::decode(&bytes).unwrap(), self.catalog);
        self.catalog.jobs.get(id).unwrap()
    }

    pub(super) fn outcome(&self, id: JobId) -> Option<JobOutcome> {
        self.job(id).end.clone().map(|it| it.outcome)
    }

    pub(super) fn fail_restore(&mut self, to: &str) {
        let mut command = word(&self.catalog, Word::Restored, self.id(to), DEMO);
        if let Command::Snapshot(SnapshotCommand::EndRestore { failure, .. }) = &mut command {
            *failure = Some("a bad block".to_owned());
        }
        self.done(command);
    }
}

#[test]
fn an_evacuation_ends_only_when_its_node_is_empty() {
    let mut cluster = Cluster::evacuating();
    cluster.done(evacuate(1));
    assert_eq!(cluster.catalog.jobs.iter().count(), 1);
    cluster.refused(end(FIRST, 1));
    cluster.done(cluster.grow(1, replica(4)));
    let (to, has_clients) = (NEW, false);
    cluster.done(step(1, MoveStep::HandOver { to, has_clients }));
    cluster.refused(step(1, MoveStep::Finish(NEW)));
    cluster.done(cluster.release(1));
    cluster.serve(4);
    cluster.done(step(1, MoveStep::Finish(NEW)));
    cluster.done(step(1, MoveStep::Finish(NEW)));
    assert_eq!(cluster.demo().relocation, None);
    cluster.done(end(FIRST, 1));
    assert_eq!(cluster.outcome(FIRST), Some(JobOutcome::Succeeded));
    assert_eq!(cluster.job(FIRST).evacuation().unwrap().moved.len(), 1);
    assert!(matches!(
        cluster.refused(cancel(FIRST)),
        Refusal::JobEnded(..)
    ));
    let said = &cluster.catalog.audit.back().unwrap().what;
    assert_eq!(said, "job 1 (evacuate node node-1) succeeded");
}

#[test]
fn a_step_that_was_decided_before_a_cancellation_is_refused() {
    let mut cluster = Cluster::evacuating();
    cluster.done(cancel(FIRST));
    cluster.done(cancel(FIRST));
    let (target, stays) = (NEW, None);
    let withdrawal = MoveStep::Withdraw { target, stays };
    assert!(matches!(
        cluster.refused(step(1, withdrawal)),
        Refusal::StaleFence { .. }
    ));
    cluster.refused(end(FIRST, 2));
    cluster.done(step(2, withdrawal));
    for fence in [1, 2] {
        cluster.refused(step(fence, MoveStep::Begin(NEW)));
    }
    cluster.done(end(FIRST, 2));
    assert_eq!(cluster.outcome(FIRST), Some(JobOutcome::Cancelled));
    assert!(!cluster.catalog.nodes[&NodeId(1)].is_evacuated);
}

#[test]
fn a_new_worker_gets_a_new_fencing_number() {
    let mut cluster = Cluster::writing();
    cluster.refused(advance(1, JobStage::Moving, 1));
    cluster.done(advance(1, JobStage::Writing, 1));
    cluster.done(advance(2, JobStage::Writing, 1));
    cluster.done(advance(2, JobStage::Writing, 2));
    assert!(matches!(
        cluster.refused(advance(2, JobStage::Writing, 1)),
        Refusal::StaleFence { ours: 3, .. }
    ));
}

#[test]
fn a_forced_or_restored_catalog_runs_no_job_and_reuses_no_number() {
    for is_restored in [false, true] {
        let mut cluster = Cluster::evacuating();
        let saved = cluster.catalog.clone();
        cluster.done(evacuate(2));
        match is_restored {
            true => _ = cluster.restore_kvdb(&saved),
            false => cluster.force_generation(),
        }
        for id in [FIRST, JobId(2)] {
            assert!(matches!(cluster.outcome(id), Some(JobOutcome::Failed(_))));
        }
        cluster.done(evacuate(1));
        let (id, _) = cluster.catalog.jobs.evacuation_of(NodeId(1)).unwrap();
        assert!(id.0 > Catalog::IDS_PASSED_OVER);
        assert!(!saved.may_be_flattened(DEMO) && cluster.catalog.may_be_flattened(DEMO));
    }
}

#[test]
fn an_evacuation_ends_with_its_node_and_the_history_is_bounded() {
    let mut cluster = Cluster::evacuating();
    for id in (2..).take(Jobs::ENDED_MAX) {
        cluster.done(evacuate(5));
        cluster.done(end(JobId(id), 1));
    }
    cluster.done(evacuate(5));
    cluster.done(Command::Node(NodeCommand::Remove { node: NodeId(5) }));
    let jobs = &cluster.catalog.jobs;
    assert_eq!(Vec::from_iter(jobs.running().map(|it| it.0)), [FIRST]);
    assert!(jobs.get(JobId(2)).is_none() && jobs.get(JobId(3)).is_some());
    assert!(cluster.catalog.may_be_flattened(DEMO));
}

#[test]
fn a_restores_job_ends_in_the_commit_that_ends_the_restore() {
    let volume = DEMO;
    let delete = Command::Volume(VolumeCommand::Delete { volume, idle: None });
    let discard = Command::Volume(VolumeCommand::Discard {
        volume,
        idle: None,
        keep_ms: 1000,
    });
    type End<'a> = &'a dyn Fn(&mut Cluster);
    let ends: [(End<'_>, &str); 6] = [
        (&|it| _ = it.say(Word::Restored, "old", DEMO), "succeeded"),
        (
            &|it| {
                it.fail_restore("old");
                it.say(Word::Restored, "before", DEMO);
            },
            "a bad block",
        ),
        (&|it| it.force_generation(), "a generation was forced"),
        (
            &|it| _ = it.done(it.restore("before", false)),
            "taken its place",
        ),
        (&|it| _ = it.done(delete.clone()), "deleted"),
        (&|it| _ = it.done(discard.clone()), "deleted"),
    ];
    for (end_it, words) in ends {
        let mut cluster = Cluster::writing();
        cluster.refused(end(FIRST, 1));
        end_it(&mut cluster);
        assert!(cluster.outcome(FIRST).unwrap().to_string().contains(words));
        if cluster.catalog.is_deleted(DEMO) {
            let name = "demo".to_owned();
            cluster.done(Command::Volume(VolumeCommand::Undelete { volume, name }));
        }
        let is_restoring =
            (cluster.catalog.volumes.get(&DEMO)).is_some_and(|it| it.restore.is_some());
        assert_eq!(
            cluster.catalog.jobs.running().count(),
            usize::from(is_restoring)
        );
    }
    let mut cluster = Cluster::restoring();
    let (snapshot, why) = (cluster.id("before"), "no room".to_owned());
    cluster.done(Command::Snapshot(SnapshotCommand::Fail { snapshot, why }));
    assert!(
        cluster
            .outcome(FIRST)
            .unwrap()
            .to_string()
            .contains("no room")
    );
}

#[test]
fn a_restore_that_has_written_nothing_is_cancelled_at_once() {
    let mut cluster = Cluster::restoring();
    cluster.done(cancel(FIRST));
    assert_eq!(cluster.outcome(FIRST), Some(JobOutcome::Cancelled));
    assert_eq!(cluster.demo().restore, None);
}

#[test]
fn a_cancelled_restore_keeps_clients_out_until_the_volume_is_back() {
    let mut cluster = Cluster::writing();
    let late = word(&cluster.catalog, Word::Restored, cluster.id("old"), DEMO);
    cluster.done(cancel(FIRST));
    cluster.done(late);
    assert_eq!(cluster.job(FIRST).stage, JobStage::Reverting);

    assert_eq!(cluster.outcome(FIRST), None);
    cluster.say(Word::Restored, "before", DEMO);
    assert_eq!(cluster.outcome(FIRST), Some(JobOutcome::Cancelled));
    assert!(
        cluster.catalog.snapshots.named("before").is_none(),
        "its space comes back"
    );
    assert!(!cluster.demo().is_closed_by_restore());
    assert_eq!(cluster.demo().restore, None);
}
