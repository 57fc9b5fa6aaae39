//! The message in which a node reports its state to a peer, as JSON.
//!
//! Released versions read and write it, so its bytes are pinned by a test. It has two readers with types of their own: the API shows a
//! [`NodeRuntime`], and fences are proven from a [`isthmus_control::Report`] (see [`crate::reports`]). [`replica`] makes a replica's part.

pub mod replica;

use isthmus_api::expiry::CertificateRuntime;
use isthmus_api::{
    KvdbView, LinkRuntime, NodeProblem, NodeRuntime, SeenEvent, Terms, VolumeRuntime,
};
use serde::{Deserialize, Serialize};

/// A node's state, with one page of its replicas. A new field needs a default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(
    missing_docs,
    reason = "NodeRuntime documents the fields of the same names"
)]
pub struct NodeTelemetry {
    pub node: u32,
    pub name: String,
    pub version: String,
    pub incarnation: String,
    pub starts: u64,
    pub uptime_seconds: u64,
    pub observed_at_ms: u64,
    pub kvdb: KvdbView,
    pub acted_on_revision: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub https_url: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub https_aliases: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nbds_address: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<u32>,
    pub volumes: Vec<VolumeRuntime>,
    #[serde(default)]
    pub sessions: Option<Vec<u32>>,
    #[serde(default)]
    pub updates_waiting: Vec<(String, String)>,
    #[serde(default)]
    pub links: Vec<LinkRuntime>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub freezes: Vec<SeenEvent>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms: Option<Terms>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates: Option<Box<CertificateRuntime>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<NodeProblem>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_bytes_total: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_bytes_free: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_bytes_used: Option<u64>,
    /// The ids of the snapshots that clients have open on its replicas.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub snapshots_read: Vec<u64>,
    /// Whether its data directory is on dm-crypt, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted: Option<bool>,
    /// The jobs whose data it moves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub transfers: Vec<TransferTelemetry>,
    /// The ids of the keys with which it can decrypt stored secrets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secret_keys: Vec<u64>,
    /// The failover policy in its configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<isthmus_api::FailoverPolicy>,
}

/// A worker's state in one job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferTelemetry {
    /// The job's id.
    pub job: u64,
    /// The fencing number that the worker has.
    pub fence: u64,
    /// Bytes that need no more work.
    pub done_bytes: u64,
    /// Bytes in all; zero until that is known.
    pub total_bytes: u64,
    /// Rises with all useful work.
    pub activity: u64,
    /// The error that the worker is retrying after, for people.
    pub obstacle: Option<String>,
}

impl NodeTelemetry {
    /// A disk is nearly full with less than this share of it free, as for the alert.
    const FREE_PERCENT_MIN: u64 = 10;
    /// Unless so much is free all the same.
    const FREE_BYTES_AMPLE: u64 = 10 << 30;

    /// How full its disk is in percent, as `df` counts it, but rounded down.
    #[must_use]
    pub fn disk_percent(&self) -> Option<u128> {
        let used = u128::from(self.store_bytes_used?);
        (used * 100).checked_div(used + u128::from(self.store_bytes_free?))
    }

    /// Whether its disk is nearly full.
    #[must_use]
    pub fn is_disk_nearly_full(&self) -> bool {
        let room = self.store_bytes_total.zip(self.store_bytes_free);
        room.is_some_and(|(total, free)| Self::is_nearly_full(total, free))
    }

    /// Whether a disk of this size with so many free bytes is nearly full.
    #[must_use]
    pub fn is_nearly_full(total: u64, free: u64) -> bool {
        free < (total / 100 * Self::FREE_PERCENT_MIN).min(Self::FREE_BYTES_AMPLE)
    }
}

impl From<NodeTelemetry> for NodeRuntime {
    fn from(said: NodeTelemetry) -> NodeRuntime {
        NodeRuntime {
            node: said.node,
            name: said.name,
            version: said.version,
            incarnation: said.incarnation,
            starts: said.starts,
            uptime_seconds: said.uptime_seconds,
            observed_at_ms: said.observed_at_ms,
            kvdb: said.kvdb,
            acted_on_revision: said.acted_on_revision,
            https_url: said.https_url,
            https_aliases: said.https_aliases,
            nbds_address: said.nbds_address,
            certificate_files: None,
            clients: said.clients,
            volumes: said.volumes,
            sessions: said.sessions,
            updates_waiting: said.updates_waiting,
            links: said.links,
            freezes: said.freezes,
            terms: said.terms,
            certificates: said.certificates,
            problems: said.problems,
            store_bytes_total: said.store_bytes_total,
            store_bytes_free: said.store_bytes_free,
            store_bytes_used: said.store_bytes_used,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Recorded from a node of version 0.2 that served a volume with a snapshot, while the other site was inactive.
    const RELEASED: &str = include_str!("../../../tests/released/ec19ccc/telemetry.json");

    #[test]
    fn the_peer_message_and_the_public_answer_keep_their_released_bytes() {
        let said: NodeTelemetry = serde_json::from_str(RELEASED).unwrap();
        assert_eq!(serde_json::to_string(&said).unwrap(), RELEASED);
        let shown = NodeRuntime::from(said);
        assert_eq!(serde_json::to_string(&shown).unwrap(), RELEASED);
    }
}
