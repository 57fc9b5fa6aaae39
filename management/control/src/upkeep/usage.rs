//! Records each site's data once an hour, for its growth rate, and the sizes of the disks, for the overcommit limit.

use crate::controller::{Controller, Detail, Findings, View};
use crate::report::Reports;
use isthmus_catalog::{Catalog, Level, Upkeep, UpkeepCommand};
use isthmus_engine::{DomainId, NodeId, Time};
use std::collections::BTreeMap;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(30);
/// The wait after an election, and after a failed sample: a sample asks about all replicas.
const PAUSE: Duration = Duration::from_secs(600);

/// Takes the samples.
#[derive(Debug, Default)]
pub struct Sampler {
    paused_at: Option<Time>,
    is_due: bool,
}

impl Controller for Sampler {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        (catalog.level >= Level::THIRD).then_some(match catalog.upkeep.overcommit_percent_max {
            _ if self.is_due => Detail::Replicas,
            Some(_) => Detail::Nodes,
            None => Detail::Catalog,
        })
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let (upkeep, mut findings) = (&view.catalog.upkeep, Findings::again_after(PERIOD));
        let mut disks = disk_bytes(view.catalog, view.reports);
        // The size of a pooled file system changes a little all the time.
        disks.retain(|node, bytes| {
            upkeep
                .disk_bytes
                .get(node)
                .is_none_or(|it| it.abs_diff(*bytes) > it / 100)
        });
        if upkeep.overcommit_percent_max.is_some() && !disks.is_empty() {
            findings
                .commands
                .push((UpkeepCommand::NoteDisks(disks).into(), String::new()));
        }
        if self.is_due {
            self.paused_at = None;
            let command = usage(view).map(|sites| UpkeepCommand::NoteUsage {
                at_ms: view.now_ms,
                sites,
            });
            findings
                .commands
                .extend(command.map(|it| (it.into(), String::new())));
        }
        let mut newest = upkeep.usage.values().filter_map(|it| it.last());
        self.is_due = view.now.since(*self.paused_at.get_or_insert(view.now)) >= PAUSE
            && newest.all(|(at_ms, _)| at_ms.abs_diff(view.now_ms) >= Upkeep::SAMPLE_PERIOD_MS);
        findings
    }

    fn outlasts_doubt(&self) -> bool {
        true
    }
}

/// The size of the disk of each data node that reports it.
pub fn disk_bytes(catalog: &Catalog, reports: &Reports) -> BTreeMap<NodeId, u64> {
    let data = reports
        .iter()
        .filter(|(node, _)| catalog.is_data_node(**node));
    data.filter_map(|(node, it)| Some((*node, it.space?.total_bytes)))
        .collect()
}

/// Counts each replica like the volume's largest in-sync one, so that outages and moves do not look like growth.
/// None if no in-sync replica of a live volume answers.
fn usage(view: &View<'_>) -> Option<BTreeMap<DomainId, u64>> {
    let catalog = view.catalog;
    let mut sites = BTreeMap::from_iter(catalog.upkeep.usage.keys().map(|it| (*it, 0)));
    for (id, volume) in catalog.volumes.live() {
        let bytes = volume
            .in_sync
            .iter()
            .filter_map(|it| view.replica(it.node, *id)?.used_bytes)
            .max()?;
        for site in volume
            .lasting_replicas()
            .filter_map(|it| catalog.domain_of(it))
        {
            let sum = sites.entry(site).or_default();
            *sum = bytes.saturating_add(*sum);
        }
    }
    (!sites.is_empty()).then_some(sites)
}
