//! The cluster agrees on a time, by which certificates expire: one that the clocks of most nodes have passed.
//!
//! So no single clock decides, whether it says 1970 or runs years ahead. Diskless nodes do not count.

use crate::controller::{Controller, Detail, Findings, View};
use crate::report::Reports;
use isthmus_catalog::{AccessCommand, Catalog, Command, Level};
use isthmus_engine::NodeId;
use std::time::Duration;

/// A new time is agreed on when the last one is so old. Each costs one entry in kvdb's log.
pub const AGREED_EVERY: Duration = Duration::from_secs(3600);
/// 2025-01-01. A clock that says less was never set.
pub const SET_CLOCK_MS_MIN: u64 = 1_735_689_600_000;
/// Clocks that differ by less count as the same.
pub const SKEW_MS: u64 = 60_000;
const PERIOD: Duration = Duration::from_secs(5);
const FIRST_PERIOD: Duration = Duration::from_millis(200);

/// Keeps the agreed time up to date.
#[derive(Debug)]
pub struct Agreement;

impl Controller for Agreement {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        (catalog.level > Level::FIRST).then_some(Detail::Nodes)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let is_young = (view.reports.values()).all(|report| report.uptime < PERIOD * 2);
        let is_first = view.catalog.access.agreed_ms == 0 && is_young;
        let mut findings = Findings::again_after(if is_first { FIRST_PERIOD } else { PERIOD });
        if let Some(at_ms) = next(view.catalog, view.reports) {
            let command = Command::Access(AccessCommand::AgreeOnTime { at_ms });
            let why = "the clocks of most nodes say so".to_owned();
            findings.commands.push((command, why));
        }
        findings
    }
}

/// The latest time that the clocks of most nodes have passed, in ms since 1970; none if too few answer with a clock that was set.
pub fn passed_ms(catalog: &Catalog, reports: &Reports) -> Option<u64> {
    Clocks::of_nodes(catalog, reports).passed_ms()
}

fn next(catalog: &Catalog, reports: &Reports) -> Option<u64> {
    let (agreed_ms, passed_ms) = (catalog.access.agreed_ms, passed_ms(catalog, reports)?);
    let Some(age_ms) = passed_ms.checked_sub(agreed_ms) else {
        return Clocks::of_nodes(catalog, reports).gone_back_from(agreed_ms);
    };
    let age = Duration::from_millis(age_ms);
    // A node with a wrong clock counts on from the agreed time, so it must not start with an old one.
    let is_needed = reports.values().any(|report| {
        let is_wrong = (report.clock_ms).is_some_and(|it| it.abs_diff(passed_ms) > SKEW_MS);
        is_wrong && report.uptime + PERIOD < age
    });
    (age >= AGREED_EVERY || is_needed).then_some(passed_ms)
}

/// What the clocks of some nodes say.
#[derive(Debug)]
pub(crate) struct Clocks {
    /// Of those that answer and were set, in rising order.
    said: Vec<u64>,
    /// How many are most of the nodes.
    majority: usize,
}

impl Clocks {
    fn of(nodes: impl Iterator<Item = NodeId>, reports: &Reports) -> Clocks {
        let all: Vec<Option<u64>> = nodes.map(|id| reports.get(&id)?.clock_ms).collect();
        let set = all.iter().flatten().filter(|it| **it >= SET_CLOCK_MS_MIN);
        let mut said: Vec<u64> = set.copied().collect();
        said.sort_unstable();
        Clocks {
            said,
            majority: all.len() / 2 + 1,
        }
    }

    fn of_nodes(catalog: &Catalog, reports: &Reports) -> Clocks {
        let counted = catalog.nodes.iter().filter(|(_, node)| !node.is_diskless);
        Clocks::of(counted.map(|(id, _)| *id), reports)
    }

    /// For what must go on while kvdb does, though most nodes are lost with the larger site.
    pub(crate) fn of_nodes_or_voters(view: &View<'_>) -> Clocks {
        match Clocks::of_nodes(view.catalog, view.reports) {
            nodes if nodes.passed_ms().is_some() => nodes,
            _ => Clocks::of(view.voters.iter().copied(), view.reports),
        }
    }

    /// The latest time that most have passed.
    pub(crate) fn passed_ms(&self) -> Option<u64> {
        Some(self.said[self.said.len().checked_sub(self.majority)?])
    }

    /// The time to go back to, if most say that this one has not come yet.
    pub(crate) fn gone_back_from(&self, at_ms: u64) -> Option<u64> {
        let reached_ms = self.said.get(self.majority - 1).copied();
        reached_ms.filter(|it| it.saturating_add(SKEW_MS) < at_ms)
    }
}
