//! A replica whose disk is full or fails: it takes part in nothing, says so, and gives the primary's rights back (fault rows 12 to 14). One that
//! has stopped because a rule was broken (I10) does the same, and never comes back under this process.
//!
//! It takes no epoch either: it could not make one durable. That is harmless, since it acknowledges and promises nothing; a promise
//! that is out already is kept by taking nothing. What it may be asked, it answers with `Unable`, so that its primary asks kvdb for
//! the set without it. It may be able again later, and then is what it was: a replica that was away.

use super::{Member, Phase, Replica, Role};
use crate::effect::{Effect, Effects, NotServed, ProposalKind};
use crate::ids::NodeId;
use crate::message::Message;
use crate::time::Time;
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;

impl Replica {
    /// The host found that the replica's disk does not let it take part. Also said of one that has stopped: it may have to forget its records.
    pub fn become_unable(&mut self, now: Time, reason: String, effects: &mut Effects) {
        if self.unable.is_some() {
            return;
        }
        match &self.role {
            Role::Idle => {}
            Role::Following(following) => {
                if following.joining {
                    effects.push(Effect::StopCopy);
                }
                self.role = Role::Idle;
            }
            Role::Primary(primary) => {
                if primary.phase != Phase::Releasing {
                    self.fail_everything(NotServed::Unable(reason.clone()), effects);
                    self.give_back(now, effects);
                }
            }
        }
        self.unable = Some(reason);
        self.tell_unable(effects);
        self.next_tick = self.next_tick.min(now);
        self.step(now, effects);
    }

    /// All that have a session hear that this replica takes no part, not only its primary: while there is none, one of them takes the role to have it
    /// leave the set.
    pub(super) fn tell_unable(&self, effects: &mut Effects) {
        for peer in &self.sessions {
            self.say_unable(*peer, effects);
        }
    }

    pub(super) fn say_unable(&self, to: NodeId, effects: &mut Effects) {
        let reason = match &self.damaged {
            Some(damage) => damage.to_string(),
            None => self.unable.clone().unwrap_or_default(),
        };
        self.send(to, Message::Unable { reason }, None, effects);
    }

    /// The disk lets the replica take part again: it holds all that it held before. Not while kvdb counts it as primary: the
    /// release that was asked for could be noted later than whatever this replica began under the same epoch. Returns whether it is so.
    pub fn become_able(&mut self, now: Time, effects: &mut Effects) -> bool {
        if self.damaged.is_some() || self.is_primary_by_view() {
            return false;
        }
        if self.unable.take().is_none() {
            return true;
        }
        assert!(
            matches!(self.role, Role::Idle),
            "an unable replica that is not primary has no role"
        );
        self.next_tick = self.next_tick.min(now);
        self.adopt_if_free(now, effects);
        self.same_epoch(now, effects);
        self.step(now, effects);
        true
    }

    /// Its records were lost: it begins anew outside of the set, with an empty log and everything to copy. What it promised and took
    /// before concerns nobody any more: the set that kvdb has committed is without it, so whoever serves has done without its promise.
    /// The caller makes [`Replica::durable`] durable before it calls [`Replica::become_able`].
    ///
    /// # Panics
    /// When it is able, or in the set.
    pub fn forget(&mut self) {
        assert!(
            self.unable.is_some() && self.is_outside(),
            "only an unable replica outside of the set may forget its records"
        );
        self.log = crate::log::Log::default();
        self.whole = false;
        if let Some(view) = &self.view
            && view.configuration.epoch > self.configuration.epoch
        {
            self.configuration = view.configuration.clone();
        }
    }

    /// Whether this replica should become unable while its disk hangs. A primary should only if another member could serve without it.
    /// Otherwise its clients are better off waiting for the disk.
    #[must_use]
    pub fn should_leave_hung_disk(&self, now: Time) -> bool {
        let (Role::Primary(primary), Some(view)) = (&self.role, &self.view) else {
            return true;
        };
        // Members hear nothing under an epoch that is not durable here, so their silence says nothing then.
        let is_stuck = |member: &Member| {
            let owes_sync = (primary.syncing).is_some_and(|asked| member.durable < asked.first);
            self.configuration_is_durable()
                && (member.held < self.log.end() || owes_sync)
                && member.durable <= self.log.durable()
                && now.since(member.could_since) >= self.settings.replica_timeout
        };
        let healthy = primary.members.iter().filter(|(node, member)| {
            member.joiner.is_none()
                && self.sessions.contains(node)
                && !self.unable_peers.contains(node)
                && !is_stuck(member)
        });
        let is_mate = |node: &NodeId| view.domains.get(node) == view.domains.get(&self.me.node);
        let may_leave = view.may_degrade || healthy.clone().any(|(node, _)| is_mate(node));
        let mut successors = healthy.filter(|(_, member)| !view.rebooted.contains(&member.replica));
        may_leave && successors.next().is_some() && !Mutation::KeepRoleOnHungDisk.is_on()
    }

    /// Why the replica can't take part, if it can't.
    #[must_use]
    pub fn unable_because(&self) -> Option<&str> {
        self.unable.as_deref()
    }

    /// Whether kvdb's set is without this replica, for good: opened, so that kvdb does not go back to an earlier set (I3); and the
    /// replica is not complete any more, so that not even an accepted loss brings it in. Never while no set counts.
    #[must_use]
    pub fn is_outside(&self) -> bool {
        self.view.as_ref().is_some_and(|view| {
            let configuration = &view.configuration;
            configuration.opened
                && !view.eligible.is_empty()
                && !configuration.in_sync.contains(&self.me)
                && !view.complete.contains(&self.me)
        })
    }

    pub(super) fn is_primary_by_view(&self) -> bool {
        self.view
            .as_ref()
            .is_some_and(|view| view.configuration.primary == Some(self.me))
    }

    /// kvdb is told, until it has noted it, that this replica serves nothing. It may even have been made primary just now.
    pub(super) fn give_up_primary(&mut self, now: Time, effects: &mut Effects) {
        if self.is_primary_by_view() {
            self.propose(now, ProposalKind::Release, BTreeSet::new(), effects);
        } else {
            self.role = Role::Idle;
        }
    }

    pub(super) fn on_message_while_unable(
        &mut self,
        from: NodeId,
        message: &Message,
        effects: &mut Effects,
    ) {
        match message {
            Message::Prepare { .. } => self.say_unable(from, effects),
            Message::GiveUp { epoch } => {
                let void = |given: &super::Given| given.to == from && given.epoch <= *epoch;
                if self.given.as_ref().is_some_and(void) {
                    self.given = None;
                }
            }
            _ => {}
        }
    }
}
