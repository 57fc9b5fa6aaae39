//! How a store is found to have gone back, and what follows for it and for its volume.

use super::properties::{Harm, Situation};
use super::rule::Rule;
use super::state::{History, Phase, Process, Stores};
use crate::search::{require, spend};

impl Stores {
    pub(super) fn on_register(
        &mut self,
        at: usize,
        heard: bool,
        reached: &mut Vec<Situation>,
    ) -> Option<()> {
        let machine = self.machines[at];
        let (node, shown) = (machine.node(), machine.disk.lives);
        let known = self.catalog.lives[node];
        if machine.disk.incarnation != self.catalog.incarnations[node] {
            self.replace_store(node, machine.disk.incarnation);
            self.machines[at].exposed = true;
        } else if self.accepts(shown, known) {
            self.machines[at].exposed |= !shown.holds(known);
            reached.extend((shown == known).then_some(Situation::UnheardStartAccepted));
            reached.extend(
                (shown.count() > known.count() + 1)
                    .then_some(Situation::AcceptedAfterStartsWithoutQuorum),
            );
        } else {
            require(heard)?;
            reached.push(Situation::FoundByLife);
            self.retire(at);
            return Some(());
        }
        self.catalog.lives[node] = shown;
        if shown != known && self.catalog.primary == Some(machine.node) {
            self.catalog.primary = None;
            self.catalog.released =
                machine.process.proves_gone == known || !self.obeys(Rule::StartTakesRights);
            self.catalog.sealed = self.catalog.released && !self.obeys(Rule::OnlyReleaseSeals);
        }
        self.machines[at].process.proves_gone = History::default();
        if heard {
            self.machines[at].step_down();
            self.on_learn(at, reached)?;
        }
        Some(())
    }

    fn accepts(&self, shown: History, known: History) -> bool {
        if shown == known {
            self.obeys(Rule::StartMayAskAgain)
        } else if shown.count() <= known.count() {
            !self.obeys(Rule::StartCountsHigher)
        } else if self.obeys(Rule::ListOfLives) {
            shown.holds(known) || !self.obeys(Rule::StartShowsLife)
        } else {
            shown.without_last() == known
        }
    }

    fn replace_store(&mut self, node: usize, incarnation: u8) {
        let leaves = self.obeys(Rule::IncarnationLeavesSets);
        let returns =
            !self.obeys(Rule::StrandedStays) && incarnation == 0 && self.catalog.is_stranded();
        let catalog = &mut self.catalog;
        catalog.incarnations[node] = incarnation;
        catalog.void[node] = true;
        catalog.other_marks[node] = false;
        if catalog.set[node] && leaves {
            catalog.set[node] = false;
            catalog.fallen[node] = true;
            catalog.epoch += 1;
        }
        catalog.set[node] |= returns && catalog.fallen[node];
    }

    pub(super) fn on_learn(&mut self, at: usize, reached: &mut Vec<Situation>) -> Option<()> {
        let (catalog, node) = (self.catalog, self.machines[at].node());
        self.machines[at].unaware = false;
        self.note_exposure(at);
        if self.is_superseded(at) && self.obeys(Rule::SupersededEnds) {
            reached.push(Situation::SupersededProcessEnded);
            self.end_sessions(at);
            self.machines[at].process = Process::default();
            return Some(());
        }
        if !self.obeys(Rule::CompareFirst) {
            self.machines[at].disk.epoch = catalog.epoch;
        }
        if self.is_behind_catalog(at) {
            reached.push(Situation::FoundByMark);
            self.retire(at);
            return Some(());
        }
        let machine = &mut self.machines[at];
        machine.disk.epoch = catalog.epoch;
        if machine.process.phase != Phase::Serving || catalog.primary != Some(machine.node) {
            machine.step_down();
            return Some(());
        }
        let alone = !catalog.set[1 - node];
        if machine.process.alone != alone {
            machine.process = Process {
                alone,
                lease: false,
                follower: None,
                ..machine.process
            };
        }
        machine.process.lease |= alone;
        if machine.process.lease {
            self.check_right(at, History::default(), reached);
        }
        Some(())
    }

    /// Requires that hearing the catalog tells this machine nothing but an epoch.
    pub(super) fn be_informed(&mut self, at: usize) -> Option<()> {
        let phase = self.machines[at].process.phase;
        self.on_learn(at, &mut Vec::new())?;
        require(self.machines[at].process.phase == phase)
    }

    pub(super) fn is_superseded(&self, at: usize) -> bool {
        self.machines[at].disk.lives != self.catalog.lives[self.machines[at].node()]
    }

    fn is_behind_catalog(&self, at: usize) -> bool {
        let (disk, node) = (&self.machines[at].disk, self.machines[at].node());
        let here = !self.reaches_mark(disk.log)
            || (disk.epoch < self.catalog.opened_epoch && self.obeys(Rule::MarkEpoch))
            || (disk.to_copy != 0 && self.obeys(Rule::MemberIsComplete));
        let elsewhere = self.catalog.other_marks[node] && !disk.other_volume;
        (here && self.catalog.set[node]) || (elsewhere && self.obeys(Rule::WholeStore))
    }

    pub(super) fn reaches_mark(&self, log: History) -> bool {
        if log.count() < self.catalog.mark.count() {
            !self.obeys(Rule::MarkPosition)
        } else {
            log.holds(self.catalog.mark) || !self.obeys(Rule::MarkDigest)
        }
    }

    pub(super) fn on_mark(&mut self, at: usize) -> Option<()> {
        let machine = self.machines[at];
        let speaks = machine.process.phase == Phase::Serving || self.catalog.primary.is_none();
        require(
            speaks
                && self.catalog.set[machine.node()]
                && machine.disk.committed.count() > self.catalog.mark.count(),
        )?;
        self.be_informed(at)?;
        self.mark(at);
        Some(())
    }

    pub(super) fn mark(&mut self, at: usize) {
        self.catalog.mark = self.machines[at].disk.committed;
        self.truth.marked |= self.catalog.mark.0;
    }

    pub(super) fn on_write_other(&mut self, at: usize) -> Option<()> {
        spend(&mut self.left.other_writes)?;
        self.be_informed(at)?;
        self.machines[at].disk.other_volume = true;
        self.catalog.other_marks[self.machines[at].node()] = true;
        Some(())
    }

    /// Which of a primary and its member the other proves to have gone back.
    pub(super) fn behind_peer(&self, primary: usize, member: usize) -> Option<usize> {
        let (ours, theirs) = (&self.machines[primary].disk, &self.machines[member].disk);
        let serves = self.machines[primary].process.phase == Phase::Serving;
        let mut surplus = theirs.log.0 & !ours.log.0;
        if self.obeys(Rule::OldTailAccusesNobody) {
            surplus >>= self.machines[primary].process.first_write;
        }
        if (!ours.log.holds(theirs.committed) && self.obeys(Rule::PrimaryHoldsCommitted))
            || (serves && surplus != 0 && self.obeys(Rule::ServerHoldsAll))
        {
            return Some(primary);
        }
        (!theirs.log.holds(ours.committed) && self.obeys(Rule::MemberHoldsCommitted))
            .then_some(member)
    }

    /// The store starts anew under a new incarnation. Its data stay.
    pub(super) fn retire(&mut self, at: usize) {
        self.check_finding(at);
        self.start(at);
        let machine = &mut self.machines[at];
        machine.disk.incarnation = self.lives_drawn[machine.node()];
    }

    pub(super) fn on_inherit(&mut self, at: usize, reached: &mut Vec<Situation>) -> Option<()> {
        self.be_informed(at)?;
        let disk = self.machines[at].disk;
        require(disk.to_copy == 0)?;
        if self.catalog.sealed
            && (disk.log.holds(self.catalog.mark) || !self.obeys(Rule::HeirHoldsMark))
        {
            if self.catalog.all_restarted && self.obeys(Rule::ClaimNeedsSurvivor) {
                self.accept_loss(at);
            } else {
                reached.push(Situation::ReleasedVolumeWentOn);
                self.check_zero_loss(at);
                self.become_set(at);
            }
            return Some(());
        }
        require(self.obeys(Rule::AllRestoredGoOn) && self.catalog.fallen == [true; 2])?;
        require(self.catalog.all_restarted || !self.obeys(Rule::NobodyOutlived))?;
        let other = self.machines[1 - self.machines[at].node()].disk;
        require(other.to_copy != 0 || disk.log >= other.log || !self.obeys(Rule::NewestIsChosen))?;
        reached.push(Situation::NewestOfAllRestoredWentOn);
        self.truth
            .forbid(!self.catalog.all_restarted, Harm::LossWithoutConsent);
        let is_older =
            other.to_copy == 0 && other.committed != disk.log && other.committed.holds(disk.log);
        self.truth.forbid(is_older, Harm::OldCopiedOverNew);
        self.accept_loss(at);
        Some(())
    }

    pub(super) fn on_recover(&mut self, at: usize, reached: &mut Vec<Situation>) -> Option<()> {
        spend(&mut self.left.recoveries)?;
        self.be_informed(at)?;
        require(self.machines[at].disk.to_copy == 0)?;
        reached.push(Situation::OperatorAcceptedLoss);
        self.accept_loss(at);
        Some(())
    }

    fn accept_loss(&mut self, at: usize) {
        if self.obeys(Rule::LossDropsMark) {
            self.catalog.mark = History::default();
        }
        self.catalog.sealed = false;
        self.catalog.void = [true; 2];
        self.truth.marked = 0;
        self.truth.owed &= self.machines[at].disk.data();
        self.become_set(at);
    }

    fn become_set(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        self.catalog.epoch += 1;
        self.catalog.set[machine.node()] = true;
        self.catalog.void[machine.node()] = false;
        self.catalog.fallen = [false; 2];
        machine.exposed = false;
        self.truth
            .forbid(self.is_behind_catalog(at), Harm::HealthyRefused);
    }
}
