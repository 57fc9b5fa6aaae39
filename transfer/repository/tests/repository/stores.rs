//! Stores that fail for one object, or lack a feature.

use crate::disk::*;
use crate::site::*;
use isthmus_repository::*;
use test_s3::Faults;

#[tokio::test]
async fn an_archived_pack_is_damage_and_is_stored_again() {
    fail_one_pack("InvalidObjectState", "archive storage class").await;
}

#[tokio::test]
async fn a_pack_that_the_store_cannot_read_is_damage_and_is_stored_again() {
    fail_one_pack("ServiceUnavailable", "fails to read it").await;
}

#[tokio::test]
async fn a_pack_that_alone_is_denied_is_damage_and_is_stored_again() {
    fail_one_pack("AccessDenied", "fails to read it").await;
}

#[tokio::test]
async fn a_listed_pack_that_is_not_found_for_a_while_is_no_damage() {
    let site = Site::bucket();
    let (repository, mut disk) = (site.create().await, Disk::full(MIB, 1));
    let first = back_up(&repository, &mut disk, 1, None).await;
    let pack = site.packs()[0].file_name().unwrap().display().to_string();
    site.set_faults(Faults {
        failed_downloads: Some((10, "NoSuchKey", pack)),
        ..Faults::default()
    });
    assert_restores(&repository, &first, &disk.data).await;
}

async fn fail_one_pack(code: &'static str, cause: &str) {
    let site = Site::bucket();
    let repository = site.create().await;
    let mut disk = Disk::full(MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    let pack = site.packs()[0].file_name().unwrap().display().to_string();
    site.set_faults(Faults {
        failed_downloads: Some((u64::MAX, code, pack)),
        ..Faults::default()
    });
    let report = check(&repository, 1000).await;
    assert!(
        report.damage.len() == 1 && report.problems[0].contains(cause),
        "{report:?}"
    );
    assert_eq!(
        back_up(&repository, &mut disk, 2, Some(&first))
            .await
            .read_bytes,
        MIB
    );
    assert_restores(&repository, &first, &disk.data).await;
}

#[tokio::test]
async fn a_few_wrong_answers_are_no_damage() {
    let site = Site::bucket();
    let repository = site.create().await;
    let mut disk = Disk::full(MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    let pack = site.packs()[0].file_name().unwrap().display().to_string();
    for part in ["snapshots/", "index/", "data/", &pack] {
        for code in ["NoSuchKey", "InvalidRequest"] {
            site.clear_cache();
            site.set_faults(Faults {
                failed_downloads: Some((2, code, part.into())),
                ..Faults::default()
            });
            assert_restores(&repository, &first, &disk.data).await;
        }
    }
    assert!(site.is_tidy());
}

#[tokio::test]
async fn without_conditional_writes_only_backups_need_consent() {
    let mut site = Site::bucket();
    let repository = site.create().await;
    let mut disk = Disk::full(MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    site.set_faults(Faults {
        ignore_conditions: true,
        ..Faults::default()
    });
    let repository = site.create().await;
    assert_restores(&repository, &first, &disk.data).await;
    assert_eq!(
        try_back_up(&repository, &disk, 2, None).await,
        Err(Error::NoConditionalWrites)
    );
    site.access.is_unconditional = true;
    for suffix in ["", "-new"] {
        site.access.url.push_str(suffix);
        let repository = site.create().await;
        repository
            .take_over("nightly", &Writer::default())
            .await
            .unwrap();
        assert_restores(
            &repository,
            &back_up(&repository, &mut disk, 2, None).await,
            &disk.data,
        )
        .await;
    }
}

#[tokio::test]
async fn a_locked_bucket_takes_backups_from_keys_that_cannot_delete() {
    let site = Site::bucket();
    site.set_faults(Faults {
        no_deletions: true,
        needs_checksum: true,
        ..Faults::default()
    });
    let repository = site.create().await;
    let mut disk = Disk::full(MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    let second = back_up(&repository, &mut disk, 2, Some(&first)).await;
    assert_restores(&repository, &second, &disk.data).await;
    assert!(check(&repository, 1000).await.is_ok());
    assert!(matches!(prune(&repository).await, Err(Error::Invalid(_))));
    // No lock is left in force.
    site.restic("prune");
}
