//! Decides which writes bypass the page cache: long ones to a volume's data file (decision 15).
//!
//! Such a write is never in flight together with a buffered change of its file. That change could dirty a large page which overlaps the
//! write. The kernel then can't drop the page, and fails the file's next sync.
//!
//! `fallocate` waits for a file's direct writes. While a caller waits for them to end so that it can reserve space, no further ones begin.

use crate::open_file::{Identity, OpenFile};
use crate::workers::{Job, Work};
use isthmus_journal::OpId;

/// Shorter writes gain more from being written back in batches.
pub(crate) const BYPASS_BYTES_MIN: usize = 64 << 10;
/// These leave room in the ring, and bound what the journal's writes wait behind. Further writes are buffered.
pub(crate) const WRITES_MAX: usize = 32;
const BYTES_MAX: usize = 32 << 20;

/// The direct writes in flight, and the buffered changes that wait for them.
#[derive(Default)]
pub(crate) struct Bypass {
    writes: Vec<DirectWrite>,
    /// Those of `writes` that have not begun.
    queued: Vec<Job>,
    /// The files in which space is to be reserved.
    awaited: Vec<Identity>,
    delayed: Vec<Job>,
}

struct DirectWrite {
    id: OpId,
    file: Identity,
    bytes: usize,
    has_begun: bool,
}

impl Bypass {
    /// Queues a job that is to go to the device directly. It counts as in flight until [`Bypass::end`]. Gives any other back.
    pub(crate) fn take(&mut self, job: Job) -> Option<Job> {
        let Work::Write { offset, .. } = job.work else {
            return Some(job);
        };
        let is_direct = job.bytes >= BYPASS_BYTES_MIN
            && job.file.bypass_for(offset, job.bytes).is_some()
            // So a delayed change waits only for the writes that were in flight when it came.
            && !job.file.expects_changes()
            && self.writes.len() < WRITES_MAX
            && self.writes.iter().map(|it| it.bytes).sum::<usize>() + job.bytes <= BYTES_MAX;
        if !is_direct {
            return Some(job);
        }
        self.writes.push(DirectWrite {
            id: job.id,
            file: job.file.identity(),
            bytes: job.bytes,
            has_begun: false,
        });
        self.queued.push(job);
        None
    }

    /// Moves the queued writes that may begin now to `out`.
    pub(crate) fn begin(&mut self, out: &mut Vec<Job>) {
        self.awaited.retain(|file| has_begun(&self.writes, *file));
        let is_free = |file: Identity| !self.awaited.contains(&file);
        out.extend(self.queued.extract_if(.., |it| is_free(it.file.identity())));
        for write in &mut self.writes {
            write.has_begun |= is_free(write.file);
        }
    }

    /// Whether the kernel has direct writes of the file. If so, its queued ones wait until those have ended.
    pub(crate) fn drain(&mut self, file: Identity) -> bool {
        let is_busy = has_begun(&self.writes, file);
        if is_busy && !self.awaited.contains(&file) {
            self.awaited.push(file);
        }
        is_busy
    }

    /// The operation, of whatever kind, has completed or goes to a worker.
    pub(crate) fn end(&mut self, id: OpId) {
        self.writes.retain(|it| it.id != id);
    }

    pub(crate) fn is_writing(&self, file: &OpenFile) -> bool {
        self.writes.iter().any(|it| it.file == file.identity())
    }

    /// Notes a job for a worker. Gives it back, unless it has to wait for direct writes.
    pub(crate) fn pass(&mut self, job: Job) -> Option<Job> {
        if job.work.is_change() {
            job.file.expect_change();
            if self.is_writing(&job.file) {
                self.delayed.push(job);
                return None;
            }
        }
        Some(job)
    }

    /// The delayed jobs that may begin now.
    pub(crate) fn release(&mut self) -> Vec<Job> {
        let is_free = |job: &mut Job| self.writes.iter().all(|it| it.file != job.file.identity());
        self.delayed.extract_if(.., is_free).collect()
    }
}

fn has_begun(writes: &[DirectWrite], file: Identity) -> bool {
    writes.iter().any(|it| it.has_begun && it.file == file)
}
