//! Ends a maintenance when it expires, so that a forgotten one does not suppress rebuilds and alerts forever.

use crate::controller::{Controller, Detail, Findings, View};
use isthmus_catalog::{Catalog, UpkeepCommand};
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(1);

/// Ends each maintenance that has expired.
#[derive(Debug)]
pub struct Expiry;

impl Controller for Expiry {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        (!catalog.upkeep.maintenance.is_empty()).then_some(Detail::Catalog)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let mut findings = Findings::again_after(PERIOD);
        if view
            .catalog
            .upkeep
            .maintenance
            .values()
            .any(|until_ms| *until_ms <= view.now_ms)
        {
            let command = UpkeepCommand::ExpireMaintenance(view.now_ms);
            findings
                .commands
                .push((command.into(), "it has expired".to_owned()));
        }
        findings
    }
}
