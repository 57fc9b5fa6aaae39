//! The stable names of a volume's device.

use anyhow::Context;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// The second is for fstab: for a path in `/dev`, systemd would wait until udev announces it.
const FOLDERS: [&str; 2] = ["/dev/isthmus", "/run/isthmus-volumes"];

/// Lets the names lead to `device`, unless they lead to one of `others`. Returns whether they do.
pub fn give(volume: &str, device: &Path, others: &[PathBuf]) -> anyhow::Result<bool> {
    let mut are_given = true;
    for folder in FOLDERS.map(Path::new) {
        let name = folder.join(volume);
        if fs::read_link(&name).is_ok_and(|target| others.contains(&target)) {
            are_given = false;
            continue;
        }
        let draft = folder.join(format!(".{volume}"));
        fs::create_dir_all(folder)
            .and_then(|()| remove(&draft))
            .and_then(|()| symlink(device, &draft))
            .and_then(|()| fs::rename(&draft, &name))
            .with_context(|| format!("can't create {}", name.display()))?;
    }
    Ok(are_given)
}

/// Removes the names, unless they lead to one of `others`.
pub fn withdraw(volume: &str, others: &[PathBuf]) -> anyhow::Result<()> {
    for folder in FOLDERS.map(Path::new) {
        let name = folder.join(volume);
        if fs::read_link(&name).is_ok_and(|target| !others.contains(&target)) {
            remove(&name).with_context(|| format!("can't remove {}", name.display()))?;
        }
    }
    Ok(())
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        outcome => outcome,
    }
}
