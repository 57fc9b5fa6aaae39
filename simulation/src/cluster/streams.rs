//! What is written once: how often that happens, and that a start finds the blocks that the journal names.

use super::Simulation;
use isthmus_engine::VolumeId;
use isthmus_host::FaultKind;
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

    /// On a disk that keeps what it was given, no start finds records lost. A resync would hide that from the other checkers.
    pub(super) fn check_records_are_kept(
        &mut self,
        index: usize,
        marks_before: &BTreeSet<String>,
        disk: &SimulatedDisk,
    ) {
        if self.scenario.world.writes_streams_once
            && !self.scenario.has_rot()
            && let Some(mark) = lost_marks(disk).difference(marks_before).next()
        {
            let id = self.nodes[index].id;
            let what = format!("{id} has lost records on a sound disk: {mark}");
            self.fail("recovery", what);
        }
    }

    /// Rot in blocks that the journal names costs a replica its records, as rot in the journal does. It says so, and takes no part.
    pub(super) fn rotted_volumes(&self, index: usize) -> Vec<VolumeId> {
        let node = &self.nodes[index];
        let may_rot = self.scenario.world.writes_streams_once && self.scenario.has_rot();
        let now = node.clock.at(self.schedule.now());
        let hosts = node.host.iter().filter(|_| may_rot);
        (hosts.flat_map(|host| host.status(now)))
            .filter(|status| (status.fault.as_ref()).is_some_and(|it| it.kind == FaultKind::Lost))
            .map(|status| status.volume)
            .collect()
    }

    /// Without another member, such a volume waits for an operator who accepts the loss: the run ends, and is checked up to here.
    pub(super) fn end_after_rot(&mut self, index: usize) {
        let id = self.nodes[index].id;
        let is_alone = |volume: &VolumeId| {
            let record = self.kvdb.catalog().volumes.get(volume);
            record.is_some_and(|record| record.in_sync.iter().map(|it| it.node).eq([id]))
        };
        if self.rotted_volumes(index).iter().any(is_alone) {
            self.summary.rotted = 1;
            self.finished = true;
        }
    }
}
