//! What is done to machines: restarts, copies, and the ways in which a copy comes back.

use super::state::{Machine, Phase, Process, Stores};
use crate::search::{require, spend};

/// The machine that a clone runs on.
const SPARE: usize = 2;

impl Stores {
    pub(super) fn on_restart(&mut self, at: usize) -> Option<()> {
        spend(&mut self.left.restarts)?;
        let before = self.machines[at].disk.lives;
        self.start(at);
        self.machines[at].process.proves_gone = before;
        Some(())
    }

    pub(super) fn on_power_cut(&mut self, at: usize) -> Option<()> {
        spend(&mut self.left.restarts)?;
        let disk = &mut self.machines[at].disk;
        disk.committed = disk.committed.without_last();
        self.start(at);
        Some(())
    }

    pub(super) fn on_copy(&mut self, at: usize) -> Option<()> {
        spend(&mut self.left.copies)?;
        let mut copy = self.machines[at];
        copy.went_back = true;
        copy.unaware = true;
        // No session outlives a revert: its other end has moved on.
        copy.process.follower = None;
        if self.left.reverts + self.left.twins == 0 {
            copy.process = Process::default();
        }
        self.copies[at] = Some(copy);
        // Each node holds kvdb's log, so the last copy has a catalog as new as the witness's.
        self.on_copy_witness();
        Some(())
    }

    pub(super) fn on_copy_witness(&mut self) -> Option<()> {
        require(self.left.whole_restores > 0 && self.copies.iter().all(Option::is_some))?;
        self.catalog_copy = Some(self.catalog);
        Some(())
    }

    pub(super) fn on_restore(&mut self, at: usize) -> Option<()> {
        spend(&mut self.left.restores)?;
        self.put(at, self.copies[at]?);
        self.start(at);
        Some(())
    }

    pub(super) fn on_revert(&mut self, at: usize) -> Option<()> {
        spend(&mut self.left.reverts)?;
        self.put(at, self.copies[at]?);
        Some(())
    }

    pub(super) fn on_clone(&mut self, at: usize) -> Option<()> {
        spend(&mut self.left.clones)?;
        self.put(SPARE, self.copies[at]?);
        self.start(SPARE);
        Some(())
    }

    pub(super) fn on_twin(&mut self, at: usize) -> Option<()> {
        spend(&mut self.left.twins)?;
        self.put(SPARE, self.copies[at]?);
        Some(())
    }

    pub(super) fn on_restore_all(&mut self) -> Option<()> {
        spend(&mut self.left.whole_restores)?;
        self.catalog = self.catalog_copy?;
        self.catalog.all_restarted = true;
        self.truth.marked = self.catalog.mark.0;
        for at in 0..2 {
            self.put(at, self.copies[at]?);
            self.start(at);
        }
        Some(())
    }

    /// A process starts, and writes its life before it asks kvdb.
    pub(super) fn start(&mut self, at: usize) {
        self.end_sessions(at);
        let machine = &mut self.machines[at];
        let drawn = &mut self.lives_drawn[machine.node()];
        *drawn += 1;
        machine.disk.lives = machine.disk.lives.with(*drawn);
        machine.process = Process {
            phase: Phase::Starting,
            ..Process::default()
        };
        machine.unaware = false;
    }

    pub(super) fn end_sessions(&mut self, at: usize) {
        for machine in &mut self.machines {
            machine
                .process
                .follower
                .take_if(|follower| usize::from(*follower) == at);
        }
    }

    /// Copies that can't come back any more only tell equal states apart.
    pub(super) fn drop_spent_copies(&mut self) {
        let left = &mut self.left;
        if left.restores + left.reverts + left.clones + left.twins + left.whole_restores == 0 {
            left.copies = 0;
            self.copies = [None; 2];
            self.catalog_copy = None;
        }
    }

    fn put(&mut self, at: usize, copy: Machine) {
        self.end_sessions(at);
        self.machines[at] = copy;
        self.truth.copied_back[copy.node()] = true;
    }
}
