//! A replica that finds a rule broken stops (I10).

use super::Replica;
use crate::damage::{Damage, Reach};
use crate::effect::{Effect, Effects, NotServed};

impl Replica {
    /// Stops taking part, because the host found the replica's disk or records broken.
    pub fn stop(&mut self, reason: Damage, effects: &mut Effects) {
        if self.damaged.is_none() {
            self.damage(reason, effects);
        }
    }

    /// Whether this replica has stopped because a rule was broken.
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        self.damaged.is_some()
    }

    /// Something is so that the rules rule out: this replica stops for good (I10). As one whose disk fails it gives the volume up, so that another
    /// one can serve it: whoever it has promised to, or was promised by, hears of it, and kvdb does, from the next tick on.
    pub(super) fn damage(&mut self, reason: Damage, effects: &mut Effects) {
        self.step_down(NotServed::Damaged, effects);
        self.leave_primary(effects);
        self.damaged = Some(reason.clone());
        self.tell_unable(effects);
        let reason = Box::new(reason);
        effects.push(Effect::Damaged { reason });
    }

    pub(super) fn reach(&self) -> Reach {
        Reach {
            end: self.log.end(),
            committed: self.log.committed(),
        }
    }
}
