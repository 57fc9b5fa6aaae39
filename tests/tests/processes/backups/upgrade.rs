//! A cluster at the level of version 0.3 finds damage that its store can't record.

use super::store::{assert_says, files_under};
use crate::processes::far::steps::{refused, run};
use crate::processes::rounds::SOON;
use rustix::mount::{MountFlags, UnmountFlags, mount_bind, mount_remount, unmount};
use std::fs;
use std::path::Path;
use tests::patience::wait_until;
use tests::released::archive::Archive;
use tests::released::backups::{self, REPOSITORY};
use tests::released::{THIRD, VOLUME, finish_upgrade, kept};

struct ReadOnly<'a>(&'a Path);

impl<'a> ReadOnly<'a> {
    fn mount(folder: &'a Path) -> Self {
        mount_bind(folder, folder).unwrap();
        let mounted = Self(folder);
        mount_remount(folder, MountFlags::BIND | MountFlags::RDONLY, c"").unwrap();
        mounted
    }
}

impl Drop for ReadOnly<'_> {
    fn drop(&mut self) {
        let _ = unmount(self.0, UnmountFlags::DETACH);
    }
}

#[test]
fn a_sampling_check_does_not_clear_damage_that_a_read_only_store_could_not_record() {
    let archive = Archive::unpack(&kept(THIRD, "backups.tar.xz"));
    let (cluster, folder) = (backups::start(&archive), archive.folder().join(REPOSITORY));
    let packs = files_under(&folder.join("data")).into_iter();
    let pack = packs.max_by_key(|it| it.metadata().unwrap().len()).unwrap();
    let sound = fs::read(&pack).unwrap();
    let mut damaged = sound.clone();
    damaged[100] ^= 1;
    fs::write(&pack, damaged).unwrap();
    let read_only = ReadOnly::mount(&folder);

    let first = backups::list(&cluster).remove(0).id;
    refused(
        &cluster,
        &format!(
            "restore volume first --repository {REPOSITORY} --volume {VOLUME} --backup {first}"
        ),
    );
    let is_damaged = || cluster.domain_ctl(&["status"]).out.contains("is damaged");
    wait_until("the status warns", SOON, || is_damaged().then_some(()));
    let check = format!("check repository {REPOSITORY}");
    assert_says(&refused(&cluster, &check), &first[..8]);
    finish_upgrade(&cluster);
    assert_says(&refused(&cluster, &check), &first[..8]);

    drop(read_only);
    fs::write(&pack, sound).unwrap();
    run(&cluster, &check);
    wait_until("the warning ends", SOON, || (!is_damaged()).then_some(()));
    assert_says(&run(&cluster, &check), "read 0 packs");
}
