//! Damaged and missing files.

use crate::disk::*;
use crate::site::*;
use isthmus_repository::*;
use std::fs;

/// The size of an incompressible chunk in a pack.
const BLOB: u64 = 64 * KIB + 32;

#[tokio::test]
async fn damage_is_named_and_the_next_backup_repairs_it() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(6 * MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    let pack = site.packs().remove(0);
    corrupt(&pack, BLOB + 100);
    corrupt(&pack, 80 * BLOB + 100);
    let lost = vec![64 * KIB..128 * KIB, 5 * MIB..5 * MIB + 64 * KIB];
    assert!(check(&repository, 0).await.is_ok());
    for per_mille in [1000, 0] {
        let damage = Damage {
            backup_id: first.id.clone(),
            volume: "v".into(),
            ranges: lost.clone(),
        };
        assert_eq!(check(&repository, per_mille).await.damage, [damage]);
    }

    let mut target = Disk::empty(6 * MIB);
    let error = restore(&repository, &first, restoring(), &mut target)
        .await
        .unwrap_err();
    assert!(
        matches!(&error, Error::Damaged { ranges, .. } if *ranges == lost),
        "{error}"
    );
    let present = Disk::full(6 * MIB, 2);
    let mut target = present.clone();
    let request = RestoreRequest {
        accept_damage: true,
        present: Some(&present),
        ..restoring()
    };
    assert_eq!(
        restore(&repository, &first, request, &mut target).await,
        Ok(lost.clone())
    );
    let mut expected = disk.clone();
    lost.into_iter()
        .for_each(|range| expected.at(range).fill(0));
    assert!(target.data == expected.data && target.reached == 0);

    let second = back_up(&repository, &mut disk, 2, Some(&first)).await;
    assert_eq!(second.read_bytes, 6 * MIB);
    assert_restores(&repository, &first, &disk.data).await;
    assert_eq!(prune(&repository).await.unwrap().deleted_packs, 1);
    assert!(check(&repository, 1000).await.is_ok() && site.is_tidy());
    site.restic("check --read-data");
}

#[tokio::test]
async fn a_restore_marks_damage_and_tries_other_copies() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    let old = site.packs().remove(0);
    corrupt(&old, 100);
    restore(&repository, &first, restoring(), &mut Disk::empty(MIB))
        .await
        .unwrap_err();
    back_up(&repository, &mut disk, 2, Some(&first)).await;
    corrupt(
        &site.packs().into_iter().find(|it| *it != old).unwrap(),
        BLOB + 100,
    );
    assert_restores(&repository, &first, &disk.data).await;
    let report = check(&repository, 0).await;
    assert_eq!((report.damage.len(), report.problems.len()), (0, 2));
}

#[tokio::test]
async fn a_missing_or_short_pack_stops_a_restore_before_it_writes() {
    for keeps in [Some(90), None] {
        let site = Site::bucket();
        let repository = site.create().await;
        let mut disk = Disk::full(6 * MIB, 1);
        let first = back_up(&repository, &mut disk, 1, None).await;
        let pack = site.packs().remove(0);
        match keeps {
            Some(blobs) => fs::File::options()
                .write(true)
                .open(pack)
                .unwrap()
                .set_len(blobs * BLOB)
                .unwrap(),
            None => fs::remove_file(pack).unwrap(),
        }
        let lost = Vec::from_iter(Some(keeps.unwrap_or(0) * 64 * KIB..6 * MIB));
        let second = try_back_up(
            &repository,
            &Disk {
                hook: Some(unavailable_at(0)),
                ..disk.clone()
            },
            2,
            Some(&first),
        )
        .await;
        assert!(
            matches!(second, Err(Error::Volume(_))),
            "the pack was reused"
        );
        let mut target = Disk::empty(6 * MIB);
        let error = restore(&repository, &first, restoring(), &mut target)
            .await
            .unwrap_err();
        assert!(
            matches!(&error, Error::Damaged { ranges, .. } if *ranges == lost),
            "{error}"
        );
        assert_eq!(target.take_moved(), 0);
        assert_eq!(check(&repository, 0).await.damage[0].ranges, lost);
    }
}

#[tokio::test]
async fn damaged_metadata_stops_pruning_but_not_backups() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    site.packs()[1..].iter().for_each(|it| corrupt(it, 40));
    assert!(
        !check(&repository, 0).await.is_ok()
            && repository.find(&first.id).await.unwrap().is_damaged
    );
    assert!(matches!(
        prune(&repository).await,
        Err(Error::Unreadable { .. })
    ));
    assert_eq!(site.packs().len(), 3);
    let second = back_up(&repository, &mut disk, 2, Some(&first)).await;
    site.clear_cache();
    assert_restores(&repository, &second, &disk.data).await;
}

#[tokio::test]
async fn a_damaged_cache_is_rebuilt() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    assert_restores(&repository, &first, &disk.data).await;
    let entries = files(&site.cache());
    assert_eq!(entries.len(), 2);
    entries.iter().for_each(|it| corrupt(it, 40));
    assert_restores(&repository, &first, &disk.data).await;
}

#[tokio::test]
async fn a_listing_counts_unreadable_snapshots_and_shares_equal_schedules() {
    let site = Site::folder();
    let (repository, mut disk) = (site.create().await, Disk::full(4096, 1));
    for number in 1..=3 {
        back_up(&repository, &mut disk, number, None).await;
    }
    corrupt(&site.files("snapshots")[0], 40);
    site.clear_cache();
    let Listing {
        backups,
        unreadable,
        ..
    } = repository.list().await.unwrap();
    assert_eq!((backups.len(), unreadable.len()), (2, 1));
    assert!(std::sync::Arc::ptr_eq(
        &backups[0].schedules,
        &backups[1].schedules
    ));
    assert!(std::sync::Arc::ptr_eq(
        &backups[0].volumes[0],
        &backups[1].volumes[0]
    ));
}

#[tokio::test]
async fn a_prune_replaces_a_damaged_pack_once_no_backup_needs_its_bad_blob() {
    let site = Site::folder();
    let (repository, mut disk) = (site.create().await, Disk::full(MIB, 1));
    let (first, old) = (
        back_up(&repository, &mut disk, 1, None).await,
        disk.data.clone(),
    );
    let pack = site.packs().remove(0);
    corrupt(&pack, 100);
    corrupt(&pack, pack.metadata().unwrap().len() - 10);
    assert!(!check(&repository, 1000).await.is_ok());
    prune(&repository).await.unwrap();
    assert!(pack.exists());

    disk.at(MIB / 2..MIB).fill(7);
    back_up(&repository, &mut disk, 2, None).await;
    prune(&repository).await.unwrap();
    assert!(check(&repository, 1000).await.is_ok() && site.is_tidy());
    assert_restores(&repository, &first, &old).await;
    site.restic("check --read-data");
}
