//! Names in the data directory: which are allowed, and how files appear and vanish whole, whatever moment a crash takes.
//!
//! A file is made under a name that ends in `.creating` and renamed when it is whole and synced; what is removed is first
//! renamed to `.removing`. Such leftovers of a crash are never listed, and are swept at the next start.

use std::fs::{self, File};
use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

const CREATING: &str = ".creating";
const REMOVING: &str = ".removing";

/// `path` below `root`. Only plain names are taken: no root, no `.`, no `..`, no name of a leftover.
pub(crate) fn below(root: &Path, path: &str) -> io::Result<PathBuf> {
    let refuse = || {
        io::Error::new(
            io::ErrorKind::InvalidInput,
            format!("{path:?} is not a path inside the data directory"),
        )
    };
    let plain = Path::new(path)
        .components()
        .all(|component| matches!(component, Component::Normal(_)));
    if path.is_empty() || !plain || path.contains('\0') || is_leftover(path) {
        return Err(refuse());
    }
    Ok(root.join(path))
}

fn is_leftover(name: &str) -> bool {
    name.ends_with(CREATING) || name.ends_with(REMOVING)
}

fn with_ending(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(ending);
    PathBuf::from(name)
}

fn parent(path: &Path) -> &Path {
    path.parent().expect("a path below the root has a parent")
}

/// Makes the names in `folder` durable.
pub(crate) fn sync_folder(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Makes the folder of `path` and all folders above it, up to `root`, durably.
fn create_parents(root: &Path, path: &Path) -> io::Result<()> {
    let folder = parent(path);
    if folder.is_dir() {
        return Ok(());
    }
    create_parents(root, folder)?;
    fs::create_dir(folder)?;
    assert!(
        folder.starts_with(root),
        "{} is below the root",
        folder.display()
    );
    sync_folder(parent(folder))
}

/// Makes a file that holds what `fill` writes into it: after a crash it is there whole, or not at all.
pub(crate) fn create_whole(
    root: &Path,
    path: &Path,
    fill: impl FnOnce(&File) -> io::Result<()>,
) -> io::Result<()> {
    if path.symlink_metadata().is_ok() {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    create_parents(root, path)?;
    let unfinished = with_ending(path, CREATING);
    let made = File::create(&unfinished)
        .and_then(|file| fill(&file).and_then(|()| file.sync_all()))
        .and_then(|()| fs::rename(&unfinished, path));
    if let Err(error) = made {
        // The space of a file that could not be made whole is given back at once; if that fails too, at the next start.
        let _ = fs::remove_file(&unfinished);
        return Err(error);
    }
    sync_folder(parent(path))
}

/// Takes the name from a file, or a folder with all it holds, durably and as one step. Gives the leftover, which still holds the space,
/// for [`remove_now`]. Absent is fine.
pub(crate) fn retire(path: &Path) -> io::Result<Option<PathBuf>> {
    // An earlier leftover of that name may not be gone yet.
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let count = COUNT.fetch_add(1, Ordering::Relaxed);
    let leftover = with_ending(path, &format!(".{count}{REMOVING}"));
    // Opened first: short of a descriptor, nothing is left half done.
    let renamed =
        File::open(parent(path)).and_then(|folder| fs::rename(path, &leftover).map(|()| folder));
    match renamed {
        Ok(folder) => folder.sync_all().map(|()| Some(leftover)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

pub(crate) fn remove_now(path: &Path) -> io::Result<()> {
    let metadata = match path.symlink_metadata() {
        Ok(metadata) => metadata,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    if metadata.is_dir() {
        fs::remove_dir_all(path)
    } else {
        fs::remove_file(path)
    }
}

/// The names in a folder, sorted, without leftovers; an absent folder is empty.
pub(crate) fn names(folder: &Path) -> io::Result<Vec<String>> {
    let entries = match fs::read_dir(folder) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let mut names = Vec::new();
    for entry in entries {
        // A name that is not UTF-8 is none of ours.
        if let Ok(name) = entry?.file_name().into_string()
            && !is_leftover(&name)
        {
            names.push(name);
        }
    }
    names.sort();
    Ok(names)
}

/// Removes the leftovers of crashes from a data directory. It enters only the folders of volumes, journals and kvdb: another one may
/// be unreadable, or on a disk that hangs.
pub(crate) fn sweep(root: &Path) -> io::Result<()> {
    sweep_below(root, |name| {
        name == "volumes" || name.starts_with("journal") || name.starts_with("raft")
    })
}

fn sweep_below(folder: &Path, enters: fn(&str) -> bool) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name();
        if name.to_str().is_some_and(is_leftover) {
            remove_now(&entry.path())?;
        } else if name.to_str().is_some_and(enters) && entry.file_type()?.is_dir() {
            sweep_below(&entry.path(), |_| true)?;
        }
    }
    Ok(())
}
