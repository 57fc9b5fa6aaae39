//! Cancels a relocation whose last point can't be cut, is refused or stands still, so that the source serves again (I23).
//!
//! A lost link cancels nothing, because the receiver may be failing over. A demotion is never cancelled: its caller wants no writer here.

use crate::controller::View;
use isthmus_catalog::{Catalog, ProtectionCommand, ProtectionRecord, ProtectionState, Role};
use isthmus_engine::Time;
use isthmus_mutation::Mutation;
use std::collections::BTreeMap;
use std::time::Duration;

/// Long enough for four attempts of a transfer.
const FAILING_MAX: Duration = Duration::from_secs(30);

/// Long enough for a failover between the receiver's sites.
const STALLED_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Watch {
    /// Since when each relocation has been failing, by its turn.
    failing: BTreeMap<u64, Time>,
    /// Since when its transfer has had so many bytes left, by its turn and those.
    stalled: BTreeMap<(u64, u64), Time>,
}

impl Watch {
    pub fn cancel_stuck<'a>(&mut self, view: &View<'a>) -> Vec<(&'a String, ProtectionCommand)> {
        let (earlier, mut commands) = (std::mem::take(self), Vec::new());
        for (name, record) in &view.catalog.far.protections {
            let Role::Relocating { last, turn } = record.standing.role else {
                continue;
            };
            let peer = view.catalog.far.peer_with_id(record.peer);
            let is_reached = peer.is_some_and(|it| it.1.unreachable.is_none());
            let Some(theirs) = record
                .heard
                .as_ref()
                .filter(|_| is_reached && !record.is_demoted)
            else {
                continue;
            };
            let mut is_stuck = false;
            if is_failing(view.catalog, record, theirs, last.max(record.wanted_number)) {
                let since = earlier.failing.get(&turn).copied().unwrap_or(view.now);
                self.failing.insert(turn, since);
                // The running attempt may succeed.
                is_stuck = theirs.receiving.is_none() && view.now.since(since) >= FAILING_MAX;
            }
            if let Some(left) = bytes_left(theirs) {
                let since = earlier
                    .stalled
                    .get(&(turn, left))
                    .copied()
                    .unwrap_or(view.now);
                self.stalled.insert((turn, left), since);
                is_stuck |= view.now.since(since) >= STALLED_MAX;
            }
            if is_stuck && !Mutation::RelocateUnchecked.is_on() {
                commands.push((name, ProtectionCommand::CancelRelocation));
            }
        }
        commands
    }
}

/// Of the running transfer. One that has no figure yet counts only while the receiver reports a problem.
fn bytes_left(theirs: &ProtectionState) -> Option<u64> {
    theirs
        .receiving
        .filter(|_| theirs.standing.role == Role::Receiver)?;
    theirs
        .progress
        .map(|it| it[0])
        .or(theirs.problem.as_ref().map(|_| u64::MAX))
}

fn is_failing(
    catalog: &Catalog,
    record: &ProtectionRecord,
    theirs: &ProtectionState,
    last: u64,
) -> bool {
    let is_cut = catalog
        .present_points(record)
        .any(|it| it.id.number >= last);
    match theirs.standing.role {
        Role::Receiver => !is_cut || theirs.problem.is_some() || record.is_suspended(),
        role => role == Role::Superseded,
    }
}
