//! Who uses a block device, one of its partitions, or a device on top of those.

use crate::device::Device;
use crate::mounts::{self, Mount};
use crate::partitions;
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

/// Devices on top of one volume that are looked at.
const LAYERS_MAX: usize = 1024;

/// One use of a device.
#[derive(Debug)]
pub struct User {
    /// The device, or the partition or mapping on it, that is used.
    pub node: PathBuf,
    /// How.
    pub usage: Usage,
}

/// How a device is used.
#[derive(Debug, PartialEq, Eq)]
pub enum Usage {
    /// It is mounted there.
    Mounted(PathBuf),
    /// It is mounted there in another mount namespace, such as that of this process.
    MountedElsewhere(PathBuf, String),
    /// This process has it open.
    Open(String),
    /// It is swap space.
    Swap,
    /// This device of LVM, LUKS, RAID or loop is on top of it.
    Below(PathBuf),
    /// A file system holds it, but is mounted nowhere: its unmount is under way, or was lazy.
    Unmounting,
}

impl fmt::Display for User {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} is ", self.node.display())?;
        match &self.usage {
            Usage::Mounted(point) => write!(out, "mounted at {}", point.display()),
            Usage::MountedElsewhere(point, process) => write!(
                out,
                "mounted at {} in the mount namespace of {process}",
                point.display()
            ),
            Usage::Open(process) => write!(out, "open in {process}"),
            Usage::Swap => write!(out, "used as swap"),
            Usage::Below(upper) => write!(out, "held by {}", upper.display()),
            Usage::Unmounting => write!(out, "still being unmounted"),
        }
    }
}

/// The first reason why the device can't be removed; none if it can.
///
/// # Errors
/// When that can't be told.
pub fn find(device: Device) -> io::Result<Option<User>> {
    let layers = layers(device)?;
    if let Some(user) = active(&layers)? {
        return Ok(Some(user));
    }
    let loops = Device::all()?;
    for layer in &layers {
        let is_on_top = |it: &&Device| {
            let file = it.attribute("loop/backing_file");
            file.is_some_and(|file| Path::new(&file) == layer.node)
        };
        let holder = layer.holders.first().map(|node| familiar(node));
        if let Some(upper) = holder.or_else(|| loops.iter().find(is_on_top).map(|it| it.path())) {
            return Ok(Some(layer.user(Usage::Below(upper))));
        }
    }
    Ok(is_claimed(&device.path())?.then(|| layers[0].user(Usage::Unmounting)))
}

/// The same, but only a user that may still write. An idle device on top is none.
pub(crate) fn find_active(device: Device) -> io::Result<Option<User>> {
    active(&layers(device)?)
}

/// A process that has it open, or has it mounted at a place of its own, as a pod does.
pub(crate) fn find_workload(device: Device) -> io::Result<Option<User>> {
    in_processes(&layers(device)?, &mounts(device)?)
}

/// Its mounts in this mount namespace, those on top last.
pub(crate) fn mounts(device: Device) -> io::Result<Vec<Mount>> {
    let (layers, mut all) = (layers(device)?, mounts::all()?);
    all.retain(|mount| layers.iter().any(|layer| layer.is_mounted_by(mount)));
    Ok(all)
}

/// A device, partition or mapping.
struct Layer {
    node: PathBuf,
    /// As `7:0`.
    number: String,
    holders: Vec<PathBuf>,
    has_partitions: bool,
}

impl Layer {
    fn user(&self, usage: Usage) -> User {
        let node = familiar(&self.node);
        User { node, usage }
    }

    /// btrfs shows a made-up number.
    fn is_mounted_by(&self, mount: &Mount) -> bool {
        mount.device == self.number || mount.source == self.node
    }
}

/// The device first, then all that is on it.
fn layers(device: Device) -> io::Result<Vec<Layer>> {
    // The others may vanish while they are listed, but this one must be there.
    let mut number = Some(device.major_minor()?);
    let (mut layers, mut nodes) = (Vec::new(), vec![device.path()]);
    while let Some(node) = nodes.pop().filter(|_| layers.len() < LAYERS_MAX) {
        let folder = sysfs(&node);
        let listed = || fs::read_to_string(folder.join("dev")).ok();
        let Some(number) = number.take().or_else(listed) else {
            continue;
        };
        let holders = fs::read_dir(folder.join("holders")).into_iter().flatten();
        let holders = holders
            .flatten()
            .map(|it| Path::new("/dev").join(it.file_name()));
        let (holders, partitions) = (Vec::from_iter(holders), partitions::of(&node));
        let has_partitions = !partitions.is_empty();
        nodes.extend(partitions.into_iter().rev().map(|(_, node)| node));
        nodes.extend(holders.iter().cloned());
        layers.push(Layer {
            node,
            number: number.trim().to_owned(),
            holders,
            has_partitions,
        });
    }
    Ok(layers)
}

fn active(layers: &[Layer]) -> io::Result<Option<User>> {
    if let Some((layer, point)) = mounted(layers, mounts::all()?, &[]) {
        return Ok(Some(layer.user(Usage::Mounted(point))));
    }
    if let Some(user) = in_processes(layers, &[])? {
        return Ok(Some(user));
    }
    let swaps = fs::read_to_string("/proc/swaps").unwrap_or_default();
    for layer in layers {
        if swaps
            .split_whitespace()
            .any(|it| Path::new(it) == layer.node)
        {
            return Ok(Some(layer.user(Usage::Swap)));
        }
        if layer.holders.is_empty() && !layer.has_partitions && is_claimed(&layer.node)? {
            return Ok(Some(layer.user(Usage::Unmounting)));
        }
    }
    Ok(None)
}

/// The first mount of a layer, except at the places of `ignored`.
fn mounted<'a>(
    layers: &'a [Layer],
    mounts: Vec<Mount>,
    ignored: &[Mount],
) -> Option<(&'a Layer, PathBuf)> {
    mounts.into_iter().find_map(|mount| {
        let layer = layers.iter().find(|layer| layer.is_mounted_by(&mount))?;
        (ignored.iter().all(|it| it.point != mount.point)).then_some((layer, mount.point))
    })
}

fn in_processes(layers: &[Layer], ignored: &[Mount]) -> io::Result<Option<User>> {
    let mut namespaces = BTreeSet::from_iter(fs::read_link("/proc/self/ns/mnt"));
    // Processes end while they are listed.
    let processes = fs::read_dir("/proc")?.flatten();
    for id in processes.filter_map(|it| it.file_name().to_str()?.parse::<u32>().ok()) {
        if let Some(layer) = open_in(id, layers) {
            return Ok(Some(layer.user(Usage::Open(described(id)))));
        }
        if fs::read_link(format!("/proc/{id}/ns/mnt")).is_ok_and(|it| namespaces.insert(it))
            && let Some((layer, point)) = mounts::of_process(id)
                .ok()
                .and_then(|it| mounted(layers, it, ignored))
        {
            return Ok(Some(
                layer.user(Usage::MountedElsewhere(point, described(id))),
            ));
        }
    }
    Ok(None)
}

/// A container has its own node for a device, so numbers are compared. Files outside `/dev` are not looked at: that could hang.
fn open_in(process: u32, layers: &[Layer]) -> Option<&Layer> {
    let files = fs::read_dir(format!("/proc/{process}/fd")).ok()?;
    files.flatten().find_map(|file| {
        let path = fs::read_link(file.path()).ok()?;
        if !path.starts_with("/dev") || path.starts_with("/dev/shm") {
            return None;
        }
        let found = fs::metadata(file.path()).ok()?;
        let device = found.file_type().is_block_device().then(|| found.rdev())?;
        let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
        let number = format!("{major}:{minor}");
        layers.iter().find(|layer| layer.number == number)
    })
}

/// Whether a file system or another exclusive user has it, or one of its partitions.
fn is_claimed(node: &Path) -> io::Result<bool> {
    let flags = OFlags::RDONLY | OFlags::EXCL | OFlags::CLOEXEC;
    match rustix::fs::open(node, flags, Mode::empty()) {
        Ok(_) | Err(Errno::NXIO | Errno::NOENT) => Ok(false),
        Err(Errno::BUSY) => Ok(true),
        Err(error) => Err(error.into()),
    }
}

fn described(process: u32) -> String {
    let name = fs::read_to_string(format!("/proc/{process}/comm")).unwrap_or_default();
    format!("process {process} ({})", name.trim().escape_debug())
}

/// Users know `/dev/mapper/vg-data`, not `/dev/dm-3`.
fn familiar(node: &Path) -> PathBuf {
    match fs::read_to_string(sysfs(node).join("dm/name")) {
        Ok(name) => Path::new("/dev/mapper").join(name.trim()),
        Err(_) => node.to_owned(),
    }
}

fn sysfs(node: &Path) -> PathBuf {
    Path::new("/sys/class/block").join(node.file_name().unwrap_or_default())
}
