//! Another replica's log shows that this one lacks records which it had confirmed (I13): its disk went back, or its whole machine did.

use super::{Member, Primary, Replica, Role, Stage};
use crate::damage::Damage;
use crate::effect::{Effect, Effects};
use crate::history::History;
use crate::ids::{NodeId, Seq};
use crate::time::Time;

impl Member {
    /// Whether it has reported, and has not been told where the logs meet.
    pub(super) fn awaits_rewind(&self) -> bool {
        self.has_reported && self.stage == Stage::Prepared && !self.unable
    }
}

impl Primary {
    /// Whether each member of the set has reported its log.
    pub(super) fn all_have_reported(&self) -> bool {
        let mut members = self.members.values();
        members.all(|member| member.has_reported || member.joiner.is_some())
    }
}

impl Replica {
    /// Notes a report, and returns whether members may drop the records that this primary lacks. They may not while a report is
    /// missing: it could show that those records are committed, and that this primary was rolled back.
    pub(super) fn note_report(&mut self, now: Time, from: NodeId, effects: &mut Effects) -> bool {
        let Some(primary) = self.primary_mut() else {
            return false;
        };
        let was_complete = primary.all_have_reported();
        if let Some(member) = primary.members.get_mut(&from) {
            member.has_reported = true;
        }
        let is_complete = primary.all_have_reported();
        if is_complete && !was_complete {
            let members = primary.members.iter();
            let waiting = members.filter(|(node, member)| **node != from && member.awaits_rewind());
            for node in waiting.map(|(node, _)| *node).collect::<Vec<_>>() {
                self.prepare_member(now, node, effects);
            }
        }
        is_complete
    }

    /// Whether it has stopped for that.
    #[must_use]
    pub fn is_short(&self) -> bool {
        self.is_short
    }

    pub(super) fn fall_short(&mut self, reason: Damage, effects: &mut Effects) {
        self.damage(reason, effects);
        self.is_short = true;
        effects.push(Effect::Short);
    }

    /// Whether a report proves it of this primary. `common` is the last record in both logs.
    pub(super) fn is_shown_short(
        &self,
        from: NodeId,
        (history, end, committed): (&History, Seq, Seq),
        common: Option<Seq>,
    ) -> bool {
        let Role::Primary(primary) = &self.role else {
            return false;
        };
        let member = primary.members.get(&from);
        let Some(member) = member.filter(|member| member.stage == Stage::Prepared) else {
            return false;
        };
        let has_committed_past = |ours: Seq| common == Some(ours) && committed > ours;
        if member.joiner.is_some() {
            // What a joiner had alone before a loss was accepted proves nothing.
            let unbroken_since = self.view.as_ref().and_then(|view| view.unbroken_since);
            return unbroken_since.is_some_and(|since| history.epoch_of(committed) >= Some(since))
                && (has_committed_past(self.log.end()) || has_committed_past(self.end_at_start));
        }
        // Only this replica orders under its epoch, and only it commits while it serves.
        end > self.log.end() && history.epoch_of(end) == Some(self.configuration.epoch)
            || committed > self.log.committed() && self.is_serving()
            || has_committed_past(self.log.end())
    }
}
