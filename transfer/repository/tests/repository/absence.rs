//! A missing index file or snapshot file costs no data.

use crate::disk::*;
use crate::site::*;
use isthmus_repository::*;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;
use test_s3::Faults;

#[tokio::test]
async fn a_lost_or_damaged_index_is_rebuilt_from_the_packs() {
    for (is_lost, job) in [
        (true, "backup"),
        (false, "backup"),
        (true, "check"),
        (false, "check"),
        (true, "prune"),
    ] {
        let site = Site::folder();
        let repository = site.create().await;
        let mut disk = Disk::full(MIB, 1);
        let first = back_up(&repository, &mut disk, 1, None).await;
        // This fills the cache.
        assert_restores(&repository, &first, &disk.data).await;
        let index = site.files("index").remove(0);
        match is_lost {
            true => fs::remove_file(&index).unwrap(),
            false => fs::write(&index, "cut").unwrap(),
        }
        assert_restores(&repository, &first, &disk.data).await;
        match job {
            "backup" => {
                assert_eq!(
                    back_up(&repository, &mut disk, 2, Some(&first))
                        .await
                        .read_bytes,
                    0
                );
                let _ = fs::remove_file(&index);
            }
            "check" => {
                let report = check(&repository, 0).await;
                assert!(report.is_ok() && report.reindexed_packs == 3, "{report:?}");
            }
            _ => assert_eq!(prune(&repository).await.unwrap().deleted_packs, 0),
        }
        site.restic("--no-lock check --read-data");
    }
}

#[tokio::test]
async fn a_deleted_backup_that_returns_without_its_data_is_damage_until_it_is_deleted_again() {
    let site = Site::folder();
    let repository = site.create().await;
    let ids = [back_up(&repository, &mut Disk::full(MIB, 1), 1, None)
        .await
        .id];
    let (snapshot, away) = (
        site.files("snapshots").remove(0),
        site.folder.path().join("away"),
    );
    fs::rename(&snapshot, &away).unwrap();
    repository.forget_unclaimed(&ids).await.unwrap();
    assert_eq!(prune(&repository).await.unwrap().kept_packs, 0);

    fs::rename(&away, &snapshot).unwrap();
    assert!(!check(&repository, 0).await.is_ok());
    assert!(repository.find(&ids[0]).await.unwrap().is_damaged);
    repository.forget_unclaimed(&ids).await.unwrap();
    assert!(!prune(&repository).await.unwrap().is_postponed);
    assert!(check(&repository, 0).await.is_ok());
}

#[tokio::test]
async fn a_prune_spares_a_missing_backup_for_a_month() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    let (snapshot, away) = (
        site.files("snapshots").remove(0),
        site.folder.path().join("away"),
    );
    fs::rename(&snapshot, &away).unwrap();
    assert_eq!(check(&repository, 0).await.absent_backups, 1);
    for _ in 0..2 {
        let report = prune(&repository).await.unwrap();
        assert_eq!((report.deleted_packs, report.spared_backups), (0, 1));
    }
    fs::rename(&away, &snapshot).unwrap();
    assert_restores(&repository, &first, &disk.data).await;

    fs::remove_file(snapshot).unwrap();
    fs::File::open(&site.files("isthmus/missed")[0])
        .unwrap()
        .set_modified(std::time::UNIX_EPOCH)
        .unwrap();
    assert_eq!(prune(&repository).await.unwrap().deleted_packs, 3);
}

#[tokio::test]
async fn a_backup_reports_a_missing_pack_and_a_check_notices_its_return() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    let (pack, away) = (site.packs().remove(0), site.folder.path().join("away"));
    fs::rename(&pack, &away).unwrap();
    for (number, is_new) in [(2, true), (3, false)] {
        let meter = Meter::default();
        repository
            .backup(request(Disk::full(MIB, 2), number, None), &meter)
            .await
            .unwrap();
        assert_eq!(meter.damage().unwrap().is_new, is_new);
        assert_eq!(
            check(&repository, 0).await.broken,
            [(first.id.clone(), Some([7].into()))].into()
        );
    }
    prune(&repository).await.unwrap();
    fs::rename(&away, &pack).unwrap();
    assert!(check(&repository, 0).await.is_ok() && site.is_tidy());
    assert_restores(&repository, &first, &disk.data).await;
}

#[tokio::test]
async fn a_check_protects_the_backups_of_an_earlier_version_from_a_prune() {
    let site = Site::folder();
    let repository = site.create().await;
    let request = BackupRequest {
        is_compatible: true,
        ..request(Disk::full(MIB, 1), 1, None)
    };
    repository.backup(request, &Meter::default()).await.unwrap();
    fs::remove_file(site.files("isthmus/receipts").remove(0)).unwrap();
    assert!(check(&repository, 0).await.is_ok());
    fs::remove_file(site.files("snapshots").remove(0)).unwrap();
    let report = prune(&repository).await.unwrap();
    assert_eq!((report.deleted_packs, report.spared_backups), (0, 1));
}

#[tokio::test]
async fn a_prune_deletes_nothing_while_a_missing_backup_lacks_its_trees() {
    let site = Site::folder();
    let (repository, mut disk) = (site.create().await, Disk::full(MIB, 1));
    let first = back_up(&repository, &mut disk, 1, None).await;
    let paths = [&site.files("snapshots")[..], &site.packs()[1..]].concat();
    let contents = Vec::from_iter(paths.iter().map(|it| fs::read(it).unwrap()));
    paths.iter().for_each(|it| fs::remove_file(it).unwrap());
    assert_eq!(prune(&repository).await.unwrap().deleted_packs, 0);
    for (path, content) in paths.iter().zip(contents) {
        fs::write(path, content).unwrap();
    }
    assert_restores(&repository, &first, &disk.data).await;
}

#[tokio::test]
async fn a_prune_spares_a_missing_backup_without_a_receipt_until_it_expires_or_is_given_up() {
    for expires in [true, false] {
        let site = Site::folder();
        let (repository, mut disk) = (site.create().await, Disk::full(MIB, 1));
        let first = back_up(&repository, &mut disk, 1, None).await;
        fs::remove_file(site.files("isthmus/receipts").remove(0)).unwrap();
        let (snapshot, away) = (
            site.files("snapshots").remove(0),
            site.folder.path().join("away"),
        );
        fs::rename(&snapshot, &away).unwrap();
        let report = prune(&repository).await.unwrap();
        assert_eq!((report.deleted_packs, report.spared_backups), (0, 1));
        fs::rename(&away, &snapshot).unwrap();
        assert_restores(&repository, &first, &disk.data).await;

        fs::remove_file(snapshot).unwrap();
        if expires {
            let mark = fs::File::open(&site.files("isthmus/missed")[0]).unwrap();
            mark.set_modified(std::time::UNIX_EPOCH).unwrap();
        } else {
            assert_eq!(
                repository.forget_missing(&Meter::default()).await.unwrap(),
                1
            );
        }
        assert_eq!(prune(&repository).await.unwrap().deleted_packs, 3);
        assert!(site.files("isthmus/deleted").is_empty());
    }
}

/// Removes files. The result puts them back.
pub fn hide(paths: Vec<PathBuf>) -> impl Fn() {
    let files = Vec::from_iter(paths.into_iter().map(|it| (fs::read(&it).unwrap(), it)));
    files.iter().for_each(|it| fs::remove_file(&it.1).unwrap());
    move || files.iter().for_each(|it| fs::write(&it.1, &it.0).unwrap())
}

/// All files of the only backup, except the pack with its volume's data.
fn metadata_files(site: &Site) -> Vec<PathBuf> {
    let folders = ["snapshots", "index", "isthmus/receipts"].map(|it| site.files(it));
    [&folders.concat(), &site.packs()[1..]].concat()
}

#[tokio::test]
async fn a_prune_holds_the_packs_of_an_unknown_backup_until_they_expire_or_are_given_up() {
    for expires in [true, false] {
        let site = Site::folder();
        let (repository, mut disk) = (site.create().await, Disk::full(MIB, 1));
        let first = back_up(&repository, &mut disk, 1, None).await;
        let put_back = hide(metadata_files(&site));
        for _ in 0..2 {
            let report = prune(&repository).await.unwrap();
            assert_eq!((report.deleted_packs, report.held_packs), (0, 1));
        }
        assert_eq!(site.files("isthmus/strays").len(), 1);
        put_back();
        assert_restores(&repository, &first, &disk.data).await;

        drop(hide(metadata_files(&site)));
        if expires {
            let list = fs::File::open(&site.files("isthmus/strays")[0]).unwrap();
            list.set_modified(std::time::UNIX_EPOCH).unwrap();
        } else {
            repository.forget_missing(&Meter::default()).await.unwrap();
        }
        assert_eq!(prune(&repository).await.unwrap().deleted_packs, 1);
        assert!(site.is_tidy());
    }
}

/// Prunes while the only backup has nothing but its data pack.
async fn assert_held(site: &Site, repository: &Repository, backup: &Backup, disk: &Disk) {
    let put_back = hide(metadata_files(site));
    assert_eq!(prune(repository).await.unwrap().held_packs, 1);
    put_back();
    assert_restores(repository, backup, &disk.data).await;
}

#[tokio::test]
async fn notes_that_could_not_be_deleted_do_not_give_up_a_backups_packs() {
    let site = Site::bucket();
    let (repository, mut disk) = (site.create().await, Disk::full(MIB, 1));
    site.set_faults(Faults {
        no_deletions: true,
        ..Faults::default()
    });
    let backup = back_up(&repository, &mut disk, 1, None).await;
    site.set_faults(Faults::default());
    assert_held(&site, &repository, &backup, &disk).await;
}

#[tokio::test]
async fn a_backup_that_is_interrupted_after_its_commit_leaves_no_note_that_explains_its_packs() {
    for writes in 0..40 {
        let site = Site::bucket();
        let repository = site.create().await;
        site.set_faults(Faults {
            expire_after_writes: Some(writes),
            ..Faults::default()
        });
        let _ = try_back_up(&repository, &Disk::full(4096, 1), 1, None).await;
        if !site.files("snapshots").is_empty() {
            let notes = format!("{:?}", site.files("isthmus/progress"));
            return assert!(!notes.contains("-start-"), "{notes}");
        }
    }
    panic!("no backup was committed");
}

#[tokio::test]
async fn other_jobs_notes_do_not_give_up_a_backups_packs_in_a_mirror() {
    for is_interrupted in [true, false] {
        let site = Site::folder();
        let (repository, mut disk) = (site.create().await, Disk::full(MIB, 1));
        if is_interrupted {
            let mut failing = disk.clone();
            let error = || isthmus_transfer::VolumeError::Failed("a bad block".into());
            failing.hook = Some(Arc::new(move |_| Err(error())));
            try_back_up(&repository, &failing, 1, None)
                .await
                .unwrap_err();
            assert!(!site.files("isthmus/progress").is_empty());
        } else {
            repository.forget_missing(&Meter::default()).await.unwrap();
        }
        let backup = back_up(&repository, &mut disk, 2, None).await;
        let copied_at = SystemTime::now();
        for path in site.files("") {
            fs::File::open(path)
                .unwrap()
                .set_modified(copied_at)
                .unwrap();
        }
        assert_held(&site, &repository, &backup, &disk).await;
    }
}

#[tokio::test]
async fn a_prune_puts_the_reserve_back() {
    let site = Site::folder();
    let repository = site.create().await;
    back_up(&repository, &mut Disk::full(MIB, 1), 1, None).await;
    let mut files = site.files("isthmus").into_iter();
    let reserve = files.find(|it| it.ends_with("reserve")).unwrap();
    fs::remove_file(&reserve).unwrap();
    prune(&repository).await.unwrap();
    assert!(reserve.exists());
}

#[tokio::test]
async fn an_unreadable_list_of_held_packs_gives_none_of_them_up() {
    let site = Site::folder();
    let (repository, mut disk) = (site.create().await, Disk::full(MIB, 1));
    let first = back_up(&repository, &mut disk, 1, None).await;
    let paths = metadata_files(&site);
    back_up(&repository, &mut Disk::full(MIB / 2, 1), 2, None).await;
    let put_back = hide(paths);
    assert!(check(&repository, 0).await.reindexed_packs > 0);
    corrupt(&site.files("isthmus/strays")[0], 20);
    assert_eq!(prune(&repository).await.unwrap().deleted_packs, 0);
    put_back();
    assert_restores(&repository, &first, &disk.data).await;
}

#[tokio::test]
async fn a_rebuilt_index_does_not_give_up_an_unknown_backups_share_of_a_pack() {
    for is_checked in [true, false] {
        let site = Site::folder();
        let (repository, mut disk) = (site.create().await, Disk::full(MIB, 1));
        let first = back_up(&repository, &mut disk, 1, None).await;
        let paths = metadata_files(&site);
        // Half of the first pack stays in use.
        back_up(&repository, &mut Disk::full(MIB / 2, 1), 2, None).await;
        let put_back = hide(paths);
        if is_checked {
            assert!(check(&repository, 0).await.reindexed_packs > 0);
        }
        assert_eq!(prune(&repository).await.unwrap().deleted_packs, 0);
        put_back();
        assert_restores(&repository, &first, &disk.data).await;
    }
}

#[tokio::test]
async fn the_lost_trees_of_a_deleted_backup_postpone_no_prune() {
    let site = Site::folder();
    let (repository, mut disk) = (site.create().await, Disk::full(MIB, 1));
    let first = back_up(&repository, &mut disk, 1, None).await;
    for pack in &site.packs()[1..] {
        fs::remove_file(pack).unwrap();
    }
    forget(&repository, &first).await;
    let record = fs::File::open(&site.files("isthmus/forgotten")[0]).unwrap();
    record.set_modified(std::time::UNIX_EPOCH).unwrap();
    assert_eq!(prune(&repository).await.unwrap().deleted_packs, 1);
    assert!(site.files("isthmus/forgotten").is_empty());
}

#[tokio::test]
async fn the_deletion_of_a_newest_backup_is_recorded_although_it_has_a_far_copys_time() {
    let site = Site::folder();
    let (repository, mut disk) = (site.create().await, Disk::full(MIB, 1));
    let first = back_up(&repository, &mut disk, 1, None).await;
    let mixed = BackupRequest {
        time_ms: first.time_ms - 1000,
        later_times_ms: [("v".into(), first.time_ms + 1000)].into(),
        ..request(disk, 2, None)
    };
    let newest = repository.backup(mixed, &Meter::default()).await.unwrap();
    forget(&repository, &newest).await;
    let record = site.root.join("isthmus/forgotten").join(&newest.id);
    assert_eq!(site.files("isthmus/forgotten"), [record]);
}
