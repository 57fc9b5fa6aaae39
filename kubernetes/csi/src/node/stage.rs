//! Attaches a volume to this machine, and lets it go. A file system is mounted at the staging path; of a block volume the device appears
//! there as the file `volume`: so the kernel's list of mounts says what is staged, and where.

use super::medium::{self, Medium, Note, published_to};
use super::record::Record;
use super::{Machine, encryption, filesystem, path, recovery, unattached, volume_id};
use crate::attachment::Wanted;
use crate::capabilities::{self, Access, Use};
use crate::controller::describe;
use crate::controller::publish::READ_ONLY;
use crate::parameters::{self, FS_TYPE};
use crate::programs;
use crate::refusals::status;
use isthmus_attach::device::Device;
use isthmus_attach::mounts;
use isthmus_csi_interface::v1::{
    NodeStageVolumeRequest, NodeStageVolumeResponse, NodeUnstageVolumeRequest,
    NodeUnstageVolumeResponse,
};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use tonic::Status;
use tracing::warn;

/// Below the staging path of a block volume.
const DEVICE: &str = "volume";

/// Where a block volume's device is staged.
pub fn staged_device(staging: &Path) -> PathBuf {
    staging.join(DEVICE)
}

/// NodeStageVolume.
pub fn stage(
    machine: &Machine,
    request: &NodeStageVolumeRequest,
) -> Result<NodeStageVolumeResponse, Status> {
    let id = volume_id(&request.volume_id)?;
    let _claim = machine.claim(id)?;
    stage_claimed(machine, id, request).map(|()| NodeStageVolumeResponse {})
}

/// Stages a volume that the caller has claimed.
pub fn stage_claimed(
    machine: &Machine,
    id: &str,
    request: &NodeStageVolumeRequest,
) -> Result<(), Status> {
    let staging = path("staging_target_path", &request.staging_target_path)?;
    let access = capabilities::read(request.volume_capability.as_ref())?;
    let default = match request.volume_context.get(FS_TYPE) {
        Some(name) => Some(parameters::file_system(name).map_err(Status::invalid_argument)?),
        None => None,
    };
    let key = encryption::key(request)?;
    let cluster = &machine.driver.cluster;
    let volume = match Note::may_be(&machine.attachments.folder, id) {
        true => cluster.volume_confirmed(id),
        false => cluster.volume(id),
    };
    let volume = volume.map_err(status)?;
    let node = machine.local_node(Some(&volume))?;
    let published = published_to(&volume, &node.name)?;
    let is_mount = access.used_as != Use::Block;
    if published.attachment.is_some()
        && is_mount
        && describe::publications(&volume).any(|it| !it.read_only)
    {
        return Err(Status::failed_precondition(format!(
            "volume {id} is shared with other nodes for writing, so no file system on it can be mounted; unpublish it from all nodes first"
        )));
    }
    let since_ms = published.since_ms;
    let asked = request.publish_context.get(READ_ONLY).map(String::as_str);
    let read_only = access.read_only || asked == Some("true") || published.read_only;
    recovery::clear_ended(machine, id, since_ms, &staging)?;
    let wanted = Wanted {
        volume: id,
        node: &node.name,
        nbd: &node.nbd,
        since_ms,
        attachment: published.attachment,
        has_overlay: is_mount && published.read_only,
        device: volume.published.first().and_then(|it| it.device.as_deref()),
    };
    let (device, was_there) = machine
        .attacher
        .attach(&machine.attachments, &wanted)
        .map_err(unattached)?;
    let is_unlocked = matches!(device, Device::Crypt(_));
    if is_unlocked != key.is_some() && (is_unlocked || !users(device)?.is_empty()) {
        return Err(otherwise(&staging));
    }
    let mut medium = Medium {
        volume: id,
        nbd: &node.nbd,
        device,
        base: medium::base(machine, id)?,
        note: Note::new(&machine.attachments.folder, &volume, since_ms),
    };
    let unlocked = key.map_or(Ok(device), |key| {
        encryption::unlock(machine, &medium, &key, read_only)
    });
    let shown = unlocked.and_then(|device| {
        medium.device = device;
        show(&medium, &staging, &access, default.as_deref(), read_only)
    });
    if shown.is_err() && !was_there {
        // As before: who asks again begins anew, and who does not leaves nothing behind.
        if let Err(error) = machine.attachments.detach(id) {
            warn!(volume = id, ?error, "could not detach after staging failed");
        }
    }
    shown?;
    Record::of(machine, id).write(&staging)
}

/// Paths for a message.
pub fn listed(paths: &[PathBuf]) -> String {
    let paths: Vec<String> = paths
        .iter()
        .map(|path| path.display().to_string())
        .collect();
    paths.join(", ")
}

fn show(
    medium: &Medium<'_>,
    staging: &Path,
    access: &Access,
    default: Option<&str>,
    read_only: bool,
) -> Result<(), Status> {
    let device = medium.device;
    let there = mounts::at(staging).map_err(|error| unlisted(&error))?;
    let number = device.major_minor().map_err(|error| untold(&error))?;
    let there = there.filter(|mount| mount.device == number);
    match &access.used_as {
        Use::Mount(wanted) => {
            if let Some(mount) = there {
                let other = wanted
                    .fs_type
                    .as_ref()
                    .is_some_and(|fs_type| *fs_type != mount.fs_type);
                if other || mount.read_only != read_only {
                    return Err(otherwise(staging));
                }
            } else if is_at(device, &staged_device(staging))? {
                return Err(otherwise(staging));
            } else {
                filesystem::mount(medium, staging, wanted, default, read_only)?;
            }
            match wanted.group {
                Some(group) if !read_only => filesystem::give_to_group(staging, group),
                _ => Ok(()),
            }
        }
        Use::Block => {
            if there.is_some() {
                return Err(otherwise(staging));
            }
            let at = staged_device(staging);
            if is_at(device, &at)? {
                return Ok(());
            }
            // Whatever is on the device from now on is its user's.
            medium.note.remove()?;
            fs::create_dir_all(staging)
                .map_err(|error| Status::internal(format!("{}: {error}", staging.display())))?;
            show_device(device, &at)
        }
    }
}

/// Lets a device appear as a file.
pub fn show_device(device: Device, at: &Path) -> Result<(), Status> {
    let shown = File::options()
        .create(true)
        .append(true)
        .open(at)
        .and_then(|_| Ok(rustix::mount::mount_bind(device.path(), at)?));
    shown.map_err(|error| {
        Status::internal(format!(
            "{} can't be bind-mounted at {}: {error}",
            device.path().display(),
            at.display()
        ))
    })
}

fn otherwise(staging: &Path) -> Status {
    Status::already_exists(format!(
        "the volume is staged at {} for another use; unstage it first",
        staging.display()
    ))
}

/// Whether a path is that device.
pub fn is_at(device: Device, path: &Path) -> Result<bool, Status> {
    let found = Device::at(path);
    found
        .map(|found| found == Some(device))
        .map_err(|error| Status::internal(format!("{}: {error}", path.display())))
}

/// INTERNAL, for a device of which the kernel says too little.
pub fn untold(error: &io::Error) -> Status {
    Status::internal(format!("the volume's device: {error}"))
}

/// INTERNAL, for a list of mounts that can't be read.
pub fn unlisted(error: &io::Error) -> Status {
    Status::internal(format!("the list of mounts can't be read: {error}"))
}

/// NodeUnstageVolume.
pub fn unstage(
    machine: &Machine,
    request: &NodeUnstageVolumeRequest,
) -> Result<NodeUnstageVolumeResponse, Status> {
    let done = NodeUnstageVolumeResponse {};
    super::needed("volume_id", &request.volume_id)?;
    let staging = path("staging_target_path", &request.staging_target_path)?;
    let Ok(id) = volume_id(&request.volume_id) else {
        return Ok(done);
    };
    let _claim = machine.claim(id)?;
    Record::of(machine, id).remove(&staging)?;
    machine.attachments.fail_if_dead(id).map_err(unattached)?;
    let device = machine.attachments.device(id).map_err(unattached)?;
    let staged = staged_device(&staging);
    if let Some(device) = device {
        let mount = mounts::at(&staging).map_err(|error| unlisted(&error))?;
        let number = device.major_minor().map_err(|error| untold(&error))?;
        if mount.is_some_and(|mount| mount.device == number) {
            hide(&staging)?;
        } else if is_at(device, &staged)? {
            remove_staged_device(&staged)?;
        }
        let used = users(device)?;
        if !used.is_empty() {
            return Err(Status::failed_precondition(format!(
                "volume {id} is still mounted at {}; unpublish it there first",
                listed(&used)
            )));
        }
        medium::clean_before_leaving(machine, id, device);
    } else {
        // Of an attachment that is gone, or can't be told any more. A file system goes first: it may have a file of the device's name.
        hide(&staging)?;
        remove_staged_device(&staged)?;
    }
    machine.attachments.detach(id).map_err(unattached)?;
    Ok(done)
}

/// Takes away a block volume's mount, and the empty file below it, as far as they are there.
fn remove_staged_device(staged: &Path) -> Result<(), Status> {
    hide(staged)?;
    let removed = match fs::symlink_metadata(staged) {
        Ok(found) if found.is_file() && found.len() == 0 => fs::remove_file(staged),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    };
    removed.map_err(|error| Status::internal(format!("{}: {error}", staged.display())))
}

/// Where a device is mounted, or shown as a file.
pub fn users(device: Device) -> Result<Vec<PathBuf>, Status> {
    let mounts = mounts::all().map_err(|error| unlisted(&error))?;
    let node = device.path();
    let number = device.major_minor().map_err(|error| untold(&error))?;
    let shows = |mount: &mounts::Mount| mount.device == number || mount.shows_node(&node);
    let users = mounts.into_iter().filter(shows);
    Ok(users.map(|mount| mount.point).collect())
}

/// Takes away what is mounted there.
pub fn hide(at: &Path) -> Result<(), Status> {
    if let Ok(Some(mount)) = mounts::at(at)
        && let Some(point) = mount.point.to_str()
    {
        // Only the program removes the entry in `/run/mount/utab`. If it fails, the system call tells why.
        let _ = programs::attempt("umount", &["--internal-only", "--", point]);
    }
    mounts::unmount(at).map_err(|error| {
        Status::internal(format!(
            "{} can't be unmounted: {error}; stop whatever is using it",
            at.display()
        ))
    })
}
