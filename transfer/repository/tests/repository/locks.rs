//! Locks: ours, restic's, and abandoned ones.

use crate::disk::*;
use crate::site::*;
use isthmus_repository::*;
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

fn owned_by(repository: &Repository, name: &str, finished: &'static str) -> Repository {
    repository.with_owner(LockOwner {
        name: name.into(),
        is_finished: Arc::new(move |it| it == finished),
        released: ReleasedLocks::default(),
    })
}

fn age(lock: &PathBuf, minutes: u64) {
    let time = SystemTime::now() - Duration::from_secs(minutes * 60);
    fs::File::open(lock).unwrap().set_modified(time).unwrap();
}

#[tokio::test]
async fn a_lock_is_removed_once_the_share_is_back() {
    let site = Site::folder();
    let repository = site.create().await;
    let disk = Disk {
        hangs_at: Some(MIB),
        ..Disk::full(2 * MIB, 1)
    };
    let (away, meter) = (site.root.with_extension("away"), Meter::default());
    tokio::select! {
        _ = repository.backup(request(disk.clone(), 1, None), &meter) => panic!("it hangs"),
        () = until(|| disk.take_moved() > 0) => fs::rename(&site.root, &away).unwrap(),
    };
    // The first removal fails meanwhile.
    for _ in 0..20 {
        repository.list().await.unwrap_err();
    }
    fs::rename(&away, &site.root).unwrap();
    until(|| site.files("locks").is_empty()).await;
}

#[tokio::test]
async fn a_dropped_backup_releases_its_lock_and_a_killed_one_loses_it() {
    let site = Site::folder();
    let repository = site.create().await;
    let disk = Disk {
        hangs_at: Some(MIB),
        ..Disk::full(2 * MIB, 1)
    };
    let (job, meter) = (owned_by(&repository, "east/1", ""), Meter::default());
    let (path, lock) = tokio::select! {
        _ = job.backup(request(disk.clone(), 1, None), &meter) => panic!("it hangs"),
        () = until(|| disk.take_moved() > 0) => {
            let path = site.files("locks").remove(0);
            (path.clone(), fs::read(path).unwrap())
        }
    };
    until(|| site.files("locks").is_empty()).await;

    fs::write(&path, &lock).unwrap();
    let error = prune(&owned_by(&repository, "east/2", "east/0"))
        .await
        .unwrap_err();
    assert!(
        matches!(&error, Error::Locked { by, .. } if by == "east/1") && error.is_transient(),
        "{error}"
    );
    for successor in [owned_by(&repository, "east/2", "east/1"), job] {
        fs::write(&path, &lock).unwrap();
        prune(&successor).await.unwrap();
        assert!(site.files("locks").is_empty());
    }
}

#[tokio::test]
async fn restics_lock_counts_until_the_store_says_it_is_stale() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(64 * KIB, 1);
    // It waits for its input under a shared lock.
    let mut restic = site
        .command("backup --stdin")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    until(|| {
        site.files("locks")
            .iter()
            .any(|it| it.file_name().unwrap().len() == 64)
    })
    .await;
    restic.kill().unwrap();
    restic.wait().unwrap();
    let lock = site.files("locks").remove(0);
    let backup = back_up(&repository, &mut disk, 1, None).await;
    age(&lock, 29);
    assert!(matches!(
        prune(&repository).await,
        Err(Error::Locked { .. })
    ));
    // An unreadable lock may be exclusive.
    corrupt(&lock, 20);
    assert!(matches!(
        try_back_up(&repository, &disk, 2, None).await,
        Err(Error::Locked { .. })
    ));
    assert_restores(&repository, &backup, &disk.data).await;
    age(&lock, 31);
    prune(&repository).await.unwrap();
    assert!(site.files("locks").is_empty());
}

#[tokio::test]
async fn a_backup_whose_lock_was_removed_or_is_old_writes_no_snapshot() {
    let site = Arc::new(Site::folder());
    let repository = site.create().await;
    let losses: [fn(&PathBuf); 2] = [|lock| fs::remove_file(lock).unwrap(), |lock| age(lock, 26)];
    for lose in losses {
        let (mut disk, shared) = (Disk::full(64 * KIB, 1), site.clone());
        disk.hook = Some(Arc::new(move |_| {
            shared.files("locks").iter().for_each(lose);
            Ok(())
        }));
        assert_eq!(
            try_back_up(&repository, &disk, 1, None).await,
            Err(Error::LockLost)
        );
        assert!(
            ["snapshots", "index", "locks"]
                .iter()
                .all(|it| site.files(it).is_empty())
        );
    }
    // The attempts wrote their trees, so they look like a missing backup.
    repository.forget_missing(&Meter::default()).await.unwrap();
    assert_eq!(prune(&repository).await.unwrap().deleted_packs, 6);
}

#[tokio::test]
async fn a_job_removes_the_lock_that_its_expired_keys_had_to_leave() {
    let site = Site::bucket();
    let job = owned_by(&site.create().await, "east/1", "");
    let mut disk = Disk::full(MIB, 1);
    let (backup, meter) = (back_up(&job, &mut disk, 1, None).await, Meter::default());
    let restorer = job.open_backup(&backup.id, &meter).await.unwrap();
    site.set_faults(test_s3::Faults {
        expire_after_writes: Some(0),
        ..Default::default()
    });
    restorer.close(Ok(())).await.unwrap();
    assert_eq!(site.files("locks").len(), 1);

    site.set_faults(test_s3::Faults::default());
    assert_restores(&job, &backup, &disk.data).await;
    site.restic("check");
}

#[tokio::test]
async fn only_the_locks_of_finished_jobs_are_removed() {
    let site = Site::folder();
    let repository = site.create().await;
    let backup = back_up(&repository, &mut Disk::full(MIB, 1), 1, None).await;
    let (meter, mut restorers) = (Meter::default(), Vec::new());
    let holders = [
        owned_by(&repository, "east/1", ""),
        owned_by(&repository, "west/1", ""),
        repository.clone(),
    ];
    let mut locks = Vec::new();
    for holder in &holders {
        restorers.push(holder.open_backup(&backup.id, &meter).await.unwrap());
        let new = site
            .files("locks")
            .into_iter()
            .find(|it| !locks.contains(it));
        locks.push(new.unwrap());
    }
    repository.remove_locks(|it| it == "east/1").await.unwrap();
    let left = Vec::from_iter(locks.iter().map(|it| it.exists()));
    assert_eq!(left, [false, true, true]);
}
