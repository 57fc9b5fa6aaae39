//! Replaces an attachment whose process has died, once no workload has it mounted.
//!
//! A dead attachment is never revived below a workload: its file system has seen I/O errors, and cached writes are lost.
//!
//! kubelet skips unstage and stage if a replacement pod arrives before the old pod's volume is unmounted. So NodePublishVolume
//! stages the volume again by itself.

use super::record::Record;
use super::stage::{hide, listed, stage_claimed, staged_device, unlisted, users};
use super::{Machine, unattached};
use isthmus_attach::mounts::{self, Mount};
use isthmus_csi_interface::v1::{NodePublishVolumeRequest, NodeStageVolumeRequest};
use std::path::{Path, PathBuf};
use tonic::Status;
use tracing::warn;

/// Whether the volume's attachment process has exited without a detach.
///
/// Only the process's lock decides. The process keeps it through any outage, failover or restart of the storage.
pub fn has_died(machine: &Machine, id: &str) -> Result<bool, Status> {
    let attachments = &machine.attachments;
    Ok(attachments.lock(id).exists() && !attachments.is_locked(id).map_err(unattached)?)
}

/// Every path at which the volume is mounted, or shown as a device.
pub fn mount_points(machine: &Machine, id: &str) -> Result<Vec<PathBuf>, Status> {
    let mut points = match machine.attachments.device(id).map_err(unattached)? {
        Some(device) => users(device)?,
        None => Vec::new(),
    };
    if let Some(staging) = Record::of(machine, id).read()? {
        points.extend(mounts_of_staged(&staging)?);
    }
    points.sort();
    points.dedup();
    Ok(points)
}

/// Makes way for the attachment of the publication that began at `since_ms`: unmounts a dead one from the staging path.
///
/// # Errors
/// FAILED_PRECONDITION while a workload has a dead attachment mounted, or while one of an earlier publication is mounted at all.
pub fn clear_ended(
    machine: &Machine,
    id: &str,
    since_ms: u64,
    staging: &Path,
) -> Result<(), Status> {
    let attachments = &machine.attachments;
    if attachments.serves(id, since_ms).map_err(unattached)? {
        return Ok(());
    }
    let points = mount_points(machine, id)?;
    if points.is_empty() {
        return Ok(());
    }
    let staged = staged_points(staging);
    if !has_died(machine, id)? || points.iter().any(|point| !staged.contains(point)) {
        return Err(Status::failed_precondition(format!(
            "an earlier attachment of volume {id} to this node has ended but is still mounted at {}; unpublish and unstage it first (in Kubernetes, delete the pods that use it)",
            listed(&points)
        )));
    }
    warn!(
        volume = id,
        "replacing an attachment whose process has died"
    );
    // If a later step fails, the record makes the next NodePublishVolume retry.
    Record::of(machine, id).write(staging)?;
    attachments.fail_if_dead(id).map_err(unattached)?;
    points.iter().try_for_each(|point| hide(point))
}

/// Stages the volume again if its attachment has died, or an earlier attempt to replace it failed. The caller has claimed the volume.
pub fn restage_if_needed(
    machine: &Machine,
    id: &str,
    staging: &Path,
    request: &NodePublishVolumeRequest,
) -> Result<(), Status> {
    let is_recorded = Record::of(machine, id).holds(staging)?;
    let is_needed = if has_died(machine, id)? {
        let staged = staged_points(staging);
        let points = mount_points(machine, id)?;
        is_recorded || points.iter().any(|point| staged.contains(point))
    } else {
        is_recorded && !is_mounted(staging)? && !is_mounted(&staged_device(staging))?
    };
    // A repeated call must not fail for a workload that has the volume already.
    if !is_needed || is_mounted(Path::new(&request.target_path))? {
        return Ok(());
    }
    let request = NodeStageVolumeRequest {
        volume_id: request.volume_id.clone(),
        publish_context: request.publish_context.clone(),
        staging_target_path: request.staging_target_path.clone(),
        volume_capability: request.volume_capability.clone(),
        volume_context: request.volume_context.clone(),
        secrets: request.secrets.clone(),
    };
    stage_claimed(machine, id, &request)
}

/// Where staging mounts a file system, and where it shows a block device.
fn staged_points(staging: &Path) -> [PathBuf; 2] {
    [staging, &staged_device(staging)].map(mounts::resolved)
}

fn is_mounted(path: &Path) -> Result<bool, Status> {
    let mount = mounts::at(path).map_err(|error| unlisted(&error))?;
    Ok(mount.is_some())
}

/// Every mount of the file system or device that is staged at this path.
fn mounts_of_staged(staging: &Path) -> Result<Vec<PathBuf>, Status> {
    let all = mounts::all().map_err(|error| unlisted(&error))?;
    let [files, block] = staged_points(staging).map(|at| all.iter().rfind(|it| it.point == at));
    // Anything else at these paths is not the driver's, and other workloads may share it.
    let files = files.filter(|it| it.root == Path::new("/") && is_attachment_device(&it.source));
    let block = block.filter(|it| is_attachment_device(&it.root));
    let is_staged = |mount: &&Mount| {
        files.is_some_and(|it| it.device == mount.device)
            || block.is_some_and(|it| it.device == mount.device && it.root == mount.root)
    };
    let found = all.iter().filter(is_staged);
    Ok(found.map(|mount| mount.point.clone()).collect())
}

fn is_attachment_device(node: &Path) -> bool {
    let name = node.file_name().and_then(|name| name.to_str());
    name.is_some_and(|name| name.starts_with("loop") || name.starts_with("nbd"))
}
