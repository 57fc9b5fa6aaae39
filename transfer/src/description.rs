//! What a backup or a stream says about its volume, as JSON. This is a released format: fields are only added, with defaults.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Names a snapshot in every cluster. Unlike a name, this is never reused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotIdentity {
    /// The id of the cluster that took it.
    pub cluster_id: u64,
    /// That cluster's forced generations at the time (decision 23).
    pub lineage: Vec<u64>,
    /// Its id there.
    pub snapshot_id: u64,
}

/// Everything that another cluster needs to create the volume again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeDescription {
    /// Its name.
    pub name: String,
    /// Its id in the source cluster.
    pub id: u64,
    /// The snapshot's size.
    pub bytes: u64,
    /// The block size that its clients see.
    pub block_bytes: u32,
    /// Its labels.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Its settings under their names in the admin API, such as `durability`. Domains are given by name.
    #[serde(default)]
    pub policy: BTreeMap<String, String>,
    /// Names it in every cluster. Only in backups, from version 0.4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<String>,
    /// The identity of the volume whose backup it was restored from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_from: Option<String>,
}
