//! The cluster agrees on a time, by which certificates expire: one that the clocks of most nodes have passed.
//!
//! So no single clock decides, whether it says 1970 or runs years ahead. Diskless nodes do not count.

use crate::controller::{Controller, Detail, Findings, View};
use crate::report::Reports;
use isthmus_catalog::{AccessCommand, Catalog, Command, Level};
use std::time::Duration;

/// A new time is agreed on when the last one is so old. Each costs one entry in kvdb's log.
pub const AGREED_EVERY: Duration = Duration::from_secs(3600);
/// 2025-01-01. A clock that says less was never set.
pub const SET_CLOCK_MS_MIN: u64 = 1_735_689_600_000;
/// Clocks that differ by less count as the same.
const SKEW_MS: u64 = 60_000;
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
    let (clocks, majority) = clocks(catalog, reports);
    Some(clocks[clocks.len().checked_sub(majority)?])
}

fn next(catalog: &Catalog, reports: &Reports) -> Option<u64> {
    let (agreed_ms, passed_ms) = (catalog.access.agreed_ms, passed_ms(catalog, reports)?);
    let Some(age_ms) = passed_ms.checked_sub(agreed_ms) else {
        // It goes back only if most clocks say that it has not come yet.
        let (clocks, majority) = clocks(catalog, reports);
        return Some(clocks[majority - 1])
            .filter(|at_ms| at_ms.saturating_add(SKEW_MS) < agreed_ms);
    };
    let age = Duration::from_millis(age_ms);
    // A node with a wrong clock counts on from the agreed time, so it must not start with an old one.
    let is_needed = reports.values().any(|report| {
        let is_wrong = (report.clock_ms).is_some_and(|it| it.abs_diff(passed_ms) > SKEW_MS);
        is_wrong && report.uptime + PERIOD < age
    });
    (age >= AGREED_EVERY || is_needed).then_some(passed_ms)
}

/// The clocks that count, in rising order, and how many of them make a majority.
fn clocks(catalog: &Catalog, reports: &Reports) -> (Vec<u64>, usize) {
    let counted = catalog.nodes.iter().filter(|(_, node)| !node.is_diskless);
    let said: Vec<Option<u64>> = counted.map(|(id, _)| reports.get(id)?.clock_ms).collect();
    let set = said.iter().flatten().filter(|it| **it >= SET_CLOCK_MS_MIN);
    let mut clocks: Vec<u64> = set.copied().collect();
    clocks.sort_unstable();
    (clocks, said.len() / 2 + 1)
}
