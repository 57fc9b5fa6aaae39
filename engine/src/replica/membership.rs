//! Losing members while primary, and what a new epoch makes of them: I2.

use super::{Member, Phase, Primary, Replica, Role, Stage, TICK};
use crate::configuration::View;
use crate::effect::{Change, Effects, ProposalKind};
use crate::ids::{Epoch, NodeId, ReplicaId};
use crate::message::Message;
use crate::time::Time;
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;

impl Replica {
    /// A newer epoch keeps this replica primary: the members are now those of its set, and joiners as long as they may join.
    pub(super) fn reform_members(&mut self, now: Time, effects: &mut Effects) {
        let in_sync = self.configuration.in_sync.clone();
        let eligible = self.eligible();
        let configuration = self.configuration.clone();
        let adopted = self.adopted;
        let me = self.me;
        let is_unwritten = self.log.committed() == crate::ids::Seq::ZERO;
        self.note_who_left_for_slowness(now);
        let Some(primary) = self.primary_mut() else {
            return;
        };
        // Whoever had taken this epoch already has passed over what was asked for under the one before.
        primary.syncing = None;
        // This epoch either took an asked-for joiner in, or leaves it out: the older question is void (I6).
        primary.members.retain(|_, member| {
            in_sync.contains(&member.replica)
                || (member.joiner.is_some() && eligible.contains(&member.replica))
        });
        for member in primary.members.values_mut() {
            member.durable = crate::ids::Seq::ZERO;
            member.held = crate::ids::Seq::ZERO;
            match &mut member.joiner {
                Some(_) if in_sync.contains(&member.replica) => {
                    member.joiner = None;
                    if let Some(trial) = primary.trials.get_mut(&member.replica.node) {
                        trial.is_over();
                    }
                }
                Some(joiner) => {
                    // It may have been removed and added again. With no record to acknowledge, only a new `Copied` rules that out.
                    joiner.copied &= !is_unwritten;
                    joiner.has_new_epoch(now);
                }
                None => {}
            }
        }
        for replica in in_sync.iter().filter(|replica| **replica != me) {
            primary
                .members
                .entry(replica.node)
                .or_insert_with(|| Member::new(*replica, now));
        }
        let stages: Vec<(NodeId, Stage)> = primary
            .members
            .iter()
            .map(|(node, member)| (*node, member.stage))
            .collect();
        for (node, stage) in stages {
            match stage {
                Stage::Aligned => self.send(
                    node,
                    Message::Configure {
                        configuration: configuration.clone(),
                    },
                    Some(adopted),
                    effects,
                ),
                Stage::Prepared | Stage::Unreached => self.prepare_member(now, node, effects),
            }
        }
        self.renew_soon(now, effects);
        self.step(now, effects);
    }

    /// Whom the new epoch leaves out after clients have waited for it does not come back as fast as others.
    fn note_who_left_for_slowness(&mut self, now: Time) {
        let Role::Primary(primary) = &self.role else {
            return;
        };
        let in_sync = &self.configuration.in_sync;
        let settings = &self.settings;
        let is_slow = |member: &Member| {
            let waits_since = self.waits_since(primary, member).unwrap_or(now);
            !member.kept_waiting.is_zero()
                || now.since(waits_since) >= settings.is_late_after()
                || now.since(member.heard) >= settings.replica_timeout
        };
        let view = self.view.as_ref();
        let left_for_its_link = |node: NodeId| {
            view.is_some_and(|view| self.leaves_for_its_link(view, primary.phase, node))
        };
        let slow = primary.members.iter().filter(|(_, member)| {
            member.is_member_perhaps()
                && !in_sync.contains(&member.replica)
                && member.lost.is_none()
                && !member.unable
                && !left_for_its_link(member.replica.node)
                && is_slow(member)
        });
        let slow: Vec<NodeId> = slow.map(|(node, _)| *node).collect();
        if let Some(primary) = self.primary_mut() {
            for node in slow {
                primary.trial(now, node).has_let_wait(now);
            }
        }
    }

    /// A member's session is gone.
    pub(super) fn member_lost(&mut self, now: Time, node: NodeId, effects: &mut Effects) {
        let Some(primary) = self.primary_mut() else {
            return;
        };
        let Some(member) = primary.members.get_mut(&node) else {
            return;
        };
        member.stage = Stage::Unreached;
        member.durable = crate::ids::Seq::ZERO;
        member.held = crate::ids::Seq::ZERO;
        member.lost.get_or_insert(now);
        // Never asked for: kvdb can't have added it, so it need not be waited for.
        if !member.is_member_perhaps() {
            primary.members.remove(&node);
            primary.trial(now, node).was_lost(now);
        }
        self.step(now, effects);
    }

    /// A member knows a newer epoch than what was sent to it, from kvdb, and has refused that (I4). If the newer epoch keeps this
    /// replica primary, what was refused is missing there: the logs are compared again under it. The epoch itself comes from kvdb;
    /// a peer's word alone ends nothing.
    pub(super) fn on_stale(
        &mut self,
        now: Time,
        from: NodeId,
        epoch: Epoch,
        effects: &mut Effects,
    ) {
        let current = self.configuration.epoch;
        let Some(member) = self
            .primary_mut()
            .and_then(|primary| primary.members.get_mut(&from))
            .filter(|member| member.stage == Stage::Aligned)
        else {
            return;
        };
        member.durable = crate::ids::Seq::ZERO;
        member.held = crate::ids::Seq::ZERO;
        member.stage = Stage::Unreached;
        // Not at that epoch yet: `reform_members` greets it then.
        if epoch <= current {
            self.prepare_member(now, from, effects);
        }
    }

    /// A member or joiner says that its disk does not let it take part: it is asked out of the set at once (I2 holds as ever:
    /// nothing is acknowledged without it before that is committed), or greeted again, in case it can after all.
    pub(super) fn on_unable(&mut self, now: Time, from: NodeId, effects: &mut Effects) {
        let Some(member) = self
            .primary_mut()
            .and_then(|primary| primary.members.get_mut(&from))
        else {
            return;
        };
        member.unable = true;
        member.heard = now;
        member.durable = crate::ids::Seq::ZERO;
        member.held = crate::ids::Seq::ZERO;
        member.stage = Stage::Prepared;
        member.prepared = now;
        self.shrink(now, effects);
        // One that has lost its records waits for that, too: until then an accepted loss could put it into service.
        self.note_copy_first(now, from, effects);
        self.watch_joiners(now, effects);
    }

    /// Looks after lost members and waiting joiners.
    pub(super) fn watch_members(&mut self, now: Time, effects: &mut Effects) {
        self.forget_waits();
        self.excuse_unasked_members(now);
        self.remind_members(now, effects);
        self.shrink(now, effects);
        self.watch_joiners(now, effects);
        self.grow(now, effects);
        self.greet(now, effects);
        self.tell_who_caught_up(now, effects);
    }

    /// Messages wait until their epoch is durable here. A primary whose own disk holds that up must not drop the members for their silence.
    fn excuse_unasked_members(&mut self, now: Time) {
        let (is_durable, timeout) = (
            self.configuration_is_durable(),
            self.settings.replica_timeout,
        );
        let Some(primary) = self.primary_mut().filter(|_| !is_durable) else {
            return;
        };
        let members = primary.members.values_mut();
        for member in members.filter(|member| now.since(member.heard) >= timeout / 2) {
            member.excuse(now);
        }
    }

    /// `Prepare` may have met a member that could not take the epoch yet.
    fn remind_members(&mut self, now: Time, effects: &mut Effects) {
        let patience = self.settings.reconnect_grace();
        let Some(primary) = self.primary_mut() else {
            return;
        };
        let waiting: Vec<NodeId> = primary
            .members
            .iter()
            .filter(|(_, member)| {
                member.stage == Stage::Prepared && now.since(member.prepared) >= patience
            })
            .map(|(node, _)| *node)
            .collect();
        for node in waiting {
            self.prepare_member(now, node, effects);
        }
    }

    /// Members that don't answer, or not fast enough, are asked out of the set, where the policy allows it (I2): nothing is acknowledged without
    /// them before the commit has been seen.
    fn shrink(&mut self, now: Time, effects: &mut Effects) {
        let Role::Primary(primary) = &self.role else {
            return;
        };
        let Some(view) = &self.view else { return };
        if primary.phase == Phase::Releasing || view.configuration.epoch != self.configuration.epoch
        {
            return;
        }
        let lost: BTreeSet<ReplicaId> = primary
            .members
            .values()
            .filter(|member| {
                member.joiner.is_none()
                    && (self.is_lost(now, view, member)
                        || self.leaves_for_its_link(view, primary.phase, member.replica.node))
            })
            .map(|member| member.replica)
            .collect();
        let leaving: BTreeSet<ReplicaId> = lost
            .iter()
            .filter(|replica| {
                let domain = view.domains.get(&replica.node);
                let stays = |other: &&ReplicaId| {
                    view.domains.get(&other.node) == domain && !lost.contains(other)
                };
                view.may_degrade || self.configuration.in_sync.iter().any(|other| stays(&other))
            })
            .copied()
            .collect();
        if Mutation::ShrinkWithoutCommit.is_on()
            && let Some(primary) = self.primary_mut()
        {
            primary
                .members
                .retain(|_, member| !leaving.contains(&member.replica));
        }
        if self.may_drop(&leaving, effects) && !leaving.is_empty() {
            self.propose(now, ProposalKind::Shrink, leaving, effects);
        }
    }

    /// This disk may have died unnoticed, and a member that recovers may have the last good copy (I20). So the primary first makes a
    /// journal entry durable that changes nothing.
    fn may_drop(&mut self, leaving: &BTreeSet<ReplicaId>, effects: &mut Effects) -> bool {
        let Role::Primary(primary) = &self.role else {
            return false;
        };
        let is_needed = self.settings.tests_own_disk && !leaving.is_empty();
        let (begun, to) = (primary.disk_test, self.log.end());
        let test = is_needed
            .then(|| begun.unwrap_or_else(|| self.persist(Change::Rewind { to }, effects)));
        if let Some(primary) = self.primary_mut() {
            primary.disk_test = test;
        }
        test.is_none_or(|it| it <= self.persisted)
    }

    fn is_lost(&self, now: Time, view: &View, member: &Member) -> bool {
        let Role::Primary(primary) = &self.role else {
            return false;
        };
        // It says so itself: there is nothing to wait for.
        if member.unable {
            return true;
        }
        let timeout = self.settings.replica_timeout;
        // Where only the link is cut, the preferred site asks first.
        let preferred = view
            .preferred_domain
            .is_none_or(|domain| view.domains.get(&self.me.node) == Some(&domain));
        let is_mate = view.domains.get(&self.me.node) == view.domains.get(&member.replica.node);
        let extra = if preferred || is_mate {
            std::time::Duration::ZERO
        } else {
            timeout
        };
        if member
            .lost
            .is_some_and(|since| now.since(since) >= self.settings.reconnect_grace() + extra)
        {
            return true;
        }
        // It is asked at a tick, and heard before the one after the next.
        let silence_min = self.settings.renewal() + TICK * 2;
        let stall_max = self.settings.stall_timeout.max(timeout + extra);
        let mut silence_max = timeout.max(silence_min) + extra;
        // A member says nothing until a new epoch is durable there. Meanwhile, only its session shows that it lives.
        let owes_epoch = member.stage == Stage::Prepared || member.heard <= self.epoch_heard;
        if owes_epoch && self.sessions.contains(&member.replica.node) {
            silence_max = silence_max.max(stall_max);
        }
        let silent = now.since(member.heard) >= silence_max;
        let waits_since = self.waits_since(primary, member);
        let is_overdue = waits_since.is_some_and(|since| now.since(since) >= stall_max);
        // One that makes clients wait for most of the time, and never that long, is as good as lost, too.
        let is_slow = member.kept_waiting >= stall_max * 2;
        // One whose journal has no room for this log still gives its grants.
        let holds_opening_up = primary.phase == Phase::Promoting
            && member.stage == Stage::Aligned
            && member.durable < self.log.durable()
            && now.since(member.could_since.max(member.prepared)) >= stall_max * 2;
        silent || is_overdue || is_slow || holds_opening_up
    }

    /// Since when clients wait for a write, or a sync, that this replica's own journal has done and the member has not. What that has not done
    /// either says nothing about the member.
    fn waits_since(&self, primary: &Primary, member: &Member) -> Option<Time> {
        let write = primary
            .pending
            .front()
            .filter(|(seq, _, _)| member.held < *seq && self.log.held() >= *seq);
        let sync = primary
            .syncing
            .filter(|asked| member.durable < asked.first && self.log.durable() >= asked.first);
        // A member that keeps acknowledging is slow, not lost.
        let write = write.map(|(_, _, came)| member.progressed.max(*came));
        write.into_iter().chain(sync.map(|asked| asked.since)).min()
    }

    /// The same of the member on a node.
    pub(super) fn owed_since(&self, node: NodeId) -> Option<Time> {
        let Role::Primary(primary) = &self.role else {
            return None;
        };
        self.waits_since(primary, primary.members.get(&node)?)
    }

    /// The member's next acknowledgement was delayed by other volumes' records on the link, not by the member.
    pub fn excuse_wait(&mut self, now: Time, node: NodeId) {
        let primary = self.primary_mut();
        if let Some(member) = primary.and_then(|primary| primary.members.get_mut(&node)) {
            member.could_since = now;
        }
    }

    /// The members that owe a write or a sync which this primary's own journal has done.
    #[must_use]
    pub fn lagging_members(&self) -> Vec<NodeId> {
        let Role::Primary(primary) = &self.role else {
            return Vec::new();
        };
        let members = primary.members.values();
        let lagging =
            members.filter(|it| it.is_awaited() && self.waits_since(primary, it).is_some());
        lagging.map(|member| member.replica.node).collect()
    }

    pub(super) fn own_journal_moved(&mut self, now: Time, effects: &mut Effects) {
        let held = self.log.held();
        if let Some(primary) = self.primary_mut() {
            for member in primary.members.values_mut() {
                if member.held >= primary.pace.seen() {
                    member.could_since = now;
                }
            }
            primary.pace.note(now, held, &primary.pending);
        }
        self.step(now, effects);
    }

    /// Waits that are over count less and less.
    fn forget_waits(&mut self) {
        if let Some(primary) = self.primary_mut() {
            for member in primary.members.values_mut() {
                member.kept_waiting = member.kept_waiting.saturating_sub(TICK / 2);
            }
        }
    }
}
