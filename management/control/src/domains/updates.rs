//! The controller of domain updates.

use crate::controller::{Controller, Detail, Findings, View};
use crate::domains::step::{Step, Update};
use isthmus_catalog::{Catalog, Command, DomainCommand, DomainUpdate, UpdateAction, UpdateStatus};
use std::collections::BTreeMap;
use std::time::Duration;

const PERIOD: Duration = Duration::from_millis(100);

/// Brings each domain update in progress to its end.
#[derive(Debug)]
pub struct Domains {
    lease: Duration,
    /// By the update's name.
    updates: BTreeMap<String, Update>,
}

impl Domains {
    /// For a leader whose own grants last for `lease`.
    pub fn new(lease: Duration) -> Domains {
        Domains {
            lease,
            updates: BTreeMap::new(),
        }
    }
}

impl Controller for Domains {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        // Only a fence is proven by what replicas do.
        let details = in_progress(catalog).map(|update| match update.action {
            UpdateAction::Deactivate => Detail::Replicas,
            UpdateAction::Activate => Detail::Nodes,
        });
        details.max()
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let mut findings = Findings::again_after(PERIOD);
        self.updates
            .retain(|name, _| in_progress(view.catalog).any(|record| record.name == *name));
        for record in in_progress(view.catalog) {
            let name = record.name.clone();
            let update = self
                .updates
                .entry(name.clone())
                .or_insert_with(|| Update::new(view.catalog, view.now, self.lease));
            match update.step(view, record) {
                Step::Wait(waits) => {
                    findings.waits.insert(name, waits);
                }
                Step::End(end) => {
                    let update = name.clone();
                    findings.commands.push((
                        Command::Domain(DomainCommand::EndUpdate { update, end }),
                        name,
                    ));
                }
            }
        }
        findings
    }

    /// A grant that is no longer renewed runs out whoever leads.
    fn outlasts_doubt(&self) -> bool {
        true
    }
}

fn in_progress(catalog: &Catalog) -> impl Iterator<Item = &DomainUpdate> {
    catalog.updates.iter().filter(|update| {
        matches!(
            update.status,
            UpdateStatus::Pending | UpdateStatus::InProgress
        )
    })
}
