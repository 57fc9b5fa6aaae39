//! Members whose disks go back in time, and the two cases in which kvdb may then lose what it had committed (decision 9): all voters
//! that held it went back, or one that went back called the roll in vain.

use super::generations::folder;
use super::shared_disk::SharedDisk;
use super::{Group, Output};
use isthmus_catalog::Finding;
use isthmus_kvdb::Admission;

/// Looks at the sessions that pass at least, by the fastest clock, before a member may go on without a silent one.
const LOOKS_IN_VAIN: u32 = 6;
/// Looks after which a member that catches up is taken to wait for good.
const LOOKS_BEHIND: u32 = 100;

/// A snapshot of a member's disk.
#[derive(Debug)]
pub struct MemberCopy {
    disk: SharedDisk,
    point: CopyPoint,
}

/// The state of a member when its disk was copied.
#[derive(Clone, Copy, Debug)]
struct CopyPoint {
    taken: u64,
    applied: Option<u64>,
    /// The last committed revision on the copy. A member with a slow disk has applied more.
    stored_revision: u64,
    is_of_learner: bool,
}

/// What is true of a member's past, whatever it believes.
#[derive(Debug, Default)]
pub(super) struct Past {
    /// The last copy that its disk went back to, if any.
    copied: Option<CopyPoint>,
    /// Whether it did, and the member has not applied a start of its own since.
    pub is_forgetful: bool,
    /// Looks that found it forgetful, calling, and somebody out of its reach.
    looks_in_vain: u32,
    /// Looks in a row that found it catching up.
    looks_behind: u32,
    /// The index up to which it has applied the log. Revisions would miss entries that change nothing.
    applied: Option<u64>,
    /// The life and term in which it was last seen leading beside a newer leader.
    deposed: Option<(u64, u64)>,
}

impl Group {
    /// Takes a snapshot of a member's disk, whether it runs or not.
    pub fn copy_disk(&mut self, index: usize) -> MemberCopy {
        let member = &self.members[index];
        let disk = member.disk.snapshot(self.random.next_u64());
        // Reading a store writes to its disk, so this reads a second copy.
        let stored = isthmus_kvdb::remains(&mut disk.snapshot(0), &folder(&member.lineage));
        MemberCopy {
            disk,
            point: CopyPoint {
                taken: self.now(),
                applied: self
                    .metrics(index)
                    .and_then(|it| it.last_applied)
                    .max(self.members[index].past.applied),
                stored_revision: stored.map_or(0, |it| it.catalog.revision),
                is_of_learner: !self.voters.contains(&self.members[index].node),
            },
        }
    }

    /// Puts a snapshot back, while no process runs.
    pub fn restore_disk(&mut self, index: usize, copy: &MemberCopy) {
        let member = &mut self.members[index];
        assert!(
            member.process.is_none(),
            "a disk is restored while nothing runs"
        );
        member.disk = copy.disk.snapshot(self.random.next_u64());
        member.past = Past {
            copied: Some(copy.point),
            is_forgetful: true,
            ..Past::default()
        };
        self.votes.forget(index);
    }

    /// Some disks were restored: notes whether a voter is left that holds all that was committed.
    pub fn note_holders(&mut self) {
        let newest = self.history_of(0).lock().last_index();
        let voters = self
            .members
            .iter()
            .filter(|it| self.voters.contains(&it.node));
        let (forgetful, others): (Vec<_>, Vec<_>) = voters.partition(|it| it.past.is_forgetful);
        self.may_fork |=
            forgetful.len() > others.len() && others.iter().all(|it| it.past.applied < newest);
    }

    /// All disks were restored: the history goes on from a revision that was committed before any of them was copied.
    pub fn rewind(&mut self, revision: u64) {
        self.history_of(0).lock().rewind(revision);
        // What only a learner's copy holds is lost. A later copy of a voter may hold less, if that voter was behind.
        let copies = || self.members.iter().filter_map(|it| it.past.copied);
        let newest = copies().max_by_key(|it| (it.taken, it.is_of_learner));
        let furthest = copies().max_by_key(|it| (it.applied, !it.is_of_learner));
        let fullest = copies().max_by_key(|it| (it.stored_revision, !it.is_of_learner));
        self.may_fork |= newest
            .into_iter()
            .chain(furthest)
            .chain(fullest)
            .any(|it| it.is_of_learner);
    }

    /// Whether kvdb has lost what it had committed, where it may. Nothing is promised of what rests on it then.
    #[must_use]
    pub fn has_forked(&self) -> bool {
        self.may_fork && (self.needs_operator() || self.history_of(0).lock().broken().is_some())
    }

    /// Whether an operator has to decide: a member is outvoted, or all voters wait for an entry that those who held it have lost, and that
    /// only a learner still has.
    #[must_use]
    pub fn needs_operator(&self) -> bool {
        let voters = || (self.voters.iter()).map(|node| node.0 as usize - 1);
        let is_stuck = |index: usize| self.members[index].past.looks_behind >= LOOKS_BEHIND;
        let is_out = |index: usize| is_stuck(index) || self.acts_as_learner(index);
        // A voter that never had the entry gets no vote from a majority that waits for it.
        let cannot_win = |index: usize| {
            voters().filter(|it| is_out(*it)).count() * 2 >= self.voters.len()
                && self.members[index].past.applied < self.history_of(0).lock().last_index()
        };
        (0..self.members.len()).any(|index| self.admission(index) == Some(Admission::Outvoted))
            || (voters().any(|index| self.members[index].past.is_forgetful)
                // The member that waits may be a voter only by its own, older log.
                && (0..self.members.len()).any(is_stuck)
                && voters().all(|index| is_out(index) || cannot_win(index)))
    }

    /// A member that is a learner by its own log does not vote, whatever the last leader has said.
    fn acts_as_learner(&self, index: usize) -> bool {
        let node = self.members[index].node;
        (self.metrics(index)).is_some_and(|it| it.learners.contains(&node))
    }

    /// How far a member takes part, if it runs.
    #[must_use]
    pub fn admission(&self, index: usize) -> Option<Admission> {
        self.members[index].process.as_ref()?.admission()
    }

    /// Whether a member believes that no other one has outlived its last process.
    #[must_use]
    pub fn started_with_all(&self, index: usize) -> bool {
        (self.members[index].process.as_ref()).is_some_and(super::Process::started_with_all)
    }

    /// Takes the voters from the newest leader. A deposed one that is cut off still believes that it leads, also after its successor has died.
    pub fn follow_voters(&mut self) {
        let metrics = (0..self.members.len()).map(|index| self.metrics(index));
        let leaders = Vec::from_iter(metrics.map(|it| it.filter(|it| it.is_leader)));
        let newest = leaders.iter().flatten().map(|it| it.term).max();
        for (member, leader) in self.members.iter_mut().zip(leaders) {
            let Some(leader) = leader else { continue };
            let office = Some((member.life, leader.term));
            if Some(leader.term) < newest {
                member.past.deposed = office;
            } else if member.past.deposed != office {
                self.voters = leader.voters;
            }
        }
    }

    /// As `node/src/rollback.rs` looks out.
    pub(super) fn look_at_roll_calls(&mut self) {
        self.follow_voters();
        for index in 0..self.members.len() {
            let Some(catalog) = self.catalog(index) else {
                continue;
            };
            let calls = self.admission(index) != Some(Admission::Current);
            // A sole voter that went back to before it became one asks for votes that no longer exist.
            let lacks_votes = self.voters.len() == 1
                && self
                    .metrics(index)
                    .is_some_and(|it| it.leader.is_none() && it.voters != self.voters);
            let is_behind = lacks_votes || self.admission(index) == Some(Admission::CatchingUp);
            let misses = self.wires.plan.lost_per_mille > 0
                || (0..self.members.len()).any(|other| !self.can_ask(index, other));
            let applied = self.metrics(index).and_then(|it| it.last_applied);
            let member = &mut self.members[index];
            member.past.applied = applied;
            member.past.is_forgetful &= !member.store.is_accepted(member.node, &catalog);
            member.past.looks_in_vain += u32::from(member.past.is_forgetful && calls && misses);
            member.past.looks_behind = match is_behind {
                true => member.past.looks_behind + 1,
                false => 0,
            };
            self.may_fork |= member.past.looks_in_vain >= LOOKS_IN_VAIN;
            let process = member.process.as_ref().filter(|_| !member.is_paused);
            if let Some(finding) = process.and_then(super::Process::objection) {
                self.is_found_out(index, finding);
            }
        }
    }

    pub(super) fn is_found_out(&mut self, member: usize, finding: Finding) {
        let life = self.members[member].life;
        if self.has_forked() {
            return;
        }
        match self.members[member].past.copied.is_some() && finding != Finding::Outvoted {
            true => self.outputs.push(Output::WentBack {
                member,
                life,
                finding,
            }),
            false => self.fail(format!(
                "member {member} (life {life}) is turned away without cause: {finding:?}"
            )),
        }
    }
}
