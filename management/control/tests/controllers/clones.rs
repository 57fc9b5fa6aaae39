//! Flatten jobs: when they begin by themselves, and when they end.

use crate::cluster::{apply, done, look, report, serve, with_volumes};
use isthmus_catalog::{
    Answer, Catalog, Command, Cut, JobCommand, JobId, JobOutcome, SnapshotCommand, SnapshotMember,
    SnapshotRecord, SnapshotState, VolumeCommand,
};
use isthmus_control::clones::{DEPTH_MAX, ERASED_ORIGINS_MAX, Flattener};
use isthmus_control::jobs::Runner;
use isthmus_control::{Controller, Progress, ReplicaReport, Reports, Space};
use isthmus_engine::{NodeId, Position, SnapshotId, VolumeId};

const CLONE: VolumeId = VolumeId(2);

/// Clones the newest volume.
fn extend(catalog: &mut Catalog) -> Answer {
    let volume = VolumeId(catalog.next_volume - 1);
    let snapshot = SnapshotId(volume.0);
    let (position, bytes) = (Position::default(), 4096);
    let (cut, has_held) = (Some(Cut { position, bytes }), true);
    let record = SnapshotRecord {
        holds: [].into(),
        original_ms: None,
        later_times: [].into(),
        original_names: [].into(),
        provenances: [].into(),
        name: format!("s{}", volume.0),
        created_ms: 0,
        state: SnapshotState::Ready,
        members: [(volume, SnapshotMember { cut, has_held })].into(),
        schedule: None,
        is_deleted: false,
    };
    catalog.snapshots.insert(snapshot, record);
    catalog.next_snapshot = snapshot.0 + 1;
    let clone = SnapshotCommand::Clone {
        name: format!("v{}", volume.0 + 1),
        snapshot,
        volume,
        bytes: None,
        policy: None,
    };
    apply(catalog, 100 + catalog.revision, Command::Snapshot(clone))
}

fn chain(clones: usize) -> Catalog {
    let mut catalog = with_volumes(&["v1"]);
    (0..clones).for_each(|_| assert!(matches!(extend(&mut catalog), Answer::Volume(_))));
    catalog
}

/// Both data nodes answer, and all their replicas are sound.
fn sound(catalog: &Catalog) -> Reports {
    let said = ReplicaReport {
        is_whole: true,
        used_bytes: Some(1024),
        ..ReplicaReport::default()
    };
    let of = |node| {
        let mut report = report(node);
        report.replicas = catalog.volumes.keys().map(|id| (*id, said)).collect();
        (NodeId(node), report)
    };
    [1, 2].map(of).into()
}

fn said(reports: &mut Reports, node: u32, volume: VolumeId) -> &mut ReplicaReport {
    let report = reports.get_mut(&NodeId(node)).unwrap();
    report.replicas.get_mut(&volume).unwrap()
}

fn set_free(reports: &mut Reports, free_bytes: u64) {
    let total_bytes = 1 << 20;
    reports.get_mut(&NodeId(1)).unwrap().space = Some(Space {
        total_bytes,
        free_bytes,
    });
}

/// Lets a new controller work for some seconds. Returns the clones that are being flattened then.
fn run<C: Controller + Default>(
    catalog: &mut Catalog,
    reports: &Reports,
    seconds: u64,
) -> Vec<u64> {
    let mut controller = C::default();
    for second in 0..seconds {
        for (command, _) in look(&mut controller, catalog, reports, second).commands {
            done(catalog, command);
        }
    }
    catalog.jobs.flattening().map(|it| it.0).collect()
}

#[test]
fn a_clone_that_alone_keeps_several_erased_volumes_is_flattened_if_there_is_room() {
    let mut catalog = chain(ERASED_ORIGINS_MAX + 1);
    let (last, mut reports) = (catalog.next_volume - 1, sound(&catalog));
    for volume in (2..last).map(VolumeId) {
        assert_eq!(run::<Flattener>(&mut catalog, &reports, 3), [0; 0]);
        done(
            &mut catalog,
            Command::Volume(VolumeCommand::Delete { volume, idle: None }),
        );
    }
    set_free(&mut reports, (1 << 20) / 10 + 1000);
    assert_eq!(run::<Flattener>(&mut catalog, &reports, 3), [0; 0]);
    set_free(&mut reports, (1 << 20) / 10 + 4096);
    assert_eq!(run::<Flattener>(&mut catalog, &reports, 3), [last]);
}

#[test]
fn a_deep_chain_is_cut_in_one_place_and_its_limit_names_the_command() {
    let mut catalog = chain(Catalog::CLONE_DEPTH_MAX);
    let Answer::Refused(refusal) = extend(&mut catalog) else {
        panic!("the chain has no limit")
    };
    assert!(
        refusal
            .to_string()
            .contains("domain-ctl flatten volume v33")
    );
    let reports = sound(&catalog);
    assert_eq!(
        run::<Flattener>(&mut catalog, &reports, 3),
        [DEPTH_MAX as u64 + 1]
    );
}

#[test]
fn a_clone_is_flattened_if_a_sound_replica_of_its_origin_lacks_the_image() {
    let mut catalog = chain(1);
    let mut record = catalog.volumes[&CLONE].clone();
    record.in_sync.pop_last();
    record.unprotected_since_ms = Some(0);
    record.opened_set = record.in_sync.clone();
    catalog.volumes.insert(CLONE, record);
    let mut reports = sound(&catalog);
    said(&mut reports, 2, CLONE).has_fault = true;
    assert_eq!(run::<Flattener>(&mut catalog, &reports, 9), [0; 0]);
    said(&mut reports, 2, CLONE).is_origin_missing = true;
    said(&mut reports, 2, VolumeId(1)).is_whole = false;
    assert_eq!(run::<Flattener>(&mut catalog, &reports, 9), [0; 0]);
    said(&mut reports, 2, VolumeId(1)).is_whole = true;
    assert_eq!(run::<Flattener>(&mut catalog, &reports, 2), [0; 0]);
    assert_eq!(run::<Flattener>(&mut catalog, &reports, 9), [CLONE.0]);
}

#[test]
fn a_job_waits_for_every_member_and_gives_up_before_a_disk_is_full() {
    let mut catalog = chain(1);
    serve(&mut catalog, CLONE);
    let flatten = Command::Job(JobCommand::Flatten { volume: CLONE });
    done(&mut catalog, flatten.clone());
    let mut reports = sound(&catalog);
    set_free(&mut reports, 20_000);
    assert_eq!(run::<Runner>(&mut catalog, &reports, 1), [0; 0]);
    let end = catalog.jobs.get(JobId(1)).unwrap().end.clone().unwrap();
    assert_eq!(
        end.outcome,
        JobOutcome::Failed("the disk of a1 is nearly full".into())
    );

    done(&mut catalog, flatten);
    let (done_bytes, total_bytes) = (4096, 4096);
    said(&mut reports, 1, CLONE).flattening = Some(Progress {
        done_bytes,
        total_bytes,
    });
    assert_eq!(run::<Runner>(&mut catalog, &reports, 1), [CLONE.0]);
    reports.remove(&NodeId(2));
    assert_eq!(run::<Runner>(&mut catalog, &reports, 9), [CLONE.0]);
    assert!(
        catalog
            .jobs
            .get(JobId(2))
            .unwrap()
            .blocked_since_ms
            .is_some()
    );
    let mut record = catalog.volumes[&CLONE].clone();
    record.in_sync.pop_last();
    record.unprotected_since_ms = Some(0);
    (record.opened_set, record.granted_set) = (record.in_sync.clone(), record.in_sync.clone());
    catalog.volumes.insert(CLONE, record);
    assert_eq!(run::<Runner>(&mut catalog, &reports, 1), [0; 0]);
    assert_eq!(catalog.volumes[&CLONE].origin, None);
}

#[test]
fn the_leader_ends_a_flatten_job_whose_clone_is_gone() {
    let mut catalog = chain(1);
    apply(
        &mut catalog,
        1000,
        Command::Job(JobCommand::Flatten { volume: CLONE }),
    );
    let others = catalog.volumes.iter().filter(|it| *it.0 != CLONE);
    catalog.volumes = others.map(|(id, it)| (*id, it.clone())).collect();
    let (id, job) = catalog.jobs.running().next().unwrap();
    let steps = Runner::survey(&catalog, &sound(&catalog), id, job).steps;
    assert!(
        matches!(
            steps[..],
            [JobCommand::End {
                failure: Some(_),
                ..
            }]
        ),
        "{steps:?}"
    );
}
