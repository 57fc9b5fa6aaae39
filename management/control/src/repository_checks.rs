//! Begins the automatic checks of repositories (decision 89).

use crate::controller::{Controller, Detail, Findings, View};
use isthmus_catalog::{Catalog, Command, RepositoryCommand};
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(5);

/// Proposes the checks that are due.
#[derive(Debug, Default)]
pub struct RepositoryChecks;

impl Controller for RepositoryChecks {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        let mut names = catalog.repositories.keys();
        names
            .find_map(|it| catalog.check_due_ms(it))
            .map(|_| Detail::Catalog)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let mut findings = Findings::again_after(PERIOD);
        for name in view.catalog.repositories.keys() {
            if view
                .catalog
                .check_due_ms(name)
                .is_some_and(|it| it <= view.now_ms)
            {
                let command = Box::new(RepositoryCommand::CheckIfDue { name: name.clone() });
                findings
                    .commands
                    .push((Command::Repository(command), "it is due".to_owned()));
            }
        }
        findings
    }
}
