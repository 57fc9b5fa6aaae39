//! Replaces TLS files so that a crash, or a reader at any moment, finds the whole old file or the whole new one.

use anyhow::Context;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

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
    File::open(to.with_file_name("."))?.sync_all()
}
