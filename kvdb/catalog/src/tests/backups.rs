//! A backup's job owns its snapshot, and leaves none behind that no volume needs.

mod health;

use super::jobs::cancel;
use super::snapshots::{Word, delete, word};
use super::*;
use crate::{
    JobCommand, JobId, JobOutcome, JobStage, Keep, Level, Pace, RepositoryCommand,
    RepositorySettings, ScheduleAction, ScheduleCommand, SchedulePlan, SnapshotCommand, Subjects,
    TaskResult, WorkOwner,
};
use isthmus_engine::SnapshotId;

const WAL: VolumeId = VolumeId(2);
const NAME: &str = "far";

fn of(command: RepositoryCommand) -> Command {
    Command::Repository(Box::new(command))
}

impl Cluster {
    fn with_repository() -> Cluster {
        let mut cluster = Cluster::with_two();
        cluster.raise_to_third();
        let (name, settings) = (NAME.to_owned(), RepositorySettings::default());
        cluster.done(of(RepositoryCommand::Create { name, settings }));
        [DEMO, WAL].into_iter().for_each(|it| cluster.lead(it));
        cluster
    }

    /// Begins a backup, cuts its snapshot, and gives it a worker.
    fn backing_up(&mut self, volumes: &[VolumeId]) -> (JobId, SnapshotId) {
        let Answer::Job(job) = self.done(of(RepositoryCommand::BackUp {
            name: NAME.to_owned(),
            volumes: volumes.iter().copied().collect(),
            bytes_per_second_max: None,
        })) else {
            panic!("no job");
        };
        let snapshot = self.id(&format!("backup-{job}"));
        for what in [Word::Cut, Word::Held] {
            for volume in volumes {
                self.done(word(&self.catalog, what, snapshot, *volume));
            }
        }
        self.give_worker(job);
        (job, snapshot)
    }

    fn give_worker(&mut self, job: JobId) {
        self.done(Command::Job(JobCommand::Advance {
            job,
            fence: self.catalog.jobs.get(job).unwrap().fence,
            stage: JobStage::BackingUp,
            worker: Some(NodeId(2)),
            is_blocked: false,
        }));
    }

    fn written(&self, job: JobId) -> Command {
        let result = TaskResult {
            backup: Some(format!("{:064}", job.0)),
            ..TaskResult::default()
        };
        of(RepositoryCommand::Finish {
            job,
            fence: self.catalog.jobs.get(job).unwrap().fence,
            result,
        })
    }

    fn backed_up(&mut self, volumes: &[VolumeId]) -> SnapshotId {
        let (job, snapshot) = self.backing_up(volumes);
        self.done(self.written(job));
        snapshot
    }

    fn base(&self, volume: VolumeId) -> Option<SnapshotId> {
        self.catalog.backup_base(NAME, volume).map(|it| it.1)
    }

    fn erase(&mut self, volume: VolumeId) {
        let idle = Some(self.catalog.volumes[&volume].epoch);
        self.done(Command::Volume(VolumeCommand::Delete { volume, idle }));
    }
}

#[test]
fn a_base_is_held_until_each_of_its_volumes_has_a_newer_one() {
    let mut cluster = Cluster::with_repository();
    let both = cluster.backed_up(&[DEMO, WAL]);
    cluster.refused(delete("backup-1"));
    let bytes = cluster.catalog.encode().unwrap();
    assert_eq!(Catalog::decode(&bytes).unwrap(), cluster.catalog);

    let newer = cluster.backed_up(&[DEMO]);
    assert_eq!(
        [cluster.base(DEMO), cluster.base(WAL)],
        [Some(newer), Some(both)]
    );
    assert!(cluster.catalog.is_image_dropped(both, DEMO));
    cluster.backed_up(&[WAL]);
    assert!(!cluster.catalog.snapshots.contains_key(&both));

    // An operator's own hold keeps it, and the backups' hold ends.
    let (snapshot, tag) = (newer, "audit".to_owned());
    cluster.done(Command::Snapshot(SnapshotCommand::Hold { snapshot, tag }));
    cluster.done(of(RepositoryCommand::DropBases {
        volumes: [DEMO, WAL].into(),
    }));
    assert_eq!(cluster.catalog.snapshots.len(), 1);
    assert_eq!(
        Vec::from_iter(cluster.catalog.snapshots[&newer].holds.keys()),
        ["audit"]
    );
    assert!(cluster.base(DEMO).is_none() && cluster.catalog.newest_backup(DEMO).is_some());
}

#[test]
fn only_a_running_backup_keeps_a_deleted_volume() {
    let mut cluster = Cluster::with_repository();
    cluster.backed_up(&[DEMO, WAL]);
    let (job, _) = cluster.backing_up(&[DEMO]);
    [DEMO, WAL].into_iter().for_each(|it| cluster.erase(it));
    assert_eq!(Vec::from_iter(cluster.catalog.volumes.keys()), [&DEMO]);
    cluster.done(cluster.written(job));
    assert!(cluster.catalog.volumes.is_empty() && cluster.catalog.snapshots.is_empty());
}

#[test]
fn a_backup_that_does_not_succeed_keeps_the_old_base_and_no_snapshot() {
    let mut cluster = Cluster::with_repository();
    let base = cluster.backed_up(&[DEMO]);
    let (job, _) = cluster.backing_up(&[DEMO]);
    let late = cluster.written(job);
    for attempt in 1..=3 {
        cluster.give_worker(job);
        let (fence, why) = (
            cluster.catalog.jobs.get(job).unwrap().fence,
            "no store".to_owned(),
        );
        cluster.done(of(RepositoryCommand::GiveUp {
            job,
            fence,
            why,
            is_final: false,
        }));
        cluster.refused(late.clone());
        let end = cluster
            .catalog
            .jobs
            .get(job)
            .unwrap()
            .end
            .as_ref()
            .map(|it| &it.outcome);
        assert_eq!(
            end,
            (attempt == 3).then_some(&JobOutcome::Failed("no store".to_owned()))
        );
    }
    assert_eq!(
        cluster.catalog.repositories[NAME].volumes[&DEMO].failed,
        Some(job)
    );
    let (job, _) = cluster.backing_up(&[DEMO]);
    cluster.refused(of(RepositoryCommand::Delete {
        name: NAME.to_owned(),
    }));
    cluster.done(cancel(job));
    cluster.backing_up(&[DEMO]);
    cluster.done(Command::Cluster(ClusterCommand::ForceGeneration { id: 7 }));
    assert_eq!(cluster.catalog.jobs.running().count(), 0);
    assert_eq!(Vec::from_iter(cluster.catalog.snapshots.keys()), [&base]);
}

#[test]
fn a_schedule_of_backups_is_never_sent_to_version_0_2() {
    let plan = Box::new(SchedulePlan {
        pace: Pace::Every { seconds: 60 },
        time_zone: "UTC".to_owned(),
        subjects: Subjects::Selected("app".to_owned()),
        action: ScheduleAction::Backup {
            repository: NAME.to_owned(),
            keep: Keep::default(),
        },
    });
    let create = ScheduleCommand::Create {
        name: "nightly".to_owned(),
        plan,
        replaces: false,
        bytes_per_second_max: None,
        space_bytes_max: None,
    };
    assert_eq!(Command::Schedule(create).level(), Level::THIRD);
}

#[test]
fn an_existing_snapshot_needs_a_hold_and_does_not_replace_a_newer_base() {
    let mut cluster = Cluster::with_repository();
    let snapshot = cluster.snapshot("old", &[DEMO]);
    cluster.lead(DEMO);
    let newer = cluster.backed_up(&[DEMO]);
    let back_up = || {
        of(RepositoryCommand::BackUpSnapshot {
            name: NAME.to_owned(),
            snapshot: "old".to_owned(),
            bytes_per_second_max: None,
        })
    };
    cluster.refused(back_up());
    let tag = "csi".to_owned();
    cluster.done(Command::Snapshot(SnapshotCommand::Hold { snapshot, tag }));
    let Answer::Job(job) = cluster.done(back_up()) else {
        panic!("no job");
    };
    assert_eq!(cluster.apply(back_up()), Answer::Job(job));
    cluster.give_worker(job);
    cluster.done(cluster.written(job));
    assert_eq!(cluster.base(DEMO), Some(newer));
    assert!(cluster.catalog.snapshots.contains_key(&snapshot));
}

#[test]
fn jobs_and_holds_keep_their_first_owner_from_level_four() {
    let owner = |kind: &str| WorkOwner {
        kind: kind.to_owned(),
        ..WorkOwner::default()
    };
    let mut cluster = Cluster::with_repository();
    let (snapshot, tag) = (cluster.backed_up(&[DEMO]), "own".to_owned());
    let hold = Command::Snapshot(SnapshotCommand::Hold { snapshot, tag });
    cluster.refused(hold.clone().owned_by(owner("first")));
    cluster.catalog.level = Level::FOURTH;
    for kind in ["", &"x".repeat(513)] {
        cluster.refused(hold.clone().owned_by(owner(kind)));
    }
    let (name, task) = (NAME.to_owned(), crate::RepositoryTask::Prune);
    cluster.done(of(RepositoryCommand::Begin { name, task }).owned_by(owner("first")));
    cluster.done(hold.clone().owned_by(owner("first")));
    let volumes = [WAL].into();
    cluster.done(of(RepositoryCommand::DropBases { volumes }).owned_by(owner("second")));
    cluster.done(hold.owned_by(owner("second")));

    let stored = Catalog::decode(&cluster.catalog.encode().unwrap()).unwrap();
    let jobs = stored.jobs.iter().map(|(_, it)| it.owner.clone());
    let holds = stored.snapshots[&snapshot]
        .holds
        .values()
        .map(|it| it.owner.clone());
    assert_eq!(Vec::from_iter(jobs), [None, Some(owner("first"))]);
    assert_eq!(Vec::from_iter(holds), [None, Some(owner("first"))]);
}

#[test]
fn a_backup_loses_one_volume_at_a_time_and_only_from_level_four() {
    let begin = |task| {
        let name = NAME.to_owned();
        of(RepositoryCommand::Begin { name, task })
    };
    let (backup, other) = ("1".repeat(64), "2".repeat(64));
    let narrow = |backup: &str, volume: &str| {
        begin(crate::RepositoryTask::ForgetVolume {
            backup: backup.to_owned(),
            volume: volume.to_owned(),
        })
    };
    let forget = |backup: &str| {
        begin(crate::RepositoryTask::Forget {
            backup: backup.to_owned(),
            writer: None,
        })
    };
    let mut cluster = Cluster::with_repository();
    cluster.refused(narrow(&backup, "demo"));
    cluster.catalog.level = Level::FOURTH;
    let job = cluster.done(narrow(&backup, "demo"));
    assert_eq!(cluster.done(narrow(&backup, "demo")), job);
    cluster.refused(narrow(&backup, "wal"));
    cluster.refused(forget(&backup));
    cluster.done(forget(&other));
    cluster.refused(narrow(&other, "wal"));
}
