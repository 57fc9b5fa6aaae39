//! Ends a maintenance when it expires, so that a forgotten one does not suppress rebuilds and alerts forever.

use crate::controller::{Controller, Detail, Findings, View};
use crate::time::Clocks;
use isthmus_catalog::{Catalog, UpkeepCommand};
use std::time::Duration;

/// Each look asks all nodes for their clocks.
const PERIOD: Duration = Duration::from_secs(5);

/// Ends each maintenance that has expired.
#[derive(Debug)]
pub struct Expiry;

impl Controller for Expiry {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        (!catalog.upkeep.maintenance.is_empty()).then_some(Detail::Nodes)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let mut findings = Findings::again_after(PERIOD);
        let now_ms = Clocks::of_nodes_or_voters(view)
            .passed_ms()
            .unwrap_or(view.now_ms);
        if view
            .catalog
            .upkeep
            .maintenance
            .values()
            .any(|until_ms| *until_ms <= now_ms)
        {
            let command = UpkeepCommand::ExpireMaintenance(now_ms);
            findings
                .commands
                .push((command.into(), "it has expired".to_owned()));
        }
        findings
    }
}
