//! One writer for each backup set.

use crate::disk::*;
use crate::site::*;
use isthmus_repository::*;

fn writer(name: &str) -> Writer {
    Writer {
        token: format!("token of {name}"),
        description: format!("cluster {name}"),
    }
}

async fn nightly(
    repository: &Repository,
    name: &str,
    disk: &Disk,
    number: u64,
) -> Result<Backup, Error> {
    let set = Some(Set {
        name: "nightly".into(),
        writer: writer(name),
    });
    repository
        .backup(
            BackupRequest {
                set,
                ..request(disk.clone(), number, None)
            },
            &Meter::default(),
        )
        .await
}

#[tokio::test]
async fn a_second_writer_collides_until_it_takes_the_set_over() {
    let site = Site::folder();
    let (repository, disk) = (site.create().await, Disk::full(64 * KIB, 1));
    assert_eq!(repository.set_writer("nightly").await, Ok(None));
    let ids = [nightly(&repository, "east", &disk, 1).await.unwrap().id];
    disk.take_moved();
    let error = nightly(&repository, "west", &disk, 2).await.unwrap_err();
    let text =
        "BackupCollision: backup set nightly is written by cluster east, not by cluster west.";
    assert!(
        error.to_string().starts_with(text) && !error.is_transient(),
        "{error}"
    );
    assert_eq!(disk.take_moved(), 0);
    assert_eq!(repository.forget(&ids, &writer("west")).await, Err(error));
    assert_eq!(site.files("snapshots").len(), 1);

    repository
        .take_over("nightly", &writer("west"))
        .await
        .unwrap();
    assert_eq!(
        repository.set_writer("nightly").await,
        Ok(Some(writer("west")))
    );
    let backup = nightly(&repository, "west", &disk, 2).await.unwrap();
    assert!(matches!(
        nightly(&repository, "east", &disk, 3).await,
        Err(Error::Collision { .. })
    ));
    for _ in 0..2 {
        repository.forget(&ids, &writer("west")).await.unwrap();
    }
    assert_eq!(repository.list().await.unwrap().backups, [backup]);

    corrupt(site.files("isthmus/heads").iter().max().unwrap(), 20);
    assert!(matches!(
        nightly(&repository, "west", &disk, 4).await,
        Err(Error::Collision { .. })
    ));
    repository
        .take_over("nightly", &writer("west"))
        .await
        .unwrap();
    nightly(&repository, "west", &disk, 4).await.unwrap();
}

#[tokio::test]
async fn of_racing_writers_one_wins() {
    for site in [Site::folder(), Site::bucket()] {
        let (repository, disk) = (site.create().await, Disk::full(64 * KIB, 1));
        let runs = ["a", "b", "c", "d"]
            .into_iter()
            .zip(1..)
            .map(|(name, number)| nightly(&repository, name, &disk, number));
        let outcomes = futures_util::future::join_all(runs).await;
        let collisions = outcomes
            .iter()
            .filter(|it| matches!(it, Err(Error::Collision { .. })));
        assert_eq!(
            (collisions.count(), site.files("snapshots").len()),
            (3, 1),
            "{outcomes:?}"
        );
    }
}

#[tokio::test]
async fn a_backup_that_was_under_way_at_a_takeover_is_its_writers_last() {
    let site = Site::bucket();
    let (repository, disk) = (site.create().await, Disk::full(64 * KIB, 1));
    let first = nightly(&repository, "east", &disk, 1).await.unwrap();
    site.set_faults(test_s3::Faults {
        throttle_uploads_of: Some("snapshots/"),
        ..Default::default()
    });
    let (late, ()) = tokio::join!(nightly(&repository, "east", &disk, 2), async {
        until(|| site.files("isthmus/heads").len() == 2).await;
        repository
            .take_over("nightly", &writer("west"))
            .await
            .unwrap();
        site.set_faults(Default::default());
    });
    assert_eq!(
        repository.list().await.unwrap().backups,
        [first, late.unwrap()]
    );
    assert!(matches!(
        nightly(&repository, "east", &disk, 3).await,
        Err(Error::Collision { .. })
    ));
}

#[tokio::test]
async fn a_backup_that_is_missing_at_a_takeover_counts_when_it_returns() {
    let site = Site::folder();
    let (repository, disk) = (site.create().await, Disk::full(64 * KIB, 1));
    nightly(&repository, "east", &disk, 9).await.unwrap();
    let (snapshot, in_flight) = (
        site.files("snapshots").remove(0),
        site.folder.path().join("late"),
    );
    std::fs::rename(&snapshot, &in_flight).unwrap();
    // An unreadable lock counts as an exclusive one.
    let lock = site.root.join("locks").join("0".repeat(64));
    std::fs::write(&lock, "lock").unwrap();
    repository
        .take_over("nightly", &writer("west"))
        .await
        .unwrap();
    assert!(matches!(
        nightly(&repository, "east", &disk, 10).await,
        Err(Error::Collision { .. })
    ));
    std::fs::remove_file(lock).unwrap();
    std::fs::rename(&in_flight, &snapshot).unwrap();
    assert_eq!(repository.list().await.unwrap().backups.len(), 1);

    assert_eq!(
        nightly(&repository, "west", &disk, 1)
            .await
            .unwrap()
            .sequence,
        3
    );
    assert!(snapshot.exists());
    site.restic("tag --add kept");
    assert_eq!(repository.list().await.unwrap().backups[0].sequence, 3);
}
