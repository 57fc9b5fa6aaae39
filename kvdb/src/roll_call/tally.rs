//! What follows from the answers to a roll call.

use isthmus_engine::NodeId;
use std::collections::{BTreeMap, BTreeSet};

use crate::group::LogId;
use crate::wire::Presence;

impl Presence {
    fn counts_as_voter(&self, node: NodeId) -> bool {
        self.voters.iter().any(|voters| voters.contains(&node))
    }
}

/// The answers of one round.
pub(super) struct Tally {
    pub me: NodeId,
    pub own: Presence,
    pub others: BTreeMap<NodeId, Presence>,
}

impl Tally {
    /// The leader that a majority has confirmed.
    pub fn leader(&self) -> Option<&Presence> {
        let leaders = self.others.values().filter(|other| other.leads);
        leaders.max_by_key(|leader| leader.holds_callers)
    }

    /// Whether this member lacks entries that it had confirmed. A leader that was deposed since proves nothing: the next may have cut them off.
    pub fn lost_entries(&self) -> bool {
        let mut others = self.others.values();
        others.any(|other| other.vote >= self.own.vote && other.caller_confirmed > self.own.last)
    }

    pub fn was_outlived(&self) -> bool {
        self.others.values().any(|other| other.outlived_caller)
    }

    /// The newest log that could be elected: this member may have confirmed all of it.
    pub fn newest(&self) -> Option<LogId> {
        let voters = self.others.iter();
        let voters = voters.filter(|(node, other)| other.counts_as_voter(**node));
        voters.filter_map(|(_, other)| other.last).max()
    }

    /// The newest entry known to be committed. If all may have been restored together, learners do not count: nobody could elect them.
    pub fn committed(&self) -> Option<LogId> {
        (self.others.iter())
            .filter(|(node, other)| other.counts_as_voter(**node) || self.was_outlived())
            .filter_map(|(_, other)| other.committed)
            .max()
    }

    /// Whether a voter of this member's log has become a learner in a newer log. It neither stands nor votes for this member.
    pub fn has_newer_learner(&self) -> bool {
        self.others.iter().any(|(node, other)| {
            self.own.counts_as_voter(*node)
                && !other.counts_as_voter(*node)
                && other.last > self.own.last
        })
    }

    /// Whether there is a leader, or a majority has answered that could elect this member.
    pub fn could_have_leader(&self) -> bool {
        let would_vote = |node: &&NodeId| {
            let other = self.others.get(node);
            **node == self.me || other.is_some_and(|other| other.last <= self.own.last)
        };
        let mut sets = self.own.voters.iter();
        self.leader().is_some()
            || sets.all(|voters| voters.iter().filter(would_vote).count() * 2 > voters.len())
    }

    /// Whether this member is the only voter by its own log.
    pub fn votes_alone(&self) -> bool {
        self.own.voters == [BTreeSet::from([self.me])]
    }

    /// What others know as committed that vote by their own logs.
    pub fn committed_by_voters(&self) -> impl Iterator<Item = LogId> {
        (self.others.iter())
            .filter(|(node, other)| other.counts_as_voter(**node))
            .filter_map(|(_, other)| other.committed)
    }

    fn best_informed(&self) -> &Presence {
        let all = self.others.values().chain([&self.own]);
        all.max_by_key(|one| one.last).unwrap_or(&self.own)
    }

    fn answers(&self, node: NodeId) -> bool {
        node == self.me || self.others.contains_key(&node)
    }

    /// Whether going on could lead anywhere: a majority answers, or anybody where this member has no vote.
    pub fn could_go_on(&self) -> bool {
        let known = self.best_informed();
        if !known.counts_as_voter(self.me) {
            return !self.others.is_empty();
        }
        known.voters.iter().all(|voters| {
            voters.iter().filter(|node| self.answers(**node)).count() * 2 > voters.len()
        })
    }

    /// The silent voters with which this member may have committed what it has forgotten.
    pub fn unheard(&self) -> BTreeSet<NodeId> {
        let known = self.best_informed();
        if self.leader().is_some() || !known.counts_as_voter(self.me) {
            return BTreeSet::new();
        }
        let voters = known.voters.iter().flatten().copied();
        voters.filter(|node| !self.answers(*node)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::Vote;

    /// A member that has committed its whole log.
    fn presence(index: u64, voters: &[u32], outlived_caller: bool) -> Presence {
        let vote = Vote::new(1, 1.into());
        let last = Some(LogId::new(vote.leader_id, index));
        Presence {
            process: 0,
            outlived_caller,
            vote,
            last,
            committed: last,
            voters: vec![voters.iter().copied().map(NodeId).collect()],
            leads: false,
            holds_callers: true,
            caller_confirmed: None,
        }
    }

    #[test]
    fn commits_of_a_restarted_learner_count_if_any_node_outlived_the_caller() {
        for (outlived, index) in [(false, 44), (true, 47)] {
            let tally = Tally {
                me: NodeId(2),
                own: presence(30, &[1, 2, 3], false),
                others: BTreeMap::from([
                    (NodeId(1), presence(44, &[1, 2, 3], outlived)),
                    (NodeId(3), presence(47, &[2], false)),
                ]),
            };
            assert_eq!(tally.committed().map(|it| it.index), Some(index));
        }
    }
}
