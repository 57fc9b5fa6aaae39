//! The snapshots kept for incremental backups give way before clients' writes fail for lack of space (decision 73).

use crate::controller::{Controller, Detail, Findings, View};
use isthmus_catalog::{Catalog, Command, RepositoryCommand};
use isthmus_engine::VolumeId;
use std::collections::BTreeSet;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(1);
/// Volumes in one command.
const BATCH_MAX: usize = 256;

/// Drops the bases of volumes that have a replica on a nearly full disk.
#[derive(Debug, Default)]
pub struct Bases;

impl Controller for Bases {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        with_base(catalog).next().map(|_| Detail::Nodes)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let mut findings = Findings::again_after(PERIOD);
        for (node, _) in view.reports.iter().filter(|(_, it)| it.is_short_of_room) {
            let is_there = |id: &VolumeId| {
                (view.catalog.volumes.get(id)).is_some_and(|it| it.replicas.contains(node))
            };
            let volumes = with_base(view.catalog).filter(is_there).take(BATCH_MAX);
            let volumes = BTreeSet::from_iter(volumes);
            if !volumes.is_empty() {
                let command = Box::new(RepositoryCommand::DropBases { volumes });
                let why = format!(
                    "the disk of {} is nearly full",
                    view.catalog.node_name(*node)
                );
                findings.commands.push((Command::Repository(command), why));
            }
        }
        findings
    }
}

fn with_base(catalog: &Catalog) -> impl Iterator<Item = VolumeId> {
    let volumes = catalog.repositories.values().flat_map(|it| &it.volumes);
    volumes
        .filter(|(_, it)| it.base.is_some())
        .map(|(id, _)| *id)
}
