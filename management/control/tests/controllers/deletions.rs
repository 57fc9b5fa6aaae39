use crate::cluster::{formed, report};
use crate::time::NOW;
use isthmus_catalog::{Catalog, Command, Deletion, Origin, VolumeCommand, VolumeRecord};
use isthmus_control::deletions::Purger;
use isthmus_control::{Controller, ReplicaReport, Reports, View};
use isthmus_engine::{Incarnation, NodeId, ReplicaId, SnapshotId, Time, VolumeId};

/// Volumes 1, 2, … on these nodes, deleted in the reverse order, and kept until these times.
fn with_deleted(volumes: &[(u32, u64)]) -> Catalog {
    let mut catalog = formed();
    for (id, (node, until_ms)) in (1..).zip(volumes) {
        let record = VolumeRecord {
            replicas: [NodeId(*node)].into(),
            deletion: Some(Deletion {
                at_ms: 100 - id,
                until_ms: *until_ms,
            }),
            ..VolumeRecord::default()
        };
        catalog.volumes.insert(VolumeId(id), record);
    }
    catalog
}

/// Node 2 says that its replica of volume 1 is broken.
fn erased(purger: &mut Purger, catalog: &Catalog, clocks: [u64; 3], short: &[u32]) -> Vec<u64> {
    let said = (1..).zip(clocks).map(|(node, clock)| {
        let mut said = report(node);
        (said.clock_ms, said.is_short_of_room) = (Some(clock), short.contains(&node));
        let broken = ReplicaReport {
            is_broken: true,
            ..ReplicaReport::default()
        };
        said.replicas
            .extend((node == 2).then_some((VolumeId(1), broken)));
        (NodeId(node), said)
    });
    let reports: Reports = said.collect();
    let view = View {
        catalog,
        voters: &[].into(),
        roster: None,
        reports: &reports,
        now: Time(0),
        now_ms: u64::MAX,
    };
    match purger.look(&view).commands.pop() {
        None => Vec::new(),
        Some((Command::Volume(VolumeCommand::Purge { volumes }), _)) => {
            volumes.iter().map(|id| id.0).collect()
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_deleted_volume_expires_by_the_clocks_of_most_nodes() {
    let catalog = with_deleted(&[(1, NOW), (1, NOW + 1)]);
    let mut purger = Purger::default();
    assert_eq!(
        erased(&mut purger, &catalog, [NOW - 1, NOW - 1, NOW * 2], &[]),
        [0; 0]
    );
    assert_eq!(erased(&mut purger, &catalog, [NOW, NOW, 40], &[]), [1]);
}

#[test]
fn a_full_node_loses_its_own_oldest_first_and_more_while_that_does_not_help() {
    let catalog = with_deleted(&[1, 1, 1, 2].map(|node| (node, NOW + 1)));
    let mut purger = Purger::default();
    let looks =
        [&[1][..], &[1], &[3], &[1]].map(|short| erased(&mut purger, &catalog, [NOW; 3], short));
    assert_eq!(looks, [vec![3], vec![2, 3], vec![], vec![3]]);
}

#[test]
fn a_broken_replica_ends_a_deleted_volume_only_while_it_is_counted_on() {
    let mut catalog = with_deleted(&[(2, NOW + 1)]);
    assert_eq!(
        erased(&mut Purger::default(), &catalog, [NOW; 3], &[]),
        [0; 0]
    );
    let mut record = catalog.volumes[&VolumeId(1)].clone();
    record.in_sync.insert(ReplicaId {
        node: NodeId(2),
        incarnation: Incarnation(2),
    });
    catalog.volumes.insert(VolumeId(1), record);
    assert_eq!(erased(&mut Purger::default(), &catalog, [NOW; 3], &[]), [1]);
}

fn change(catalog: &mut Catalog, id: u64, change: impl FnOnce(&mut VolumeRecord)) {
    let mut record = catalog.volumes[&VolumeId(id)].clone();
    change(&mut record);
    catalog.volumes.insert(VolumeId(id), record);
}

fn clone_of(volume: u64) -> Option<Origin> {
    Some(Origin {
        volume: VolumeId(volume),
        snapshot: SnapshotId(1),
    })
}

#[test]
fn an_origin_that_only_its_clone_keeps_is_left_alone_and_stands_before_nobody() {
    let mut catalog = with_deleted(&[(2, NOW + 1), (2, NOW + 1), (2, 0)]);
    change(&mut catalog, 2, |it| {
        (it.deletion, it.origin) = (None, clone_of(3))
    });
    assert_eq!(
        erased(&mut Purger::default(), &catalog, [NOW; 3], &[2]),
        [1]
    );
    change(&mut catalog, 1, |it| {
        (it.deletion, it.name) = (None, "back".to_owned())
    });
    assert_eq!(Purger::default().needs(&catalog), None);
}

#[test]
fn a_deleted_clone_may_wait_a_while_for_its_origin() {
    let mut catalog = with_deleted(&[(2, NOW + 1)]);
    change(&mut catalog, 1, |it| {
        it.origin = clone_of(0);
        it.in_sync.insert(ReplicaId {
            node: NodeId(2),
            incarnation: Incarnation(2),
        });
    });
    let mut purger = Purger::default();
    let first = (0..20).position(|_| erased(&mut purger, &catalog, [NOW; 3], &[]) == [1]);
    assert_eq!(first, Some(15));
}
