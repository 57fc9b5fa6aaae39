//! Shows a staged volume where its user looks for it.

use super::stage::{hide, is_at, show_device, staged_device, unlisted, untold, users};
use super::{Machine, filesystem, path, recovery, unattached, volume_id};
use crate::capabilities::{self, Access, Use};
use crate::controller::publish::READ_ONLY;
use crate::refusals::{needed, status};
use isthmus_attach::device::Device;
use isthmus_attach::mounts;
use isthmus_csi_interface::v1::{
    NodePublishVolumeRequest, NodePublishVolumeResponse, NodeUnpublishVolumeRequest,
    NodeUnpublishVolumeResponse,
};
use rustix::mount::MountFlags;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use tonic::Status;

/// NodePublishVolume.
pub fn publish(
    machine: &Machine,
    request: &NodePublishVolumeRequest,
) -> Result<NodePublishVolumeResponse, Status> {
    needed("volume_id", &request.volume_id)?;
    let target = path("target_path", &request.target_path)?;
    let access = capabilities::read(request.volume_capability.as_ref())?;
    let staging = path("staging_target_path", &request.staging_target_path)?;
    let id = volume_id(&request.volume_id)?;
    let _claim = machine.claim(id)?;
    recovery::restage_if_needed(machine, id, &staging, request)?;
    let Some(device) = machine.attachments.device(id).map_err(unattached)? else {
        machine.driver.cluster.volume(id).map_err(status)?;
        return Err(not_staged(id, &staging));
    };
    let asked = request.publish_context.get(READ_ONLY).map(String::as_str);
    let read_only = request.readonly || access.read_only || asked == Some("true");
    let mut others = users(device)?;
    let is_shown = others.contains(&mounts::resolved(&target));
    let own = [&staging, &staged_device(&staging), &target].map(|path| mounts::resolved(path));
    others.retain(|path| !own.contains(path));
    // A repeated call adds no user: the other mounts are then what the orchestrator has made of this target.
    if access.single_target && !is_shown && !others.is_empty() {
        return Err(Status::failed_precondition(format!(
            "volume {id} allows only one user, and is published at {}",
            others[0].display()
        )));
    }
    match &access.used_as {
        Use::Mount(wanted) => {
            let mount = mounts::at(&staging).map_err(|error| unlisted(&error))?;
            let number = device.major_minor().map_err(|error| untold(&error))?;
            if mount.is_none_or(|mount| mount.device != number) {
                return Err(not_staged(id, &staging));
            }
            show_folder(device, &staging, &target, read_only)?;
            if let Some(group) = wanted.group.filter(|_| !read_only) {
                filesystem::give_to_group(&target, group)?;
            }
        }
        Use::Block => {
            if !is_at(device, &staged_device(&staging))? {
                return Err(not_staged(id, &staging));
            }
            publish_device(device, &target, read_only, &others, &access)?;
        }
    }
    Ok(NodePublishVolumeResponse {})
}

fn not_staged(id: &str, staging: &Path) -> Status {
    Status::failed_precondition(format!(
        "volume {id} is not staged at {} for this use; call NodeStageVolume first",
        staging.display()
    ))
}

fn show_folder(
    device: Device,
    staging: &Path,
    target: &Path,
    read_only: bool,
) -> Result<(), Status> {
    let failed = |error: io::Error| {
        Status::internal(format!(
            "{} can't be bind-mounted at {}: {error}",
            staging.display(),
            target.display()
        ))
    };
    if let Some(mount) = mounts::at(target).map_err(|error| unlisted(&error))? {
        let number = device.major_minor().map_err(failed)?;
        if mount.device != number || mount.read_only != read_only {
            return Err(otherwise(target));
        }
        return Ok(());
    }
    fs::create_dir_all(target).map_err(failed)?;
    filesystem::bind(staging, target)?;
    if read_only {
        let mount = mounts::at(target).map_err(|error| unlisted(&error))?;
        let kept = mount.map_or(MountFlags::empty(), |mount| mount.kept);
        let flags = MountFlags::BIND | MountFlags::RDONLY | kept;
        if let Err(error) = rustix::mount::mount_remount(target, flags, "") {
            // What could be written to must not stay.
            hide(target)?;
            return Err(failed(error.into()));
        }
    }
    Ok(())
}

/// A device is read-only as a whole, for all who use it.
fn publish_device(
    device: Device,
    target: &Path,
    read_only: bool,
    others: &[PathBuf],
    access: &Access,
) -> Result<(), Status> {
    debug_assert!(access.used_as == Use::Block, "{access:?}");
    let failed =
        |error: io::Error| Status::internal(format!("{}: {error}", device.path().display()));
    let is_read_only = device.is_read_only().map_err(failed)?;
    if is_at(device, target)? {
        if is_read_only != read_only {
            return Err(otherwise(target));
        }
        return Ok(());
    }
    if is_read_only != read_only {
        if let Some(other) = others.first() {
            return Err(Status::failed_precondition(format!(
                "the volume is published at {} {}; a block volume is one or the other",
                other.display(),
                if is_read_only {
                    "for reading only"
                } else {
                    "for writing"
                }
            )));
        }
        device.set_read_only(read_only).map_err(failed)?;
    }
    if let Some(parent) = target.parent() {
        fs::create_dir_all(parent).map_err(failed)?;
    }
    show_device(device, target)
}

fn otherwise(target: &Path) -> Status {
    Status::already_exists(format!(
        "something is published at {} for another use; unpublish it first",
        target.display()
    ))
}

/// NodeUnpublishVolume.
pub fn unpublish(
    machine: &Machine,
    request: &NodeUnpublishVolumeRequest,
) -> Result<NodeUnpublishVolumeResponse, Status> {
    let id = needed("volume_id", &request.volume_id)?;
    let target = path("target_path", &request.target_path)?;
    let _claim = machine.claim(id)?;
    machine.attachments.fail_if_dead(id).map_err(unattached)?;
    hide(&target)?;
    let removed = match fs::symlink_metadata(&target) {
        Ok(metadata) if metadata.is_dir() => fs::remove_dir(&target),
        Ok(_) => fs::remove_file(&target),
        Err(error) => Err(error),
    };
    match removed {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(Status::internal(format!(
            "{} can't be removed: {error}",
            target.display()
        ))),
        _ => Ok(NodeUnpublishVolumeResponse {}),
    }
}
