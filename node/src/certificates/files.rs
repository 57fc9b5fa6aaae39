//! Replaces TLS files so that a crash, or a reader at any moment, finds the whole old file or the whole new one.

use anyhow::Context;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Replaces a file of certificates. The node's user can read it, whoever writes it with whatever umask.
pub fn write_certificates(path: &Path, pem: &str) -> anyhow::Result<()> {
    anyhow::ensure!(
        !fs::read(path).is_ok_and(|old| String::from_utf8_lossy(&old).contains("PRIVATE KEY")),
        "{} also holds a private key, which would be lost: move the key to a file of its own",
        path.display()
    );
    write(path, pem, 0o644)
}

/// Creates or replaces a file. A symbolic link stays, and its target is replaced.
pub fn write(path: &Path, text: &str, mode: u32) -> anyhow::Result<()> {
    let path = &fs::canonicalize(path).or_else(|_| std::path::absolute(path))?;
    // Several nodes may share the folder.
    let draft = path.with_extension(format!(
        "{:016x}.new",
        isthmusd_data_path::random::number()?
    ));
    let write = || {
        let mut file = File::options()
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(&draft)?;
        file.set_permissions(Permissions::from_mode(mode))?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        rename(&draft, path)
    };
    write()
        .inspect_err(|_| _ = fs::remove_file(&draft))
        .with_context(|| format!("can't write {}", path.display()))
}

/// Renames a file durably, within its folder.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    File::open(folder_of(to))?.sync_all()
}

/// Deletes a file durably.
pub fn remove(path: &Path) -> anyhow::Result<()> {
    fs::remove_file(path)
        .and_then(|()| File::open(folder_of(path))?.sync_all())
        .with_context(|| format!("can't delete {}", path.display()))
}

/// Locks the folder of this file until the result is dropped. Several nodes may share it, as those of a quickstart do.
pub fn lock(path: &Path) -> anyhow::Result<File> {
    let folder = folder_of(path);
    let opened = File::open(&folder).with_context(|| format!("can't open {}", folder.display()))?;
    // A file system without locks, such as NFS for a folder, must not keep a certificate from being renewed.
    if let Err(error) = opened.lock() {
        tracing::debug!(%error, "can't lock the certificates' folder");
    }
    Ok(opened)
}

/// The folder that a file is in.
pub fn folder_of(path: &Path) -> PathBuf {
    path.with_file_name(".")
}
