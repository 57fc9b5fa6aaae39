//! Whether a node still has every journal record that its previous process reported as held (I17, decision 16).
//!
//! A boot id can't tell: a remount or a failed fsync drops unsynced pages without a reboot, and an orderly reboot drops none. So each process
//! leaves the position up to which it has written, and the next one compares that with what it recovers.

use super::Host;
use isthmus_journal::{Disk, Lsn};
use isthmus_mutation::Mutation;

/// The record that a process left of how far it had written the journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CacheEvidence {
    /// From an orderly stop; kept on the disk.
    pub at_stop: Option<Lsn>,
    /// From any end of the process; kept in the machine's memory, and so gone after a reboot.
    pub in_memory: Option<Lsn>,
}

impl CacheEvidence {
    /// Whether a journal that was recovered up to `recovered` lacks nothing.
    #[must_use]
    pub fn shows_nothing_lost(self, recovered: Lsn) -> bool {
        if self.in_memory.is_some() && Mutation::TrustBootId.is_on() {
            return true;
        }
        (self.at_stop.max(self.in_memory)).is_some_and(|written| recovered >= written)
    }
}

impl<D: Disk, R> Host<D, R> {
    /// The last journal record that the kernel has. Peers and clients may hear of records up to this one, so the caller notes it before it hands
    /// out any output. Right after opening, it is the last one that was recovered.
    #[must_use]
    pub fn journal_written(&self) -> Lsn {
        self.journal.written()
    }

    /// For an orderly stop: starts to make everything in the journal durable. Returns whether there is nothing more to wait for.
    pub fn sync_journal(&mut self) -> bool {
        self.journal.sync();
        self.journal.step(&mut self.disk);
        self.journal.has_failed() || self.journal.durable() >= self.journal.written()
    }
}
