//! Changes that may reserve space wait for the data file's direct writes here, not in the system call, which would stall the caller's
//! thread (decision 15).

use super::extent_queue::{Part, PartKind};
use super::{Steps, VolumeStore};
use isthmus_engine::BlockRange;
use isthmus_journal::Disk;

impl VolumeStore {
    /// Whether reserving space would block now. If so, an operation of this store is in flight: try again after its completion.
    pub fn reserve_would_wait<D: Disk>(&self, disk: &mut D) -> bool {
        disk.reserve_would_wait(self.files.data)
    }

    /// Returns whether the part has to start later. It counts as running meanwhile, so nothing overtakes it.
    pub(super) fn postpone<D: Disk>(&mut self, extent: u32, part: Part, disk: &mut D) -> bool {
        let waits = self.may_reserve(extent, &part) && self.reserve_would_wait(disk);
        if waits {
            self.postponed.push((extent, part));
        }
        waits
    }

    fn may_reserve(&self, extent: u32, part: &Part) -> bool {
        let entry = || self.target(extent, part.layers).1;
        match part.kind {
            PartKind::Write => entry().is_none_or(|it| {
                let steps = Steps::of(BlockRange::new(part.first, part.count), 0);
                self.lacking(it.slot, steps) != 0 || self.reserved.wanted_whole.contains(&extent)
            }),
            PartKind::Clear => self.is_layered && entry().is_none(),
            _ => false,
        }
    }

    pub(super) fn resume_postponed<D: Disk>(&mut self, disk: &mut D) {
        if self.postponed.is_empty() || self.reserve_would_wait(disk) {
            return;
        }
        for (extent, part) in std::mem::take(&mut self.postponed) {
            self.queue(extent).pause(part);
            self.list(extent);
        }
    }
}
