//! This node's folder for one repository: decoded copies of files that never change, and scratch files.
//!
//! An entry is used only while the store lists its source with the same hash, size and time. So it can't be outdated.

use crate::error::Error;
use crate::id::Id;
use crate::store::listed::Listed;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

/// All calls block.
pub(crate) struct Cache(pub PathBuf);

impl Cache {
    /// None if the entry is missing or damaged.
    pub fn get(&self, folder: &str, id: Id) -> Option<Vec<u8>> {
        let mut data = fs::read(self.0.join(format!("{folder}/{id}"))).ok()?;
        let (body, stored) = data.split_last_chunk()?;
        let length = (checksum(id, body) == *stored).then_some(body.len())?;
        data.truncate(length);
        Some(data)
    }

    /// A failure costs only time, later.
    pub fn put(&self, folder: &str, id: Id, data: &[u8]) {
        let folder = self.0.join(folder);
        let write = || -> io::Result<()> {
            fs::create_dir_all(&folder)?;
            let mut file = tempfile::NamedTempFile::new_in(&folder)?;
            file.write_all(data)?;
            file.write_all(&checksum(id, data))?;
            file.persist(folder.join(id.to_string()))?;
            Ok(())
        };
        if let Err(error) = write() {
            tracing::debug!(%error, "can't write to the repository's cache");
        }
    }

    /// Removes the entries of files that are not `listed`, and files that a crash left unfinished.
    pub fn retain(&self, folder: &str, listed: &[Listed]) {
        const WRITE_TIME_MAX: Duration = Duration::from_secs(3600);
        let keys = BTreeSet::from_iter(listed.iter().map(Listed::cache_key));
        for entry in fs::read_dir(self.0.join(folder))
            .into_iter()
            .flatten()
            .flatten()
        {
            let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
            let is_needless = match Id::parse(&entry.file_name().to_string_lossy()) {
                Some(id) => !keys.contains(&id),
                None => age().is_some_and(|age| age > WRITE_TIME_MAX),
            };
            if is_needless {
                let _ = fs::remove_file(entry.path());
            }
        }
    }

    /// A file without a name, which vanishes when it is closed.
    pub fn scratch(&self) -> Result<File, Error> {
        let file = fs::create_dir_all(&self.0).and_then(|()| tempfile::tempfile_in(&self.0));
        file.map_err(|error| Error::Cache(format!("{}: {error}", self.0.display())))
    }
}

fn checksum(id: Id, data: &[u8]) -> [u8; 4] {
    /// Raise this when the format of an entry changes.
    const VERSION: u32 = 1;
    let mut hasher = crc32fast::Hasher::new_with_initial(VERSION);
    hasher.update(&id.0);
    hasher.update(data);
    hasher.finalize().to_le_bytes()
}
