//! Velero's group backups, and its data mover's read-only claims.

use super::region::{Region, read, until_only, write};
use crate::csi::requests::{MIB, deletion, strings};
use crate::csi::used::Used;
use isthmus_csi_interface::v1::group_controller_client::GroupControllerClient;
use isthmus_csi_interface::v1::volume_capability::access_mode::Mode;
use isthmus_csi_interface::v1::*;
use std::fs;
use test_kubernetes::Kubernetes;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};

fn listed(driver: &Driver, id: &str) -> Vec<Snapshot> {
    let request = ListSnapshotsRequest {
        snapshot_id: id.to_owned(),
        ..Default::default()
    };
    let entries = driver
        .done(driver.controller().list_snapshots(request))
        .entries;
    entries.into_iter().flat_map(|it| it.snapshot).collect()
}

#[test]
fn a_group_backup_is_read_with_its_dirty_journals_and_deleted_member_by_member() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let kubernetes = Kubernetes::start_with_scheduler();
    let region = Region::start(&cluster, &kubernetes);
    let (driver, other) = (&region.driver, Driver::start(&cluster, Node::B1));
    let kinds = ["ext4", "xfs"];
    let pods = kinds.map(|kind| {
        let request = Region::request(kind, &csi::mounted(kind), 16 * MIB, &[], None);
        let used = region.run(&cluster, &region.provision(request));
        write(&used, kind);
        used
    });
    let request = CreateVolumeGroupSnapshotRequest {
        name: "backup".to_owned(),
        source_volume_ids: strings(&kinds),
        ..Default::default()
    };
    driver.done(GroupControllerClient::new(driver.channel()).create_volume_group_snapshot(request));
    pods.iter().for_each(|it| region.delete(it));

    for kind in kinds {
        let (id, name) = (format!("{kind}@backup"), format!("mover-{kind}"));
        let member = listed(driver, &id).remove(0);
        let readers = csi::capability(
            csi::mounted(kind).access_type.unwrap(),
            Mode::MultiNodeReaderOnly,
        );
        let request = Region::request(&name, &readers, member.size_bytes, &[], Some(&id));
        let mover = region.run(&cluster, &region.provision(request));
        let second = Used::new(&cluster, Node::B1, &name, readers);
        second.up(&other);
        assert_eq!([read(&mover), read(&second)], [kind; 2]);
        fs::write(mover.target.join("file"), "").unwrap_err();
        second.down(&other);
        region.delete(&mover);

        // The snapshotter deletes only a snapshot that names no group.
        assert_eq!(member.group_snapshot_id, "");
        for driver in [driver, &other] {
            driver.done(driver.controller().delete_snapshot(deletion(&id)));
        }
        assert_eq!(listed(driver, &id), []);
    }
    assert_eq!(listed(driver, ""), []);
    until_only(&cluster, &["demo"]);
}
