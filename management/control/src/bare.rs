//! The agenda of a member of kvdb with no node around it: in kvdb's tests, its benchmark, and the simulator's group.

use crate::agenda::{Agenda, Settings, Topic};
use crate::controller::View;
use isthmus_catalog::Catalog;
use isthmus_catalog::members::{Roster, Step};
use isthmus_engine::Time;

/// An [`Agenda`] of [`Topic::Members`] alone, made anew whenever the member comes to lead.
#[derive(Debug, Default)]
pub struct BareAgenda {
    leading: Option<Agenda>,
}

impl BareAgenda {
    /// A whole turn; without a roster the member does not lead. The caller takes the step, and calls again when kvdb has applied something,
    /// or after [`crate::members::PERIOD`].
    pub fn turn(&mut self, catalog: &Catalog, roster: Option<Roster>, now: Time) -> Option<Step> {
        let Some(roster) = roster else {
            self.leading = None;
            return None;
        };
        let new = || Agenda::of(Settings::default(), |topic| topic == Topic::Members);
        let agenda = self.leading.get_or_insert_with(new);
        agenda.note_news();
        let turn = agenda.begin(catalog, now).pop()?;
        let findings = agenda.look(turn, &View::of_roster(catalog, &roster, now));
        agenda.end(turn);
        findings.step
    }
}
