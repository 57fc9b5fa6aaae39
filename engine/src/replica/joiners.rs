//! Gaining members while primary: I6. Who is greeted, who is waited for, and whom kvdb is asked to add.
//!
//! ```text
//!            greeted, and told to join        keeps pace, and has copied everything        holds everything, has promised
//!   outside ──────────────────────▶ Watched ─────────────────────────────▶ Awaited ─────────────────────────────▶ Asked ──▶ a member,
//!      ▲                              │  ▲                                    │                                     │       by a new epoch
//!      └────── lost, or too slow ─────┘  └──────────── does not go on ────────┘            by a newer epoch only ───┘
//! ```
//!
//! A joiner that is watched gets records as they are ordered, and nobody waits for it: not for its acknowledgements, nor for its grants. So it may lack
//! what is committed; the blocks that it copies show no more than it holds ([`Replica::held_by_joiner`]), and it holds everything before kvdb is asked to
//! add it. From then on, until a newer epoch says what came of it, it counts as a member does. What it does to be waited for is in `trial`; why, in
//! `docs/decisions/0030-nobody-waits-for-a-joiner.md`.

use super::trial::{Joiner, OwnPace, Place, Trial};
use super::{Member, Phase, Primary, Replica, Role, Stage, TICK};
use crate::effect::{Effects, ProposalKind};
use crate::ids::{Epoch, NodeId, ReplicaId, Seq};
use crate::log::Entry;
use crate::message::Message;
use crate::settings::Settings;
use crate::time::Time;
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;
use std::time::Duration;

/// After so many time-outs without headway a joiner for which nobody waits begins anew: a disk that stands still now and then does not lose what it has
/// compared already.
const STUCK_FOR_GOOD: u32 = 5;

/// A replica that is left outside of the set because it is too slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlowReplica {
    /// Where it is.
    pub node: NodeId,
    /// Since when.
    pub since: Time,
    /// For how long it is not even greeted; zero when it copies.
    pub greeted_in: Duration,
    /// For how long it has to keep pace then, before anybody waits for it.
    pub probation: Duration,
}

/// What was found when a joiner was looked at, if there is something to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Finding {
    /// Gone, or it can't or may not take part.
    Lost,
    /// It does not keep pace; whether clients have waited for it.
    TooSlow { waited: bool },
    /// Writes waited for it, and do so no more.
    HoldsNobodyUp,
    /// It was slow before, and nobody writes: so nothing is known of its disk.
    HasToShow,
}

impl Member {
    /// Looks at a joiner: who waits for it from now on?
    fn judge(
        &mut self,
        now: Time,
        settings: &Settings,
        pace: OwnPace,
        trial: &mut Trial,
    ) -> Option<Finding> {
        let joiner = self.joiner.as_mut()?;
        // It is asked for a promise at least that often.
        let silent = now
            .since(self.heard)
            .saturating_sub(settings.renewal() + TICK);
        if self.lost.is_some() || self.unable {
            return Some(Finding::Lost);
        }
        if self.stage != Stage::Aligned {
            // Perhaps it has promised another primary to take no newer epoch: that says nothing about its pace.
            return (silent >= settings.replica_timeout).then_some(Finding::Lost);
        }
        let late = pace.late_after(settings).saturating_add(self.round_trip);
        let stuck = joiner.look(now, silent, late, trial);
        let patience = joiner
            .patience(settings, late)
            .saturating_add(self.round_trip);
        match joiner.place {
            Place::Asked if stuck >= settings.replica_timeout => {
                Some(Finding::TooSlow { waited: true })
            }
            Place::Awaited if stuck >= patience => {
                trial.has_let_wait(now);
                joiner.place = Place::Watched;
                let is_hopeless = joiner.has_long_backlog() || joiner.fails_at_once();
                match is_hopeless {
                    true => Some(Finding::TooSlow { waited: true }),
                    false => Some(Finding::HoldsNobodyUp),
                }
            }
            // What is on its way to it is kept in memory. Where that is little there is time; but perhaps it takes records no more.
            Place::Watched
                if joiner.has_long_backlog() && stuck >= settings.replica_timeout
                    || stuck >= settings.replica_timeout * STUCK_FOR_GOOD =>
            {
                Some(Finding::TooSlow { waited: false })
            }
            Place::Watched if joiner.copied && !joiner.is_late && trial.probation.is_zero() => {
                if trial.slow_since.is_some() && !joiner.has_shown_its_disk(now) {
                    // It may be at it.
                    return (!joiner.owes()).then_some(Finding::HasToShow);
                }
                joiner.become_awaited();
                None
            }
            Place::Watched | Place::Awaited | Place::Asked => None,
        }
    }
}

impl Primary {
    /// What is remembered of the replica on a node.
    pub(super) fn trial(&mut self, now: Time, node: NodeId) -> &mut Trial {
        self.trials.entry(node).or_insert_with(|| Trial::new(now))
    }
}

impl Replica {
    /// Whether something is to be done for the volume's replicas that only a primary can do, and that could be this one now: one that may be in sync
    /// and isn't, or that lost power, is brought back; one that is counted as in sync and can't take part leaves the set. Each has a session.
    #[must_use]
    pub fn could_bring_back(&self) -> bool {
        let Some(view) = &self.view else { return false };
        let in_sync = &view.configuration.in_sync;

        let lacks = view.eligible.iter().chain(&view.rebooted).any(|replica| {
            (!in_sync.contains(replica) || view.rebooted.contains(replica))
                && self.sessions.contains(&replica.node)
                && !self.is_too_slow(view, replica.node)
        });
        let is_unable = |replica: &ReplicaId| self.unable_peers.contains(&replica.node);
        let domain = |replica: &ReplicaId| view.domains.get(&replica.node);
        let is_broken = in_sync.iter().filter(|it| is_unable(it)).any(|broken| {
            let mut others = in_sync.iter().filter(|other| !is_unable(other));
            view.may_degrade || others.any(|other| domain(other) == domain(broken))
        });
        (lacks || is_broken) && self.could_lead()
    }

    /// Whether this replica is the one to become primary where no client says who.
    #[must_use]
    pub fn could_lead(&self) -> bool {
        let Some(view) = &self.view else { return false };
        let in_sync = &view.configuration.in_sync;
        let free = view
            .configuration
            .primary
            .is_none_or(|primary| primary == self.me);
        let is_unable = |replica: &ReplicaId| self.unable_peers.contains(&replica.node);
        // Where several could, one does: in the preferred domain before others, then the lowest number.
        let rank = |node: NodeId| {
            let domain = view.domains.get(&node).copied();
            let is_preferred = view.preferred_domain.is_some() && domain == view.preferred_domain;
            (!is_preferred, node)
        };
        let is_first = in_sync.difference(&view.rebooted).all(|other| {
            !self.sessions.contains(&other.node)
                || is_unable(other)
                || rank(self.me.node) < rank(other.node)
        });
        self.damaged.is_none()
            && self.unable.is_none()
            && self.whole
            && free
            && is_first
            && in_sync.contains(&self.me)
            && view.eligible.contains(&self.me)
            && !view.rebooted.contains(&self.me)
    }

    /// Up to where a joiner is known to hold the log; none for whoever does not copy from this primary. Nothing that it copies may be newer: else it
    /// could be whole, and hold a mixture.
    #[must_use]
    pub fn held_by_joiner(&self, node: NodeId) -> Option<Seq> {
        let Role::Primary(primary) = &self.role else {
            return None;
        };
        let member = primary.members.get(&node)?;
        let copies = member.joiner.is_some() && member.stage == Stage::Aligned;
        copies.then_some(member.held)
    }

    /// The nodes that copy from this primary.
    #[must_use]
    pub fn joiners(&self) -> BTreeSet<NodeId> {
        let Role::Primary(primary) = &self.role else {
            return BTreeSet::new();
        };
        let joining = primary
            .members
            .iter()
            .filter(|(_, member)| member.joiner.is_some() && member.stage == Stage::Aligned);
        joining.map(|(node, _)| *node).collect()
    }

    /// Greets replicas that may join and aren't in the set. What has to be noted before they are copied over:
    /// see `note_copy_first`.
    pub(super) fn greet(&mut self, now: Time, effects: &mut Effects) {
        let Some(view) = &self.view else { return };
        if view.configuration.epoch != self.configuration.epoch {
            return;
        }
        let may_join = self.may_join();
        let in_sync = self.configuration.in_sync.clone();
        let sessions = self.sessions.clone();
        let me = self.me;
        let Some(primary) = self.primary_mut() else {
            return;
        };
        if primary.phase != Phase::Serving {
            return;
        }
        let mut greeted = Vec::new();
        for replica in may_join
            .difference(&in_sync)
            .filter(|replica| replica.node != me.node && sessions.contains(&replica.node))
        {
            let node = replica.node;
            if primary.members.contains_key(&node) || primary.trial(now, node).greeted_from > now {
                continue;
            }
            let mut member = Member::new(*replica, now);
            member.joiner = Some(Joiner::new(now));
            primary.members.insert(node, member);
            greeted.push(node);
        }
        for node in greeted {
            self.prepare_member(now, node, effects);
        }
    }

    /// A joiner has answered, so it will be copied over: from the first copied block on it must not serve, not even where the operator
    /// accepts a loss. If it is complete yet, kvdb is asked to note that it is not (and the joiner is greeted again later): returns
    /// whether that is so.
    pub(super) fn note_copy_first(
        &mut self,
        now: Time,
        joiner: NodeId,
        effects: &mut Effects,
    ) -> bool {
        let (Some(view), Role::Primary(primary)) = (&self.view, &self.role) else {
            return false;
        };
        let member = primary.members.get(&joiner);
        let Some(replica) = member
            .filter(|member| !member.is_member_perhaps())
            .map(|member| member.replica)
            .filter(|replica| view.complete.contains(replica))
        else {
            return false;
        };
        let replicas = BTreeSet::from([replica]);
        self.propose(now, ProposalKind::BeginCopy, replicas, effects);
        true
    }

    /// A joiner says that it has copied everything.
    pub(super) fn on_copied_by(
        &mut self,
        now: Time,
        from: NodeId,
        epoch: Epoch,
        effects: &mut Effects,
    ) {
        let current = self.configuration.epoch;
        let Some(primary) = self.primary_mut() else {
            return;
        };
        let Some(member) = primary.members.get_mut(&from) else {
            return;
        };
        if epoch != current || member.stage != Stage::Aligned {
            return;
        }
        member.heard = now;
        if let Some(joiner) = &mut member.joiner {
            joiner.copied = true;
        }
        self.watch_joiners(now, effects);
        self.grow(now, effects);
    }

    /// A record goes to the joiners, too. One for which nobody waits may fall behind only so far: then it is waited for while it goes on, so that a
    /// replica that is slower than its primary comes back, too. One that is late gets some more, since a good disk may stand still for a moment, and
    /// is left alone then.
    pub(super) fn note_sent_to_joiners(&mut self, now: Time, entry: &Entry, effects: &mut Effects) {
        let Some(primary) = self.primary_mut() else {
            return;
        };
        let mut too_slow = None;
        for (node, member) in &mut primary.members {
            let Some(joiner) = &mut member.joiner else {
                continue;
            };
            if member.stage != Stage::Aligned
                || !joiner.is_sent(now, entry)
                || joiner.place != Place::Watched
            {
                continue;
            }
            if !joiner.is_late {
                joiner.become_awaited();
            } else if joiner.has_endless_backlog() {
                too_slow = Some(*node);
            }
        }
        // The others have their turn with the next record.
        if let Some(node) = too_slow {
            self.leave_alone(now, node, Finding::TooSlow { waited: false }, effects);
        }
    }

    /// Looks after those that are not in the set: who keeps pace, who is waited for, who is left alone.
    pub(super) fn watch_joiners(&mut self, now: Time, effects: &mut Effects) {
        let settings = self.settings;
        let may_join = self.may_join();
        let Some(Primary {
            members,
            trials,
            pace,
            ..
        }) = self.primary_mut()
        else {
            return;
        };
        let mut findings: Vec<(NodeId, Finding)> = Vec::new();
        for (node, member) in members {
            let trial = trials.entry(*node).or_insert_with(|| Trial::new(now));
            let found = match may_join.contains(&member.replica) {
                true => member.judge(now, &settings, *pace, trial),
                false => member.joiner.as_ref().map(|_| Finding::Lost),
            };
            findings.extend(found.map(|found| (*node, found)));
        }
        for (node, finding) in findings {
            match finding {
                Finding::HoldsNobodyUp => self.step(now, effects),
                // What its disk must do for a new epoch shows what it is like now.
                Finding::HasToShow => {
                    self.propose(now, ProposalKind::Renew, BTreeSet::new(), effects);
                }
                Finding::Lost | Finding::TooSlow { .. } => {
                    self.leave_alone(now, node, finding, effects);
                }
            }
        }
    }

    /// A joiner is one no more, as far as that is for this replica to say.
    fn leave_alone(&mut self, now: Time, node: NodeId, finding: Finding, effects: &mut Effects) {
        let configuration = self.configuration.clone();
        let Some(primary) = self.primary_mut() else {
            return;
        };
        let Some(member) = primary.members.get(&node) else {
            return;
        };
        if member.is_member_perhaps() {
            // kvdb may have added it: only a newer epoch says that it did not (I6).
            self.propose(now, ProposalKind::Renew, BTreeSet::new(), effects);
            return;
        }
        let copies = member.stage == Stage::Aligned;
        primary.members.remove(&node);
        let trial = primary.trial(now, node);
        match finding {
            Finding::TooSlow { waited } => {
                trial.was_too_slow(now);
                if waited {
                    trial.is_left_alone(now);
                }
            }
            _ => trial.was_lost(now),
        }
        if copies {
            // It stops copying when it is greeted. What it answers is passed over.
            self.send(
                node,
                Message::Prepare { configuration },
                Some(self.adopted),
                effects,
            );
        }
        self.step(now, effects);
    }

    /// Asks kvdb to take a joiner into the set that holds everything and has promised (I6).
    pub(super) fn grow(&mut self, now: Time, effects: &mut Effects) {
        let committed = self.log.committed();
        let Role::Primary(primary) = &self.role else {
            return;
        };
        if primary.phase != Phase::Serving || !self.configuration.opened {
            return;
        }
        let ready = primary.members.values().find(|member| {
            // Asked for already and no newer epoch seen: the question may have been lost. Asking again is harmless, since
            // kvdb compares the epoch.
            member.joiner.as_ref().is_some_and(|joiner| {
                joiner.place >= Place::Awaited && joiner.copied
                    || Mutation::GrowBeforeCopied.is_on()
            }) && member.stage == Stage::Aligned
                && (member.durable >= committed && member.held >= primary.answered
                    || Mutation::GrowBeforeLevel.is_on())
                && member.grant_until > now
        });
        let Some(replica) = ready.map(|member| member.replica) else {
            return;
        };
        if self.propose(now, ProposalKind::Grow, BTreeSet::from([replica]), effects)
            && let Some(member) = self
                .primary_mut()
                .and_then(|primary| primary.members.get_mut(&replica.node))
            && let Some(joiner) = &mut member.joiner
        {
            joiner.place = Place::Asked;
        }
    }

    /// The replicas that are left outside of the set because they are too slow, as far as this primary knows.
    #[must_use]
    pub fn slow_replicas(&self, now: Time) -> Vec<SlowReplica> {
        let Role::Primary(primary) = &self.role else {
            return Vec::new();
        };
        let is_outside = |node: &NodeId| {
            let mut in_sync = self.configuration.in_sync.iter();
            !in_sync.any(|replica| replica.node == *node)
        };
        let trials = primary.trials.iter().filter(|(node, _)| is_outside(node));
        let slow = trials.filter_map(|(node, trial)| {
            Some(SlowReplica {
                node: *node,
                since: trial.slow_since?,
                greeted_in: trial.greeted_from.since(now),
                probation: trial.probation,
            })
        });
        slow.collect()
    }
}
