//! Who works on a job in a repository, in which order, and which backups keep rules delete.

use crate::cluster::{done, look, report, serve, with_volumes};
use isthmus_catalog::{
    Catalog, Command, Cut, Destination, DomainState, IntakePlan, IntakeSource, JobCommand, JobId,
    JobOutcome, Keep, NewVolume, Pace, PlannedVolume, RepositoryCommand, RepositorySettings,
    RepositoryTask, SnapshotCommand, Subjects, TaskResult, VolumePolicy,
};
use isthmus_control::bases::Bases;
use isthmus_control::jobs::Runner;
use isthmus_control::schedules::{Calendar, retention, subjects};
use isthmus_control::{Controller, Reports, Space};
use isthmus_engine::{DomainId, NodeId, Position, VolumeId};

const DATA: VolumeId = VolumeId(1);

fn apply(catalog: &mut Catalog, command: RepositoryCommand) {
    done(catalog, Command::Repository(Box::new(command)));
}

/// a1 is the primary of both volumes.
fn with_repository() -> Catalog {
    let mut catalog = with_volumes(&["data", "other"]);
    [DATA, VolumeId(2)]
        .into_iter()
        .for_each(|it| serve(&mut catalog, it));
    let (name, settings) = ("far".to_owned(), RepositorySettings::default());
    apply(&mut catalog, RepositoryCommand::Create { name, settings });
    catalog
}

fn back_up(catalog: &mut Catalog, volume: VolumeId) {
    let (name, volumes) = ("far".to_owned(), [volume].into());
    apply(
        catalog,
        RepositoryCommand::BackUp {
            name,
            volumes,
            bytes_per_second_max: None,
        },
    );
    let (record, snapshot) = (
        &catalog.volumes[&volume],
        catalog.snapshots.cutting(volume).unwrap().0,
    );
    let (primary, epoch) = (record.primary.unwrap(), record.epoch);
    let cut = Cut {
        position: Position::default(),
        bytes: 4096,
    };
    done(
        catalog,
        Command::Snapshot(SnapshotCommand::NoteCut {
            snapshot,
            volume,
            primary,
            epoch,
            cut,
        }),
    );
}

fn finish(catalog: &mut Catalog, job: u64) {
    let (job, backup) = (JobId(job), Some("0".repeat(64)));
    let (fence, result) = (
        catalog.jobs.get(job).unwrap().fence,
        TaskResult {
            backup,
            ..TaskResult::default()
        },
    );
    apply(catalog, RepositoryCommand::Finish { job, fence, result });
}

/// These nodes answer, and have the repository's key.
fn answering(nodes: &[u32]) -> Reports {
    let each = nodes.iter().map(|node| {
        let mut said = report(*node);
        said.secret_keys.insert(0);
        (NodeId(*node), said)
    });
    each.collect()
}

/// The running jobs' workers after one turn.
fn turn(
    controller: &mut dyn Controller,
    catalog: &mut Catalog,
    reports: &Reports,
    second: u64,
) -> Vec<Option<u32>> {
    for (command, _) in look(controller, catalog, reports, second).commands {
        done(catalog, command);
    }
    catalog
        .jobs
        .running()
        .map(|(_, it)| it.worker.map(|it| it.0))
        .collect()
}

#[test]
fn the_worker_is_a_secondary_and_is_replaced_only_after_some_seconds_of_silence() {
    let (mut catalog, runner) = (with_repository(), &mut Runner::default());
    back_up(&mut catalog, DATA);
    assert_eq!(turn(runner, &mut catalog, &answering(&[3]), 0), [None]);
    assert_eq!(
        turn(runner, &mut catalog, &answering(&[1, 2, 3]), 1),
        [Some(2)]
    );
    let without = answering(&[1, 3]);
    assert_eq!(turn(runner, &mut catalog, &without, 2), [Some(2)]);
    assert_eq!(turn(runner, &mut catalog, &without, 8), [Some(2)]);
    assert_eq!(turn(runner, &mut catalog, &without, 9), [Some(1)]);
    assert_eq!(
        turn(runner, &mut catalog, &answering(&[1, 2, 3]), 10),
        [Some(1)]
    );
}

#[test]
fn a_prune_runs_alone_and_a_volume_has_one_backup_at_a_time() {
    let (mut catalog, runner, all) = (
        with_repository(),
        &mut Runner::default(),
        answering(&[1, 2, 3]),
    );
    back_up(&mut catalog, DATA);
    back_up(&mut catalog, DATA);
    apply(
        &mut catalog,
        RepositoryCommand::Begin {
            name: "far".to_owned(),
            task: RepositoryTask::Prune,
        },
    );
    back_up(&mut catalog, VolumeId(2));
    assert_eq!(
        turn(runner, &mut catalog, &all, 0),
        [Some(2), None, None, Some(2)]
    );
    finish(&mut catalog, 1);
    assert_eq!(
        turn(runner, &mut catalog, &all, 1),
        [Some(2), None, Some(2)]
    );
    finish(&mut catalog, 2);
    assert_eq!(turn(runner, &mut catalog, &all, 2), [None, Some(2)]);
    finish(&mut catalog, 4);
    back_up(&mut catalog, DATA);
    assert_eq!(turn(runner, &mut catalog, &all, 3), [Some(1), None]);
}

#[test]
fn a_base_gives_way_when_a_disk_is_nearly_full() {
    let (mut catalog, mut all) = (with_repository(), answering(&[1, 2, 3]));
    back_up(&mut catalog, DATA);
    turn(&mut Runner::default(), &mut catalog, &all, 0);
    finish(&mut catalog, 1);
    for (node, snapshots) in [(3, 1), (2, 0)] {
        all.get_mut(&NodeId(node)).unwrap().is_short_of_room = true;
        turn(&mut Bases, &mut catalog, &all, 1);
        assert_eq!(catalog.snapshots.len(), snapshots);
    }
}

/// Job 1 restores a new volume with the label `app=shop`.
pub fn with_restore(name: &str) -> Catalog {
    let mut catalog = with_repository();
    let copy = NewVolume {
        disk_selector: None,
        name: name.to_owned(),
        block_bytes: 512,
        policy: VolumePolicy::default(),
        labels: [("app".to_owned(), "shop".to_owned())].into(),
        replicas_per_domain: 1,
    };
    let plan = Box::new(IntakePlan {
        source: IntakeSource::Backup {
            repository: "far".to_owned(),
            backup: "0".repeat(64),
            accepts_damage: false,
            bytes_per_second_max: None,
        },
        volumes: vec![PlannedVolume {
            name_in_source: "data".to_owned(),
            bytes: 4096,
            provenance: None,
            destination: Destination::New(copy),
        }],
        force: false,
        keeps_before: false,
        snapshot: None,
    });
    done(&mut catalog, Command::Job(JobCommand::Receive { plan }));
    catalog
}

#[test]
fn a_restore_gives_up_before_it_fills_a_disk() {
    let (mut catalog, mut all) = (with_restore("copy"), answering(&[1, 2, 3]));
    for (free_bytes, state, running) in [
        (50 << 30, DomainState::Active, 1),
        (1 << 20, DomainState::Inactive, 1),
        (1 << 20, DomainState::Active, 0),
    ] {
        catalog.domains.get_mut(&DomainId(2)).unwrap().state = state;
        all.get_mut(&NodeId(2)).unwrap().space = Some(Space {
            total_bytes: 100 << 30,
            free_bytes,
        });
        assert_eq!(
            turn(&mut Runner::default(), &mut catalog, &all, 0).len(),
            running
        );
    }
    let end = catalog.jobs.get(JobId(1)).unwrap().end.clone().unwrap();
    assert!(matches!(end.outcome, JobOutcome::Failed(why) if why.contains("nearly full")));
    assert!(catalog.volumes.named("copy").is_none());
}

#[test]
fn a_selector_skips_a_volume_that_is_still_being_restored() {
    let (catalog, shop) = (
        with_restore("copy"),
        Subjects::Selected("app=shop".to_owned()),
    );
    assert_eq!(
        catalog.volumes.named("copy").unwrap().1.labels["app"],
        "shop"
    );
    assert!(subjects::find(&catalog, &shop).unwrap().volumes.is_empty());
}

#[test]
fn keep_rules_spare_the_last_backups_of_a_volume_that_later_ones_lack() {
    let calendar = Calendar::new(&Pace::Every { seconds: 60 }, "UTC").unwrap();
    let volumes = [
        &["db", "old"][..],
        &["db", "old"],
        &["db", "old"],
        &["db"],
        &["db"],
        &["db"],
    ];
    let backups = Vec::from_iter((0..).zip(volumes.map(Vec::from)));
    let keep = Keep {
        last: 2,
        ..Keep::default()
    };
    let candidate = |(at_ms, volumes): (u64, Vec<_>)| retention::Candidate {
        volumes: volumes.into_iter().map(|it| (it, at_ms)).collect(),
        replaces_none: false,
    };
    let mut backups = Vec::from_iter(backups.into_iter().map(candidate));
    let surplus = |backups: &[_]| {
        let kept = retention::kept_volumes(keep, &calendar, backups);
        Vec::from_iter((0..kept.len()).filter(|it| kept[*it].is_empty()))
    };
    assert_eq!(surplus(&backups), [0, 3]);
    backups[4].replaces_none = true;
    assert_eq!(surplus(&backups), [0], "a damaged backup replaces none");
}
