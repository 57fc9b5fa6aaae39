//! What to back up.

use crate::access::require;
use crate::chunks::Grid;
use crate::error::Error;
use crate::heads::Set;
use crate::snapshot::{MANIFEST_BYTES_MAX, MANIFEST_NAME};
use bytes::Bytes;
use isthmus_transfer::{Image, SnapshotIdentity, VolumeDescription};
use std::collections::{BTreeMap, BTreeSet};

const VOLUMES_MAX: usize = 256;
const FILES_MAX: usize = 256;

/// A backup to make.
pub struct BackupRequest<I> {
    /// Unique for the job. A retry with this token resumes, or returns the finished backup.
    pub token: String,
    /// The point in time, since 1970.
    pub time_ms: u64,
    /// By name: the times of the volumes whose data is newer than that.
    pub later_times_ms: BTreeMap<String, u64>,
    /// When its job began.
    pub begun_ms: u64,
    /// Becomes the snapshot's host name.
    pub cluster_name: String,
    /// The snapshot that the images belong to.
    pub snapshot: SnapshotIdentity,
    /// Its name.
    pub snapshot_name: String,
    /// None for a manual backup.
    pub set: Option<Set>,
    /// Up to 256; at least one unless there are staged files.
    pub volumes: Vec<BackupVolume<I>>,
    /// The names of the group's other volumes, each with the reason why it is left out.
    pub left_out: BTreeMap<String, String>,
    /// Kept in the manifest.
    pub schedules: serde_json::Value,
    /// Stored under `/.isthmus/`.
    pub files: Vec<(String, Bytes)>,
    /// The id of a client's staged files. They are stored under `/`.
    pub staged: Option<String>,
    /// The numbers of all volumes in the cluster, as inclusive ranges. Kept in the manifest.
    pub cluster_volumes: Vec<[u64; 2]>,
    /// Whether to write only what version 0.3 can read: no compact list of chunks, and no partial backup.
    pub is_compatible: bool,
}

/// One volume of a backup.
pub struct BackupVolume<I> {
    /// Its size must be the image's.
    pub description: VolumeDescription,
    /// Its content.
    pub image: I,
    /// With a parent, only changes are read.
    pub parent: Option<Parent>,
}

/// An earlier backup of a volume. It is ignored unless it was made from that snapshot, with the same cluster, lineage and volume id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parent {
    /// Its full id.
    pub backup_id: String,
    /// The snapshot that it was made from.
    pub base_snapshot_id: u64,
    /// The volume's time in it. A cluster that was rolled back uses its snapshots' ids again.
    pub time_ms: u64,
}

impl<I: Image> BackupRequest<I> {
    pub(super) fn check(&self) -> Result<(), Error> {
        require(!self.token.is_empty(), "a backup needs a token")?;
        require(
            (usize::from(self.staged.is_none())..=VOLUMES_MAX).contains(&self.volumes.len()),
            "a backup has from 1 to 256 volumes",
        )?;
        let volumes = self.volumes.iter().map(|it| it.description.name.as_str());
        require(
            are_file_names(volumes),
            "the volumes of a backup need different names, without slashes",
        )?;
        let files = self
            .files
            .iter()
            .map(|it| it.0.as_str())
            .chain([MANIFEST_NAME, crate::roster::FILE_NAME]);
        require(
            self.files.len() <= FILES_MAX && are_file_names(files),
            "a backup has at most 256 other files, with different names without slashes",
        )?;
        for BackupVolume {
            description, image, ..
        } in &self.volumes
        {
            let grid = Grid::checked(image.bytes(), Grid::for_volume(image.bytes()).chunk_bytes);
            require(
                grid.is_some_and(|it| it.bytes == description.bytes),
                &format!(
                    "volume {} has a size that can't be backed up",
                    description.name
                ),
            )?;
        }
        let descriptions = Vec::from_iter(self.volumes.iter().map(|it| &it.description));
        let json = serde_json::json!([
            descriptions,
            self.schedules,
            self.snapshot,
            self.token,
            self.cluster_name
        ]);
        // Staged files add their labels, and an id for each part.
        let spare_bytes = if self.staged.is_some() {
            320 << 10
        } else {
            64 << 10
        };
        require(
            json.to_string().len() < MANIFEST_BYTES_MAX - spare_bytes,
            "the labels and schedules are too large for a backup",
        )?;
        rfc_3339(self.time_ms).map(drop)
    }
}

pub(super) fn rfc_3339(time_ms: u64) -> Result<String, Error> {
    let time = i64::try_from(time_ms)
        .ok()
        .and_then(|it| jiff::Timestamp::from_millisecond(it).ok());
    time.map(|it| it.to_string())
        .ok_or_else(|| Error::Invalid("the backup's time is out of range".into()))
}

fn are_file_names<'a>(mut names: impl Iterator<Item = &'a str>) -> bool {
    let mut seen = BTreeSet::new();
    names.all(|name| {
        let is_plain = !name.contains(|it: char| it.is_control() || "/\\\"".contains(it));
        is_plain && !matches!(name, "" | "." | "..") && name.len() <= 250 && seen.insert(name)
    })
}
