//! Completes the report of the newest failover.

use crate::controller::{Controller, Detail, Findings, View};
use isthmus_catalog::{Catalog, Command, DomainCommand, FailoverReport, FailoverVolume};
use std::time::Duration;

const PERIOD: Duration = Duration::from_millis(200);

/// Adds what the survivors know as committed, once they say so.
#[derive(Debug)]
pub struct Positions;

impl Controller for Positions {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        missing(catalog.failovers.back()?)
            .any(|volume| catalog.volumes.contains_key(&volume.volume))
            .then_some(Detail::Replicas)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let mut findings = Findings::again_after(PERIOD);
        let Some(failover) = view.catalog.failovers.back() else {
            return findings;
        };
        let position = |volume: &FailoverVolume| {
            let survivors = volume.in_sync_after.iter();
            let known = survivors
                .filter_map(|node| view.replica(*node, volume.volume))
                .map(|replica| replica.committed.0);
            Some((volume.volume, known.max()?))
        };
        let positions: Vec<_> = missing(failover).filter_map(position).collect();
        if !positions.is_empty() {
            let name = failover.name.clone();
            let command = Command::Domain(DomainCommand::NoteFailover { name, positions });
            findings.commands.push((command, failover.name.clone()));
        }
        findings
    }
}

fn missing(failover: &FailoverReport) -> impl Iterator<Item = &FailoverVolume> {
    let volumes = failover.volumes.iter();
    volumes.filter(|volume| volume.committed_seq.is_none())
}
