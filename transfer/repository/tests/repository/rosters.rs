//! Later backups keep a prune from deleting the data of one whose files are missing.

use crate::absence::hide;
use crate::disk::*;
use crate::site::*;
use isthmus_repository::*;
use std::fs;
use std::path::PathBuf;

/// Makes a backup of new data. Also returns the files that it has added.
async fn add(site: &Site, repository: &Repository, number: u64) -> (Backup, Vec<PathBuf>) {
    let before = site.files("");
    let mut disk = Disk::full(MIB, number);
    let backup = back_up(repository, &mut disk, number, None).await;
    (backup, added_since(site, &before))
}

fn added_since(site: &Site, before: &[PathBuf]) -> Vec<PathBuf> {
    let mut files = site.files("");
    files.retain(|it| !before.contains(it));
    files
}

/// A backup that has all its data from a deleted one, and then a later backup. Returns the first with its files and its disk.
async fn sharing(site: &Site, repository: &Repository) -> (Backup, Vec<PathBuf>, Disk) {
    let mut disk = Disk::full(MIB, 1);
    let first = back_up(repository, &mut disk, 1, None).await;
    let before = site.files("");
    let second = back_up(repository, &mut disk, 2, Some(&first)).await;
    let files = added_since(site, &before);
    forget(repository, &first).await;
    (second, files, disk)
}

#[tokio::test]
async fn a_prune_waits_for_a_backup_without_any_file_until_it_expires_or_is_given_up() {
    for expires in [true, false] {
        let site = Site::folder();
        let repository = site.create().await;
        let (backup, files, disk) = sharing(&site, &repository).await;
        add(&site, &repository, 3).await;
        let put_back = hide(files.clone());
        assert!(prune(&repository).await.unwrap().is_postponed);
        put_back();
        assert_restores(&repository, &backup, &disk.data).await;

        drop(hide(files));
        if expires {
            let mark = fs::File::open(&site.files("isthmus/missed")[0]).unwrap();
            mark.set_modified(std::time::UNIX_EPOCH).unwrap();
        } else {
            assert_eq!(repository.forget_missing(&Meter::default()).await, Ok(1));
        }
        for _ in 0..2 {
            let report = prune(&repository).await.unwrap();
            assert!(!report.is_postponed && report.kept_bytes < 2 * MIB);
        }
    }
}

#[tokio::test]
async fn a_missing_backup_stays_known_after_the_backups_that_saw_it_are_deleted() {
    let site = Site::folder();
    let repository = site.create().await;
    let (backup, files, disk) = sharing(&site, &repository).await;
    let (witness, _) = add(&site, &repository, 3).await;
    let put_back = hide(files);
    add(&site, &repository, 4).await;
    forget(&repository, &witness).await;
    assert!(prune(&repository).await.unwrap().is_postponed);
    put_back();
    assert_restores(&repository, &backup, &disk.data).await;
}

#[tokio::test]
async fn a_prune_waits_for_the_missing_replacement_of_a_narrowed_backup() {
    let site = Site::folder();
    let (repository, mut disk) = (site.create().await, Disk::full(MIB, 1));
    let old = back_up(&repository, &mut disk, 1, None).await;
    let set = Set {
        name: "nightly".into(),
        writer: Writer::default(),
    };
    let (before, kept) = (site.files(""), [(old.id.clone(), ["v".into()].into())]);
    let meter = Meter::default();
    assert_eq!(
        repository.narrow(Some(&set), &kept.into(), &meter).await,
        Ok(1)
    );
    let mut files = added_since(&site, &before);
    files.retain(|it| !it.parent().unwrap().ends_with("deleted"));
    let put_back = hide(files);
    assert!(prune(&repository).await.unwrap().is_postponed);
    put_back();
    assert_restores(&repository, &old, &disk.data).await;
}

#[tokio::test]
async fn deletions_postpone_no_prune_and_their_records_go_with_the_last_roster() {
    let site = Site::folder();
    let repository = site.create().await;
    let (mut last, _) = add(&site, &repository, 1).await;
    for number in 2..6 {
        let (next, _) = add(&site, &repository, number).await;
        forget(&repository, &std::mem::replace(&mut last, next)).await;
        for _ in 0..2 {
            assert!(!prune(&repository).await.unwrap().is_postponed);
        }
        assert_eq!(site.files("isthmus/deleted").len(), 1);
    }
}

#[tokio::test]
async fn a_backup_that_returns_after_a_prune_postpones_no_other() {
    let site = Site::folder();
    let repository = site.create().await;
    let (first, _) = add(&site, &repository, 1).await;
    let (second, _) = add(&site, &repository, 2).await;
    forget(&repository, &first).await;
    let put_back = hide(vec![site.root.join("snapshots").join(second.id)]);
    assert_eq!(prune(&repository).await.unwrap().spared_backups, 1);
    put_back();
    assert!(!prune(&repository).await.unwrap().is_postponed);
}

#[tokio::test]
async fn a_backup_that_an_earlier_version_made_and_pruned_postpones_no_prune() {
    let site = Site::folder();
    let repository = site.create().await;
    let (first, _) = add(&site, &repository, 1).await;
    fs::remove_file(site.files("isthmus/receipts").remove(0)).unwrap();
    add(&site, &repository, 2).await;
    site.restic(&format!("forget --prune {}", first.id));
    assert!(!prune(&repository).await.unwrap().is_postponed);
}

#[tokio::test]
async fn the_roster_of_a_deleted_or_missing_backup_still_counts() {
    for is_deleted in [true, false] {
        let site = Site::folder();
        let repository = site.create().await;
        let (backup, files, disk) = sharing(&site, &repository).await;
        let (witness, _) = add(&site, &repository, 3).await;
        let put_back = hide(files);
        if is_deleted {
            forget(&repository, &witness).await;
        } else {
            fs::remove_file(site.root.join("snapshots").join(witness.id)).unwrap();
        }
        add(&site, &repository, 4).await;
        assert!(prune(&repository).await.unwrap().is_postponed);
        put_back();
        assert_restores(&repository, &backup, &disk.data).await;
    }
}

#[tokio::test]
async fn a_prune_waits_for_a_damaged_roster_until_it_is_repaired_or_given_up() {
    for is_repaired in [true, false] {
        let site = Site::folder();
        let repository = site.create().await;
        let (first, _) = add(&site, &repository, 1).await;
        let (_, mut files) = add(&site, &repository, 2).await;
        forget(&repository, &first).await;
        // The smallest pack has the roster, and then the manifest.
        files.retain(|it| it.starts_with(site.root.join("data")));
        files.sort_by_key(|it| it.metadata().unwrap().len());
        let sound = fs::read(&files[0]).unwrap();
        corrupt(&files[0], 20);
        let meter = Meter::default();
        assert!(repository.prune(&meter).await.unwrap().is_postponed);
        assert!(meter.damage().is_some());
        if is_repaired {
            fs::write(&files[0], sound).unwrap();
            assert!(check(&repository, 1000).await.is_ok());
        } else {
            repository.forget_missing(&meter).await.unwrap();
        }
        assert!(!prune(&repository).await.unwrap().is_postponed);
    }
}

#[tokio::test]
async fn a_prune_waits_for_the_lost_roster_of_a_missing_backup() {
    for (has_receipt, is_damaged) in [(true, true), (true, false), (false, true), (false, false)] {
        let site = Site::folder();
        let repository = site.create().await;
        let (backup, files, disk) = sharing(&site, &repository).await;
        let (witness, mut packs) = add(&site, &repository, 3).await;
        let put_back = hide(files);
        fs::remove_file(site.root.join("snapshots").join(&witness.id)).unwrap();
        if !has_receipt {
            fs::remove_file(site.root.join("isthmus/receipts").join(&witness.id)).unwrap();
        }
        packs.retain(|it| it.starts_with(site.root.join("data")));
        packs.sort_by_key(|it| it.metadata().unwrap().len());
        match is_damaged {
            true => corrupt(&packs[0], 20),
            false => fs::remove_file(&packs[0]).unwrap(),
        }
        let meter = Meter::default();
        assert!(repository.prune(&meter).await.unwrap().is_postponed);
        put_back();
        assert_restores(&repository, &backup, &disk.data).await;
        repository.forget_missing(&meter).await.unwrap();
        assert!(!prune(&repository).await.unwrap().is_postponed);
    }
}
