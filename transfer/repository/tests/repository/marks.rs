//! Damage that is found while the store takes no mark of it.

use crate::disk::*;
use crate::site::*;
use isthmus_repository::*;
use test_s3::Faults;

async fn with_a_rotten_pack() -> (Site, Repository, Backup) {
    let site = Site::bucket();
    let repository = site.create().await;
    let backup = back_up(&repository, &mut Disk::full(MIB, 1), 1, None).await;
    corrupt(&site.packs()[0], 100);
    (site, repository, backup)
}

/// A later job, which reads no sample, reports the damage and writes its marks.
async fn assert_is_known(site: &Site, finder: &Repository) {
    site.set_faults(Faults::default());
    let later = site
        .create()
        .await
        .with_unwritten_marks(finder.unwritten_marks());
    assert_eq!(check(&later, 0).await.damage.len(), 1);
    assert!(later.unwritten_marks().is_empty());
    assert_eq!(check(&site.create().await, 0).await.damage.len(), 1);
}

#[tokio::test]
async fn a_check_reports_damage_in_a_store_that_takes_no_writes() {
    for is_full in [false, true] {
        let (site, repository, _) = with_a_rotten_pack().await;
        site.set_faults(Faults {
            is_full,
            read_only: !is_full,
            ..Faults::default()
        });
        for per_mille in [1000, 0] {
            assert_eq!(check(&repository, per_mille).await.damage.len(), 1);
            assert!(repository.list().await.unwrap().backups[0].is_damaged);
        }
        assert_is_known(&site, &repository).await;
    }
}

#[tokio::test]
async fn a_check_that_fails_later_keeps_what_it_has_found() {
    let (site, repository, _) = with_a_rotten_pack().await;
    site.set_faults(Faults {
        failed_downloads: Some((u64::MAX, "ExpiredToken", "snapshots/".into())),
        ..Faults::default()
    });
    repository.check(1000, &Meter::default()).await.unwrap_err();
    assert_is_known(&site, &repository).await;
}

#[tokio::test]
async fn a_restore_that_loses_its_store_keeps_what_it_has_found() {
    let (site, repository, backup) = with_a_rotten_pack().await;
    let meter = Meter::default();
    let mut restorer = repository.open_backup(&backup.id, &meter).await.unwrap();
    let outcome = restorer.restore(restoring(), &mut Disk::empty(MIB)).await;
    site.set_faults(Faults {
        expire_after_writes: Some(0),
        ..Faults::default()
    });
    restorer.close(outcome).await.unwrap_err();
    assert_is_known(&site, &repository).await;
}

#[tokio::test]
async fn a_check_drops_the_unwritten_marks_of_a_repaired_pack() {
    let (site, repository, _) = with_a_rotten_pack().await;
    site.set_faults(Faults {
        read_only: true,
        ..Faults::default()
    });
    check(&repository, 1000).await;
    assert_eq!(repository.unwritten_marks().len(), 2);
    // The same bit flips back.
    corrupt(&site.packs()[0], 100);
    assert!(check(&repository, 0).await.is_ok());
    assert!(repository.unwritten_marks().is_empty());
}
