//! The handles that a release's CSI driver gave out, and the cluster that they refer to. Kubernetes keeps them for good.

use super::{SOON, archive, backups, content};
use crate::Node;
use crate::cluster::Cluster;
use crate::csi::{self, Driver};
use crate::patience::wait_until;
use isthmus_csi_interface::addons::volumegroup::CreateVolumeGroupRequest;
use isthmus_csi_interface::addons::volumegroup::controller_client::ControllerClient;
use isthmus_csi_interface::v1::group_controller_client::GroupControllerClient;
use isthmus_csi_interface::v1::{
    CapacityRange, CreateSnapshotRequest, CreateVolumeGroupSnapshotRequest, CreateVolumeRequest,
};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::Path;

/// Kubernetes puts an object's UID into the names that it asks for.
const UID: &str = "6f0c3f5e-7f8e-4c7b-9d44-0f2f0b5d4b6a";

/// One handle of each kind, each with another version of [`content`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Handles {
    /// Version 1.
    pub snapshot: String,
    /// A snapshot in a repository: version 2.
    pub backup: String,
    /// A group snapshot of the volume.
    pub group_snapshot: String,
    /// Its only member: version 3.
    pub group_member: String,
    /// Version 4.
    pub volume: String,
    /// A volume group of csi-addons that holds the volume.
    pub volume_group: String,
}

/// Writes `csi.tar.xz` and `handles.json`.
pub fn keep(to: &Path) {
    let mut cluster = Cluster::start(&archive::options(1 << 20));
    backups::add_repository(&cluster, cluster.folder());
    let handles = serde_json::to_string_pretty(&create(&cluster)).expect("it is JSON");
    fs::write(to.join("handles.json"), handles + "\n").expect("it is writable");
    archive::pack(
        &mut cluster,
        &to.join("csi.tar.xz"),
        &[backups::REPOSITORY, backups::PASSWORD],
    );
}

fn create(cluster: &Cluster) -> Handles {
    let (driver, name) = (Driver::start(cluster, Node::A1), format!("pvc-{UID}"));
    let created = driver.done(driver.controller().create_volume(CreateVolumeRequest {
        name: name.clone(),
        volume_capabilities: vec![csi::block()],
        capacity_range: Some(CapacityRange {
            required_bytes: content::BYTES.cast_signed(),
            limit_bytes: 0,
        }),
        ..Default::default()
    }));
    let volume = created.volume.expect("it was created").volume_id;
    let [snapshot, backup] =
        [(1, None), (2, Some(backups::REPOSITORY))].map(|(version, repository)| {
            content::write(cluster, &name, version);
            let request = CreateSnapshotRequest {
                source_volume_id: volume.clone(),
                name: format!("snapshot-{version}{}", &UID[1..]),
                parameters: repository
                    .map(|it| ("repository".to_owned(), it.to_owned()))
                    .into_iter()
                    .collect(),
            };
            wait_until("the snapshot is ready", SOON, || {
                let taken = driver
                    .done(driver.controller().create_snapshot(request.clone()))
                    .snapshot?;
                taken.ready_to_use.then_some(taken.snapshot_id)
            })
        });
    content::write(cluster, &name, 3);
    let request = CreateVolumeGroupSnapshotRequest {
        name: format!("groupsnapshot-{UID}"),
        source_volume_ids: vec![volume.clone()],
        ..Default::default()
    };
    let taken = driver
        .done(GroupControllerClient::new(driver.channel()).create_volume_group_snapshot(request));
    let mut taken = taken.group_snapshot.expect("it was taken");
    content::write(cluster, &name, 4);
    let request = CreateVolumeGroupRequest {
        name: format!("vgrcontent-{UID}"),
        volume_ids: vec![volume.clone()],
    };
    let group = driver.done(ControllerClient::new(driver.channel()).create_volume_group(request));
    Handles {
        snapshot,
        backup,
        group_snapshot: taken.group_snapshot_id,
        group_member: taken.snapshots.remove(0).snapshot_id,
        volume,
        volume_group: group.volume_group.expect("it was created").volume_group_id,
    }
}
