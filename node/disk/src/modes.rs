//! Only a node's user may read what the node stores: folders are 0700, files 0600.

use rustix::fs::Mode;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const GROUP_AND_OTHERS: u32 = 0o077;
/// Of a folder that is there to be shared, like `/tmp`.
const STICKY: u32 = 0o1000;

/// All that this process and its children make from now on is private, whatever its umask was.
pub fn make_new_files_private() {
    rustix::process::umask(Mode::from_raw_mode(GROUP_AND_OTHERS));
}

/// Makes `folder` private, and what is in it under the names that are ours. Links in it are not followed. What can't be changed stops
/// nothing: one warning tells of it.
pub fn tighten(folder: &Path, is_ours: fn(&str) -> bool) {
    if let Err(error) = folder.canonicalize().and_then(|it| walk(&it, is_ours)) {
        tracing::warn!(%error, folder = %folder.display(), "other users may be able to read data: make the node's user the owner of the directory and its contents");
    }
}

fn walk(path: &Path, is_ours: fn(&str) -> bool) -> io::Result<()> {
    let metadata = path.symlink_metadata()?;
    let mode = metadata.permissions().mode();
    let mut result = Ok(());
    if mode & GROUP_AND_OTHERS != 0 && mode & STICKY == 0 && !metadata.is_symlink() {
        result = fs::set_permissions(path, Permissions::from_mode(mode & !GROUP_AND_OTHERS));
    }
    if metadata.is_dir() {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            if entry.file_name().to_str().is_some_and(is_ours) {
                result = result.and(walk(&entry.path(), |_| true));
            }
        }
    }
    result
}
