//! Finds out from sysfs whether a directory is on dm-crypt.

use rustix::fs::{major, minor};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Layers of block devices that are followed.
const DEPTH_MAX: u32 = 16;
/// cryptsetup's UUIDs begin with `CRYPT-` and a type. These types only verify data.
const PLAINTEXT_TYPES: [&str; 3] = ["INTEGRITY", "VERITY", "SUBDEV"];

/// None if the file system names no block device, like btrfs, ZFS and tmpfs.
pub fn of_directory(path: &Path) -> Option<bool> {
    let device = path.metadata().ok()?.dev();
    let folder = format!("/sys/dev/block/{}:{}", major(device), minor(device));
    of_device(Path::new(&folder), DEPTH_MAX)
}

/// A device is encrypted if it is dm-crypt, or if all devices below it are encrypted.
fn of_device(folder: &Path, depth: u32) -> Option<bool> {
    let (folder, depth) = (folder.canonicalize().ok()?, depth.checked_sub(1)?);
    let uuid = fs::read_to_string(folder.join("dm/uuid")).unwrap_or_default();
    if uuid
        .strip_prefix("CRYPT-")
        .is_some_and(|kind| !PLAINTEXT_TYPES.iter().any(|it| kind.starts_with(it)))
    {
        return Some(true);
    }
    if folder.join("partition").exists() {
        return of_device(folder.parent()?, depth);
    }
    let below = fs::read_dir(folder.join("slaves"))
        .ok()?
        .map(|it| of_device(&it.ok()?.path(), depth));
    let below: Vec<bool> = below.collect::<Option<_>>()?;
    Some(!below.is_empty() && !below.contains(&false))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_is_encrypted_only_if_every_path_to_a_disk_is() {
        let sys = tempfile::tempdir().unwrap();
        for (name, uuid, below, expected) in [
            ("sda", "", &[][..], Some(false)),
            ("sda/sda1", "", &[], Some(false)),
            ("luks", "CRYPT-LUKS2-1-data", &["sda/sda1"], Some(true)),
            ("checked", "CRYPT-INTEGRITY-data", &["sda"], Some(false)),
            ("lvm", "LVM-1", &["luks"], Some(true)),
            ("mixed", "LVM-2", &["luks", "sda"], Some(false)),
            ("md0", "", &["luks", "lvm"], Some(true)),
            ("md0/md0p1", "", &[], Some(true)),
            ("circle", "", &["circle"], None),
        ] {
            let folder = sys.path().join(name);
            fs::create_dir_all(folder.join("dm")).unwrap();
            fs::write(folder.join("dm/uuid"), uuid).unwrap();
            match name.contains('/') {
                true => fs::write(folder.join("partition"), "1").unwrap(),
                false => fs::create_dir(folder.join("slaves")).unwrap(),
            }
            for (index, lower) in below.iter().enumerate() {
                std::os::unix::fs::symlink(
                    sys.path().join(lower),
                    folder.join(format!("slaves/{index}")),
                )
                .unwrap();
            }
            assert_eq!(of_device(&folder, DEPTH_MAX), expected, "{name}");
        }
        assert_eq!(of_directory(Path::new("/proc")), None);
    }
}
