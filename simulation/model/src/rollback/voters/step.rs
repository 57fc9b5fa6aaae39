//! What can happen, and what it does.

use super::state::{Harm, Part, Rule, Situation, Voters};
use crate::search::{World, require, spend};

/// A step. Numbers are voters; the one that acts comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// It starts with all that it had.
    Restart(usize),
    /// Disk and memory are copied.
    Copy(usize),
    /// The disk is put back, and it starts.
    Restore(usize),
    /// Disk and memory are put back, which ends its sessions.
    Revert(usize),
    /// Everybody answers its roll call.
    HearAll(usize),
    /// One answers, or nobody, and it goes on.
    TimeOut(usize, Option<usize>),
    /// It is elected with the other's vote.
    Elect(usize, usize),
    /// A leader appends an entry.
    Propose(usize),
    /// A leader brings its log to the other, and commits it.
    Replicate(usize, usize),
}

impl World for Voters {
    type Step = Step;
    type Harm = Harm;
    type Situation = Situation;

    fn steps(&self, steps: &mut Vec<Step>) {
        for (at, voter) in self.voters.iter().enumerate() {
            steps.push(Step::Restart(at));
            match self.copies[at] {
                Some(_) => steps.extend([Step::Restore(at), Step::Revert(at)]),
                None => steps.push(Step::Copy(at)),
            }
            if matches!(voter.part, Part::Calling | Part::AllButVoting) {
                steps.extend([Step::HearAll(at), Step::TimeOut(at, None)]);
                steps.extend(others(at).map(|other| Step::TimeOut(at, Some(other))));
            }
            steps.extend(others(at).map(|other| Step::Elect(at, other)));
            if voter.leads && self.takes_entries(at) {
                steps.push(Step::Propose(at));
                steps.extend(others(at).map(|other| Step::Replicate(at, other)));
            }
        }
    }

    fn take(&mut self, step: Step, reached: &mut Vec<Situation>) -> Option<()> {
        match step {
            Step::Restart(at) => {
                spend(&mut self.left.restarts)?;
                self.start(at);
            }
            Step::Copy(at) => {
                spend(&mut self.left.copies)?;
                self.copies[at] = Some(self.voters[at]);
            }
            Step::Restore(at) => {
                spend(&mut self.left.restores)?;
                self.put_back(at)?;
                self.start(at);
            }
            Step::Revert(at) => {
                spend(&mut self.left.reverts)?;
                self.put_back(at)?;
                if !self.obeys(Rule::CallBeforeEntries) {
                    self.voters[at].part = Part::AllButVoting;
                } else if self.obeys(Rule::CallBeforeVote) {
                    self.voters[at].part = Part::Calling;
                }
            }
            Step::HearAll(at) => self.call_roll(at, &others(at)),
            Step::TimeOut(at, heard) => {
                spend(&mut self.left.timeouts)?;
                self.call_roll(at, heard.as_slice());
            }
            Step::Elect(at, voter) => self.on_elect(at, voter, reached)?,
            Step::Propose(at) => {
                spend(&mut self.left.proposals)?;
                self.append(at);
            }
            Step::Replicate(at, member) => self.on_replicate(at, member, reached)?,
        }
        let all_well = self
            .voters
            .iter()
            .all(|voter| voter.part == Part::Full && !voter.went_back);
        let electable = |at| others(at).iter().any(|voter| self.would_elect(at, *voter));
        self.forbid(all_well && !(0..3).any(electable), Harm::HealthyRefused);
        Some(())
    }

    fn harm(&self) -> Option<Harm> {
        self.harm
    }
}

impl Voters {
    fn takes_entries(&self, at: usize) -> bool {
        matches!(self.voters[at].part, Part::Full | Part::AllButVoting)
    }

    fn start(&mut self, at: usize) {
        let part = if self.obeys(Rule::CallAtStart) {
            Part::Calling
        } else {
            Part::Full
        };
        let voter = &mut self.voters[at];
        voter.part = part;
        voter.confirmed = [0; 3];
        voter.newest = (0, 0);
        voter.unsure = false;
    }

    fn put_back(&mut self, at: usize) -> Option<()> {
        self.voters[at] = self.copies[at].take()?;
        self.voters[at].went_back = true;
        let held = self.voters.iter().fold(0, |held, voter| held | voter.log);
        self.vanished |= self.committed & !held;
        Some(())
    }

    fn call_roll(&mut self, at: usize, heard: &[usize]) {
        let mut voter = self.voters[at];
        for other in heard.iter().map(|other| self.voters[*other]) {
            if other.term > voter.term && self.obeys(Rule::TakeHighestTerm) {
                voter.follow(other.term);
            }
            if self.last(other.log) > self.last(voter.log) {
                voter.newest = voter.newest.max(self.last(other.log));
                if self.obeys(Rule::LeaderBehindResigns) {
                    voter.follow(voter.term);
                }
            }
        }
        voter.part = Part::Full;
        voter.unsure = heard.len() < 2;
        self.voters[at] = voter;
    }

    fn would_elect(&self, at: usize, voter: usize) -> bool {
        let (candidate, voter) = (&self.voters[at], &self.voters[voter]);
        let offered = self.last(candidate.log);
        candidate.part == Part::Full
            && voter.part == Part::Full
            && offered >= self.last(voter.log)
            && (offered >= voter.newest || !self.obeys(Rule::VoteForNewest))
            && (offered >= candidate.newest || !self.obeys(Rule::StandOnlyIfNewest))
    }

    fn on_elect(&mut self, at: usize, voter: usize, reached: &mut Vec<Situation>) -> Option<()> {
        spend(&mut self.left.elections)?;
        require(self.would_elect(at, voter))?;
        let term = self.voters[at].term.max(self.voters[voter].term) + 1;
        self.voters[voter].follow(term);
        self.voters[at].follow(term);
        self.voters[at].leads = true;
        self.append(at);
        if self.obeys(Rule::NoteElection) && self.note(at, voter) {
            reached.push(Situation::ElectedWithNote);
        } else if self.voters[voter].went_back {
            reached.push(Situation::ElectedByRestoredVoter);
        }
        Some(())
    }

    fn append(&mut self, at: usize) {
        self.terms[usize::from(self.entries)] = self.voters[at].term;
        self.voters[at].log |= 1 << self.entries;
        self.entries += 1;
    }

    /// Puts the note into the leader's last entry, if one of this majority is unsure. Returns whether one is.
    fn note(&mut self, at: usize, other: usize) -> bool {
        let unsure = self.voters[at].unsure || self.voters[other].unsure;
        if unsure {
            self.notes |= 1 << self.voters[at].log.ilog2();
        }
        unsure
    }

    fn on_replicate(&mut self, at: usize, to: usize, reached: &mut Vec<Situation>) -> Option<()> {
        let (leader, member) = (self.voters[at], self.voters[to]);
        require(self.takes_entries(to) && member.term <= leader.term && leader.log != 0)?;
        if leader.confirmed[to] & !member.log != 0 {
            reached.push(Situation::FoundByLeader);
            self.forbid(!member.went_back && self.notes == 0, Harm::HealthyRefused);
            // Raft never sends again what was confirmed.
            self.forbid(!self.obeys(Rule::LeaderRemembers), Harm::FalseMatch);
        }
        let same_name = self.last(member.log) == self.last(leader.log);
        if same_name && !self.obeys(Rule::CompareDigest) {
            self.forbid(member.log != leader.log, Harm::FalseMatch);
        }
        self.voters[to].follow(leader.term);
        if member.committed & !leader.log != 0 && self.obeys(Rule::KeepCommitted) {
            reached.push(Situation::MemberStoodAside);
            self.forbid(
                self.voters.iter().all(|voter| !voter.went_back),
                Harm::HealthyRefused,
            );
            self.voters[to].part = Part::Aside;
            return Some(());
        }
        self.forbid(member.committed & !leader.log != 0, Harm::OldCopiedOverNew);
        // Raft cuts a log only where it differs.
        if leader.log & !member.log != 0 {
            self.voters[to].log = leader.log;
        }
        self.voters[to].committed |= leader.committed;
        if self.last(leader.log) >= member.newest {
            self.voters[to].newest = (0, 0);
        }
        self.voters[at].confirmed[to] = leader.log;
        if leader.committed != leader.log {
            if self.obeys(Rule::NoteCommit) {
                self.note(at, to);
            }
            self.commit(at, reached);
        }
        Some(())
    }

    fn commit(&mut self, at: usize, reached: &mut Vec<Situation>) {
        let log = self.voters[at].log;
        let lost = self.committed & !log;
        if lost != 0 && log & self.notes != 0 {
            reached.push(Situation::LostWithNote);
        } else if lost != 0 {
            reached.push(Situation::LostWithoutEvidence);
            self.forbid(lost & !self.vanished != 0, Harm::FalseZeroLoss);
        }
        self.voters[at].committed = log;
        // What is committed under the note is promised to nobody: the silent voter may hold a newer log.
        if log & self.notes == 0 {
            self.committed |= log;
        }
    }
}

fn others(at: usize) -> [usize; 2] {
    [(at + 1) % 3, (at + 2) % 3]
}
