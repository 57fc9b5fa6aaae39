//! The handles that a released driver gave to Kubernetes still name the same data.

use crate::csi::requests::{deletion, from_source};
use crate::csi::used::Used;
use isthmus_csi_interface::addons::volumegroup::ControllerGetVolumeGroupRequest;
use isthmus_csi_interface::addons::volumegroup::controller_client::ControllerClient;
use isthmus_csi_interface::v1::GetVolumeGroupSnapshotRequest;
use isthmus_csi_interface::v1::group_controller_client::GroupControllerClient;
use tests::Node;
use tests::csi::{self, Driver};
use tests::released::archive::Archive;
use tests::released::handles::Handles;
use tests::released::{THIRD, backups, content, finish_upgrade, kept};
use tonic::Code;

#[test]
fn handles_of_the_third_release_resolve_before_and_after_the_level_rises() {
    let handles: Handles =
        serde_json::from_slice(&std::fs::read(kept(THIRD, "handles.json")).unwrap()).unwrap();
    let archive = Archive::unpack(&kept(THIRD, "csi.tar.xz"));
    let cluster = backups::start(&archive);
    let driver = Driver::start(&cluster, Node::A1);
    let used = |name: &str| Used::new(&cluster, Node::A1, name, csi::block());
    let copy = |name: &str, handle| from_source(&used(name), handle, content::BYTES.cast_signed());
    let resolve = |prefix: &str| {
        for (version, handle) in (1..).zip([
            &handles.snapshot,
            &handles.backup,
            &handles.group_member,
            &handles.volume,
        ]) {
            let name = format!("{prefix}-{version}");
            driver.done(driver.controller().create_volume(copy(&name, handle)));
            content::check_at(&cluster, Node::A1, &name, &content::image(version));
        }
        let request = GetVolumeGroupSnapshotRequest {
            group_snapshot_id: handles.group_snapshot.clone(),
            snapshot_ids: vec![handles.group_member.clone()],
        };
        let found = driver
            .done(GroupControllerClient::new(driver.channel()).get_volume_group_snapshot(request));
        assert_eq!(
            found.group_snapshot.unwrap().snapshots[0].snapshot_id,
            handles.group_member
        );
        let request = ControllerGetVolumeGroupRequest {
            volume_group_id: handles.volume_group.clone(),
        };
        let found = driver
            .done(ControllerClient::new(driver.channel()).controller_get_volume_group(request));
        assert_eq!(
            found.volume_group.unwrap().volumes[0].volume_id,
            handles.volume
        );
    };
    resolve("before");
    finish_upgrade(&cluster);
    resolve("after");
    driver.done(
        driver
            .controller()
            .controller_publish_volume(used(&handles.volume).publishing()),
    );
    driver.done(
        driver
            .controller()
            .delete_snapshot(deletion(&handles.backup)),
    );
    driver.refused(
        Code::NotFound,
        driver
            .controller()
            .create_volume(copy("late", &handles.backup)),
    );
}
