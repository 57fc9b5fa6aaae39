//! A file system is made only on a volume of which all was read, and nothing was found; whatever else is there stays as it is.

use crate::csi::used::{Used, text};
use isthmus_csi_interface::v1::volume_capability::access_mode::Mode;
use isthmus_csi_interface::v1::volume_capability::{AccessType, MountVolume};
use rustix::fs::OFlags;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::time::Duration;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::patience::wait_until;
use tests::tool::run;
use tokio::task::JoinSet;
use tonic::Code;

const MIB: i64 = 1 << 20;
const DISK_BYTES: u64 = 1 << 30;
const BLOCK_BYTES: usize = 4096;
const SOON: Duration = Duration::from_secs(30);

/// A volume with one file, which nobody uses any more.
fn written(cluster: &Cluster, driver: &Driver, fs_type: &str, bytes: i64) -> Used {
    let name = format!("with-{fs_type}");
    let used = Used::new(cluster, Node::A1, &name, csi::mounted(fs_type));
    used.create(driver, bytes);
    used.up(driver);
    let file = used.target.join("file");
    fs::write(&file, b"content").unwrap();
    File::open(&file).unwrap().sync_all().unwrap();
    used.down(driver);
    used
}

/// Lets the volume be used as a device for a moment.
fn as_device<T>(cluster: &Cluster, driver: &Driver, id: &str, act: impl FnOnce(&Path) -> T) -> T {
    let used = Used::new(cluster, Node::A1, id, csi::block());
    used.up(driver);
    let result = act(&used.target);
    used.down(driver);
    result
}

fn overwrite(device: &Path, at: u64, bytes: &[u8]) {
    let device = File::options().write(true).open(device).unwrap();
    device.write_all_at(bytes, at).unwrap();
    device.sync_all().unwrap();
}

fn first_block(device: &Path) -> Vec<u8> {
    let mut block = vec![0; BLOCK_BYTES];
    File::open(device)
        .unwrap()
        .read_exact_at(&mut block, 0)
        .unwrap();
    block
}

/// Staging must fail with that code, twice, and leave nothing; what it says.
#[track_caller]
fn refused(driver: &Driver, used: &Used, code: Code) -> String {
    let mut controller = driver.controller();
    driver.done(controller.controller_publish_volume(used.publishing()));
    driver.refused(code, driver.node().node_stage_volume(used.staging()));
    let said = driver.refused(code, driver.node().node_stage_volume(used.staging()));
    assert!(driver.devices().is_empty(), "nothing is left of it");
    used.down(driver);
    said
}

#[track_caller]
fn assert_is_there(driver: &Driver, used: &Used) {
    used.up(driver);
    assert_eq!(fs::read(used.target.join("file")).unwrap(), b"content");
    used.down(driver);
}

#[test]
fn a_volume_that_can_not_be_read_is_not_formatted() {
    let options = Options::with_volume(16 << 20).on_lossy_disks(DISK_BYTES);
    let cluster = Cluster::start(&options);
    let driver = Driver::start(&cluster, Node::A1);
    for (fs_type, bytes) in [("ext4", 64 * MIB), ("xfs", 320 * MIB)] {
        let used = written(&cluster, &driver, fs_type, bytes);
        // Read once, so that it lies in its place and not in a journal only.
        let block = as_device(&cluster, &driver, &used.id, first_block);
        let turn_a_bit = || {
            for node in Node::DATA {
                let places = wait_until("the superblock is in its place", SOON, || {
                    let places = cluster.disk(node).find("volumes/", &block);
                    (!places.is_empty()).then_some(places)
                });
                for (path, offset) in places {
                    cluster.disk(node).flip(&path, offset + 1100, 3);
                }
            }
        };
        turn_a_bit();
        let said = refused(&driver, &used, Code::Internal);
        assert!(said.contains("can't be read at byte 0 "), "{said}");
        // Written again, it can be read: all else is as it was.
        as_device(&cluster, &driver, &used.id, |device| {
            overwrite(device, 0, &block);
        });
        assert_is_there(&driver, &used);
    }
    // The server's map was understood: a large volume need not be read whole.
    assert!(!driver.logged().contains("allocation is unavailable"));
}

#[test]
fn a_volume_that_is_not_empty_is_left_as_it_is() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    let driver = Driver::start(&cluster, Node::A1);
    for (fs_type, bytes, repair) in [
        ("ext4", 160 * MIB, "e2fsck -b 32768 -B 4096"),
        ("xfs", 320 * MIB, "xfs_repair"),
    ] {
        let used = written(&cluster, &driver, fs_type, bytes);
        as_device(&cluster, &driver, &used.id, |device| {
            overwrite(device, 0, &[0; BLOCK_BYTES]);
        });
        let said = refused(&driver, &used, Code::FailedPrecondition);
        assert!(said.contains(repair), "{said}");
        // As it says.
        as_device(&cluster, &driver, &used.id, |device| match fs_type {
            "xfs" => _ = run("xfs_repair", &[&text(device)]),
            _ => {
                let words = ["-y", "-b", "32768", "-B", "4096", &text(device)];
                tests::tool::attempt("e2fsck", &words);
            }
        });
        assert_is_there(&driver, &used);
    }
    // The last of its bytes.
    let used = Used::new(&cluster, Node::A1, "demo", csi::mounted("ext4"));
    let last = (16 << 20) - 1;
    as_device(&cluster, &driver, &used.id, |device| {
        overwrite(device, last, &[1]);
    });
    let said = refused(&driver, &used, Code::FailedPrecondition);
    assert!(said.contains(&format!("byte {last} ")), "{said}");
    as_device(&cluster, &driver, &used.id, |device| {
        overwrite(device, last, &[0]);
    });
    // Empty again; but that takes somebody who may write.
    let mount = AccessType::Mount(MountVolume::default());
    let reader = csi::capability(mount, Mode::SingleNodeReaderOnly);
    let reader = Used::new(&cluster, Node::A1, "demo", reader);
    let said = refused(&driver, &reader, Code::FailedPrecondition);
    assert!(said.contains("the volume is empty"), "{said}");
    used.up(&driver);
    used.down(&driver);
}

/// A `mkfs.ext4` that writes all but the superblock, says so, and never ends.
const HALF: &str = r#"#!/bin/sh
for device; do :; done
file=$(dirname "$0")/image
truncate -s 64M "$file"
/usr/sbin/mkfs.ext4 -q -F "$file"
dd if="$file" of="$device" bs=4096 skip=1 seek=1 conv=notrunc,fsync
echo $$ >"$(dirname "$0")/half.new"
mv "$(dirname "$0")/half.new" "$(dirname "$0")/half"
exec tail -f /dev/null
"#;

/// Stages a volume by a driver that is killed when its `mkfs` is half done.
fn stage_by_halves(driver: &mut Driver, used: &Used) {
    let programs = driver.programs();
    fs::create_dir_all(&programs).unwrap();
    let mkfs = programs.join("mkfs.ext4");
    fs::write(&mkfs, HALF).unwrap();
    fs::set_permissions(&mkfs, fs::Permissions::from_mode(0o755)).unwrap();
    let mut controller = driver.controller();
    driver.done(controller.controller_publish_volume(used.publishing()));
    let (mut node, request) = (driver.node(), used.staging());
    let call = async move { node.node_stage_volume(request).await };
    let mut calls = JoinSet::new();
    driver.run(async { _ = calls.spawn(call) });
    let half = programs.join("half");
    let id = wait_until("mkfs is half done", SOON, || {
        driver.run(tokio::task::yield_now());
        assert!(calls.try_join_next().is_none(), "{}", driver.logged());
        fs::read_to_string(&half).ok()
    });
    drop(calls);
    driver.restart();
    let id = Pid::from_raw(id.trim().parse().unwrap());
    kill_process(id.unwrap(), Signal::KILL).unwrap();
    fs::remove_dir_all(programs).unwrap();
}

#[test]
fn what_an_unfinished_mkfs_left_is_made_anew_where_it_is_known_to_be_that() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    let mut at_a = Driver::start(&cluster, Node::A1);
    let at_b = Driver::start(&cluster, Node::B1);
    let at = |node, id: &str| Used::new(&cluster, node, id, csi::mounted("ext4"));

    // At the same node, once nothing uses the device any more.
    let used = at(Node::A1, "again");
    used.create(&at_a, 64 * MIB);
    stage_by_halves(&mut at_a, &used);
    let alone = File::options()
        .read(true)
        .custom_flags(OFlags::EXCL.bits() as i32)
        .open(&at_a.devices()[0])
        .unwrap();
    let said = at_a.refused(Code::Aborted, at_a.node().node_stage_volume(used.staging()));
    assert!(said.contains("in use on this node"), "{said}");
    drop(alone);
    used.up(&at_a);
    used.down(&at_a);

    // At another one, which the first leaves it to.
    let used = at(Node::A1, "elsewhere");
    used.create(&at_a, 64 * MIB);
    stage_by_halves(&mut at_a, &used);
    used.down(&at_a);
    let used = at(Node::B1, "elsewhere");
    used.up(&at_b);
    used.down(&at_b);

    // Who has it in another publication can't know who has written to it.
    let used = at(Node::A1, "unknown");
    used.create(&at_a, 64 * MIB);
    stage_by_halves(&mut at_a, &used);
    for id in at_a.attach_processes() {
        kill_process(Pid::from_raw(id).unwrap(), Signal::KILL).unwrap();
    }
    wait_until("it is published no more", SOON, || {
        let mut controller = at_a.controller();
        let answer = at_a.run(controller.controller_unpublish_volume(used.unpublishing()));
        answer.ok().map(drop)
    });
    let said = refused(&at_a, &used, Code::FailedPrecondition);
    assert!(said.contains("delete the volume"), "{said}");
}
