//! Backups, increments and listings.

use crate::disk::*;
use crate::site::*;
use isthmus_repository::*;
use std::sync::atomic::Ordering::Relaxed;

#[tokio::test]
async fn restic_reads_every_volume_and_file_over_s3() {
    let site = Site::bucket();
    let repository = site.create().await;
    let mut disk = Disk::empty(3 * MIB + 12 * KIB);
    noise(1, disk.at(8 * KIB..MIB));
    disk.at(2 * MIB..3 * MIB + 4 * KIB).fill(b'a');
    let mut both = request(disk.clone(), 1, None);
    both.volumes
        .extend(request(Disk::empty(68 * KIB), 1, None).volumes);
    (
        both.volumes[1].description.name,
        both.volumes[1].description.id,
    ) = ("empty".into(), 8);
    let kvdb = Disk::full(MIB + 8, 2).data;
    both.files = vec![
        ("kvdb".into(), kvdb.clone().into()),
        ("nothing".into(), "".into()),
    ];
    let meter = Meter::default();
    let backup = repository.backup(both, &meter).await.unwrap();
    assert_eq!(backup.read_bytes, 2 * MIB + 12 * KIB);
    assert_eq!(meter.done_bytes.load(Relaxed), backup.read_bytes);
    assert_eq!(meter.total_bytes.load(Relaxed), backup.read_bytes);
    let stored = [site.files("data"), site.files("index")].concat();
    assert_eq!(
        backup.stored_bytes,
        stored
            .iter()
            .map(|it| it.metadata().unwrap().len())
            .sum::<u64>()
    );
    assert!(backup.stored_bytes < 2 * MIB + 64 * KIB);

    let mut remote = site.command("check --read-data");
    remote.env(
        "RESTIC_REPOSITORY",
        format!(
            "s3:{}/bucket/backups",
            site.access.endpoint.as_ref().unwrap()
        ),
    );
    remote
        .env("AWS_ACCESS_KEY_ID", test_s3::KEY_ID)
        .env("AWS_SECRET_ACCESS_KEY", test_s3::SECRET);
    succeeded(remote.output().unwrap());
    assert!(site.restic("--no-lock dump latest /v.img") == disk.data);
    assert!(site.restic("--no-lock dump latest /empty.img") == [0; 68 << 10]);
    assert!(site.restic("--no-lock dump latest /.isthmus/kvdb") == kvdb);
    site.clear_cache();
    assert_eq!(
        repository.list().await.unwrap().backups,
        std::slice::from_ref(&backup)
    );
    assert_restores(&repository, &backup, &disk.data).await;
    assert!(check(&repository, 1000).await.is_ok());
    assert!(site.files("locks").is_empty() && site.is_tidy());
}

#[tokio::test]
async fn an_increment_reads_only_changed_chunks() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(2 * MIB + 4 * KIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    disk.take_moved();
    noise(2, disk.at(4 * KIB..8 * KIB));
    // The trim covers seven chunks, and a part of an eighth.
    disk.at(256 * KIB..708 * KIB).fill(0);
    disk.data.resize(4 * MIB as usize, 0);
    noise(3, disk.at(3 * MIB..3 * MIB + 4 * KIB));
    let second = back_up(&repository, &mut disk, 2, Some(&first)).await;
    // The write, the edge of the trim, the old end, and the write behind it.
    assert_eq!(
        (disk.take_moved(), second.read_bytes),
        (4 * 64 * KIB, 4 * 64 * KIB)
    );
    let third = back_up(&repository, &mut disk, 3, Some(&second)).await;
    assert_eq!(disk.take_moved(), 0);
    site.restic("check --read-data");
    assert!(site.restic("--no-lock dump latest /v.img") == disk.data);
    assert_restores(&repository, &first, &disk.snapshots[&1]).await;
    assert_restores(&repository, &third, &disk.data).await;
}

#[tokio::test]
async fn without_a_usable_parent_all_is_read_and_nothing_is_stored_twice() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    let mut other_lineage = request(disk.clone(), 2, Some(&first));
    other_lineage.snapshot.lineage = vec![5];
    let mut other_volume = request(disk.clone(), 3, Some(&first));
    other_volume.volumes[0].description.id = 8;
    let no_base = request(Disk::full(MIB, 1), 4, Some(&first));
    for request in [other_lineage, other_volume, no_base] {
        let backup = repository.backup(request, &Meter::default()).await.unwrap();
        assert_eq!(backup.read_bytes, MIB);
        assert!(backup.stored_bytes < 16 * KIB);
        assert_restores(&repository, &backup, &disk.data).await;
    }
}

#[tokio::test]
async fn a_backup_after_restic_has_pruned_is_complete() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    noise(2, disk.at(0..512 * KIB));
    let second = back_up(&repository, &mut disk, 2, Some(&first)).await;
    site.restic("forget --keep-last 1 --prune --max-unused 0");
    // The pruned content returns.
    disk.data = disk.snapshots[&1].to_vec();
    let third = back_up(&repository, &mut disk, 3, Some(&second)).await;
    assert_eq!(third.read_bytes, 512 * KIB);
    let fourth = back_up(&repository, &mut disk, 4, Some(&first)).await;
    assert_eq!(fourth.read_bytes, MIB);
    site.restic("check --read-data");
    assert_restores(&repository, &third, &disk.data).await;
}

#[tokio::test]
async fn a_token_makes_one_backup() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(64 * KIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    assert_eq!(back_up(&repository, &mut disk, 1, None).await, first);
    assert_eq!(
        (site.files("snapshots").len(), disk.take_moved()),
        (1, 64 * KIB)
    );
}

#[tokio::test]
async fn listings_and_prunes_live_with_restics_own_snapshots() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(128 * KIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    std::fs::create_dir_all(site.folder.path().join("home/deep/empty")).unwrap();
    std::fs::write(
        site.folder.path().join("home/deep/file"),
        Disk::full(MIB, 2).data,
    )
    .unwrap();
    site.restic(&format!("tag --set mine {}", first.id));
    site.restic("backup home");
    let broken = site.root.join("snapshots").join("ab".repeat(32));
    std::fs::write(&broken, "nonsense").unwrap();

    let listing = repository.list().await.unwrap();
    assert_eq!(
        (
            listing.backups.len(),
            listing.foreign,
            listing.unreadable.len()
        ),
        (1, 1, 1)
    );
    let tagged = &listing.backups[0];
    assert!(
        tagged.id != first.id
            && tagged.volumes == first.volumes
            && tagged.schedules == first.schedules
    );
    assert_eq!(repository.find(&tagged.id[..8]).await.as_ref(), Ok(tagged));
    assert_eq!(
        repository.find(&first.id).await,
        Err(Error::UnknownBackup(first.id.clone()))
    );
    assert_restores(&repository, tagged, &disk.data).await;
    let second = back_up(&repository, &mut disk, 2, Some(&first)).await;
    assert_eq!(second.read_bytes, 0);

    forget(&repository, tagged).await;
    forget(&repository, &second).await;
    assert!(matches!(
        prune(&repository).await,
        Err(Error::Unreadable { .. })
    ));
    std::fs::remove_file(broken).unwrap();
    let report = prune(&repository).await.unwrap();
    assert_eq!((report.deleted_packs, report.kept_packs), (5, 2));
    site.restic("check --read-data");
}

#[tokio::test]
async fn malformed_requests_are_refused() {
    let site = Site::folder();
    let repository = site.create().await;
    let changes: [fn(&mut BackupRequest<Disk>); 6] = [
        |it| it.volumes.clear(),
        |it| it.volumes[0].description.name = "../v".into(),
        |it| it.volumes[0].description.bytes += 4096,
        |it| it.files.push(("backup.json".into(), "".into())),
        |it| it.time_ms = u64::MAX,
        |it| it.schedules = "x".repeat(1 << 20).into(),
    ];
    for change in changes {
        let mut request = request(Disk::empty(MIB), 1, None);
        change(&mut request);
        assert!(matches!(
            repository.backup(request, &Meter::default()).await,
            Err(Error::Invalid(_))
        ));
    }
}
