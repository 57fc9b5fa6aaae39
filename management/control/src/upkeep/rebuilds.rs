//! Begins the rebuild of a node that has been gone for `rebuild_after`, and cancels it when the node returns.
//!
//! Time counts only while the node's site is active and not lost, and the node is not in maintenance. So after a power cut, the
//! last node to boot gets the whole time.

use super::repairs::Unusable;
use crate::controller::{Controller, Detail, Findings, View};
use crate::report::is_gone;
use isthmus_catalog::{Catalog, DomainRole, Level, UpkeepCommand};
use isthmus_engine::{DomainId, NodeId, Time};
use isthmus_mutation::Mutation;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The nodes are polled this often within `rebuild_after`, and at least once in [`POLL_PERIOD_MAX`].
const POLLS: u32 = 20;
const POLL_PERIOD_MAX: Duration = Duration::from_secs(60);
/// A changed setting is noticed within this time.
const PERIOD_MAX: Duration = Duration::from_secs(5);

/// Watches for lost nodes.
#[derive(Debug, Default)]
pub struct Rebuilds {
    polled_at: Option<Time>,
    is_poll_due: bool,
    gone_since: BTreeMap<NodeId, Time>,
    /// The lost nodes that answered the last poll, with their count of starts.
    back: BTreeMap<NodeId, u64>,
    unusable: BTreeMap<NodeId, Unusable>,
}

impl Controller for Rebuilds {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        let is_on =
            catalog.upkeep.rebuild_after_seconds.is_some() && sites(catalog).next().is_some();
        let mut jobs = catalog.jobs.running().filter_map(|(_, it)| it.evacuation());
        let is_needed =
            is_on || !catalog.upkeep.lost.is_empty() || jobs.any(|it| it.purpose.is_rebuild());
        is_needed.then_some(match self.is_poll_due {
            true if catalog.level >= Level::FOURTH => Detail::Replicas,
            true => Detail::Nodes,
            false => Detail::Catalog,
        })
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let after = view.catalog.upkeep.rebuild_after_seconds;
        let after = after.map_or(Duration::MAX, |it| Duration::from_secs(it.into()));
        let period = POLL_PERIOD_MAX.min(after / POLLS);
        let mut findings = Findings::again_after(period.min(PERIOD_MAX));
        if self.is_poll_due {
            self.polled_at = Some(view.now);
            self.find_returned(view, &mut findings);
            self.find_lost(view, after, &mut findings);
            if view.catalog.level >= Level::FOURTH && !Mutation::KeepUnusableReplicas.is_on() {
                for (node, _) in
                    sites(view.catalog).flat_map(|it| view.catalog.nodes_with_store(it))
                {
                    self.unusable
                        .entry(node)
                        .or_default()
                        .poll(view, node, after, &mut findings);
                }
            }
        }
        self.is_poll_due = !findings.commands.is_empty()
            || self
                .polled_at
                .is_none_or(|it| view.now.since(it) + findings.again_after >= period);
        findings
    }
}

impl Rebuilds {
    fn find_lost(&mut self, view: &View<'_>, after: Duration, findings: &mut Findings) {
        let (catalog, before) = (view.catalog, std::mem::take(&mut self.gone_since));
        for site in
            sites(catalog).filter(|it| !is_lost(view, *it) || Mutation::RebuildLostSite.is_on())
        {
            let nodes = catalog.nodes_with_store(site).map(|(node, _)| node);
            let gone = nodes.filter(|it| is_gone(view.reports, *it) && catalog.may_rebuild(*it));
            self.gone_since
                .extend(gone.map(|it| (it, before.get(&it).copied().unwrap_or(view.now))));
        }
        // One at a time, so that each job sees the room that the earlier ones have taken.
        if let Some((node, since)) = self
            .gone_since
            .iter()
            .find(|(_, since)| view.now.since(**since) >= after)
        {
            let why = format!(
                "it or its disk has been down for {} s",
                view.now.since(*since).as_secs()
            );
            findings
                .commands
                .push((UpkeepCommand::Rebuild(*node).into(), why));
        }
    }

    /// The same process must answer two polls in a row: a node in a crash loop does not cancel its rebuild.
    fn find_returned(&mut self, view: &View<'_>, findings: &mut Findings) {
        let before = std::mem::take(&mut self.back);
        for node in &view.catalog.upkeep.lost {
            let Some(report) = view.registered(*node).filter(|it| it.process.has_kvdb) else {
                continue;
            };
            self.back.insert(*node, report.process.starts);
            if before.get(node) == Some(&report.process.starts) {
                findings.commands.push((
                    UpkeepCommand::Returned(*node).into(),
                    "it answers again".to_owned(),
                ));
            }
        }
    }
}

/// The data sites that have a second node to rebuild on.
fn sites(catalog: &Catalog) -> impl Iterator<Item = DomainId> {
    let data = catalog
        .domains
        .iter()
        .filter(|(_, it)| it.role == DomainRole::Data);
    data.map(|(id, _)| *id)
        .filter(|id| catalog.nodes_with_store(*id).nth(1).is_some())
}

/// Whether fewer than half of the site's machines answer. Silent nodes do not count if they have no replicas, or were lost earlier.
fn is_lost(view: &View<'_>, site: DomainId) -> bool {
    let (catalog, mut all, mut up) = (view.catalog, BTreeSet::new(), BTreeSet::new());
    for (node, _) in catalog.nodes_with_store(site) {
        let (machine, answers) = (catalog.machine_of(node), view.reports.contains_key(&node));
        up.extend(answers.then_some(machine));
        let is_missed =
            catalog.volumes.replicas_on(node) > 0 && !catalog.upkeep.lost.contains(&node);
        all.extend((answers || is_missed).then_some(machine));
    }
    up.is_empty() || up.len() * 2 < all.len()
}
