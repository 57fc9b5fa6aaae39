//! Text files in a backup, such as an application's Kubernetes objects. They are sent and read in parts.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The files and labels of a backup, or a part of them.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct BackupFiles {
    /// Shown to viewers in listings; at most 16 KiB, and only in the first part.
    pub labels: BTreeMap<String, String>,
    /// Texts by relative path. A path has up to 16 names and 1,024 bytes, and a name up to 250 of `A-Z a-z 0-9 . _ : % -`.
    pub files: BTreeMap<String, String>,
}

/// Stores one part of a later backup's files in the repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct StageFiles {
    /// The ID that the previous part returned; null for the first part.
    pub after: Option<String>,
    /// At most 1 MiB of paths and texts. Paths ascend from part to part. If a part repeats the last path, it continues that file.
    pub part: BackupFiles,
}

/// Files that wait for their backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StagedFiles {
    /// Names all parts so far.
    pub id: String,
}

/// Which part of a backup's files to read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FilesQuery {
    /// The backup's ID, or a unique prefix of it.
    pub backup: String,
    /// Counted from 0.
    #[serde(default)]
    pub part: usize,
}

/// One part of a backup's files, as it was staged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FilesPart {
    /// Its files, without labels. If it repeats the previous part's last path, it continues that file.
    pub part: BackupFiles,
    /// Whether another part follows.
    pub has_more: bool,
}

impl BackupFiles {
    /// The most files in a backup.
    pub const COUNT_MAX: usize = 100_000;
    /// The most bytes in their texts.
    pub const BYTES_MAX: usize = 256 << 20;
    /// The most bytes in the paths and texts of one part.
    pub const PART_BYTES_MAX: usize = 1 << 20;

    /// Cuts the files into parts for [`StageFiles`]; at least one.
    ///
    /// # Errors
    /// If they exceed a backup's limits.
    pub fn into_parts(self) -> Result<Vec<BackupFiles>, String> {
        let (count, bytes) = (
            self.files.len(),
            self.files.values().map(String::len).sum::<usize>(),
        );
        if count > Self::COUNT_MAX || bytes > Self::BYTES_MAX {
            return Err(format!(
                "a backup holds at most 100,000 files and 256 MiB of text, and this one has {count} files and {bytes} bytes: split it into several backups"
            ));
        }
        let (mut parts, mut part_bytes) = (Vec::new(), 0);
        let mut part = BackupFiles {
            labels: self.labels,
            files: BTreeMap::new(),
        };
        for (path, text) in self.files {
            let mut rest = text.as_str();
            loop {
                // The cuts depend only on the file itself, so an unchanged file is not stored again.
                let mut end = rest.len().min(Self::PART_BYTES_MAX / 2);
                while !rest.is_char_boundary(end) {
                    end -= 1;
                }
                if part_bytes + path.len() + end > Self::PART_BYTES_MAX
                    || part.files.contains_key(&path)
                {
                    parts.push(std::mem::take(&mut part));
                    part_bytes = 0;
                }
                part_bytes += path.len() + end;
                part.files.insert(path.clone(), rest[..end].to_owned());
                rest = &rest[end..];
                if rest.is_empty() {
                    break;
                }
            }
        }
        parts.push(part);
        Ok(parts)
    }

    /// Adds the files of the next part.
    pub fn append(&mut self, part: BackupFiles) {
        for (path, text) in part.files {
            self.files.entry(path).or_default().push_str(&text);
        }
    }
}

/// Files may hold secrets.
impl fmt::Debug for BackupFiles {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "({} files)", self.files.len())
    }
}
