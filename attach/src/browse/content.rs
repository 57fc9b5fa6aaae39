//! Finds the file systems in an image, also in partitions and under LUKS, and mounts them read-only.

use super::probe;
use crate::device::loop_device::LoopDevice;
use crate::luks::{self, Key};
use crate::mounts;
use anyhow::{Context, anyhow, bail};
use rustix::io::Errno;
use rustix::mount::{MountFlags, mount, mount_bind, mount_remount};
use std::ffi::CStr;
use std::fs::{self, File};
use std::ops::Range;
use std::path::{Path, PathBuf};

/// The image may come from a virtual machine that is not trusted.
const SAFE: MountFlags = MountFlags::NOSUID.union(MountFlags::NODEV);
const READ_ONLY: MountFlags = SAFE.union(MountFlags::RDONLY);

/// The mounting of one image.
pub struct Mounter<'a> {
    /// The source of all its mounts in the list of mounts: a free path in a private folder with a unique name.
    pub name: &'a Path,
    /// Unlocks LUKS.
    pub key: Option<&'a Key>,
    /// Whether journals are replayed.
    pub replays: bool,
    /// The folders that were mounted, each with the type of its file system.
    pub mounted: Vec<(PathBuf, String)>,
    /// For people: partitions that were left out, and journals that were not replayed.
    pub notes: Vec<String>,
}

/// The layers that were passed already. None is entered twice.
#[derive(Clone, Copy, Default)]
struct Within {
    partition: bool,
    luks: bool,
}

/// How to mount one type of file system.
struct Recipe {
    driver: &'static str,
    options: &'static CStr,
    /// The options that skip the journal, if it has one.
    without_replay: Option<&'static CStr>,
}

impl Mounter<'_> {
    /// Mounts the image's file system on `directory`, or each partition's on `directory/pN`.
    ///
    /// # Errors
    /// If it has none that can be mounted. Nothing stays mounted then.
    pub fn mount_content(&mut self, image: &Path, directory: &Path) -> anyhow::Result<()> {
        let bytes = fs::metadata(image)?.len();
        self.place(image, 0..bytes, directory, Within::default())
    }

    /// Shows the image itself as the read-only file `directory/file_name`.
    ///
    /// # Errors
    /// The kernel's. Nothing stays mounted then.
    pub fn mount_raw(
        &mut self,
        image: &Path,
        directory: &Path,
        file_name: &str,
    ) -> anyhow::Result<()> {
        self.in_empty_folder(directory, |this| {
            let file = directory.join(file_name);
            File::create(&file)?;
            mount_bind(image, &file)?;
            if let Err(error) = mount_remount(&file, READ_ONLY | MountFlags::BIND, "") {
                mounts::unmount(&file)?;
                return Err(error.into());
            }
            this.mounted.push((file, "raw".to_owned()));
            Ok(())
        })
    }

    /// Unmounts all that was mounted on the directory or below it.
    pub fn undo(&self, directory: &Path) {
        if !self.mounted.is_empty() {
            // It fails only if somebody has done it already.
            let _ = rustix::mount::unmount(directory, rustix::mount::UnmountFlags::DETACH);
        }
    }

    fn place(
        &mut self,
        file: &Path,
        range: Range<u64>,
        directory: &Path,
        within: Within,
    ) -> anyhow::Result<()> {
        let tags = probe::tags(file, &range)?;
        match tags.get("TYPE").map(String::as_str) {
            Some("crypto_LUKS") if !within.luks => {
                let key = self
                    .key
                    .context("it is encrypted with LUKS: give its key with --key-file")?;
                let (_held, base) =
                    LoopDevice::temporary(file, range).context("can't create a loop device")?;
                let folder = self
                    .name
                    .parent()
                    .and_then(Path::file_name)
                    .unwrap_or_default();
                let name = format!("isthmus-{}-{}", folder.display(), base.number);
                let (_open, mapping) = luks::open_temporarily(base, &name, key)?;
                let within = Within {
                    luks: true,
                    ..within
                };
                self.place(&mapping.path(), 0..mapping.bytes()?, directory, within)
            }
            Some(kind) => {
                let recipe = recipe(kind, tags.contains_key("EXT_JOURNAL")).with_context(|| {
                    format!("it holds {kind}, which this command does not mount")
                })?;
                self.mount_one(file, range, directory, &recipe)?;
                self.mounted.push((directory.to_owned(), kind.to_owned()));
                Ok(())
            }
            None if tags.contains_key("PTTYPE") && !within.partition => {
                let within = Within {
                    partition: true,
                    ..within
                };
                self.in_empty_folder(directory, |this| {
                    this.partitions(file, range.end, directory, within)
                })
            }
            None => bail!("it holds no file system"),
        }
    }

    /// The image does not tell the sector size of the disk that its user saw.
    fn partitions(
        &mut self,
        file: &Path,
        bytes: u64,
        directory: &Path,
        within: Within,
    ) -> anyhow::Result<()> {
        let mut chosen = Vec::new();
        for sector_bytes in [4096, 512] {
            let all = probe::partitions(file, bytes, sector_bytes)?;
            let mut known = 0;
            for (_, range) in &all {
                known += usize::from(probe::tags(file, range)?.contains_key("TYPE"));
            }
            chosen.push((known, all));
        }
        let all = chosen.into_iter().max_by_key(|it| (it.0, it.1.len()));
        let mut skipped = Vec::new();
        for (number, range) in all.unwrap_or_default().1 {
            let folder = directory.join(format!("p{number}"));
            fs::create_dir(&folder)?;
            if let Err(error) = self.place(file, range, &folder, within) {
                skipped.push(format!("partition {number}: {error:#}"));
                fs::remove_dir(&folder)?;
            }
        }
        if self.mounted.is_empty() && skipped.is_empty() {
            bail!("its partition table is empty");
        }
        if self.mounted.is_empty() {
            bail!(
                "none of its partitions can be mounted. {}",
                skipped.join("; ")
            );
        }
        self.notes
            .extend(skipped.iter().map(|it| format!("left out {it}")));
        Ok(())
    }

    /// Covers the directory with a small tmpfs, so that the mount points in it leave no trace.
    fn in_empty_folder(
        &mut self,
        directory: &Path,
        fill: impl FnOnce(&mut Self) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        mount(self.name, directory, "tmpfs", SAFE, c"size=64k,mode=755")
            .context("can't mount a tmpfs")?;
        let filled = fill(self).and_then(|()| Ok(mount_remount(directory, READ_ONLY, "")?));
        if filled.is_err() {
            rustix::mount::unmount(directory, rustix::mount::UnmountFlags::DETACH)?;
        }
        filled
    }

    /// The device is writable, so the kernel replays the journal although the mount is read-only.
    fn mount_one(
        &mut self,
        file: &Path,
        range: Range<u64>,
        directory: &Path,
        recipe: &Recipe,
    ) -> anyhow::Result<()> {
        let (_held, device) =
            LoopDevice::temporary(file, range).context("can't create a loop device")?;
        std::os::unix::fs::symlink(crate::device::Device::Loop(device).path(), self.name)?;
        // A second attempt without the journal would find the overlay half replayed.
        let options = recipe.without_replay.filter(|_| !self.replays);
        let options = options.unwrap_or(recipe.options);
        let outcome = mount(self.name, directory, recipe.driver, READ_ONLY, options);
        fs::remove_file(self.name)?;
        if recipe.options == c"noload" {
            let note = "an external journal is not replayed, so the newest changes may be missing";
            self.notes.push(note.to_owned());
        }
        outcome.map_err(|error| match error {
            Errno::NODEV => anyhow!("this machine's kernel has no driver for {}", recipe.driver),
            error => anyhow!(
                "the kernel refuses its {} ({error}); dmesg tells why, and --no-replay skips a damaged journal",
                recipe.driver
            ),
        })
    }
}

/// Btrfs and ZFS are missing because they find their devices by UUID, and could mix this copy with the original.
fn recipe(kind: &str, has_external_journal: bool) -> Option<Recipe> {
    let (driver, options, without_replay) = match kind {
        // That journal is the original's, and a replay would write to it.
        "ext3" | "ext4" if has_external_journal => ("ext4", c"noload", None),
        "ext2" | "ext3" | "ext4" => ("ext4", c"", Some(c"noload")),
        // The original may be mounted on this machine.
        "xfs" => ("xfs", c"nouuid", Some(c"nouuid,norecovery")),
        "vfat" => ("vfat", c"", None),
        "exfat" => ("exfat", c"", None),
        "ntfs" => ("ntfs3", c"", None),
        _ => return None,
    };
    Some(Recipe {
        driver,
        options,
        without_replay,
    })
}
