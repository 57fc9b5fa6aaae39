//! Reports of failovers: what the deactivation of a data domain meant for each volume.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// What one deactivation of a data domain meant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailoverReport {
    /// The domain update's name.
    pub name: String,
    /// The domain that was deactivated.
    pub cluster_domain: String,
    /// Whether the failover policy did it, not an operator.
    pub automatic: bool,
    /// When, in ms since 1970.
    pub at_ms: u64,
    /// Whether it is shown that every volume kept all that was acknowledged.
    pub zero_data_loss: bool,
    /// What that verdict rests on, in words.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub rests_on: String,
    /// The nodes whose disks were not proven current: with any, no volume is shown to have kept everything.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unproven_disks: Vec<String>,
    /// The proof that no node of the domain could serve any more; empty while it is not there yet.
    pub proof: String,
    /// Volumes that are not listed, since there are too many: their primary was elsewhere, and nothing was missing.
    pub others: u32,
    /// The volumes: first those for which a loss was accepted, then those that lacked a replica before, then those that moved.
    pub volumes: Vec<FailoverVolume>,
}

/// What a failover meant for a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailoverVolume {
    /// Its name then.
    pub name: String,
    /// Whether its primary was in the domain.
    pub moved: bool,
    /// Whether it is shown that no acknowledged write was lost: a survivor was in the in-sync set.
    pub zero_data_loss: bool,
    /// Whether no loss was accepted for it, and yet none is ruled out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unproven: bool,
    /// Its epoch before.
    pub epoch: String,
    /// The nodes that held every acknowledged write before.
    pub in_sync_before: Vec<String>,
    /// Of these, and by the operator's word, those that count from then on.
    pub in_sync_after: Vec<String>,
    /// Since when a replica had been missing before, in ms since 1970.
    pub unprotected_since_ms: Option<u64>,
    /// The last committed position (its seq) that a survivor knew.
    pub committed_seq: Option<u64>,
    /// In words.
    pub verdict: String,
}

/// All reports that are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailoverReportList {
    /// The newest first.
    pub items: Vec<FailoverReport>,
    /// How far this can be trusted.
    pub observed: Observed,
}
