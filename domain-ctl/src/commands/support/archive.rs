//! A new tar file that only its owner can read.

use crate::failure::Failure;
use flate2::Compression;
use flate2::write::GzEncoder;
use isthmus_api::ApiError;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Once it holds so much, nothing more is collected.
const CONTENT_BYTES_MAX: usize = 128 << 20;

/// An archive that is being put together. It is written at the end, so that an interruption leaves no half of one.
pub struct Archive {
    path: PathBuf,
    /// All its files are in this folder.
    folder: String,
    at_ms: u64,
    content: tar::Builder<Vec<u8>>,
}

impl Archive {
    /// Refuses a path that is taken.
    pub fn create(path: &Path, folder: String, at_ms: u64) -> Result<Archive, Failure> {
        if path.symlink_metadata().is_ok() {
            return Err(unwritten(path, &io::Error::other("it exists already")));
        }
        Ok(Archive {
            path: path.to_owned(),
            folder,
            at_ms,
            content: tar::Builder::new(Vec::new()),
        })
    }

    pub fn is_full(&self) -> bool {
        self.content.get_ref().len() >= CONTENT_BYTES_MAX
    }

    pub fn add(&mut self, name: &str, text: &str) -> Result<(), Failure> {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(self.at_ms / 1000);
        let name = format!("{}/{name}", self.folder);
        let added = self.content.append_data(&mut header, name, text.as_bytes());
        added.map_err(|error| unwritten(&self.path, &error))
    }

    /// Writes the file; gives its size.
    pub fn finish(self) -> Result<u64, Failure> {
        let path = &self.path;
        let failed = |error| unwritten(path, &error);
        let content = self.content.into_inner().map_err(failed)?;
        let mut options = OpenOptions::new();
        let file = options.write(true).create_new(true).mode(0o600).open(path);
        let is_plain = path.extension().is_some_and(|it| it == "tar");
        write(&file.map_err(failed)?, &content, is_plain).map_err(|error| {
            // If that fails too, the error below still says that the file is of no use.
            let _ = std::fs::remove_file(path);
            failed(error)
        })
    }
}

fn write(mut file: &File, content: &[u8], is_plain: bool) -> io::Result<u64> {
    if is_plain {
        file.write_all(content)?;
    } else {
        let mut compressed = GzEncoder::new(file, Compression::default());
        compressed.write_all(content)?;
        compressed.finish()?;
    }
    file.sync_all()?;
    Ok(file.metadata()?.len())
}

fn unwritten(path: &Path, error: &io::Error) -> Failure {
    let failed = ApiError::new(format!("can't write {}", path.display()));
    Failure::Refused(
        failed
            .because(error.to_string())
            .next("choose another file with --output"),
    )
}
