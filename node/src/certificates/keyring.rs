//! The authorities' keys that a node has: `ca-key.pem`, and during a rotation `ca-key.next-KEY.pem`, beside the authority's file.

use super::files;
use isthmus_transport::Certificate;
use isthmus_transport::certificates::public_key_of;
use isthmusd_admin::certificates::key_id::{id_of, key_id};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

const PRESENT: &str = "ca-key.pem";
const NEXT: &str = "ca-key.next-";
/// Keys for rotations that never began are swept away within seconds.
const KEYS_MAX: usize = 8;
const KEY_BYTES_MAX: u64 = 64 << 10;

/// A key's file. Not `Debug`, so that it can't get into a log.
#[derive(Clone)]
pub struct HeldKey {
    /// As [`key_id`] names it; empty if the file holds no usable key.
    pub id: String,
    pub pem: String,
    pub path: PathBuf,
    /// Whether it waits to become `ca-key.pem`.
    pub is_next: bool,
}

/// The keys as they were read last.
#[derive(Clone, Default)]
pub struct Keyring(pub Vec<HeldKey>);

impl Keyring {
    /// Reads the keys beside the authority's file again. One that the node may not read is not meant for it.
    pub fn reread(&self, authority: &Path) -> io::Result<Keyring> {
        let mut paths = vec![present_path(authority)];
        let entries = or_nothing(fs::read_dir(files::folder_of(authority)))?;
        for entry in entries.into_iter().flatten() {
            let name = entry?.file_name();
            if name.to_string_lossy().starts_with(NEXT) {
                paths.push(authority.with_file_name(name));
            }
        }
        let mut keys = Vec::new();
        for (index, path) in paths.into_iter().enumerate() {
            let is_fit = |it: fs::Metadata| it.is_file() && it.len() <= KEY_BYTES_MAX;
            if !or_nothing(fs::metadata(&path))?.is_some_and(is_fit) {
                continue;
            }
            let Some(bytes) = or_nothing(fs::read(&path))? else {
                continue;
            };
            let pem = String::from_utf8_lossy(&bytes).into_owned();
            let id = match self.0.iter().find(|it| it.pem == pem && it.path == path) {
                Some(known) => known.id.clone(),
                // A draft that a crash left was never durable.
                None if path.extension().is_none_or(|it| it != "pem") => String::new(),
                None => public_key_of(&bytes).map_or_else(String::new, |it| id_of(&it)),
            };
            let is_next = index > 0;
            keys.push(HeldKey {
                id,
                pem,
                path,
                is_next,
            });
        }
        Ok(Keyring(keys))
    }

    /// The key of this name.
    pub fn get(&self, id: &str) -> Option<&HeldKey> {
        self.0.iter().find(|it| it.id == id && !id.is_empty())
    }

    /// The one in `ca-key.pem`, if it belongs to one of these authorities.
    pub fn present(&self, authorities: &[Certificate]) -> Option<&HeldKey> {
        let present = self.0.iter().find(|it| !it.is_next)?;
        (authorities.iter().any(|it| key_id(it) == present.id)).then_some(present)
    }

    /// Keeps the key of a coming authority, durably.
    pub fn stage(&self, authority: &Path, id: &str, pem: &str) -> anyhow::Result<()> {
        let found = public_key_of(pem.as_bytes()).map(|it| id_of(&it));
        anyhow::ensure!(
            found.as_deref() == Some(id),
            "it is not the new authority's key"
        );
        anyhow::ensure!(
            self.0.len() < KEYS_MAX,
            "too many rotations were tried just now: wait a minute"
        );
        files::write(
            &authority.with_file_name(format!("{NEXT}{id}.pem")),
            pem,
            0o600,
        )
    }
}

/// Where the key of the authority in this file is.
pub fn present_path(authority: &Path) -> PathBuf {
    authority.with_file_name(PRESENT)
}

fn or_nothing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(it) if matches!(it.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => {
            Ok(None)
        }
        other => other.map(Some),
    }
}
