//! Files that appear whole, durably, and with their final owner and mode.

use super::account::Account;
use anyhow::Context;
use isthmusd_data_path::random;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

/// Far more than any bundle or certificate chain.
const BYTES_MAX: u64 = 2 << 20;

/// A private folder for certificates that are being checked. It is removed when dropped.
pub struct Scratch(pub PathBuf);

impl Scratch {
    /// Creates one, with a subfolder `tls`.
    pub fn new() -> anyhow::Result<Scratch> {
        let path = std::env::temp_dir().join(format!("isthmusd-{:016x}", random::number()?));
        DirBuilder::new()
            .mode(0o700)
            .create(&path)
            .with_context(|| {
                format!(
                    "can't create {} (set TMPDIR to use another place)",
                    path.display()
                )
            })?;
        let scratch = Scratch(path);
        fs::create_dir(scratch.tls())?;
        Ok(scratch)
    }

    pub fn tls(&self) -> PathBuf {
        self.0.join("tls")
    }

    /// Takes this folder's name out of a message: it is gone by the time anyone reads it.
    pub fn reword(&self, error: &io::Error) -> anyhow::Error {
        anyhow::Error::msg(
            error
                .to_string()
                .replace(&format!("{}/", self.tls().display()), ""),
        )
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Whatever stays is private.
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Whether the name is taken, even by a dangling link.
pub fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

/// Reads a small file.
pub fn read(path: &Path) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes))
        .with_context(|| format!("can't read {}", path.display()))?;
    anyhow::ensure!(
        bytes.len() as u64 <= BYTES_MAX,
        "{} has more than {BYTES_MAX} bytes: check that it is the right file",
        path.display()
    );
    Ok(bytes)
}

/// Reads certificates that everyone will be allowed to read.
pub fn read_public(path: &Path) -> anyhow::Result<Vec<u8>> {
    let bytes = read(path)?;
    anyhow::ensure!(
        !String::from_utf8_lossy(&bytes).contains("PRIVATE KEY"),
        "{} holds a private key: use a file with certificates only",
        path.display()
    );
    Ok(bytes)
}

/// Writes a file whose name must be free, and removes it again if that fails.
pub fn create(path: &Path, bytes: &[u8], mode: u32, owner: Option<Account>) -> anyhow::Result<()> {
    let opened = File::options()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(path);
    let written = opened.and_then(|mut file| {
        file.write_all(bytes)
            .and_then(|()| assign(&file, mode, owner))
            .inspect_err(|_| _ = fs::remove_file(path))
    });
    written.with_context(|| format!("can't write {}", path.display()))
}

/// Puts a file in place atomically.
pub fn place(path: &Path, bytes: &[u8], mode: u32, owner: Option<Account>) -> anyhow::Result<()> {
    let draft = path.with_extension(format!("{:016x}.new", random::number()?));
    create(&draft, bytes, mode, owner)?;
    fs::rename(&draft, path)
        .inspect_err(|_| _ = fs::remove_file(&draft))
        .and_then(|()| sync_parent(path))
        .with_context(|| format!("can't write {}", path.display()))
}

/// Creates the missing folders of an absolute path so that everyone may pass through, whatever the umask is.
pub fn create_folders(path: &Path) -> anyhow::Result<()> {
    let missing: Vec<&Path> = path.ancestors().take_while(|it| !it.is_dir()).collect();
    for folder in missing.into_iter().rev() {
        fs::create_dir(folder)
            .and_then(|()| fs::set_permissions(folder, Permissions::from_mode(0o755)))
            .and_then(|()| sync_parent(folder))
            .with_context(|| format!("can't create {}", folder.display()))?;
    }
    Ok(())
}

/// Creates a folder if needed, and gives it to the node's user.
pub fn hand_over(folder: &Path, mode: u32, owner: Option<Account>) -> anyhow::Result<()> {
    create_folders(folder)?;
    File::open(folder)
        .and_then(|it| assign(&it, mode, owner))
        .with_context(|| format!("can't set the owner and mode of {}", folder.display()))
}

fn assign(file: &File, mode: u32, owner: Option<Account>) -> io::Result<()> {
    if let Some(Account { user, group }) = owner {
        fchown(file, Some(user), Some(group))?;
    }
    file.set_permissions(Permissions::from_mode(mode))?;
    file.sync_all()
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.parent().unwrap_or(path))?.sync_all()
}
