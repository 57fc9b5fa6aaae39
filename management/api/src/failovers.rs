//! Reports of failovers: what the deactivation of a data domain meant for each volume.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// The outcome of one deactivation of a data domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FailoverReport {
    /// The domain update's name.
    pub name: String,
    /// The domain that was deactivated.
    pub cluster_domain: String,
    /// Whether the failover policy started it, rather than an operator.
    pub automatic: bool,
    /// When it happened, in ms since 1970.
    pub at_ms: u64,
    /// Whether every volume is proven to have kept all acknowledged writes.
    pub zero_data_loss: bool,
    /// The evidence for that verdict, as text for people.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub rests_on: String,
    /// The nodes whose disks were not proven current. If there are any, no volume is proven to have kept all writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unproven_disks: Vec<String>,
    /// The proof that no node of the domain could still serve; empty until it is available.
    pub proof: String,
    /// The number of volumes left out of a long list. Their primaries were elsewhere, and they lacked no replica.
    pub others: u32,
    /// The volumes: first those for which a loss was accepted, then those that lacked a replica before, then those that moved.
    pub volumes: Vec<FailoverVolume>,
}

/// The outcome of a failover for one volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FailoverVolume {
    /// Its name at that time.
    pub name: String,
    /// Whether its primary was in the domain.
    pub moved: bool,
    /// Whether no acknowledged write was lost, as proven by a surviving member of the in-sync set.
    pub zero_data_loss: bool,
    /// Whether a loss was neither accepted nor ruled out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unproven: bool,
    /// Its epoch before the failover.
    pub epoch: String,
    /// The nodes that held every acknowledged write before the failover.
    pub in_sync_before: Vec<String>,
    /// The in-sync nodes after the failover, including any that an operator chose by accepting a loss.
    pub in_sync_after: Vec<String>,
    /// Since when a replica had already been missing, in ms since 1970.
    pub unprotected_since_ms: Option<u64>,
    /// The last committed sequence number that a survivor knew.
    pub committed_seq: Option<u64>,
    /// The outcome, as text for people.
    pub verdict: String,
}

/// All reports that are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FailoverReportList {
    /// The newest first.
    pub items: Vec<FailoverReport>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}
