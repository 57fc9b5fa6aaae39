//! Another replica's log shows that this one lacks records which it had confirmed (I13): its disk went back, or its whole machine did.

use super::{Replica, Role, Stage};
use crate::damage::Damage;
use crate::effect::{Effect, Effects};
use crate::history::History;
use crate::ids::{NodeId, Seq};

impl Replica {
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
