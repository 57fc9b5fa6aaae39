//! kvdb's membership follows the catalog: every registered node gets the log, and those vote that [`Catalog::voters`] names. One step at a
//! time, each from what is true now, so that it goes on after any interruption, on whichever node leads then.

use crate::controller::{Controller, Detail, Findings, View};
use isthmus_catalog::Catalog;
use isthmus_catalog::members::{MemberId, Roster, Step, is_witness};
use isthmus_engine::{NodeId, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How often it is looked at without a reason.
pub const PERIOD: Duration = Duration::from_millis(200);
/// A learner that lacks no more entries has caught up.
const ENTRIES_BEHIND_MAX: u64 = 16;

/// Changes kvdb's group.
#[derive(Debug, Default)]
pub struct Members {
    leads_since: Option<Time>,
}

impl Controller for Members {
    fn needs(&self, _: &Catalog) -> Option<Detail> {
        Some(Detail::Roster)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let mut findings = Findings::again_after(PERIOD);
        if let Some(roster) = view.roster {
            let led_for = view.now.since(*self.leads_since.get_or_insert(view.now));
            findings.step = next_step(roster.leader, view.catalog, &Group::of(roster, led_for));
        }
        findings
    }

    // A failover waits for the votes to move.
    fn follows_news(&self) -> bool {
        true
    }
}

/// What the leader makes of its roster.
#[derive(Clone, Debug, Default)]
struct Group {
    voters: BTreeSet<MemberId>,
    learners: BTreeSet<MemberId>,
    /// Members that hold (almost) the whole log, and answer.
    caught_up: BTreeSet<MemberId>,
    /// Members that answered lately.
    reachable: BTreeSet<NodeId>,
}

impl Group {
    fn of(roster: &Roster, led_for: Duration) -> Group {
        // A new leader has not heard of anybody yet: it takes nobody for unreachable before it had the time to.
        let is_new = led_for < roster.reachable_within;
        let mut group = Group {
            voters: roster.voters.clone(),
            learners: roster.learners.clone(),
            ..Group::default()
        };
        for member in roster.voters.union(&roster.learners) {
            let is_self = *member == roster.leader;
            let silence = roster.silence.get(member);
            let answers = is_self || silence.is_some_and(|ago| *ago < roster.reachable_within);
            if answers || is_new {
                group.reachable.insert(member.node);
            }
            let behind = roster.entries_behind.get(member);
            let holds_log = behind.is_some_and(|behind| *behind <= ENTRIES_BEHIND_MAX);
            if is_self || (answers && holds_log) {
                group.caught_up.insert(*member);
            }
        }
        group
    }
}

/// The members that the catalog wants: registered nodes with the incarnation of their store, in its generation.
fn registered(catalog: &Catalog) -> BTreeMap<NodeId, MemberId> {
    let member = |node, incarnation| (node, MemberId::of(node, incarnation, &catalog.lineage));
    catalog
        .nodes
        .keys()
        .filter_map(|node| Some(member(*node, catalog.seat_of(*node)?)))
        .collect()
}

/// One step from the group as it is towards the one that the catalog wants; none when it is so.
fn next_step(me: MemberId, catalog: &Catalog, group: &Group) -> Option<Step> {
    let registered = registered(catalog);
    if registered.is_empty() {
        return None;
    }
    let known =
        |member: &MemberId| group.voters.contains(member) || group.learners.contains(member);
    if let Some(member) = registered.values().find(|member| !known(member)) {
        return Some(Step::AddLearner(*member));
    }
    let is_registered = |member: &MemberId| registered.get(&member.node) == Some(member);
    let current: BTreeSet<NodeId> = group
        .voters
        .iter()
        .filter(|member| is_registered(member))
        .map(|member| member.node)
        .collect();
    let desired = catalog.voters(&group.reachable, &current);
    let desired: BTreeSet<MemberId> = desired
        .iter()
        .filter_map(|node| registered.get(node).copied())
        .collect();
    if let Some(to) = successor(me, catalog, group, &desired) {
        return Some(Step::HandOver(to));
    }
    let voters = voters_for_now(catalog, group, &desired, is_registered);
    // A change that the new voters can't commit would stop kvdb, and could not be taken back.
    let can_commit = voters.intersection(&group.caught_up).count() * 2 > voters.len();
    if can_commit && voters != group.voters {
        return Some(Step::SetVoters(voters));
    }
    let gone: BTreeSet<MemberId> = group
        .learners
        .iter()
        .filter(|member| !is_registered(member))
        .copied()
        .collect();
    (!gone.is_empty()).then_some(Step::Forget(gone))
}

/// Who votes of the desired ones already, or could: and, while others are still missing, who votes in their place now and may.
fn voters_for_now(
    catalog: &Catalog,
    group: &Group,
    desired: &BTreeSet<MemberId>,
    is_registered: impl Fn(&MemberId) -> bool,
) -> BTreeSet<MemberId> {
    let is_ready =
        |member: &MemberId| group.voters.contains(member) || group.caught_up.contains(member);
    let (ready, missing): (BTreeSet<MemberId>, BTreeSet<MemberId>) =
        desired.iter().copied().partition(is_ready);
    // Who answers will have caught up soon: better one change than two, of which the first may need everybody.
    let may_vote =
        |member: &MemberId| is_registered(member) && catalog.in_active_domain(member.node);
    if missing
        .iter()
        .any(|member| group.reachable.contains(&member.node))
        && group.voters.iter().all(may_vote)
    {
        return group.voters.clone();
    }
    let domain = |member: &MemberId| catalog.nodes.get(&member.node).map(|node| node.domain);
    let stands_in = |member: &&MemberId| {
        let for_missing = missing
            .iter()
            .any(|missing| domain(missing) == domain(member));
        for_missing && may_vote(member)
    };
    ready
        .iter()
        .chain(group.voters.iter().filter(stands_in))
        .copied()
        .collect()
}

/// Who should lead instead of this node: when it is a witness, or is not to vote any more, a desired voter that votes already
/// and holds the log; a data node before a witness.
fn successor(
    me: MemberId,
    catalog: &Catalog,
    group: &Group,
    desired: &BTreeSet<MemberId>,
) -> Option<MemberId> {
    let is_witness = |member: &MemberId| is_witness(catalog, member.node);
    let may_lead = |member: &&MemberId| {
        **member != me && group.voters.contains(member) && group.caught_up.contains(member)
    };
    let data = desired
        .iter()
        .filter(|member| !is_witness(member))
        .find(may_lead);
    if desired.contains(&me) && !is_witness(&me) {
        return None;
    }
    let witness = desired
        .iter()
        .find(may_lead)
        .filter(|_| !desired.contains(&me));
    data.or(witness).copied()
}

#[cfg(test)]
mod tests;
