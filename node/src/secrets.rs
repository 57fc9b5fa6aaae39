//! The keys that encrypt the secrets in the catalog (decision 73). Only data nodes have them, each in a file of its own.

use crate::certificates::files;
use anyhow::Context;
use isthmusd_workers::secrets::SecretKey;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// This node's keys. A key is never deleted, because a saved catalog may need it.
pub struct SecretKeys {
    folder: PathBuf,
    keys: Mutex<BTreeMap<u64, SecretKey>>,
}

impl SecretKeys {
    /// Reads the keys in a data directory. One that can't be read is fetched from a peer later.
    pub fn load(data_dir: &Path) -> SecretKeys {
        let folder = data_dir.join("secret-keys");
        let files = fs::read_dir(&folder).into_iter().flatten().flatten();
        let keys = files.filter_map(|file| {
            let key: SecretKey = serde_json::from_slice(&fs::read(file.path()).ok()?).ok()?;
            (file.file_name() == *file_name(key)).then_some((key.id(), key))
        });
        let keys = Mutex::new(keys.collect());
        SecretKeys { folder, keys }
    }

    /// Their ids.
    pub fn ids(&self) -> Vec<u64> {
        self.keys.lock().keys().copied().collect()
    }

    /// The key with this id.
    pub fn get(&self, id: u64) -> Option<SecretKey> {
        self.keys.lock().get(&id).copied()
    }

    /// Stores a key durably. This blocks.
    pub fn store(&self, key: SecretKey) -> anyhow::Result<()> {
        let (folder, mut builder) = (&self.folder, fs::DirBuilder::new());
        (builder.recursive(true).mode(0o700).create(folder))
            .and_then(|()| fs::File::open(folder.join(".."))?.sync_all())
            .with_context(|| format!("can't create {}", folder.display()))?;
        files::write(
            &folder.join(file_name(key)),
            &serde_json::to_string(&key)?,
            0o600,
        )?;
        self.keys.lock().insert(key.id(), key);
        Ok(())
    }
}

fn file_name(key: SecretKey) -> String {
    format!("{:016x}.key", key.id())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_key_is_loaded_again_unless_its_file_was_changed() {
        let (folder, key) = (tempfile::tempdir().unwrap(), SecretKey::random());
        SecretKeys::load(folder.path()).store(key).unwrap();
        assert_eq!(SecretKeys::load(folder.path()).ids(), [key.id()]);
        let other = serde_json::to_string(&SecretKey::random()).unwrap();
        fs::write(
            folder.path().join("secret-keys").join(file_name(key)),
            other,
        )
        .unwrap();
        assert!(SecretKeys::load(folder.path()).ids().is_empty());
    }
}
