//! Cancels a relocation whose last point can't be cut or is refused, so that the source serves again (I23).
//!
//! A lost link cancels nothing, because the receiver may be failing over. A demotion is never cancelled: its caller wants no writer here.

use crate::controller::View;
use isthmus_catalog::{Catalog, ProtectionCommand, ProtectionRecord, Role};
use isthmus_engine::Time;
use isthmus_mutation::Mutation;
use std::collections::BTreeMap;
use std::time::Duration;

/// Long enough for four attempts of a transfer.
const FAILING_MAX: Duration = Duration::from_secs(30);

/// Since when each relocation has been failing, by its turn.
#[derive(Debug, Default)]
pub(super) struct Watch(BTreeMap<u64, Time>);

impl Watch {
    pub fn cancel_stuck<'a>(&mut self, view: &View<'a>) -> Vec<(&'a String, ProtectionCommand)> {
        let (earlier, mut commands) = (std::mem::take(&mut self.0), Vec::new());
        for (name, record) in &view.catalog.far.protections {
            if let Role::Relocating { last, turn } = record.standing.role
                && !record.is_demoted
                && is_failing(view.catalog, record, last)
                && !Mutation::RelocateUnchecked.is_on()
            {
                let since = earlier.get(&turn).copied().unwrap_or(view.now);
                self.0.insert(turn, since);
                // The running attempt may succeed.
                let is_idle = record
                    .heard
                    .as_ref()
                    .is_none_or(|it| it.receiving.is_none());
                if is_idle && view.now.since(since) >= FAILING_MAX {
                    commands.push((name, ProtectionCommand::CancelRelocation));
                }
            }
        }
        commands
    }
}

fn is_failing(catalog: &Catalog, record: &ProtectionRecord, last: u64) -> bool {
    let is_reached = catalog
        .far
        .peer_with_id(record.peer)
        .is_some_and(|it| it.1.unreachable.is_none());
    let is_cut = catalog
        .present_points(record)
        .any(|it| it.id.number >= last);
    let theirs = record.heard.as_ref().filter(|_| is_reached);
    theirs.is_some_and(|it| match it.standing.role {
        Role::Receiver => !is_cut || it.problem.is_some() || record.is_suspended(),
        role => role == Role::Superseded,
    })
}
