//! Backups, and restores from them.

use crate::schedules::SchedulePlan;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One point in time of one or more volumes, in a repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Backup {
    /// Its ID, which is also the ID of its restic snapshot. Any unique prefix of at least 4 characters names it.
    pub id: String,
    /// The repository's name.
    pub repository: String,
    /// The time whose content it holds, in ms since 1970.
    pub time_ms: u64,
    /// The name of the cluster that wrote it.
    pub cluster: String,
    /// That cluster's ID.
    pub cluster_id: String,
    /// Its backup set, which is its schedule's name or a client's `NAMESPACE/NAME`; null if it was taken by hand.
    pub set: Option<String>,
    /// Rises with each backup of its set, whatever the clocks say, and has gaps; 0 without a set.
    #[serde(default)]
    pub sequence: u64,
    /// The labels that were staged with its files.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The number of its files, if it was made with staged files. It has no schedules then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<u64>,
    /// The name of the snapshot that it was made from.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub snapshot: String,
    /// Its volumes.
    pub volumes: Vec<BackupVolume>,
    /// The volume data that was read for it.
    pub read_bytes: u64,
    /// The bytes that it added to the repository.
    pub stored_bytes: u64,
    /// The part of `stored_bytes` that is not volume data.
    pub metadata_bytes: u64,
    /// The schedules that its cluster had. Only for a single backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schedules: Vec<SavedSchedule>,
}

/// A volume in a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupVolume {
    /// Its name. restic shows it as the file `/NAME.img`.
    pub name: String,
    /// Its size in bytes.
    pub bytes: u64,
    /// Its logical block size in bytes.
    pub block_bytes: u32,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Its settings, such as `durability`.
    pub policy: BTreeMap<String, String>,
}

/// A schedule in a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SavedSchedule {
    /// Its name.
    pub name: String,
    /// Its settings.
    pub plan: SchedulePlan,
    /// Whether it was suspended.
    pub suspended: bool,
}

/// The backups in one repository or in all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupList {
    /// Oldest first.
    pub items: Vec<Backup>,
    /// Why a repository could not be listed, by its name.
    pub problems: BTreeMap<String, String>,
    /// The number of restic snapshots that are not listed, because another program wrote them.
    pub foreign: u64,
    /// The number of those that are damaged, or need a newer version.
    pub unreadable: u64,
}

/// Which backups to list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupsQuery {
    /// Only those in this repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
    /// Only those that have a volume of this name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<String>,
}

/// Where a backup is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupQuery {
    /// Its repository; without this, all are searched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
    /// For a deletion from a client's set: fail with `BackupCollision` unless this is the set's writer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<String>,
    /// For a deletion: the reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A volume's newest backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NewestBackup {
    /// The volume's name.
    pub volume: String,
    /// The repository's name.
    pub repository: String,
    /// The backup's ID.
    pub id: String,
    /// The time whose content it holds, in ms since 1970.
    pub time_ms: u64,
}

/// Backs up volumes at one point in time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct CreateBackup {
    /// The repository's name.
    pub repository: String,
    /// The volumes' names. Give these, `selector` or `snapshot`.
    #[cfg_attr(feature = "schema", schemars(length(max = 256)))]
    pub volumes: Vec<String>,
    /// Selects the volumes by label, such as `app=shop`.
    pub selector: Option<String>,
    /// Backs up this snapshot instead of taking one. It must be held. If its holds end while it is the base of the next backup, it is
    /// deleted after that backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
    /// The ID of staged files to include. The backup has the volumes of `snapshot`, or none without that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<String>,
    /// With `files` and `writer`: the backup set, as `NAMESPACE/NAME`; at most 320 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub set: Option<String>,
    /// Names the client that writes the set; at most 128 bytes. If the set has another writer, the job fails with `BackupCollision`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<String>,
    /// A rate limit in place of the repository's; 0 for none.
    pub bytes_per_second_max: Option<u64>,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// Chooses a backup. Without any field, the newest is chosen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct BackupChoice {
    /// The backup's ID, or a unique prefix of it.
    pub id: Option<String>,
    /// Only backups of this time or earlier count, in ms since 1970.
    pub as_of_ms: Option<u64>,
    /// Skip this many of the newest that count.
    pub previous: u32,
}

impl BackupChoice {
    /// The chosen one among the backups that have all these volumes. `backups` are oldest first. `id` is not looked at.
    #[must_use]
    pub fn by_time<'a>(&self, backups: &'a [Backup], volumes: &[&str]) -> Option<&'a Backup> {
        let is_eligible = |it: &&Backup| {
            self.as_of_ms.is_none_or(|ms| it.time_ms <= ms)
                && volumes.iter().all(|name| it.volume(name).is_some())
        };
        backups
            .iter()
            .rev()
            .filter(is_eligible)
            .nth(self.previous as usize)
    }
}

impl Backup {
    /// Its volume of this name.
    #[must_use]
    pub fn volume(&self, name: &str) -> Option<&BackupVolume> {
        self.volumes.iter().find(|it| it.name == name)
    }
}

/// Restores volumes from one backup. None of them takes clients until all are restored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RestoreBackup {
    /// Which backup.
    pub backup: BackupChoice,
    /// Which of its volumes, and where to.
    #[cfg_attr(feature = "schema", schemars(length(max = 256)))]
    pub volumes: Vec<RestoredVolume>,
    /// Overwrite volumes that exist, after taking a snapshot of them. Without this, an existing name is refused.
    pub in_place: bool,
    /// With `in_place`: delete that snapshot when the restore succeeds.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub discard_previous: bool,
    /// With `in_place`: disconnect their clients, and end their attachments and publications.
    pub force: bool,
    /// Restore what can be read of a damaged backup, and zeroes for the rest. The job lists those ranges.
    pub accept_damage: bool,
    /// A rate limit.
    pub bytes_per_second_max: Option<u64>,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// One volume of a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RestoredVolume {
    /// The name of the volume to write.
    pub name: String,
    /// Its name in the backup. By default the same name; for a new volume, else the only one that there is.
    pub from: Option<String>,
    /// For a new volume: its labels, instead of those in the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub labels: Option<BTreeMap<String, String>>,
}

/// A restore from a backup has begun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupRestoreBegun {
    /// The restore's job.
    pub job: String,
    /// The ID of the chosen backup.
    pub backup: String,
    /// The time whose content that holds, in ms since 1970.
    pub time_ms: u64,
    /// The names of the volumes that are written.
    pub volumes: Vec<String>,
    /// The snapshot that keeps the previous content of volumes that existed.
    pub before: Option<String>,
    /// Remarks for people, such as the settings in the backup that this cluster can't apply.
    pub notes: Vec<String>,
}
