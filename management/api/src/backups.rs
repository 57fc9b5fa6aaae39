//! Backups, and restores from them.

use crate::schedules::SchedulePlan;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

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
    /// By name: the times of the volumes whose data is newer than `time_ms`. A backup has the time of its oldest data, which may be a far copy's.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub later_times_ms: BTreeMap<String, u64>,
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
    pub volumes: Vec<Arc<BackupVolume>>,
    /// Its further volumes, which a brief list does not name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unlisted: Option<UnlistedVolumes>,
    /// The volumes of its group that could not be read. If there are any, the backup is partial.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// Whether the last check found that some of its data can't be restored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub damaged: bool,
    /// Its IDs before volumes were removed from it. They still name it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_ids: Vec<String>,
    /// The numbers of all volumes that its cluster had, as inclusive ranges; empty if unknown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cluster_volumes: Vec<[u64; 2]>,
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
    /// Its number in the cluster that wrote the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// Names it in every cluster; a far copy has its original's. Backups of version 0.3 have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<String>,
    /// The identity of the volume whose backup it was restored from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_from: Option<String>,
}

/// The sum of some volumes in a backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UnlistedVolumes {
    /// Their number.
    pub count: u64,
    /// Their size in bytes.
    pub bytes: u64,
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
    /// List only each backup's first five volumes, and sum the others up in `unlisted`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub brief: bool,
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
    /// Whether a job has met damage in the repository that no check has examined yet, or the last check could not run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_doubt: bool,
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
    /// Only backups of this cluster count: its name or its ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
}

impl Backup {
    /// Whether its volumes can be deleted one by one.
    #[must_use]
    pub fn is_divisible(&self) -> bool {
        self.set.is_none() && self.files.is_none()
    }

    /// The time of one volume's data.
    #[must_use]
    pub fn volume_time_ms(&self, name: &str) -> u64 {
        self.later_times_ms
            .get(name)
            .copied()
            .unwrap_or(self.time_ms)
    }

    /// The time of its newest data.
    #[must_use]
    pub fn newest_time_ms(&self) -> u64 {
        self.later_times_ms
            .values()
            .copied()
            .fold(self.time_ms, u64::max)
    }

    /// Its volume of this name.
    #[must_use]
    pub fn volume(&self, name: &str) -> Option<&BackupVolume> {
        self.volumes
            .iter()
            .find(|it| it.name == name)
            .map(Arc::as_ref)
    }

    /// Whether its ID, or a former one, begins like this.
    #[must_use]
    pub fn has_id(&self, prefix: &str) -> bool {
        self.former_ids
            .iter()
            .chain([&self.id])
            .any(|it| it.starts_with(prefix))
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
    /// For a new volume: its labels. By default, those in the backup, or none while the original exists.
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
    /// The name of the cluster that wrote it.
    #[serde(default)]
    pub cluster: String,
    /// The names of the volumes that are written.
    pub volumes: Vec<String>,
    /// The snapshot that keeps the previous content of volumes that existed.
    pub before: Option<String>,
    /// Remarks for people, such as the settings in the backup that this cluster can't apply.
    pub notes: Vec<String>,
}

/// Asks which backups a restore would use. Nothing is changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct PlanRestore {
    /// The restore. Without `volumes`, it covers every volume in the repository.
    pub restore: RestoreBackup,
    /// For every volume: leave out those that exist.
    pub skip_existing: bool,
    /// For every volume: take each one's newest backup, even if that separates volumes that were backed up together.
    pub split_groups: bool,
}

/// The restores to begin, each by its backup's ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RestorePlan {
    /// One for each backup.
    pub restores: Vec<PlannedRestore>,
    /// For every volume: the IDs of the backups whose schedules are to be created, newest first.
    pub schedules_from: Vec<String>,
    /// The number of the repository's snapshots that can't be read, and may be newer backups.
    pub unreadable: u64,
    /// Remarks for people.
    pub notes: Vec<String>,
}

/// The volumes that return from one backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PlannedRestore {
    /// The backup's ID.
    pub backup: String,
    /// The time whose content it holds, in ms since 1970.
    pub time_ms: u64,
    /// The name of the cluster that wrote it.
    pub cluster: String,
    /// That cluster's ID.
    pub cluster_id: String,
    /// The volumes.
    pub volumes: Vec<RestoredVolume>,
    /// The names of those that exist, and are overwritten.
    pub overwritten: Vec<String>,
}
