//! The settings and the state by which a cluster looks after itself (decision 79).

use isthmus_engine::{DomainId, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Rebuilds, maintenance and capacity. Empty below level 3.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upkeep {
    /// A node that has been gone for this long is rebuilt. None turns rebuilds off.
    pub rebuild_after_seconds: Option<u32>,
    /// The most that a site may have provisioned, in percent of its disks.
    pub overcommit_percent_max: Option<u32>,
    /// The nodes in maintenance, and when that expires, in ms since 1970.
    pub maintenance: BTreeMap<NodeId, u64>,
    /// The nodes whose rebuild has begun, until they return.
    pub lost: BTreeSet<NodeId>,
    /// Of these, the ones whose rebuild an operator has cancelled.
    pub spared: BTreeSet<NodeId>,
    /// The size of each data node's disk. Kept current only while there is a limit.
    pub disk_bytes: BTreeMap<NodeId, u64>,
    /// The data that each site has held: the time in ms since 1970, and the bytes. Oldest first.
    pub usage: BTreeMap<DomainId, Vec<(u64, u64)>>,
    /// Overrides `[failover]` in the nodes' configuration. None below level 4, and stored apart from the released form.
    #[serde(skip)]
    pub failover: Option<FailoverPolicy>,
}

/// Whether kvdb's leader deactivates a lost site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailoverPolicy {
    /// Otherwise an operator must.
    pub is_automatic: bool,
    /// How long the site must be silent; and how long it must answer before it is activated again.
    pub after_ms: u64,
    /// Whether the leader activates it again.
    pub auto_activate: bool,
}

impl Upkeep {
    /// For a new cluster: longer than the reboot of a large server.
    pub const REBUILD_AFTER_SECONDS_DEFAULT: u32 = 30 * 60;
    /// The interval between two samples of usage.
    pub const SAMPLE_PERIOD_MS: u64 = 3_600_000;
    /// Samples are kept for a week, so that weekends even out.
    pub const SAMPLES_KEPT_MS: u64 = 7 * 24 * Upkeep::SAMPLE_PERIOD_MS;

    /// The mean growth of a site's data in bytes a day; none until there are two samples.
    #[must_use]
    pub fn growth_bytes_per_day(&self, site: DomainId) -> Option<i64> {
        let samples = self.usage.get(&site)?;
        let (first, last) = (samples.first()?, samples.last()?);
        let grown = i128::from(last.1) - i128::from(first.1);
        let per_day = (grown * 86_400_000).checked_div(last.0.saturating_sub(first.0).into())?;
        per_day.try_into().ok()
    }

    pub(crate) fn forget(&mut self, node: NodeId) {
        self.maintenance.remove(&node);
        self.lost.remove(&node);
        self.spared.remove(&node);
        self.disk_bytes.remove(&node);
    }
}
