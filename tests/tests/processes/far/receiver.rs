//! A receiver that is short of space, and one that makes backups.

use super::steps::*;
use crate::processes::backups::store::{Store, backups};
use crate::processes::limits::Mounted;
use rustix::mount::{MountFlags, mount};
use std::fs;

#[test]
fn a_point_that_does_not_fit_is_refused_before_it_takes_space() {
    let mut pair = Pair::start(&Options::with_volume(32 * MIB as u64));
    pair.far.stop_node(Node::B1);
    let [data, old] = ["b1", "old"].map(|it| pair.far.folder().join(it));
    fs::rename(&data, &old).unwrap();
    fs::create_dir(&data).unwrap();
    mount("tmpfs", &data, "tmpfs", MountFlags::empty(), c"size=256m").unwrap();
    let _disk = Mounted(data.clone());
    tests::tool::run(
        "cp",
        &["-aT", old.to_str().unwrap(), data.to_str().unwrap()],
    );
    pair.far.start_node(Node::B1);
    let Pair { near, far } = &pair;
    protect(&pair, "--volume demo");
    sync(near, far);
    far.until_in_sync(SOON);

    let free = || {
        rustix::fs::statvfs(&data)
            .map(|it| (it.f_bavail * it.f_frsize) as usize)
            .unwrap()
    };
    fs::write(data.join("filler"), vec![1; free() - 30 * MIB]).unwrap();
    wait_until("the node has measured its disk", SOON, || {
        let said: serde_json::Value =
            tests::http::get(far.addresses(Node::B1).api(), "/v1/node").ok()?;
        said["store_bytes_free"]
            .as_u64()
            .filter(|it| *it < 32 * MIB as u64)
    });
    write(near, Node::A1, DEMO, (0, 32 * MIB), 1);
    run(near, "sync protection shop");
    until_problem(near, "the disk of b1 is too full: volume demo needs 32");
    assert!(free() > 26 * MIB, "{}", free());

    fs::remove_file(data.join("filler")).unwrap();
    sync_and_compare(near, far, &[DEMO]);
}

#[test]
fn a_schedule_backs_up_copies_beside_other_volumes_during_a_transfer_and_its_first_backup_expires()
{
    let (pair, store) = (
        Pair::start(&Options::with_volume(4 * MIB as u64)),
        Store::start(),
    );
    let Pair { near, far } = &pair;
    store.add_to(far);
    run(far, "create volume own --size 1MiB");
    run(far, "label volume own app=shop");
    run(near, "label volume demo app=shop");
    protect(&pair, "--volume demo");
    let first = sync(near, far).points.pop().unwrap().snapshot;
    run(far, "set peer near --limit 128KiB/s");
    write(near, Node::A1, DEMO, (0, 4 * MIB), 1);
    run(near, "sync protection shop");
    until(far, |it| it.transfer.is_some());

    let has_backup_of = |snapshot: &str| {
        backups(far)
            .iter()
            .any(|it| it.snapshot.starts_with(snapshot))
    };
    run(
        far,
        "create schedule often --repository offsite --every 3s --keep 1 --selector app=shop",
    );
    wait_until("both have a backup", WITHIN, || {
        (has_backup_of(&first) && has_backup_of("often")).then_some(())
    });
    run(far, "set peer near --limit none");
    let second = sync(near, far).points.pop().unwrap().snapshot;
    wait_until("the first one is replaced", WITHIN, || {
        (has_backup_of(&second) && !has_backup_of(&first)).then_some(())
    });

    let said = far.domain_ctl(&[
        "backup",
        "volume",
        "-l",
        "app=shop",
        "--repository",
        "offsite",
    ]);
    assert_says(&said.complaints, "leaves out the far copies demo");
}
