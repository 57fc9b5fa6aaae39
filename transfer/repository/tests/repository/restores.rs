//! Restores into empty volumes and in place.

use crate::disk::*;
use crate::site::*;
use isthmus_repository::*;
use isthmus_transfer::VolumeError;
use std::sync::Arc;
use test_s3::Faults;

#[tokio::test]
async fn only_data_is_written_and_a_restore_resumes() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(6 * MIB, 1);
    disk.at(4 * KIB..8 * KIB).fill(0);
    disk.at(MIB..2 * MIB).fill(0);
    let backup = back_up(&repository, &mut disk, 1, None).await;
    let mut target = Disk::empty(6 * MIB);
    let gone = VolumeError::Unavailable("failover".into());
    target.hook = Some(unavailable_at(5 * MIB));
    assert_eq!(
        restore(&repository, &backup, restoring(), &mut target).await,
        Err(gone.into())
    );
    assert_eq!(
        (target.reached, target.take_moved()),
        (5 * MIB, 4 * MIB - 4 * KIB)
    );
    // Inside a chunk. The target refuses writes below it.
    (target.hook, target.reached) = (None, 5 * MIB - 8 * KIB);
    let request = RestoreRequest {
        from_offset: target.reached,
        ..restoring()
    };
    restore(&repository, &backup, request, &mut target)
        .await
        .unwrap();
    assert!(target.data == disk.data && target.take_moved() == MIB + 8 * KIB);

    let request = RestoreRequest {
        volume: "w".into(),
        ..restoring()
    };
    let error = restore(&repository, &backup, request, &mut target)
        .await
        .unwrap_err();
    assert!(
        error.to_string().ends_with("has no volume w. It has: v"),
        "{error}"
    );
}

#[tokio::test]
async fn in_place_only_differing_blocks_are_written() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(MIB + 8 * KIB, 1);
    disk.at(60 * KIB..256 * KIB).fill(0);
    let backup = back_up(&repository, &mut disk, 1, None).await;
    let mut present = disk.clone();
    noise(2, present.at(56 * KIB..72 * KIB));
    present.at(512 * KIB..640 * KIB).fill(0);
    present.data.resize(2 * MIB as usize, 9);
    let mut target = Disk {
        data: present.data.clone(),
        ..Disk::default()
    };
    let request = RestoreRequest {
        present: Some(&present),
        ..restoring()
    };
    restore(&repository, &backup, request, &mut target)
        .await
        .unwrap();
    disk.data.resize(2 * MIB as usize, 0);
    assert!(target.data == disk.data);
    assert_eq!(target.take_moved(), 132 * KIB);
}

#[tokio::test]
async fn in_place_a_chunk_whose_content_is_in_doubt_is_written_whole() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(64 * KIB, 1);
    disk.at(0..4 * KIB).fill(0);
    let backup = back_up(&repository, &mut disk, 1, None).await;
    let mut present = disk.clone();
    noise(2, present.at(8 * KIB..12 * KIB));
    // First an earlier attempt has accepted damage, then the present content has a bad block.
    for accept_damage in [true, false] {
        if !accept_damage {
            present.hook = Some(Arc::new(|_| Err(VolumeError::Failed("bad block".into()))));
        }
        let mut target = Disk::full(64 * KIB, 3);
        let request = RestoreRequest {
            present: Some(&present),
            accept_damage,
            ..restoring()
        };
        restore(&repository, &backup, request, &mut target)
            .await
            .unwrap();
        assert!(target.data == disk.data);
    }
}

#[tokio::test]
async fn a_read_only_store_can_be_registered_restored_and_checked_with_few_requests() {
    let site = Site::bucket();
    let mut disk = Disk::full(4 * MIB, 1);
    let backup = back_up(&site.create().await, &mut disk, 1, None).await;
    site.set_faults(Faults {
        read_only: true,
        ..Faults::default()
    });
    site.clear_cache();
    let repository = site.create().await;
    site.server.as_ref().unwrap().faults().requests = 0;
    assert_restores(&repository, &backup, &disk.data).await;
    assert!(
        site.server.as_ref().unwrap().faults().requests < 16,
        "there are 64 blobs"
    );
    assert!(check(&repository, 1000).await.is_ok());
    assert!(matches!(
        try_back_up(&repository, &disk, 2, None).await,
        Err(Error::Refused(_))
    ));
}

#[tokio::test]
async fn a_restore_follows_its_blobs_through_a_restic_prune() {
    let site = Arc::new(Site::folder());
    let repository = site.create().await;
    let mut disk = Disk::full(20 * MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    noise(2, disk.at(19 * MIB..20 * MIB));
    let second = back_up(&repository, &mut disk, 2, Some(&first)).await;
    forget(&repository, &first).await;
    let (mut target, pruner) = (Disk::empty(20 * MIB), site.clone());
    target.hook = Some(Arc::new(move |offset| {
        if offset == 0 {
            assert!(!pruner.command("prune").output().unwrap().status.success());
            pruner
                .files("locks")
                .iter()
                .for_each(|it| std::fs::remove_file(it).unwrap());
            pruner.restic("prune --max-unused 0");
        }
        Ok(())
    }));
    assert_eq!(
        restore(&repository, &second, restoring(), &mut target).await,
        Ok(vec![])
    );
    assert!(target.data == disk.data && site.is_tidy());
}

#[tokio::test]
async fn a_rate_limit_holds_reads_and_writes_back() {
    let site = Site::folder();
    let repository = site.create().await;
    let (disk, mut target) = (Disk::full(3 * MIB, 1), Disk::empty(3 * MIB));
    let backup = try_back_up(&repository, &disk, 1, None).await.unwrap();
    disk.take_moved();
    // At this rate the second MiB is due in twelve days.
    let (reading, writing) = (Meter::new(Some(1)), Meter::new(Some(1)));
    let moved = target.moved.clone();
    let mut restorer = repository.open_backup(&backup.id, &writing).await.unwrap();
    let has_moved =
        |it: &std::sync::atomic::AtomicU64| it.load(std::sync::atomic::Ordering::Relaxed) > 0;
    tokio::select! {
        _ = repository.backup(request(disk.clone(), 2, None), &reading) => panic!("the backup was not limited"),
        _ = restorer.restore(restoring(), &mut target) => panic!("the restore was not limited"),
        () = until(|| has_moved(&reading.done_bytes) && has_moved(&moved)) => {}
    }
    assert_eq!((disk.take_moved(), target.take_moved()), (MIB, MIB));
}
