//! A repository in a folder, usually on a file server. All calls block.

use crate::error::Error;
use crate::id::Id;
use crate::object::{LISTED_MAX, Object, Part, too_large, too_many};
use bytes::Bytes;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// Files are written here, and then moved to their names.
pub(crate) const UNFINISHED: &str = "isthmus/unfinished";

#[derive(Clone)]
pub(super) struct Folder {
    pub root: PathBuf,
    /// Whether `config` must exist. Without it the share is unmounted: missing files are not lost, and writes would go to the local disk.
    pub is_established: bool,
}

impl Folder {
    /// Creates the last component of the root, and restic's folders. On a mounted share, it creates the root's parents too.
    pub fn prepare(&self) -> Result<(), Error> {
        let missing = Vec::from_iter(self.root.ancestors().take_while(|it| !it.exists()));
        let existing = missing
            .last()
            .and_then(|it| it.parent()?.canonicalize().ok());
        let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
        if existing.is_some_and(|it| is_on_share(&mounts, &it)) {
            for folder in missing.iter().rev() {
                make_folder(folder).map_err(|error| self.explain(error))?;
            }
        }
        make_folder(&self.root).map_err(|error| match (error.kind(), self.root.parent()) {
            (ErrorKind::NotFound, Some(parent)) => Error::Invalid(format!(
                "the folder {} does not exist. Check that the share is mounted, or create the folder",
                parent.display()
            )),
            _ => self.explain(error),
        })?;
        for name in ["data", "index", "keys", "locks", "snapshots"] {
            make_folder(&self.root.join(name)).map_err(|error| self.explain(error))?;
        }
        Ok(())
    }

    pub fn get(&self, path: &str, part: &Part) -> Result<Option<Bytes>, Error> {
        let (start, length) = match part {
            Part::Whole { bytes_max } => (0, bytes_max + 1),
            Part::Range(range) => (range.start, range.end - range.start),
        };
        let read = || {
            let mut file = File::open(self.root.join(path))?;
            let mut data = Vec::with_capacity(length.min(file.metadata()?.len()) as usize);
            file.seek(SeekFrom::Start(start))?;
            file.take(length).read_to_end(&mut data)?;
            Ok(Bytes::from(data))
        };
        match (self.found(read())?, part) {
            (Some(data), Part::Whole { .. }) if data.len() as u64 == length => Err(too_large(path)),
            (data, _) => Ok(data),
        }
    }

    /// Writes durably and atomically. Returns false if `if_absent` is set and the file exists.
    pub fn put(&self, path: &str, mut data: impl Read, if_absent: bool) -> Result<bool, Error> {
        self.check_mounted()?;
        let unfinished = self.root.join(UNFINISHED).join(Id::random().to_string());
        let target = self.root.join(path);
        let mut write = || {
            let folder = target.parent().unwrap_or(&self.root);
            self.make_folders(&self.root.join(UNFINISHED))?;
            self.make_folders(folder)?;
            let mut file = File::options()
                .write(true)
                .create_new(true)
                .mode(0o660)
                .open(&unfinished)?;
            io::copy(&mut data, &mut file)?;
            file.sync_all()?;
            // NFS has no rename that refuses to replace, but its link does.
            let moved = match if_absent {
                true => fs::hard_link(&unfinished, &target),
                false => fs::rename(&unfinished, &target),
            };
            match moved {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
                moved => moved.and_then(|()| sync_folder(folder)).map(|()| true),
            }
        };
        let written = write();
        let _ = fs::remove_file(&unfinished);
        written.map_err(|error| match error.raw_os_error() {
            Some(libc::EPERM | libc::EOPNOTSUPP) if if_absent => Error::Unsupported(format!(
                "{} does not support hard links, which keep two clusters from overwriting each other's backups. Use NFS or S3, or give the repository --unconditional-writes",
                self.root.display()
            )),
            _ => self.explain(error),
        })
    }

    pub fn delete(&self, path: &str) -> Result<(), Error> {
        let path = self.root.join(path);
        let removed = fs::remove_file(&path);
        let synced = removed.and_then(|()| sync_folder(path.parent().unwrap_or(&self.root)));
        self.found(synced).map(drop)
    }

    /// The files in a folder and in its direct subfolders.
    pub fn list(&self, folder: &str) -> Result<Vec<Object>, Error> {
        let mut objects = Vec::new();
        let mut folders = vec![(self.root.join(folder), true)];
        while let Some((path, is_top)) = folders.pop() {
            for entry in self.found(fs::read_dir(path))?.into_iter().flatten() {
                let entry = entry.map_err(|error| self.explain(error))?;
                match self.found(fs::metadata(entry.path()))? {
                    Some(it) if it.is_file() => objects.push(Object {
                        name: entry.file_name().to_string_lossy().into_owned(),
                        bytes: it.len(),
                        modified_ms: it
                            .mtime()
                            .saturating_mul(1000)
                            .saturating_add(it.mtime_nsec() / 1_000_000),
                    }),
                    Some(it) if it.is_dir() && is_top => folders.push((entry.path(), false)),
                    _ => {}
                }
                if objects.len() + folders.len() > LISTED_MAX {
                    return Err(too_many(folder));
                }
            }
        }
        Ok(objects)
    }

    fn make_folders(&self, folder: &Path) -> io::Result<()> {
        if folder == self.root || folder.is_dir() {
            return Ok(());
        }
        self.make_folders(folder.parent().unwrap_or(&self.root))?;
        make_folder(folder)
    }

    fn found<T>(&self, result: io::Result<T>) -> Result<Option<T>, Error> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(error) if error.kind() == ErrorKind::NotFound => {
                self.check_mounted().map(|()| None)
            }
            Err(error) => Err(self.explain(error)),
        }
    }

    fn check_mounted(&self) -> Result<(), Error> {
        if self.is_established {
            fs::metadata(self.root.join("config")).map_err(|error| self.explain(error))?;
        }
        Ok(())
    }

    fn explain(&self, error: io::Error) -> Error {
        let root = self.root.display();
        match error.kind() {
            ErrorKind::NotFound => Error::NoRepository(format!("file://{root}")),
            ErrorKind::NotADirectory => Error::Invalid(format!("{root} is not a folder")),
            ErrorKind::ReadOnlyFilesystem => Error::ReadOnly(root.to_string()),
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
                Error::Full(format!("{root}: {error}"))
            }
            ErrorKind::PermissionDenied => Error::Refused(format!(
                "{root}, for the user of isthmusd: {error}; if restic ran as another user, give its files back with chown -R"
            )),
            _ => Error::Unreachable(format!("{root}: {error}")),
        }
    }
}

/// Whether the mount table has the folder on a network file system. Elsewhere, a missing parent suggests an unmounted share.
fn is_on_share(mounts: &str, folder: &Path) -> bool {
    let above = mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(1);
        let (point, kind) = (fields.next()?.replace("\\040", " "), fields.next()?);
        folder.starts_with(&point).then_some((point.len(), kind))
    });
    matches!(
        above.max_by_key(|it| it.0),
        Some((_, "nfs" | "nfs4" | "cifs" | "smb3" | "ceph"))
    )
}

fn make_folder(folder: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o770).create(folder) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        made => made.and_then(|()| sync_folder(folder.parent().unwrap_or(folder))),
    }
}

fn sync_folder(folder: &Path) -> io::Result<()> {
    match File::open(folder)?.sync_all() {
        // Some network file systems can't sync a folder. Their servers make each change durable before they answer.
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::InvalidInput | ErrorKind::Unsupported
            ) =>
        {
            Ok(())
        }
        synced => synced,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_mounted_network_file_system_is_a_share() {
        let mounts =
            "a / ext4 rw\nb /mnt/nas autofs rw\nc:/ /mnt/nas nfs4 rw\nd /mnt/nas/local xfs rw";
        let found = ["/mnt/nas/a", "/mnt/nas2", "/mnt/nas/local/a"]
            .map(|it| is_on_share(mounts, Path::new(it)));
        assert_eq!(found, [true, false, false]);
    }

    #[test]
    fn full_and_read_only_disks_are_explained() {
        let folder = Folder {
            root: "/mnt/nas".into(),
            is_established: true,
        };
        let explain = |code| folder.explain(io::Error::from_raw_os_error(code));
        assert!(explain(libc::EROFS).to_string().contains("ReadWritePaths"));
        assert!(matches!(explain(libc::ENOSPC), Error::Full(_)));
        assert!(matches!(explain(libc::EDQUOT), Error::Full(_)));
        assert!(explain(libc::ESTALE).is_transient());
    }
}
