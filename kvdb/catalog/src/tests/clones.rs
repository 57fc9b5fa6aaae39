//! Clones: whatever erases volumes or moves replicas leaves them their origin.

use super::snapshots::{WAL, delete};
use super::*;
use crate::SnapshotCommand;
use isthmus_engine::SnapshotId;

const CLONE: VolumeId = VolumeId(3);

pub(super) fn clone(name: &str, snapshot: SnapshotId, volume: VolumeId) -> Command {
    let name = name.to_owned();
    Command::Snapshot(SnapshotCommand::Clone {
        name,
        snapshot,
        volume,
        bytes: None,
        policy: None,
    })
}

/// With a clone of `demo` from the group snapshot `base`.
fn cloned() -> Cluster {
    let mut cluster = Cluster::with_two();
    let base = cluster.snapshot("base", &[DEMO, WAL]);
    assert_eq!(
        cluster.done(clone("clone", base, DEMO)),
        Answer::Volume(CLONE)
    );
    cluster
}

fn erase(volume: VolumeId) -> Command {
    Command::Volume(VolumeCommand::Delete { volume, idle: None })
}

fn discard(volume: VolumeId) -> Command {
    Command::Volume(VolumeCommand::Discard {
        volume,
        idle: None,
        keep_ms: 60_000,
    })
}

fn volumes(cluster: &Cluster) -> Vec<u64> {
    cluster.catalog.volumes.keys().map(|it| it.0).collect()
}

#[test]
fn an_erased_origin_keeps_only_what_its_clones_read_and_goes_with_the_last() {
    let purge = Command::Volume(VolumeCommand::Purge {
        volumes: [DEMO].into(),
    });
    for commands in [vec![erase(DEMO)], vec![discard(DEMO), purge.clone()]] {
        let mut cluster = cloned();
        let (base, other) = (cluster.id("base"), cluster.snapshot("other", &[DEMO]));
        let second = cluster.snapshot("second", &[CLONE]);
        cluster.done(clone("grandchild", second, CLONE));
        for command in commands.into_iter().chain([delete("base"), erase(CLONE)]) {
            cluster.done(command);
        }
        let is_dropped = |id, volume| cluster.catalog.is_image_dropped(id, volume);
        assert!(!is_dropped(base, DEMO) && is_dropped(base, WAL) && is_dropped(other, DEMO));
        let revision = cluster.catalog.revision;
        cluster.done(purge.clone());
        assert_eq!(
            (volumes(&cluster), cluster.catalog.revision),
            (vec![1, 2, 3, 4], revision)
        );
        cluster.refused(clone("late", base, DEMO));

        cluster.done(erase(VolumeId(4)));
        assert_eq!(
            (volumes(&cluster), cluster.catalog.snapshots.len()),
            (vec![2], 0)
        );
    }
}

#[test]
fn an_origin_whose_time_is_not_over_outlives_its_clones() {
    let mut cluster = cloned();
    cluster.done(discard(DEMO));
    cluster.done(erase(CLONE));
    assert!(cluster.catalog.is_deleted(DEMO));
    cluster.done(clone("again", cluster.id("base"), DEMO));
}

#[test]
fn a_deleted_origin_holds_up_a_failover_as_long_as_a_live_clone_needs_it() {
    let mut cluster = cloned();
    cluster.serve(1);
    cluster.done(cluster.shrink(1, &[2]));
    cluster.done(cluster.release(1));
    cluster.done(clone("lone", cluster.id("base"), DEMO));
    assert_eq!(
        cluster.catalog.volumes[&VolumeId(4)].in_sync,
        replicas(&[1])
    );
    cluster.done(erase(VolumeId(4)));
    cluster.done(erase(DEMO));
    let refusal = cluster.refused(Cluster::deactivate(A, &[2, 3]));
    assert!(matches!(refusal, Refusal::WouldLose { volumes, .. } if volumes == ["demo"]));
    cluster.done(discard(CLONE));
    cluster.done(Cluster::deactivate(A, &[2, 3]));
    assert_eq!(volumes(&cluster), [2]);
}

#[test]
fn a_clone_moves_after_its_origin_has_come_and_before_it_goes() {
    let mut cluster = cloned();
    cluster.done(erase(WAL));
    cluster.done(erase(DEMO));
    cluster
        .catalog
        .nodes
        .get_mut(&NodeId(5))
        .unwrap()
        .incarnation = Some(Incarnation(5));
    let add = |volume| {
        Command::Replica(ReplicaCommand::Add {
            volume,
            node: NodeId(5),
        })
    };
    let remove = |volume| {
        Command::Replica(ReplicaCommand::Remove {
            volume,
            node: NodeId(2),
            answering: nodes(&[1, 5]),
        })
    };
    let remove_node = || Command::Node(NodeCommand::Remove { node: NodeId(2) });
    let refusal = cluster.refused(add(CLONE)).to_string();
    assert!(
        refusal.contains("add replica volume demo --node node-5"),
        "{refusal}"
    );
    for volume in [DEMO, CLONE] {
        cluster.done(add(volume));
        let record = cluster.catalog.volumes.get_mut(&volume).unwrap();
        for set in [
            &mut record.in_sync,
            &mut record.opened_set,
            &mut record.complete,
        ] {
            set.insert(replica(5));
        }
    }
    let refusal = cluster.refused(remove(DEMO)).to_string();
    assert!(
        refusal.contains("remove replica volume clone --node node-2"),
        "{refusal}"
    );
    cluster.done(remove(CLONE));
    cluster.refused(remove_node());
    cluster.done(remove(DEMO));
    cluster.done(remove_node());
    assert_eq!(volumes(&cluster), [1, 3]);
}

#[test]
fn the_limit_on_deleted_volumes_passes_over_an_origin() {
    let mut cluster = cloned();
    cluster.done(discard(DEMO));
    let mut record = cluster.demo().clone();
    record.deletion.as_mut().unwrap().at_ms += 1;
    for _ in 0..Catalog::DELETED_MAX {
        let id = VolumeId(cluster.catalog.next_volume);
        cluster.catalog.volumes.insert(id, record.clone());
        cluster.catalog.next_volume += 1;
    }
    cluster.done(discard(WAL));
    assert_eq!(volumes(&cluster)[..4], [1, 2, 3, 5]);
    cluster.done(erase(CLONE));
    assert_eq!(volumes(&cluster)[..2], [2, 5]);
}

#[test]
fn flattening_releases_the_origin_but_only_of_a_clone_that_has_been_opened() {
    use crate::{Concerned, JobCommand, JobId, JobOutcome};
    let flatten = |volume| Command::Job(JobCommand::Flatten { volume });
    let end = |job| {
        let (job, fence, failure) = (JobId(job), 1, None);
        Command::Job(JobCommand::End {
            job,
            fence,
            failure,
        })
    };
    let mut cluster = cloned();
    cluster.raise_to_third();
    cluster.refused(flatten(DEMO));
    let before = cluster.catalog.clone();
    (0..2).for_each(|_| _ = cluster.done(flatten(CLONE)));
    assert_eq!(
        cluster.catalog.difference(&before),
        Concerned::Volumes([CLONE].into())
    );
    cluster.refused(end(1));
    cluster.catalog.volumes.get_mut(&CLONE).unwrap().served = true;

    cluster.done(discard(CLONE));
    let ended = cluster.catalog.jobs.get(JobId(1)).unwrap().end.clone();
    assert!(matches!(ended.unwrap().outcome, JobOutcome::Failed(_)));
    let (volume, name) = (CLONE, "clone".to_owned());
    cluster.done(Command::Volume(VolumeCommand::Undelete { volume, name }));
    for command in [flatten(CLONE), delete("base"), erase(DEMO), end(2)] {
        cluster.done(command);
    }
    assert_eq!(
        (volumes(&cluster), cluster.catalog.snapshots.len()),
        (vec![2, 3], 0)
    );
    assert_eq!(cluster.catalog.volumes[&CLONE].origin, None);
}
