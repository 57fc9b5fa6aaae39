//! Removes an old replica as soon as its successor serves the volume.
//!
//! Between the hand-over and this removal, the old node refuses clients; afterwards it forwards them. So this controller acts on each
//! commit and asks no node: a silent one would keep the clients waiting.

use super::case::is_served_by;
use crate::controller::{Controller, Detail, Findings, View};
use isthmus_catalog::{Catalog, Command, JobCommand, MoveStep};
use std::time::Duration;

/// Retries a removal whose proposal was lost.
const PERIOD: Duration = Duration::from_millis(100);

/// Finishes the moves whose primary has changed nodes.
#[derive(Debug)]
pub struct Switches;

impl Controller for Switches {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        removals(catalog).next().map(|_| Detail::Catalog)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        Findings {
            commands: removals(view.catalog).collect(),
            ..Findings::again_after(PERIOD)
        }
    }

    fn follows_news(&self) -> bool {
        true
    }
}

/// Also for a job that was cancelled meanwhile: its clients have moved already.
fn removals(catalog: &Catalog) -> impl Iterator<Item = (Command, String)> {
    catalog.jobs.running().flat_map(move |(id, job)| {
        let switching = job.evacuation().into_iter().flat_map(|it| &it.switching);
        let switched = switching.filter(|(volume, switch)| {
            (catalog.volumes.get(*volume)).is_some_and(|it| is_served_by(it, switch.to))
        });
        switched.map(move |(volume, switch)| {
            let command = JobCommand::Move {
                job: id,
                fence: job.fence,
                volume: *volume,
                bytes: switch.bytes,
                step: MoveStep::Finish(switch.to),
            };
            (Command::Job(command), job.reason(id))
        })
    })
}
