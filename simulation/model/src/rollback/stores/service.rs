//! The life of the volume: writes, openings, shrinks, releases and resyncs.

use super::properties::{Harm, Situation};
use super::rule::Rule;
use super::state::{History, Phase, Process, Stores};
use crate::search::{require, spend};

impl Stores {
    pub(super) fn on_write(&mut self, at: usize) -> Option<()> {
        let log = self.send_write(at)?;
        if !self.is_unaware(at) {
            self.truth.owed |= log.0 & !self.machines[at].disk.log.0;
        } else if self.machines[at].process.alone {
            self.truth.forked = true;
        }
        let machine = &mut self.machines[at];
        machine.disk.log = log;
        machine.disk.committed = log;
        if machine.process.alone {
            // A resync under way begins again.
            machine.process.follower = None;
        }
        Some(())
    }

    pub(super) fn on_tear_write(&mut self, at: usize) -> Option<()> {
        require(!self.machines[at].process.alone)?;
        self.send_write(at)?;
        self.on_power_cut(at)
    }

    /// Brings a new write to the member, if there is one. Returns the log with it.
    fn send_write(&mut self, at: usize) -> Option<History> {
        spend(&mut self.left.writes)?;
        let primary = self.machines[at];
        require(primary.process.lease)?;
        let log = primary.disk.log.with(self.writes_drawn);
        self.writes_drawn += 1;
        if !primary.process.alone {
            let member = &mut self.machines[usize::from(primary.process.follower?)].disk;
            require(member.epoch == primary.disk.epoch)?;
            member.log = log;
            member.committed = primary.disk.committed;
        }
        Some(log)
    }

    pub(super) fn on_greet(
        &mut self,
        at: usize,
        peer: usize,
        reached: &mut Vec<Situation>,
    ) -> Option<()> {
        let (primary, member) = (self.machines[at], self.machines[peer]);
        require(
            !primary.process.alone
                && member.process.phase == Phase::Running
                && member.disk.epoch == primary.disk.epoch,
        )?;
        if self.level(at, peer, reached) {
            self.machines[at].process.lease = true;
            self.note_grant(at, peer);
            self.check_right(at, member.disk.log, reached);
        }
        Some(())
    }

    pub(super) fn on_open(
        &mut self,
        at: usize,
        peer: Option<usize>,
        reached: &mut Vec<Situation>,
    ) -> Option<()> {
        spend(&mut self.left.openings)?;
        let node = self.machines[at].node();
        require(self.catalog.set[node])?;
        self.be_informed(at)?;
        let mut shown = History::default();
        if let Some(peer) = peer {
            require(self.catalog.set[1 - node])?;
            self.be_informed(peer)?;
            self.machines[peer].step_down();
            let member = self.machines[peer].disk;
            shown = member.committed;
            if !self.level(at, peer, reached) {
                self.left.openings += 1;
                return Some(());
            }
            let cut = member.log.0 & !self.machines[at].disk.log.0;
            reached.extend((cut & self.truth.owed != 0).then_some(Situation::AcknowledgedTailCut));
            reached.extend((cut & !self.truth.owed != 0).then_some(Situation::TornWriteCut));
            self.machines[peer].disk.epoch += 1;
        }
        let catalog = &mut self.catalog;
        if !catalog.released {
            for machine in &mut self.machines {
                machine.process.lease = false;
            }
        }
        catalog.epoch += 1;
        catalog.opened_epoch = catalog.epoch;
        catalog.primary = Some(node as u8);
        catalog.set[1 - node] = peer.is_some();
        catalog.released = false;
        catalog.sealed = false;
        let machine = &mut self.machines[at];
        machine.disk.epoch = catalog.epoch;
        machine.disk.committed = machine.disk.log;
        machine.process = Process {
            phase: Phase::Serving,
            alone: peer.is_none(),
            lease: true,
            first_write: self.writes_drawn,
            ..machine.process
        };
        self.check_right(at, shown, reached);
        self.check_opening(at);
        Some(())
    }

    /// Makes the member's log the primary's. Returns false if one of them is found to have gone back instead.
    fn level(&mut self, at: usize, peer: usize, reached: &mut Vec<Situation>) -> bool {
        if let Some(behind) = self.behind_peer(at, peer) {
            reached.push(if behind == at {
                Situation::FoundByMember
            } else {
                Situation::FoundByPrimary
            });
            self.retire(behind);
            return false;
        }
        self.end_sessions(peer);
        self.machines[at].process.follower = Some(peer as u8);
        let primary = self.machines[at].disk;
        let member = &mut self.machines[peer].disk;
        // What is committed may have left the journal, so levelling can't bring it.
        self.truth
            .forbid(!member.log.holds(primary.committed), Harm::MemberWithHole);
        member.log = primary.log;
        member.committed = member.committed.max(primary.committed);
        true
    }

    pub(super) fn on_shrink(&mut self, at: usize) -> Option<()> {
        spend(&mut self.left.shrinks)?;
        require(!self.machines[at].process.alone)?;
        self.command(at)?;
        self.catalog.epoch += 1;
        self.catalog.set[1 - self.machines[at].node()] = false;
        Some(())
    }

    pub(super) fn on_release(&mut self, at: usize) -> Option<()> {
        spend(&mut self.left.releases)?;
        self.command(at)?;
        self.note_release(at);
        self.catalog.primary = None;
        self.catalog.released = true;
        self.catalog.sealed = true;
        self.machines[at].step_down();
        Some(())
    }

    /// kvdb takes a command with a position, from a primary that need not have heard the catalog.
    fn command(&mut self, at: usize) -> Option<()> {
        let machine = self.machines[at];
        require(
            self.catalog.primary == Some(machine.node) && self.catalog.epoch == machine.disk.epoch,
        )?;
        require(self.reaches_mark(machine.disk.committed) || !self.obeys(Rule::RefuseBehindMark))?;
        self.mark(at);
        Some(())
    }

    pub(super) fn on_invite(
        &mut self,
        at: usize,
        peer: usize,
        reached: &mut Vec<Situation>,
    ) -> Option<()> {
        let node = self.machines[peer].node();
        require(self.left.joins > 0 && !self.catalog.set[node])?;
        self.be_informed(at)?;
        self.be_informed(peer)?;
        let (source, target) = (self.machines[at].disk, self.machines[peer].disk);
        if !self.catalog.void[node]
            && !source.log.holds(target.committed)
            && self.obeys(Rule::JoinerKeepsCommitted)
        {
            reached.push(Situation::JoinerKeptItsData);
            self.truth
                .forbid(self.truth.copied_back == [false; 2], Harm::HealthyRefused);
            return Some(());
        }
        self.check_resync(at, peer);
        let disk = &mut self.machines[peer].disk;
        disk.to_copy = source.log.0 & !target.data();
        disk.log = source.log;
        disk.committed = source.committed;
        self.machines[at].process.follower = Some(peer as u8);
        Some(())
    }

    pub(super) fn on_grow(
        &mut self,
        at: usize,
        peer: usize,
        reached: &mut Vec<Situation>,
    ) -> Option<()> {
        spend(&mut self.left.joins)?;
        let process = self.machines[at].process;
        require(process.alone && process.follower == Some(peer as u8))?;
        self.be_informed(at)?;
        self.be_informed(peer)?;
        let (catalog, joiner) = (&mut self.catalog, &mut self.machines[peer]);
        reached.extend(catalog.fallen[joiner.node()].then_some(Situation::ReturnedAsNewReplica));
        catalog.epoch += 1;
        catalog.set = [true; 2];
        catalog.void = [false; 2];
        catalog.fallen = [false; 2];
        joiner.disk.to_copy = 0;
        joiner.disk.epoch = catalog.epoch;
        joiner.went_back = false;
        joiner.exposed = false;
        self.machines[at].disk.epoch = catalog.epoch;
        self.machines[at].process.alone = false;
        Some(())
    }
}
