//! The end of planned moves.
//!
//! ```text
//! Relocate ──▶ a client has come to the goal, or nobody came in time, or the goal went silent ──▶ EndRelocation
//! ```

use crate::controller::{Controller, Detail, Findings, View};
use crate::report::ReplicaReport;
use isthmus_catalog::{Catalog, Command, Relocation, VolumeCommand};
use isthmus_engine::{Time, VolumeId};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long `isthmusd` lets a moved volume wait for a client at its goal.
pub const RELOCATION_TIME_MAX: Duration = Duration::from_secs(60);
/// How long the goal of a move may be silent before the move is off.
pub const GOAL_SILENCE_MAX: Duration = Duration::from_secs(3);
const PERIOD: Duration = Duration::from_millis(200);

/// Ends moves.
#[derive(Debug)]
pub struct Moves {
    time_max: Duration,
    moves: BTreeMap<VolumeId, Move>,
}

#[derive(Debug)]
struct Move {
    relocation: Relocation,
    since: Time,
    goal_heard: Time,
}

impl Moves {
    /// One that waits so long for a client.
    pub fn new(time_max: Duration) -> Moves {
        Moves {
            time_max,
            moves: BTreeMap::new(),
        }
    }
}

impl Controller for Moves {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        catalog
            .volumes
            .relocations()
            .next()
            .map(|_| Detail::Replicas)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let mut findings = Findings::again_after(PERIOD);
        let answering = view.answering();
        self.moves
            .retain(|volume, seen| view.catalog.relocation(*volume) == Some(&seen.relocation));
        for (volume, relocation) in view.catalog.volumes.relocations() {
            let seen = self.moves.entry(volume).or_insert(Move {
                relocation,
                since: view.now,
                goal_heard: view.now,
            });
            let to = relocation.to;
            let goal = view.replica(to, volume);
            if answering.contains(&to) && goal.is_none_or(ReplicaReport::can_serve) {
                seen.goal_heard = view.now;
            }
            let why = if goal.is_some_and(|goal| goal.welcomed) {
                "a client has connected"
            } else if view.now.since(seen.goal_heard) >= GOAL_SILENCE_MAX {
                "its target does not answer or can't serve it"
            } else if view.now.since(seen.since) >= self.time_max {
                "no client connected in time"
            } else {
                continue;
            };
            let command = Command::Volume(VolumeCommand::EndRelocation { volume, to });
            findings.commands.push((command, why.to_owned()));
        }
        findings
    }
}
