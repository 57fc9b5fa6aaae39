//! What a source concludes from its receiver's answers.

use super::*;
use isthmus_advice::far::view;
use isthmus_catalog::{Cut, RelocationRequest, SnapshotCommand};
use isthmus_engine::{Position, Time};
use std::time::Duration;

#[test]
fn a_point_that_this_protection_has_not_cut_completes_no_sync() {
    let mut cluster = Cluster::serving();
    cluster.protect();
    let mut shown = |at_ms| {
        cluster.hear_receiver(|it| it.newest = Some(PointId { number: 4, at_ms }));
        view::protections(&cluster.facts()).remove(0)
    };
    assert_eq!(shown(NOW_MS - 1).far_point, None, "an earlier protection's");
    assert!(!shown(NOW_MS + 1).has_delivered(1), "cut before a rollback");
}

#[test]
fn a_relocation_is_cancelled_once_its_transfer_stands_still() {
    let (mut cluster, mut points) = (Cluster::serving(), Points::default());
    cluster.protect();
    cluster.hear_receiver(|_| ());
    cluster.about_shop(ProtectionCommand::Relocate(RelocationRequest {
        turn: 2,
        force: false,
    }));
    for (seconds, left, is_cancelled) in [
        (0, 9, false),
        (70, 8, false),
        (120, 8, false),
        (140, 8, true),
    ] {
        cluster
            .hear_receiver(|it| (it.receiving, it.progress) = (Some(POINT), Some([left, seconds])));
        let findings = points.look(&View {
            catalog: &cluster.catalog,
            voters: &[NODE].into(),
            roster: None,
            reports: &Default::default(),
            now: Time::default() + Duration::from_secs(seconds),
            now_ms: NOW_MS,
        });
        assert_eq!(
            format!("{:?}", findings.commands).contains("CancelRelocation"),
            is_cancelled,
            "{seconds}"
        );
    }
}

#[test]
fn a_relocating_source_is_not_caught_up_while_changed_settings_are_unsent() {
    let mut cluster = Cluster::serving();
    cluster.catalog.level = Level::FOURTH;
    cluster.protect();
    cluster.hear_receiver(|it| it.newest = None);
    cluster.about_shop(ProtectionCommand::Demote(RelocationRequest {
        turn: 2,
        force: false,
    }));
    cluster.about_shop(ProtectionCommand::Cut {
        after: 0,
        snapshot: "last".to_owned(),
        volumes: [DB].into(),
        note: None,
    });
    let mut db = cluster.catalog.volumes[&DB].clone();
    db.primary = db.in_sync.first().copied();
    cluster.catalog.volumes.insert(DB, db.clone());
    cluster.apply(Command::Snapshot(SnapshotCommand::NoteCut {
        snapshot: cluster.catalog.snapshots.named("last").unwrap().0,
        volume: DB,
        primary: db.primary.unwrap(),
        epoch: db.epoch,
        cut: Cut {
            position: Position {
                epoch: db.epoch,
                ..Position::default()
            },
            bytes: db.bytes,
        },
    }));
    cluster.hear_receiver(|_| ());
    assert!(view::protections(&cluster.facts())[0].caught_up);
    cluster.apply(Command::Volume(VolumeCommand::Label {
        volume: DB,
        changes: [("tier".to_owned(), Some("gold".to_owned()))].into(),
    }));
    assert!(!view::protections(&cluster.facts())[0].caught_up);
}
