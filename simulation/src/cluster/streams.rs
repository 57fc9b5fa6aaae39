//! What is written once: how often that happens, and that a start finds the blocks that the journal names.

use super::Simulation;
use isthmus_simulated_disk::SimulatedDisk;
use std::collections::BTreeSet;

/// The files that say that a replica has lost records.
pub(super) fn lost_marks(disk: &SimulatedDisk) -> BTreeSet<String> {
    let marks = disk.paths().filter(|path| path.ends_with("/lost"));
    marks.map(str::to_owned).collect()
}

impl Simulation {
    pub(super) fn ask_for_checkpoints(&mut self, index: usize) {
        if self.nodes.has(index)
            && let Some(host) = &mut self.nodes[index].host
        {
            host.checkpoint_all();
            self.wake_soon(index);
        }
    }

    /// The node's process is about to end, or the run is.
    pub(super) fn count_successors(&mut self, index: usize) {
        let hosts = self.nodes[index].host.iter();
        for replica in hosts.flat_map(|host| host.replicas().values()) {
            self.summary.swapped += replica.store().successors_swapped();
            self.summary.replayed += replica.store().successors_replayed();
        }
    }

    /// No start finds records lost: rot in the blocks that they name costs only those blocks (I18). And on a disk that keeps what it was
    /// given, none of these blocks is bad. A resync or a repair would hide either from the other checkers.
    pub(super) fn check_records_are_kept(
        &mut self,
        index: usize,
        marks_before: &BTreeSet<String>,
        disk: &SimulatedDisk,
        bad_blocks: u64,
    ) {
        let id = self.nodes[index].id;
        if let Some(mark) = lost_marks(disk).difference(marks_before).next() {
            self.fail("recovery", format!("{id} has lost records: {mark}"));
        } else if bad_blocks > 0 && !self.scenario.has_rot() {
            let what = format!("{id} has replayed {bad_blocks} bad blocks from a sound disk");
            self.fail("recovery", what);
        }
        self.summary.rotted += bad_blocks;
    }
}
