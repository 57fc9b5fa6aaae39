//! What the node that leads kvdb finds it should do: pure. What the policy says of sites is decided in [`isthmus_catalog::failover`], which the
//! simulator runs, too.

use crate::api::access::{Observation, Observations};
use isthmus_api::{VolumeRole, VolumeRuntime};
use isthmus_catalog::failover::{self, Findings, Hearing, Policy};
use isthmus_catalog::{Catalog, Command, FailoverReport, Relocation};
use isthmus_engine::{NodeId, Time, VolumeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a moved volume waits for a client at its goal.
pub const RELOCATION_TIME_MAX: Duration = Duration::from_secs(60);
/// How long the goal of a move may be silent before the move is off.
pub const GOAL_SILENCE_MAX: Duration = Duration::from_secs(3);

/// What is decided by.
pub struct View<'a> {
    /// The confirmed catalog.
    pub catalog: &'a Catalog,
    /// Who votes in kvdb now.
    pub voters: &'a BTreeSet<NodeId>,
    /// What the nodes say.
    pub observations: &'a Observations,
    /// The nodes that answer, with the stores that kvdb counts on.
    pub answering: &'a BTreeSet<NodeId>,
    /// This machine's time.
    pub now: Time,
}

/// What this leader has seen so far.
#[derive(Debug, Default)]
pub struct Watch {
    /// Of the sites, for the policy.
    sites: failover::Watch,
    /// Since when a volume is being moved, and its goal was heard last.
    moves: BTreeMap<VolumeId, (Relocation, Time, Time)>,
}

impl Watch {
    /// Looks again.
    pub fn look(&mut self, view: &View<'_>, policy: Policy) -> Findings {
        let hearing = hearing(view);
        let mut findings = self.sites.look(view.catalog, &hearing, view.now, policy);
        self.look_at_moves(view, &mut findings);
        note_positions(view, &mut findings);
        findings
    }

    fn look_at_moves(&mut self, view: &View<'_>, findings: &mut Findings) {
        let wanted = &view.catalog.relocations;
        self.moves
            .retain(|volume, (relocation, ..)| wanted.get(volume) == Some(relocation));
        for (volume, relocation) in wanted {
            let (_, since, heard) =
                self.moves
                    .entry(*volume)
                    .or_insert((*relocation, view.now, view.now));
            let goal = runtime(view.observations, relocation.to, *volume);
            if view.answering.contains(&relocation.to) && goal.is_none_or(can_serve) {
                *heard = view.now;
            }
            let has_come = runtime(view.observations, relocation.to, *volume)
                .is_some_and(|runtime| runtime.welcomed);
            let why = if has_come {
                "a client has come"
            } else if view.now.since(*heard) >= GOAL_SILENCE_MAX {
                "its goal does not answer, or can't serve it"
            } else if view.now.since(*since) >= RELOCATION_TIME_MAX {
                "no client came in time"
            } else {
                continue;
            };
            let command = Command::EndRelocation {
                volume: *volume,
                to: relocation.to,
            };
            findings.commands.push((command, why.to_owned()));
        }
    }
}

/// Whether a replica's disk lets it serve.
pub fn can_serve(runtime: &VolumeRuntime) -> bool {
    let is_broken = matches!(runtime.role, VolumeRole::Unable | VolumeRole::Stopped);
    !is_broken && runtime.disk.fault.is_none()
}

/// What the nodes say of whom they hear.
fn hearing(view: &View<'_>) -> Hearing {
    let sessions = |observation: &Observation| {
        let sessions = observation.runtime.as_ref()?.sessions.as_ref()?;
        Some(sessions.iter().copied().map(NodeId).collect())
    };
    let unable = view.observations.iter().flat_map(|(id, observation)| {
        let runtime = observation.runtime.iter().filter(|_| observation.answers);
        let unable = runtime.flat_map(|runtime| &runtime.volumes);
        let unable = unable.filter(|runtime| !can_serve(runtime));
        unable.map(|runtime| (*id, VolumeId(runtime.volume)))
    });
    let observations = view.observations.iter();
    Hearing {
        unable: unable.collect(),
        voters: view.voters.clone(),
        sessions: observations
            .filter(|(_, observation)| observation.answers)
            .map(|(id, observation)| (*id, sessions(observation)))
            .collect(),
        answering: view.answering.clone(),
    }
}

fn runtime(observations: &Observations, node: NodeId, volume: VolumeId) -> Option<&VolumeRuntime> {
    observations.get(&node)?.replica(volume)
}

/// Adds to the newest failover's report what its survivors know as committed, once they say so.
fn note_positions(view: &View<'_>, findings: &mut Findings) {
    let Some(report) = view.catalog.failovers.back() else {
        return;
    };
    let positions = positions(view.observations, report);
    if !positions.is_empty() {
        let command = Command::NoteFailover {
            name: report.name.clone(),
            positions,
        };
        findings.commands.push((command, report.name.clone()));
    }
}

fn positions(observations: &Observations, report: &FailoverReport) -> Vec<(VolumeId, u64)> {
    let missing = report
        .volumes
        .iter()
        .filter(|volume| volume.committed_seq.is_none());
    missing
        .filter_map(|volume| {
            let survivors = volume.in_sync_after.iter();
            let known = survivors
                .filter_map(|node| runtime(observations, *node, volume.volume))
                .map(|runtime| runtime.committed_seq);
            Some((volume.volume, known.max()?))
        })
        .collect()
}
