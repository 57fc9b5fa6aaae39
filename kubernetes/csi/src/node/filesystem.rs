//! File systems on volumes: made where there is nothing yet, checked, mounted, made larger.

use super::content::Content;
use super::medium::Medium;
use crate::capabilities::FileSystem;
use crate::parameters::FILE_SYSTEMS;
use crate::programs;
use crate::sizes::XFS_BYTES_MIN;
use rustix::fs::{Gid, Mode};
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use tonic::Status;
use tracing::{info, warn};

/// Has systemd unmount it before the network goes down. The kernel does not know this option: `mount` notes it in `/run/mount/utab`.
const NETWORK_DEVICE: &str = "_netdev";
/// For claims and classes that name none.
const DEFAULT: &str = "ext4";
/// The same on a node that can't let ext4 grow while it is mounted.
const DEFAULT_THAT_GROWS: &str = "xfs";
/// What `ext4` leaves unused at the end of its device at most: less than a group.
const EXT4_REST_BYTES_MAX: u64 = 16 << 20;
/// `e2fsck`: from here on, something is left uncorrected.
const UNCORRECTED: i32 = 4;
/// `e2fsck`: from here on, it could not do its work.
const NOT_CHECKED: i32 = 8;
/// Group may read, write and search; new files get the group.
const GROUP_MODE: u32 = 0o2070;

/// Mounts the volume's file system, and makes it first where there is nothing on it.
///
/// # Errors
/// FAILED_PRECONDITION where something else is on it, INTERNAL where a program fails or what is on it can't be said for sure.
pub fn mount(
    medium: &Medium<'_>,
    at: &Path,
    wanted: &FileSystem,
    default: Option<&str>,
    read_only: bool,
) -> Result<(), Status> {
    let named = wanted.fs_type.as_deref().or(default);
    let fs_type = ready(medium, named, read_only)?;
    fs::create_dir_all(at)
        .map_err(|error| Status::internal(format!("{} can't be created: {error}", at.display())))?;
    let mut options = wanted.flags.clone();
    options.push(NETWORK_DEVICE.to_owned());
    if fs_type == "xfs" {
        // A clone has its original's UUID, and both may be used on one node.
        options.push("nouuid".to_owned());
    }
    if read_only {
        options.push("ro".to_owned());
    }
    let options = options.join(",");
    let at = at
        .to_str()
        .ok_or_else(|| Status::invalid_argument("staging_target_path is not UTF-8"))?;
    let device = medium.node();
    programs::run(
        "mount",
        &["-t", &fs_type, "-o", &options, "--", &device, at],
    )?;
    // A clone may be larger than its original, and xfs grows only while it is mounted.
    if fs_type == "xfs"
        && !read_only
        && let Err(error) = programs::run("xfs_growfs", &[at])
    {
        warn!(
            device,
            reason = error.message(),
            "the file system could not be grown"
        );
    }
    Ok(())
}

/// Shows a mounted file system at another place, too.
///
/// # Errors
/// INTERNAL where `mount` fails.
pub fn bind(from: &Path, to: &Path) -> Result<(), Status> {
    let (Some(from), Some(to)) = (from.to_str(), to.to_str()) else {
        return Err(Status::invalid_argument("the path is not UTF-8"));
    };
    programs::run("mount", &["--bind", "-o", NETWORK_DEVICE, "--", from, to])?;
    Ok(())
}

/// Sees to it that a file system is there that can be mounted; its type.
fn ready(medium: &Medium<'_>, named: Option<&str>, read_only: bool) -> Result<String, Status> {
    if !read_only {
        medium.clean()?;
    }
    match medium.look()? {
        Content::Empty(_) if read_only => Err(Status::failed_precondition(
            "the volume is empty and read-only, so it can't be formatted; mount it read-write first",
        )),
        Content::Empty(empty) => {
            let fs_type = match named {
                Some(name) => name,
                None => usual(medium.bytes()?),
            };
            medium.format(fs_type, empty)?;
            Ok(fs_type.to_owned())
        }
        Content::FileSystem(found)
            if FILE_SYSTEMS.contains(&found.as_str()) && named.is_none_or(|name| name == found) =>
        {
            if found == "ext4" && !read_only {
                let device = medium.node();
                check_ext4(&device)?;
                fill_ext4(&device, medium.bytes()?)?;
            }
            Ok(found)
        }
        other => Err(left_as_it_is(medium.volume, &other, named)),
    }
}

/// Why there is nothing to mount, and what to do.
fn left_as_it_is(volume: &str, content: &Content, named: Option<&str>) -> Status {
    let wanted = named.unwrap_or("ext4 or xfs");
    let or_anew = "if nothing on it is needed, delete the volume and claim a new one";
    Status::failed_precondition(match content {
        Content::FileSystem(found) | Content::Other(found) => format!(
            "{found} is on the volume, but {wanted} was requested. Nothing was changed; request the existing type, or use another volume"
        ),
        Content::Unfinished(found) => format!(
            "volume {volume} has an {found} that mkfs never finished. Nothing was changed; {or_anew}"
        ),
        Content::Unknown { at, trace } => {
            let trace = trace.as_ref().map_or_else(
                || "no recognizable file system".to_owned(),
                |trace| format!("the remains of an {trace}"),
            );
            format!(
                "volume {volume} is not empty (byte {at} is the first that is not zero), and has {trace}. Nothing was changed. If it is a damaged file system, repair it (see docs/operate/procedures.md); {or_anew}"
            )
        }
        Content::Empty(_) => format!("volume {volume} is empty"),
    })
}

fn check_ext4(device: &str) -> Result<(), Status> {
    let ended = programs::attempt("e2fsck", &["-p", device])?;
    match ended.code {
        Some(0) => Ok(()),
        Some(code) if code < UNCORRECTED => {
            info!(
                device,
                said = ended.out.trim(),
                "the file system was repaired"
            );
            Ok(())
        }
        Some(code) if code < NOT_CHECKED => Err(Status::internal(format!(
            "the file system is damaged: {}; repair it by hand with e2fsck (see docs/operate/procedures.md)",
            ended.told("e2fsck")
        ))),
        _ => Err(Status::internal(format!(
            "can't check the file system: {}",
            ended.told("e2fsck")
        ))),
    }
}

/// Whether an ext4, mounted or not, has all of its device.
fn ext4_fills(device: &str, bytes: u64) -> Result<bool, Status> {
    let said = programs::run("dumpe2fs", &["-h", device])?;
    let number = |name: &str| -> Option<u64> {
        let value = said.lines().find_map(|line| line.strip_prefix(name))?;
        value.trim().parse().ok()
    };
    let (Some(blocks), Some(block_bytes)) = (number("Block count:"), number("Block size:")) else {
        return Err(Status::internal(
            "dumpe2fs did not report the file system's size",
        ));
    };
    let has = blocks.saturating_mul(block_bytes);
    Ok(bytes.saturating_sub(has) <= EXT4_REST_BYTES_MAX)
}

/// Lets an ext4 that is not mounted fill its device, where that was made larger meanwhile.
fn fill_ext4(device: &str, bytes: u64) -> Result<(), Status> {
    if ext4_fills(device, bytes)? {
        return Ok(());
    }
    info!(
        device,
        bytes, "the device has grown: resizing the file system"
    );
    let checked = programs::attempt("e2fsck", &["-f", "-p", device])?;
    if checked.code.is_none_or(|code| code >= UNCORRECTED) {
        return Err(Status::internal(checked.told("e2fsck")));
    }
    programs::run("resize2fs", &[device])?;
    Ok(())
}

/// The file system where none is named. One that this node can't make is none.
fn usual(bytes: u64) -> &'static str {
    if can_grow_ext4() || bytes < XFS_BYTES_MIN || !can_make_xfs() {
        DEFAULT
    } else {
        DEFAULT_THAT_GROWS
    }
}

fn can_make_xfs() -> bool {
    programs::attempt("mkfs.xfs", &["-V"]).is_ok_and(|ended| ended.code == Some(0))
}

/// Whether this process may let ext4 grow while it is mounted: the kernel wants CAP_SYS_RESOURCE for that (for xfs, CAP_SYS_ADMIN will do).
pub fn can_grow_ext4() -> bool {
    const CAP_SYS_RESOURCE: u32 = 24;
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    status
        .lines()
        .find_map(|line| u64::from_str_radix(line.strip_prefix("CapEff:")?.trim(), 16).ok())
        .is_some_and(|effective| effective >> CAP_SYS_RESOURCE & 1 == 1)
}

/// Lets a mounted file system fill its device of so many bytes.
///
/// # Errors
/// INTERNAL where the program fails, FAILED_PRECONDITION where the kernel won't.
pub fn grow(fs_type: &str, device: &str, bytes: u64, at: &Path) -> Result<(), Status> {
    let at = at
        .to_str()
        .ok_or_else(|| Status::invalid_argument("volume_path is not UTF-8"))?;
    match fs_type {
        // It may have been made, or staged, after the device had grown: then there is nothing to ask the kernel for.
        "ext4" if ext4_fills(device, bytes)? => {}
        "ext4" if !can_grow_ext4() => {
            return Err(Status::failed_precondition(
                "this process lacks CAP_SYS_RESOURCE, which is required to grow a mounted ext4; stage the volume again to grow it, or give the driver that capability",
            ));
        }
        "ext4" => _ = programs::run("resize2fs", &[device])?,
        "xfs" => _ = programs::run("xfs_growfs", &[at])?,
        other => {
            return Err(Status::internal(format!(
                "{other} is mounted at {at}: only ext4 and xfs can be expanded"
            )));
        }
    }
    Ok(())
}

/// Lets a group use the file system: its root gets the group, and new files there, too.
///
/// # Errors
/// INTERNAL where the file system refuses.
pub fn give_to_group(at: &Path, group: u32) -> Result<(), Status> {
    let give = || -> std::io::Result<()> {
        let metadata = fs::metadata(at)?;
        if metadata.gid() != group {
            rustix::fs::chown(at, None, Some(Gid::from_raw(group)))?;
        }
        let mode = metadata.permissions().mode() & 0o7777;
        if mode & GROUP_MODE != GROUP_MODE {
            rustix::fs::chmod(at, Mode::from_raw_mode(mode | GROUP_MODE))?;
        }
        Ok(())
    };
    give().map_err(|error| {
        Status::internal(format!(
            "{} can't be assigned to group {group}: {error}",
            at.display()
        ))
    })
}
