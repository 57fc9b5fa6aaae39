//! The space that volumes were promised, its limit, and the history of the space that they use.

use super::Outcome;
use crate::answer::Refusal;
use crate::record::{Catalog, Upkeep, VolumeRecord};
use isthmus_engine::{DomainId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

impl VolumeRecord {
    /// The nodes of its replicas once the moves under way are over.
    pub fn lasting_replicas(&self) -> impl Iterator<Item = NodeId> {
        self.replicas
            .iter()
            .copied()
            .filter(|it| !self.successors.contains_key(it))
    }
}

impl Catalog {
    /// The sizes of the live volumes on each node. A replica that is moving counts at its target.
    #[must_use]
    pub fn provisioned_bytes(&self) -> BTreeMap<NodeId, u64> {
        let mut sums = BTreeMap::new();
        for (_, volume) in self.volumes.live() {
            for node in volume.lasting_replicas() {
                let sum = sums.entry(node).or_default();
                *sum = volume.bytes.saturating_add(*sum);
            }
        }
        sums
    }

    /// The most that the site may have provisioned. None without a limit, or until the size of one of its disks is known.
    #[must_use]
    pub fn provisioned_bytes_max(&self, site: DomainId) -> Option<u64> {
        let percent = self.upkeep.overcommit_percent_max?;
        let disks = self.upkeep.disk_bytes.iter().filter(|(node, _)| {
            self.domain_of(**node) == Some(site) && !self.upkeep.lost.contains(node)
        });
        let bytes = disks.map(|(_, bytes)| *bytes).reduce(u64::saturating_add)?;
        Some(
            (u128::from(bytes) * u128::from(percent) / 100)
                .try_into()
                .unwrap_or(u64::MAX),
        )
    }

    /// Refuses to promise `bytes` more on each of these nodes if a site would exceed its limit.
    ///
    /// # Errors
    /// Names that site.
    pub fn check_provisioning(
        &self,
        nodes: impl Iterator<Item = NodeId>,
        bytes: u64,
    ) -> Result<(), Refusal> {
        let Some(percent) = self.upkeep.overcommit_percent_max else {
            return Ok(());
        };
        let mut promises = Vec::from_iter(nodes.map(|node| (node, bytes)));
        let sites = BTreeSet::from_iter(
            promises
                .iter()
                .filter_map(|(node, _)| self.domain_of(*node)),
        );
        promises.extend(self.provisioned_bytes());
        for site in sites {
            let here = promises
                .iter()
                .filter(|(node, _)| self.domain_of(*node) == Some(site));
            let sum = here.fold(0, |sum, (_, bytes)| bytes.saturating_add(sum));
            if let Some(max) = self.provisioned_bytes_max(site).filter(|max| sum > *max) {
                return Err(Refusal::Invalid(format!(
                    "{} would be {} MiB over its overcommit limit of {percent} % of its disks: delete volumes, add disks, or raise the limit with domain-ctl set cluster --overcommit-limit",
                    self.domain(site)?.name,
                    (sum - max).div_ceil(1 << 20),
                )));
            }
        }
        Ok(())
    }

    /// Returns whether a size has changed.
    pub(super) fn note_disks(&mut self, disk_bytes: &BTreeMap<NodeId, u64>) -> bool {
        let mut is_new = false;
        for (node, bytes) in disk_bytes {
            is_new |= self.is_data_node(*node)
                && self.upkeep.disk_bytes.insert(*node, *bytes) != Some(*bytes);
        }
        is_new
    }

    pub(super) fn note_usage(&mut self, at_ms: u64, sites: &BTreeMap<DomainId, u64>) -> Outcome {
        for (site, bytes) in sites
            .iter()
            .filter(|(site, _)| self.domains.contains_key(site))
        {
            let samples = self.upkeep.usage.entry(*site).or_default();
            // This bounds their number, and keeps their order if a clock goes back.
            let ages = Upkeep::SAMPLE_PERIOD_MS..=Upkeep::SAMPLES_KEPT_MS;
            samples.retain(|(then_ms, _)| ages.contains(&at_ms.saturating_sub(*then_ms)));
            samples.push((at_ms, *bytes));
        }
        Outcome::done(true)
    }
}
