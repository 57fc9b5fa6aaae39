//! A process sends at most one command with marks in 3 s, and none about a volume whose mark it knows to be up to date.
//!
//! Why it must hold: each command is a round of consensus and a sync at every node. An idle cluster must write nothing (decision 34).

use isthmus_catalog::{Catalog, Command, ReplicaCommand, Sighting};
use isthmus_engine::Time;
use std::time::Duration;

const PERIOD_MIN: Duration = Duration::from_secs(3);

/// A process that knows this catalog sends marks. The times are by its clock.
///
/// # Errors
/// When they come too soon after the last ones, or say nothing new.
pub fn sends(
    command: &Command,
    known: &Catalog,
    last: Option<Time>,
    now: Time,
) -> Result<(), String> {
    if last.is_some_and(|last| now < last + PERIOD_MIN) {
        return Err(format!("marks at {now:?}, and had at {last:?}"));
    }
    let Command::Replica(ReplicaCommand::NoteMarks { sightings, .. }) = command else {
        return Err(format!("sends {command:?} for marks"));
    };
    let is_idle = |(volume, _, sighting): &(_, _, Sighting)| match (sighting, known.mark(*volume)) {
        (Sighting::Committed(said), Some(mark)) => said.last.seq <= mark.committed.last.seq,
        _ => false,
    };
    match sightings.is_empty() || sightings.iter().any(is_idle) {
        true => Err(format!("marks what kvdb knows already: {sightings:?}")),
        false => Ok(()),
    }
}
