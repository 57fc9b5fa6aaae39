//! A restore whose content comes from outside the cluster: a backup, or an imported stream (decision 72).

use super::volume::VolumePolicy;
use isthmus_engine::{NodeId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The state of such a restore, in its job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intake {
    /// Where the content comes from.
    pub source: IntakeSource,
    /// The volumes that the job's worker writes.
    pub volumes: BTreeMap<VolumeId, IntakeVolume>,
    /// Whether existing volumes keep the snapshot of their earlier content after a success.
    pub keeps_before: bool,
    /// The name of the snapshot that is taken of the result, before clients are admitted.
    pub snapshot: Option<String>,
    /// Whether the worker has finished. Only that snapshot is waited for then.
    pub is_finished: bool,
    /// The worker's remark on the result, for people; may be empty.
    pub note: String,
    /// Why the job is being undone.
    pub failure: Option<String>,
}

/// Where an intake's content comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum IntakeSource {
    /// A difference stream in a request to the admin API. It can be read only once, so the job can't resume.
    Stream {
        /// The node that has the request.
        node: NodeId,
    },
    /// A backup.
    Backup {
        /// The repository's name.
        repository: String,
        /// The backup's id there.
        backup: String,
        /// Whether ranges that can't be read are restored as zeroes.
        accepts_damage: bool,
        /// The rate limit.
        bytes_per_second_max: Option<u64>,
    },
    /// A point of a peer (decision 74).
    Peer {
        /// The protection's name.
        protection: String,
        /// The point.
        point: super::PointId,
    },
}

/// One volume's part in an intake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IntakeVolume {
    /// Its name in the source.
    pub name_in_source: String,
    /// Its size in the source. An existing volume may be larger; the worker zeroes the rest.
    pub bytes: u64,
    /// The snapshot that the content is a copy of.
    pub provenance: Option<Provenance>,
    /// Whether the job has created it. If so, it is erased unless the job succeeds.
    pub is_new: bool,
    /// Everything below this offset is written and flushed.
    pub offset: u64,
    /// Whether all of it is.
    pub is_done: bool,
}

/// Names one volume's part of a snapshot, in any cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// The id of the cluster that took the snapshot.
    pub cluster_id: u64,
    /// That cluster's forced generations.
    pub lineage: Vec<u64>,
    /// The snapshot's id there.
    pub snapshot_id: u64,
    /// The volume's id there.
    pub volume_id: u64,
}

/// The arguments of an intake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IntakePlan {
    /// Where the content comes from.
    pub source: IntakeSource,
    /// 1 to [`crate::Catalog::GROUP_VOLUMES_MAX`] volumes, which take clients again in one commit.
    pub volumes: Vec<PlannedVolume>,
    /// Whether attachments and publications of existing volumes are ended. Otherwise they cause a refusal.
    pub force: bool,
    /// See [`Intake::keeps_before`].
    pub keeps_before: bool,
    /// See [`Intake::snapshot`]. If the name is taken at the end, a number is appended.
    pub snapshot: Option<String>,
}

/// One volume of an [`IntakePlan`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedVolume {
    /// Its name in the source.
    pub name_in_source: String,
    /// Its size in the source.
    pub bytes: u64,
    /// See [`IntakeVolume::provenance`].
    pub provenance: Option<Provenance>,
    /// The volume that is written.
    pub destination: Destination,
}

/// The volume that an intake writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Destination {
    /// A new one. Its name must be free.
    New(NewVolume),
    /// An existing one, in place. It grows if the source is larger.
    Existing(VolumeId),
}

/// A volume to be created, apart from its size.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewVolume {
    /// Its name.
    pub name: String,
    /// 512 or 4096.
    pub block_bytes: u32,
    /// Its policy.
    pub policy: VolumePolicy,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Its replicas in each data domain.
    pub replicas_per_domain: u8,
    /// The labels that its nodes must have.
    pub disk_selector: Option<String>,
}

impl IntakeSource {
    /// What happens to the volume, for people: `imported`, or `restored from a backup`.
    #[must_use]
    pub fn participle(&self) -> &'static str {
        match self {
            IntakeSource::Stream { .. } => "imported",
            IntakeSource::Backup { .. } => "restored from a backup",
            IntakeSource::Peer { .. } => "received from a peer",
        }
    }
}

impl Provenance {
    /// Whether both name the same image. A forced generation keeps its snapshots' ids and never reuses one, so one lineage may be longer.
    #[must_use]
    pub fn is_same_image(&self, other: &Provenance) -> bool {
        let ids = |it: &Provenance| (it.cluster_id, it.snapshot_id, it.volume_id);
        ids(self) == ids(other) && (self.lineage.iter().zip(&other.lineage)).all(|(a, b)| a == b)
    }
}
