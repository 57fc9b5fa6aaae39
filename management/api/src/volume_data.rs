//! Reading a range of a snapshot or a backup, as `domain-ctl mount` does.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

/// A range of one volume in a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SnapshotDataQuery {
    /// The snapshot's ID, so that a later snapshot of the same name is not read by mistake.
    pub snapshot_id: u64,
    /// The volume's ID.
    pub volume_id: u64,
    /// The first byte; a multiple of 4096.
    pub offset: u64,
    /// A multiple of 4096, at most 524,288.
    pub length: u64,
}

/// A range of one volume in a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BackupDataQuery {
    /// The backup's whole ID.
    pub backup: String,
    /// The volume's name in the backup.
    pub volume: String,
    /// The first byte; a multiple of 4096.
    pub offset: u64,
    /// A multiple of 4096, at most 524,288.
    pub length: u64,
}

/// The bytes of such a range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VolumeData {
    /// In base64.
    pub data: String,
}

/// Chooses a backup of one volume, as a restore would.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ChooseBackupQuery {
    /// The volume's name in the backup.
    pub volume: String,
    /// The backup's ID, or a unique prefix of it. By default, the newest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Only backups of this time or earlier count, in ms since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of_ms: Option<u64>,
    /// Skip this many of the newest that count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<u32>,
    /// Only backups of this cluster count: its name or its ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
}

/// The chosen backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ChosenBackup {
    /// Its whole ID.
    pub backup: String,
    /// The time of the volume's data, in ms since 1970.
    pub time_ms: u64,
    /// The volume's size.
    pub bytes: u64,
    /// The number of the repository's snapshots that can't be read, and may be newer backups.
    pub unreadable: u64,
}

impl VolumeData {
    /// Offsets and lengths are multiples of this.
    pub const BLOCK_BYTES: u64 = 4096;
    /// The longest range.
    pub const BYTES_MAX: u64 = 512 << 10;

    /// Encodes the bytes.
    #[must_use]
    pub fn new(bytes: &[u8]) -> VolumeData {
        let data = STANDARD.encode(bytes);
        VolumeData { data }
    }

    /// The bytes; none if the text is not base64.
    #[must_use]
    pub fn bytes(&self) -> Option<Vec<u8>> {
        STANDARD.decode(&self.data).ok()
    }
}
