//! Operations that stop midway. Keys that expire after some writes leave the store as a crash at that point would.

use crate::disk::*;
use crate::site::*;
use isthmus_repository::*;
use std::collections::HashSet;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use test_s3::Faults;

const WRITES_MAX: u64 = 100;

fn expiring(writes: u64) -> Faults {
    Faults {
        expire_after_writes: Some(writes),
        ..Faults::default()
    }
}

fn as_job(repository: Repository) -> Repository {
    repository.with_owner(LockOwner {
        name: "job".into(),
        is_finished: Arc::new(|_| false),
        released: ReleasedLocks::default(),
    })
}

/// Returns the repository to one state again and again.
struct Rewinder<'a> {
    site: &'a Site,
    files: Vec<(PathBuf, Vec<u8>)>,
    checked: HashSet<[usize; 3]>,
}

impl<'a> Rewinder<'a> {
    fn new(site: &'a Site) -> Self {
        let files = site
            .files("")
            .into_iter()
            .map(|it| (it.clone(), fs::read(it).unwrap()))
            .collect();
        Self {
            site,
            files,
            checked: HashSet::new(),
        }
    }

    /// restic is slow to start, so the short test skips states that differ only in files that it does not read.
    fn check(&mut self) {
        let state = ["data", "index", "snapshots"].map(|it| self.site.files(it).len());
        if self.checked.insert(state) || std::env::var_os("ISTHMUS_LONG_TESTS").is_some() {
            self.site.restic("--no-lock check --read-data");
        }
    }

    fn rewind(&self) {
        self.site
            .files("")
            .iter()
            .for_each(|it| fs::remove_file(it).unwrap());
        self.files
            .iter()
            .for_each(|(path, data)| fs::write(path, data).unwrap());
    }
}

#[tokio::test]
async fn a_backup_may_stop_after_any_write() {
    let site = Site::bucket();
    let repository = as_job(site.create().await);
    let mut disk = Disk::full(128 * KIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    noise(2, disk.at(0..4 * KIB));
    let (mut rewinder, meter) = (Rewinder::new(&site), Meter::default());
    let set = Some(Set {
        name: "nightly".into(),
        writer: Writer::default(),
    });
    let attempt = || {
        repository.backup(
            BackupRequest {
                set: set.clone(),
                ..request(disk.clone(), 2, Some(&first))
            },
            &meter,
        )
    };
    for writes in 0..WRITES_MAX {
        site.set_faults(expiring(writes));
        let outcome = attempt().await;
        site.set_faults(Faults::default());
        rewinder.check();
        assert_restores(&repository, &attempt().await.unwrap(), &disk.data).await;
        assert_eq!(site.files("snapshots").len(), 2);
        match outcome {
            Ok(_) => return assert!(writes > 8),
            Err(error) => assert_eq!(error, Error::ExpiredKeys),
        }
        rewinder.rewind();
    }
    panic!("it never finished");
}

#[tokio::test]
async fn a_prune_deletes_the_unindexed_pack_of_an_interrupted_backup() {
    for is_resumed in [false, true] {
        let site = Site::bucket();
        let (repository, disk) = (as_job(site.create().await), Disk::full(128 * KIB, 1));
        let rewinder = Rewinder::new(&site);
        for writes in 0..WRITES_MAX {
            rewinder.rewind();
            site.set_faults(expiring(writes));
            try_back_up(&repository, &disk, 1, None).await.unwrap_err();
            if !site.packs().is_empty() {
                break;
            }
        }
        site.set_faults(Faults::default());
        assert_eq!((site.packs().len(), site.files("index").len()), (1, 0));
        if is_resumed {
            try_back_up(&repository, &disk, 1, None).await.unwrap();
        }
        let report = prune(&repository).await.unwrap();
        assert_eq!((report.deleted_packs, report.held_packs), (1, 0));
    }
}

#[tokio::test]
async fn a_prune_may_stop_after_any_write() {
    let site = Site::bucket();
    let repository = as_job(site.create().await);
    let first = back_up(&repository, &mut Disk::full(128 * KIB, 1), 1, None).await;
    // Half of the first pack stays in use.
    let mut disk = Disk::full(64 * KIB, 1);
    let second = back_up(&repository, &mut disk, 2, None).await;
    forget(&repository, &first).await;
    let mut rewinder = Rewinder::new(&site);
    for writes in 0..WRITES_MAX {
        site.set_faults(expiring(writes));
        let outcome = prune(&repository).await;
        site.set_faults(Faults::default());
        rewinder.check();
        prune(&repository).await.unwrap();
        assert_restores(&repository, &second, &disk.data).await;
        assert_eq!((site.packs().len(), site.files("index").len()), (3, 1));
        match outcome {
            Ok(report) => return assert_eq!(report.deleted_packs, 3),
            Err(error) => assert_eq!(error, Error::ExpiredKeys),
        }
        rewinder.rewind();
    }
    panic!("it never finished");
}

#[tokio::test]
async fn a_creation_may_stop_after_any_write() {
    for writes in 0..WRITES_MAX {
        let site = Site::bucket();
        site.set_faults(expiring(writes));
        if site.try_create().await.is_ok() {
            return;
        }
        site.set_faults(Faults::default());
        site.create().await;
        assert_eq!(site.files("keys").len(), 1);
        assert!(
            site.files("isthmus/draft").is_empty(),
            "it holds a copy of the key file"
        );
    }
    panic!("it never finished");
}

#[tokio::test]
async fn another_node_resumes_without_reading_or_uploading_again() {
    let site = Site::folder();
    let repository = site.create().await;
    let disk = Disk::full(4 * MIB, 1);
    let failing = Disk {
        hook: Some(unavailable_at(3 * MIB)),
        ..disk.clone()
    };
    assert!(
        try_back_up(&repository, &failing, 1, None)
            .await
            .unwrap_err()
            .is_transient()
    );
    disk.take_moved();
    site.clear_cache();
    let meter = Meter::default();
    let backup = repository
        .backup(request(disk.clone(), 1, None), &meter)
        .await
        .unwrap();
    assert_eq!((disk.take_moved(), backup.read_bytes), (MIB, 4 * MIB));
    assert!(meter.stored_bytes.load(Relaxed) < MIB + 32 * KIB && site.is_tidy());
    assert_restores(&repository, &backup, &disk.data).await;

    // A prune between two attempts takes the first one's packs.
    let disk = Disk::full(2 * MIB, 2);
    let failing = Disk {
        hook: Some(unavailable_at(MIB)),
        ..disk.clone()
    };
    try_back_up(&repository, &failing, 2, None)
        .await
        .unwrap_err();
    assert_eq!(prune(&repository).await.unwrap().deleted_packs, 1);
    let backup = try_back_up(&repository, &disk, 2, None).await.unwrap();
    assert_restores(&repository, &backup, &disk.data).await;
}

#[tokio::test]
async fn a_dropped_backup_resumes_at_its_last_checkpoint() {
    let site = Site::folder();
    let repository = site.create().await;
    let disk = Disk::full(10 * MIB, 1);
    let (hanging, meter) = (
        Disk {
            hangs_at: Some(9 * MIB),
            ..disk.clone()
        },
        Meter::default(),
    );
    tokio::select! {
        _ = repository.backup(request(hanging, 1, None), &meter) => panic!("it hangs"),
        () = until(|| site.files("isthmus/progress").len() > 1) => {}
    }
    disk.take_moved();
    let backup = try_back_up(&repository, &disk, 1, None).await.unwrap();
    assert_eq!(disk.take_moved(), 2 * MIB + 64 * KIB);
    assert_restores(&repository, &backup, &disk.data).await;
}

#[tokio::test]
async fn a_backup_outlasts_throttling_and_a_restart_of_the_server() {
    let mut site = Site::bucket();
    let repository = site.create().await;
    site.set_faults(Faults {
        throttle_every: 4,
        ..Faults::default()
    });
    let disk = Disk::full(MIB, 1);
    let restart = async {
        until(|| disk.take_moved() > 0).await;
        let port = site.server.take().unwrap().port();
        let mut polls = 0..20;
        until(|| polls.next().is_none()).await;
        site.serve(port, None);
    };
    let (backup, ()) = tokio::join!(try_back_up(&repository, &disk, 1, None), restart);
    assert_restores(&repository, &backup.unwrap(), &disk.data).await;
}
