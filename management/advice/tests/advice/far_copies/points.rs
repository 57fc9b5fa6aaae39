//! Which copy a point goes into, how it is dated, and how long it stays.

use super::*;
use isthmus_advice::far::transfer;
use isthmus_advice::far::wire::{Manifest, VolumeDetails};
use isthmus_advice::last_copy::missing_snapshot;
use isthmus_catalog::{
    PointRecord, Provenance, SnapshotMember, SnapshotRecord, SnapshotState, VolumeIdentity,
};
use isthmus_control::{Controller, View, far::Points};
use isthmus_engine::{SnapshotId, Time};
use isthmus_transfer::stream::Header;

const HOUR_MS: u64 = 3_600_000;
/// The number of `db` at the source.
const ORIGINAL: u64 = 5;

/// At level 4, with points 10 to 18 of version 0.3, three in each hour.
fn upgraded_receiver() -> Catalog {
    let mut catalog = Cluster::receiving().catalog;
    catalog.level = Level::FOURTH;
    for number in 10..19 {
        let (snapshot, at_ms) = (SnapshotId(number), NOW_MS + (number - 10) * HOUR_MS / 3);
        let provenance = Provenance {
            cluster_id: PEER_ID,
            lineage: Vec::new(),
            snapshot_id: number,
            volume_id: ORIGINAL,
        };
        let record = SnapshotRecord {
            name: format!("shop-{number}"),
            created_ms: at_ms,
            state: SnapshotState::Ready,
            members: [(DB, SnapshotMember::default())].into(),
            schedule: None,
            is_deleted: false,
            holds: [].into(),
            original_ms: None,
            later_times: [].into(),
            original_names: [].into(),
            provenances: [(DB, provenance)].into(),
        };
        catalog.snapshots.insert(snapshot, record);
        catalog.far.protections["shop"].points.push(PointRecord {
            id: PointId { number, at_ms },
            snapshot,
            received_ms: Some(at_ms),
        });
    }
    catalog
}

fn manifest(volume_id: u64, snapshot_id: u64, has_details: bool) -> Manifest {
    let mut header = Header::default();
    let (volume, image) = (&mut header.volume, &mut header.snapshot);
    (volume.name, volume.id, volume.bytes, volume.block_bytes) =
        ("db".to_owned(), volume_id, 1 << 20, 4096);
    (
        image.identity.cluster_id,
        image.identity.snapshot_id,
        image.volume_id,
    ) = (PEER_ID, snapshot_id, volume_id);
    let details = VolumeDetails {
        identity: VolumeIdentity {
            cluster_id: PEER_ID,
            volume_id,
            created_ms: 1,
        },
        is_identity_known: true,
        io_limits: Default::default(),
    };
    Manifest {
        volumes: vec![header],
        age_ms: has_details.then_some(500),
        details: has_details
            .then_some((volume_id, details))
            .into_iter()
            .collect(),
    }
}

/// Whether the point goes into the existing copy, and its time here.
fn planned(manifest: &Manifest, asked_ms: u64) -> (bool, u64) {
    planned_in(&upgraded_receiver(), manifest, asked_ms)
}

fn planned_in(catalog: &Catalog, manifest: &Manifest, asked_ms: u64) -> (bool, u64) {
    match transfer::plan(
        catalog,
        ("shop", &catalog.far.protections["shop"]),
        POINT,
        (manifest, asked_ms),
    ) {
        ProtectionCommand::ReceiveInDetail(plan, arrival) => (
            plan.volumes[0].destination == Destination::Existing(DB),
            arrival.cut_ms,
        ),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_copy_without_an_identity_goes_on_only_with_the_volume_that_its_points_came_from() {
    for has_details in [false, true] {
        assert!(planned(&manifest(ORIGINAL, 19, has_details), NOW_MS).0);
        assert!(
            !planned(&manifest(ORIGINAL + 1, 19, has_details), NOW_MS).0,
            "recreated"
        );
        assert!(
            !planned(&manifest(ORIGINAL, 1, has_details), NOW_MS).0,
            "reinstalled"
        );
    }
}

#[test]
fn a_point_is_dated_by_its_age_if_the_clocks_differ() {
    for asked_ms in [NOW_MS - HOUR_MS, NOW_MS + HOUR_MS] {
        assert_eq!(
            planned(&manifest(ORIGINAL, 19, true), asked_ms).1,
            asked_ms - 500
        );
        assert_eq!(
            planned(&manifest(ORIGINAL, 19, false), asked_ms).1,
            asked_ms.min(NOW_MS)
        );
    }
    assert_eq!(
        planned(&manifest(ORIGINAL, 19, true), NOW_MS + 450).1,
        NOW_MS
    );
}

#[test]
fn the_hourly_rule_keeps_the_newest_point_of_each_hour_and_waits_for_a_silent_replica() {
    let mut catalog = upgraded_receiver();
    catalog.far.protections["shop"].details.options.keep.hourly = 3;
    let view = View {
        catalog: &catalog,
        voters: &[NODE].into(),
        roster: None,
        reports: &[].into(),
        now: Time(0),
        now_ms: NOW_MS,
    };
    assert!(Points::default().look(&view).commands.is_empty());
    let reports =
        &isthmus_advice::observation::reports(&catalog, &Cluster::paired().facts().observations);
    let view = View { reports, ..view };
    let prune = ProtectionCommand::Prune([10, 11, 13, 14, 16].map(SnapshotId).into());
    let commands = Vec::from_iter(
        Points::default()
            .look(&view)
            .commands
            .into_iter()
            .map(|it| it.0),
    );
    assert_eq!(
        commands,
        [Command::Far(Box::new(FarCommand::Protection(
            "shop".to_owned(),
            prune
        )))]
    );
}

#[test]
fn a_new_source_is_down_while_the_old_one_answers_and_still_serves() {
    let mut cluster = Cluster::serving();
    cluster.protect();
    let record = &mut cluster.catalog.far.protections["shop"];
    record.standing.direction.0.push(10);
    record.role_since_ms -= 25_000;
    cluster.hear_source(vec![PROTECTION_ID]);
    assert_eq!(cluster.verdict().level, VerdictLevel::Down);
    cluster.lose_peer();
    assert_eq!(cluster.verdict().level, VerdictLevel::Warning);
}

#[test]
fn a_left_copy_without_an_identity_is_a_seed_only_for_its_original() {
    let mut catalog = upgraded_receiver();
    let record = &mut catalog.far.protections["shop"];
    record.members.clear();
    record.points.clear();
    for has_details in [false, true] {
        let is_seed = |volume, snapshot| {
            planned_in(&catalog, &manifest(volume, snapshot, has_details), NOW_MS).0
        };
        assert!(is_seed(ORIGINAL, 19));
        assert!(!is_seed(ORIGINAL + 1, 19), "recreated");
        assert!(!is_seed(ORIGINAL, 1), "reinstalled");
    }
}

#[test]
fn a_seed_is_not_older_than_its_original() {
    let mut catalog = upgraded_receiver();
    let record = &mut catalog.far.protections["shop"];
    record.members.clear();
    record.points.clear();
    let is_seed = |catalog: &Catalog, created_ms| {
        let mut manifest = manifest(ORIGINAL, 19, true);
        manifest
            .details
            .get_mut(&ORIGINAL)
            .unwrap()
            .identity
            .created_ms = created_ms;
        planned_in(catalog, &manifest, NOW_MS).0
    };
    let copied_ms = catalog.snapshots[&SnapshotId(18)].created_ms;
    assert!(is_seed(&catalog, copied_ms + 5_000), "clocks differ");
    assert!(!is_seed(&catalog, copied_ms + HOUR_MS), "reinstalled");

    // An import also has the time of the source's clock.
    let import = SnapshotRecord {
        name: "import".to_owned(),
        original_ms: Some(NOW_MS),
        ..catalog.snapshots[&SnapshotId(18)].clone()
    };
    catalog.snapshots.insert(SnapshotId(19), import);
    assert!(is_seed(&catalog, NOW_MS));
    assert!(!is_seed(&catalog, NOW_MS + 5_000), "reinstalled");
}

#[test]
fn a_failover_to_a_point_without_volumes_is_refused_beforehand() {
    let mut cluster = Cluster {
        catalog: upgraded_receiver(),
        requests: 0,
    };
    let record = &mut cluster.catalog.far.protections["shop"];
    record.members.clear();
    let point = record.points[0];
    let refusal =
        isthmus_advice::far::roles::check_replicas(&cluster.facts(), "shop", point).unwrap_err();
    assert_eq!(refusal.error.next, "choose another point");
}

#[test]
fn a_failover_to_a_point_on_a_failing_disk_is_refused_beforehand() {
    let cluster = Cluster {
        catalog: upgraded_receiver(),
        requests: 0,
    };
    let (mut facts, point) = (
        cluster.facts(),
        cluster.catalog.far.protections["shop"].points[0],
    );
    let check = |facts: &Facts| isthmus_advice::far::roles::check_replicas(facts, "shop", point);
    assert!(check(&facts).is_ok());
    let said = &mut facts.observations.get_mut(&NODE).unwrap().runtime;
    said.as_mut()
        .unwrap()
        .problems
        .push(isthmus_api::NodeProblem {
            node: "f1".to_owned(),
            kind: isthmus_api::NodeProblemKind::DiskFails,
            reason: String::new(),
            next: String::new(),
        });
    assert_eq!(
        check(&facts).unwrap_err().error.next,
        "see domain-ctl status"
    );
}

#[test]
fn a_replica_gets_time_to_cut_the_snapshot_before_a_transfer_although_its_data_is_old() {
    let mut cluster = Cluster::receiving();
    let before = cluster.catalog.volumes[&DB].restore.unwrap().before;
    let old = SnapshotRecord {
        created_ms: NOW_MS - HOUR_MS,
        ..cluster.catalog.snapshots[&before].clone()
    };
    cluster.catalog.snapshots.insert(before, old);
    let mut facts = cluster.facts();
    let said = &mut facts.observations.get_mut(&NODE).unwrap().runtime;
    let replica = serde_json::json!({
        "volume": DB.0, "epoch": [0, 1], "role": "Secondary", "may_serve": false, "committed_seq": 0, "clients": 0,
        "images": {"missing_snapshot": before.0},
    });
    said.as_mut().unwrap().volumes = vec![serde_json::from_value(replica).unwrap()];
    assert_eq!(missing_snapshot(&facts, NODE, DB), None);
    facts.now_ms += HOUR_MS;
    assert!(missing_snapshot(&facts, NODE, DB).is_some());
}

#[test]
fn a_base_without_a_time_is_matched_by_its_name_with_a_warning() {
    let mut catalog = upgraded_receiver();
    let import = |catalog: &Catalog, name: &str, taken_ms| {
        let mut base = isthmus_transfer::stream::Point {
            name: name.to_owned(),
            volume_id: ORIGINAL,
            taken_ms,
            ..Default::default()
        };
        (base.identity.cluster_id, base.identity.snapshot_id) = (PEER_ID, 18);
        let header = Header {
            base: Some(base),
            ..Header::default()
        };
        let (node, name) = (isthmus_engine::NodeId(1), &catalog.volumes[&DB].name);
        let planned = isthmus_advice::streams::import(catalog, node, name, &header, (false, false));
        planned.ok().map(|it| it.1.len())
    };
    for taken_ms in [None, Some(NOW_MS)] {
        assert_eq!(import(&catalog, "shop", taken_ms), Some(1));
        assert_eq!(import(&catalog, "shop-18-2", taken_ms), Some(1));
        assert_eq!(import(&catalog, "after-the-rollback", taken_ms), None);
    }
    let mut dated = catalog.snapshots[&SnapshotId(18)].clone();
    dated.name = "shop-20270131-235959z".to_owned();
    catalog.snapshots.insert(SnapshotId(19), dated.clone());
    assert_eq!(import(&catalog, "shop-20270201-000000z", None), Some(1));
    assert_eq!(import(&catalog, "shop-20270201-010000z", None), None);

    (dated.name, dated.original_ms) = ("dated".to_owned(), Some(NOW_MS));
    catalog.snapshots.insert(SnapshotId(20), dated);
    assert_eq!(import(&catalog, "another-name", Some(NOW_MS)), Some(0));
    assert_eq!(import(&catalog, "shop", None), Some(1));
}
