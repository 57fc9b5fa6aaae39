//! Backups of several volumes.

use crate::disk::*;
use crate::site::*;
use bytes::Bytes;
use isthmus_repository::*;
use isthmus_transfer::{Change, Changes, Image, VolumeError};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// A volume of this size, with one block of sevens at each of the offsets.
#[derive(Clone)]
struct Thin(u64, Vec<u64>);

impl Image for Thin {
    fn bytes(&self) -> u64 {
        self.0
    }

    async fn changes(&self, base: Option<u64>, _: u64) -> Result<Changes, VolumeError> {
        let ranges = self
            .1
            .iter()
            .filter(|_| base.is_none())
            .map(|&offset| Change {
                offset,
                length: 4096,
                is_zero: false,
            });
        Ok(Changes {
            ranges: ranges.collect(),
            next: None,
        })
    }

    async fn read(&self, offset: u64, length: u64) -> Result<Bytes, VolumeError> {
        let mut disk = Disk::empty(length);
        for at in self
            .1
            .iter()
            .filter(|it| (offset..offset + length).contains(it))
        {
            disk.at(at - offset..at - offset + 4096).fill(7);
        }
        Ok(disk.data.into())
    }
}

/// The volumes are `v`, `v1`, `v2` and so on.
fn group<I: Image + Clone>(images: &[I], number: u64, parent: Option<&Backup>) -> BackupRequest<I> {
    let mut all = request(images[0].clone(), number, parent);
    for (image, at) in images[1..].iter().zip(1..) {
        let mut volume = request(image.clone(), number, parent).volumes.remove(0);
        (volume.description.name, volume.description.id) = (format!("v{at}"), 100 + at);
        all.volumes.push(volume);
    }
    all
}

#[tokio::test]
async fn empty_segments_are_one_blob_each_and_restic_reads_them() {
    let site = Site::folder();
    let (repository, meter) = (site.create().await, Meter::default());
    let small = Thin(256 * MIB + 4096, vec![64 * MIB - 4096, 128 * MIB]);
    let content = small.read(0, small.0).await.unwrap();
    let images = [small, Thin(1 << 40, vec![1 << 39]), Thin(1 << 40, vec![])];
    let first = repository
        .backup(group(&images, 1, None), &meter)
        .await
        .unwrap();
    let second = repository
        .backup(group(&images, 2, Some(&first)), &meter)
        .await
        .unwrap();
    assert_eq!((first.read_bytes, second.read_bytes), (MIB + 128 * KIB, 0));
    forget(&repository, &first).await;
    prune(&repository).await.unwrap();
    assert!(check(&repository, 1000).await.is_ok());
    assert_restores(&repository, &second, &content).await;
    site.restic("check --read-data");
    assert!(site.restic("--no-lock dump latest /v.img") == content);
    let manifest: serde_json::Value =
        serde_json::from_slice(&site.restic("--no-lock dump latest /.isthmus/backup.json"))
            .unwrap();
    assert_eq!(manifest["version"], 2);
}

#[tokio::test]
async fn too_many_chunks_are_refused_before_anything_is_sent() {
    let site = Site::folder();
    let request = BackupRequest {
        is_compatible: true,
        ..group(&vec![Thin(1 << 40, vec![0]); 62], 1, None)
    };
    let outcome = site.create().await.backup(request, &Meter::default()).await;
    assert!(
        matches!(outcome, Err(Error::Invalid(_))) && site.packs().is_empty(),
        "{outcome:?}"
    );
}

#[tokio::test]
async fn a_bad_block_costs_only_its_own_volume() {
    let site = Site::folder();
    let (repository, meter) = (site.create().await, Meter::default());
    let good = Disk::full(MIB, 1);
    let bad = Disk {
        hook: Some(Arc::new(|_| Err(VolumeError::Failed("bad block".into())))),
        ..Disk::full(MIB, 2)
    };
    let backup = repository
        .backup(
            group(&[good.clone(), bad.clone(), good.clone()], 1, None),
            &meter,
        )
        .await
        .unwrap();
    assert_eq!(
        (backup.volumes.len(), &backup.left_out),
        (2, &[("v1".into(), "bad block".into())].into())
    );
    assert_restores(&repository, &backup, &good.data).await;
    assert!(check(&repository, 0).await.is_ok());
    repository
        .backup(group(&[bad.clone(), bad], 2, None), &meter)
        .await
        .unwrap_err();
}

#[tokio::test]
async fn each_further_volume_of_a_restore_takes_one_request() {
    let site = Site::bucket();
    let (repository, meter) = (site.create().await, Meter::default());
    let backup = repository
        .backup(
            group(&[1, 2].map(|it| Disk::full(MIB, it)), 1, None),
            &meter,
        )
        .await
        .unwrap();
    let mut restorer = repository.open_backup(&backup.id, &meter).await.unwrap();
    restorer
        .restore(restoring(), &mut Disk::empty(MIB))
        .await
        .unwrap();
    site.set_faults(Default::default());
    restorer
        .restore(
            RestoreRequest {
                volume: "v1".into(),
                ..restoring()
            },
            &mut Disk::empty(MIB),
        )
        .await
        .unwrap();
    assert_eq!(site.server.as_ref().unwrap().faults().requests, 1);
}

#[tokio::test]
async fn a_narrowed_backup_answers_to_its_old_id_and_frees_the_other_volumes() {
    let site = Site::folder();
    let (repository, meter) = (site.create().await, Meter::default());
    let disks = [Disk::full(64 * KIB, 1), Disk::full(MIB, 2)];
    let request = BackupRequest {
        files: vec![("kvdb".into(), "saved".into())],
        ..group(&disks, 1, None)
    };
    let old = repository.backup(request, &meter).await.unwrap();
    let (set, kept) = (
        Set {
            name: "nightly".into(),
            writer: Writer::default(),
        },
        [(old.id.clone(), ["v".into()].into())].into(),
    );
    assert_eq!(repository.narrow(Some(&set), &kept, &meter).await, Ok(1));
    assert!(prune(&repository).await.unwrap().kept_bytes < 128 * KIB);
    assert_restores(&repository, &old, &disks[0].data).await;
    site.restic("check --read-data");
    assert_eq!(
        site.restic("--no-lock dump latest /.isthmus/kvdb"),
        b"saved"
    );
}

#[tokio::test]
async fn a_restore_knows_its_whole_group_s_work_from_the_first_volume_on() {
    let site = Site::folder();
    let (repository, meter) = (site.create().await, Meter::default());
    let request = group(&[1, 2].map(|it| Disk::full(MIB, it)), 1, None);
    let backup = repository.backup(request, &Meter::default()).await.unwrap();
    let mut restorer = repository.open_backup(&backup.id, &meter).await.unwrap();
    restorer.announce("v1").await.unwrap();
    for (volume, done) in [("v", MIB), ("v1", 2 * MIB)] {
        let request = RestoreRequest {
            volume: volume.into(),
            ..restoring()
        };
        restorer
            .restore(request, &mut Disk::empty(MIB))
            .await
            .unwrap();
        assert_eq!(
            [&meter.done_bytes, &meter.total_bytes].map(|it| it.load(Relaxed)),
            [done, 2 * MIB]
        );
    }
}
