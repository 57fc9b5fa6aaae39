//! Repacking.

use crate::disk::*;
use crate::site::*;

#[tokio::test]
async fn a_prune_keeps_about_as_little_as_restics() {
    let site = Site::folder();
    let repository = site.create().await;
    let (mut disk, mut last) = (Disk::empty(12 * MIB), None);
    // Each backup rewrites all but one more of every four chunks, so no pack becomes unused.
    for number in 0..4 {
        for chunk in (0..192).filter(|it| it % 4 >= number) {
            noise(
                number * 1000 + chunk + 1,
                disk.at(chunk * 64 * KIB..(chunk + 1) * 64 * KIB),
            );
        }
        let new = back_up(&repository, &mut disk, number + 1, last.as_ref()).await;
        if let Some(old) = last.replace(new) {
            forget(&repository, &old).await;
        }
    }
    let bytes = || {
        site.packs()
            .iter()
            .map(|it| it.metadata().unwrap().len())
            .sum::<u64>()
    };
    let (before, report) = (bytes(), prune(&repository).await.unwrap());
    assert_eq!(
        (report.kept_bytes, report.freed_bytes),
        (bytes(), before - bytes())
    );
    assert_restores(&repository, &last.unwrap(), &disk.data).await;
    site.restic("check --read-data");
    site.restic("prune --max-unused 0");
    assert!(report.kept_bytes * 10 < bytes() * 11, "{report:?}");
}

#[tokio::test]
async fn a_prune_reads_a_copy_before_it_deletes_the_other() {
    let site = Site::folder();
    let repository = site.create().await;
    let mut disk = Disk::full(MIB, 1);
    let first = back_up(&repository, &mut disk, 1, None).await;
    let old = site.packs().remove(0);
    corrupt(&old, 100);
    check(&repository, 1000).await;
    back_up(&repository, &mut disk, 2, Some(&first)).await;
    corrupt(
        &site.packs().into_iter().find(|it| *it != old).unwrap(),
        500 * KIB,
    );
    assert_eq!(prune(&repository).await.unwrap().deleted_packs, 0);
    assert_restores(&repository, &first, &disk.data).await;
}
