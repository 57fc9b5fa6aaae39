//! The stable names of a volume's device (`db`) and of its partitions (`db-part1`).
//!
//! A volume may be called `db-part1`, too. The name then stays with whichever had it first.

use anyhow::Context;
use isthmus_attach::partitions;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// The second is for fstab: for a path in `/dev`, systemd would wait until udev announces it.
const FOLDERS: [&str; 2] = ["/dev/isthmus", "/run/isthmus-volumes"];
const PART: &str = "-part";

/// Lets the names lead to `device`, unless they lead to one of `others` or to a partition. Returns whether they do.
pub fn give(volume: &str, device: &Path, others: &[PathBuf]) -> anyhow::Result<bool> {
    let mut are_given = true;
    for folder in FOLDERS.map(Path::new) {
        let name = folder.join(volume);
        let is_taken =
            |target: PathBuf| others.contains(&target) || is_partition(&target) && target.exists();
        if fs::read_link(&name).is_ok_and(is_taken) {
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
    follow_partitions(volume)?;
    Ok(are_given)
}

/// Removes the names, unless they lead to one of `others`.
pub fn withdraw(volume: &str, others: &[PathBuf]) -> anyhow::Result<()> {
    withdraw_if(volume, |target| {
        !is_partition(target) && !others.iter().any(|other| other == target)
    })
}

/// Removes the names if they lead to `device`.
pub fn withdraw_from(volume: &str, device: &Path) -> anyhow::Result<()> {
    withdraw_if(volume, |target| target == device)
}

fn withdraw_if(volume: &str, is_meant: impl Fn(&Path) -> bool) -> anyhow::Result<()> {
    for folder in FOLDERS.map(Path::new) {
        let name = folder.join(volume);
        if fs::read_link(&name).is_ok_and(|target| is_meant(&target)) {
            remove(&name).with_context(|| format!("can't remove {}", name.display()))?;
        }
    }
    follow_partitions(volume)
}

/// Gives names to the partitions of the device that has the volume's name, and removes those of partitions that are gone.
pub fn follow_partitions(volume: &str) -> anyhow::Result<()> {
    for folder in FOLDERS.map(Path::new).into_iter().filter(|it| it.exists()) {
        follow_partitions_in(folder, volume)
            .with_context(|| format!("can't name {volume}'s partitions in {}", folder.display()))?;
    }
    Ok(())
}

fn follow_partitions_in(folder: &Path, volume: &str) -> io::Result<()> {
    // The commands and the attachment's process all do this. The last one sees the latest state.
    let turn = File::open(folder)?;
    turn.lock()?;
    let prefix = format!("{volume}{PART}");
    let wanted = fs::read_link(folder.join(volume)).map(|disk| partitions::of(&disk));
    let wanted = wanted.unwrap_or_default();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name();
        let number = name
            .to_str()
            .and_then(|it| it.strip_prefix(&prefix)?.parse().ok());
        if let (Some(number), Ok(target)) = (number, fs::read_link(entry.path()))
            && is_partition(&target)
            && !wanted.contains(&(number, target))
        {
            remove(&entry.path())?;
        }
    }
    for (number, node) in wanted {
        match symlink(node, folder.join(format!("{prefix}{number}"))) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            outcome => outcome?,
        }
    }
    Ok(())
}

/// `/dev/nbd0p1` is one, and `/dev/loop1` is not.
fn is_partition(node: &Path) -> bool {
    let is_digit = |letter: char| letter.is_ascii_digit();
    let name = node.to_string_lossy();
    let disk = name.trim_end_matches(is_digit).strip_suffix('p');
    disk.is_some_and(|disk| disk.ends_with(is_digit))
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        outcome => outcome,
    }
}
