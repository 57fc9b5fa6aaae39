//! Which backups the planner chooses.

use isthmus_advice::backups::planner;
use isthmus_api::{Backup, BackupList, BackupVolume, PlanRestore};
use isthmus_catalog::{Catalog, VolumeIdentity, VolumeRecord};
use isthmus_engine::VolumeId;
use std::sync::Arc;

const DB: u64 = 1;
const WAL: u64 = 2;
const PROD: u64 = 10;
const TEST: u64 = 11;
const REBUILT: u64 = 12;

fn identity(cluster_id: u64, volume_id: u64) -> VolumeIdentity {
    VolumeIdentity {
        cluster_id,
        volume_id,
        created_ms: 1,
    }
}

fn backup(hour: u64, cluster_id: u64, volumes: &[u64]) -> Backup {
    let volume = |&number: &u64| {
        Arc::new(BackupVolume {
            name: if number == DB { "db" } else { "wal" }.into(),
            number: Some(number),
            identity: Some(identity(cluster_id, number).to_string()),
            ..BackupVolume::default()
        })
    };
    Backup {
        id: hour.to_string(),
        time_ms: hour * 3_600_000,
        cluster: if cluster_id == TEST { "test" } else { "prod" }.into(),
        cluster_id: format!("{cluster_id:016x}"),
        volumes: volumes.iter().map(volume).collect(),
        ..Backup::default()
    }
}

fn with_db(cluster_id: u64, created_ms: u64, restored_from: Option<VolumeIdentity>) -> Catalog {
    let db = VolumeRecord {
        name: "db".into(),
        created_ms,
        restored_from,
        ..VolumeRecord::default()
    };
    Catalog {
        cluster_id,
        volumes: [(VolumeId(DB), db)].into_iter().collect(),
        ..Catalog::default()
    }
}

/// Restores all in place. Returns each volume with its backup's hour, or the refusal's advice.
fn chosen(catalog: &Catalog, backups: &[Backup], change: fn(&mut PlanRestore)) -> String {
    let (mut wanted, list) = (
        PlanRestore::default(),
        BackupList {
            items: backups.to_vec(),
            ..BackupList::default()
        },
    );
    wanted.restore.in_place = true;
    change(&mut wanted);
    match planner::plan(catalog, &list, &wanted, u64::MAX / 2) {
        Err(refusal) => refusal.error.next,
        Ok((plan, _)) => {
            let each = plan.restores.iter().flat_map(|it| {
                it.volumes
                    .iter()
                    .map(|volume| format!("{}@{}", volume.name, it.backup))
            });
            Vec::from_iter(each).join(" ")
        }
    }
}

#[test]
fn a_namesake_is_restored_only_by_the_operators_choice() {
    for has_identities in [true, false] {
        let mut both = [backup(1, PROD, &[DB]), backup(2, TEST, &[DB])];
        for backup in &mut both {
            Arc::make_mut(&mut backup.volumes[0])
                .identity
                .take_if(|_| !has_identities);
        }
        let (prod, recreated, empty) = (
            with_db(PROD, 1, None),
            with_db(PROD, 9_000_000, None),
            Catalog::default(),
        );
        assert_eq!(chosen(&prod, &both, |_| ()), "db@1");
        for (catalog, backups) in [(&prod, &both[1..]), (&recreated, &both), (&empty, &both)] {
            assert!(chosen(catalog, backups, |_| ()).contains("--cluster"));
            assert_eq!(
                chosen(catalog, backups, |it| it.restore.backup.cluster =
                    Some("test".into())),
                "db@2"
            );
        }
        assert_eq!(
            chosen(
                &with_db(REBUILT, 5, Some(identity(PROD, DB))),
                &both,
                |_| ()
            ),
            "db@1"
        );
    }
}

#[test]
fn a_rebuilt_cluster_continues_a_volume_and_a_drill_does_not() {
    let restored = |cluster_id| {
        let mut backup = backup(2, cluster_id, &[DB]);
        Arc::make_mut(&mut backup.volumes[0]).restored_from = Some(identity(PROD, DB).to_string());
        backup
    };
    let (empty, all) = (
        Catalog::default(),
        [
            backup(1, PROD, &[DB]),
            restored(REBUILT),
            backup(3, PROD, &[DB]),
        ],
    );
    assert_eq!(chosen(&empty, &all[..2], |_| ()), "db@2");
    assert_eq!(
        chosen(&empty, &all[..2], |it| it.restore.backup.previous = 1),
        "db@1"
    );
    assert!(chosen(&empty, &all, |_| ()).contains("--cluster"));
    assert!(chosen(&empty, &[all[0].clone(), restored(TEST)], |_| ()).contains("--cluster"));
}

#[test]
fn a_group_returns_from_one_point_unless_a_member_has_left() {
    let (empty, set, alone) = (
        Catalog::default(),
        Some("nightly".to_owned()),
        backup(2, PROD, &[DB]),
    );
    let group = Backup {
        set: set.clone(),
        ..backup(1, PROD, &[DB, WAL])
    };
    for (later, expected) in [
        (alone.clone(), "db@1 wal@1"),
        (
            Backup {
                set: set.clone(),
                left_out: vec!["wal".into()],
                ..alone.clone()
            },
            "db@1 wal@1",
        ),
        (
            Backup {
                set,
                ..alone.clone()
            },
            "wal@1 db@2",
        ),
        (
            Backup {
                cluster_volumes: vec![[DB, DB]],
                ..alone
            },
            "wal@1 db@2",
        ),
    ] {
        assert_eq!(chosen(&empty, &[group.clone(), later], |_| ()), expected);
    }
    let apart = [group, backup(100, PROD, &[DB])];
    assert!(chosen(&empty, &apart, |_| ()).contains("--split-groups"));
    assert_eq!(
        chosen(&empty, &apart, |it| it.split_groups = true),
        "wal@1 db@100"
    );
}

#[test]
fn a_group_holds_across_a_rebuilt_cluster_and_for_a_member_that_exists() {
    let (group, mut alone) = (backup(1, PROD, &[DB, WAL]), backup(2, REBUILT, &[DB]));
    Arc::make_mut(&mut alone.volumes[0]).restored_from = Some(identity(PROD, DB).to_string());
    assert_eq!(
        chosen(&Catalog::default(), &[group.clone(), alone], |_| ()),
        "db@1 wal@1"
    );
    let begun = with_db(REBUILT, 5, Some(identity(PROD, DB)));
    assert_eq!(
        chosen(&begun, &[group, backup(2, PROD, &[WAL])], |it| (
            it.restore.in_place,
            it.skip_existing
        ) =
            (false, true)),
        "wal@1"
    );
}

#[test]
fn the_volumes_of_other_clusters_are_named() {
    let (mut wanted, items) = (
        PlanRestore::default(),
        vec![backup(1, PROD, &[DB]), backup(2, TEST, &[WAL])],
    );
    wanted.restore.backup.cluster = Some("prod".into());
    let (plan, _) = planner::plan(
        &Catalog::default(),
        &BackupList {
            items,
            ..BackupList::default()
        },
        &wanted,
        u64::MAX / 2,
    )
    .unwrap();
    assert!(
        plan.notes.concat().contains("backed them up: wal"),
        "{plan:?}"
    );
}

#[test]
fn no_client_is_disconnected_for_a_damaged_backup() {
    let (prod, all) = (
        with_db(PROD, 1, None),
        [Backup {
            damaged: true,
            ..backup(1, PROD, &[DB])
        }],
    );
    assert!(chosen(&prod, &all, |it| it.restore.force = true).contains("--accept-damage"));
    assert_eq!(
        chosen(&prod, &all, |it| (
            it.restore.force,
            it.restore.accept_damage
        ) = (true, true)),
        "db@1"
    );
}

#[test]
fn a_restore_of_all_volumes_goes_by_each_volumes_own_time() {
    let mixed = with_far_copy(3);
    let (empty, all) = (Catalog::default(), [mixed, backup(2, PROD, &[DB])]);
    assert_eq!(
        chosen(&empty, &all, |it| it.split_groups = true),
        "db@1 wal@1"
    );
    assert_eq!(
        chosen(&empty, &all, |it| it.restore.backup.as_of_ms =
            Some(2 * 3_600_000)),
        "db@2 wal@1"
    );
}

/// `wal` is a far copy of the first hour, and `db` is from this hour.
fn with_far_copy(hour: u64) -> Backup {
    Backup {
        later_times_ms: [("db".to_owned(), hour * 3_600_000)].into(),
        ..backup(1, PROD, &[DB, WAL])
    }
}

#[test]
fn a_far_copys_age_does_not_count_as_its_groups_setback() {
    let all = [with_far_copy(99), backup(100, PROD, &[DB])];
    assert_eq!(chosen(&Catalog::default(), &all, |_| ()), "db@1 wal@1");
}

#[test]
fn a_far_copys_age_does_not_hide_a_conflict_between_groups() {
    let mut older = backup(2, PROD, &[DB, 3]);
    Arc::make_mut(&mut older.volumes[1]).name = "logs".into();
    let advice = chosen(&Catalog::default(), &[with_far_copy(3), older], |_| ());
    assert!(advice.contains("--split-groups"), "{advice}");
}

#[test]
fn a_plan_shows_the_time_of_a_volume_that_is_newer_than_its_backup() {
    let list = BackupList {
        items: vec![with_far_copy(3)],
        ..BackupList::default()
    };
    let (plan, _) = planner::plan(
        &Catalog::default(),
        &list,
        &PlanRestore::default(),
        u64::MAX / 2,
    )
    .unwrap();
    let shown = format!("{plan:?}");
    assert!(
        shown.contains("volume db gets newer data, of 1970-01-01") && shown.contains("03:00:00"),
        "{shown}"
    );
    assert!(!shown.contains("volume wal gets newer data"), "{shown}");
}
