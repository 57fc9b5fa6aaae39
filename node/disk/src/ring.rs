//! Direct writes and uncached reads without a thread: handed to the kernel, and collected from it, by `io_uring`.
//!
//! A worker thread costs two hand-overs a write, each of which may have to wake a sleeping processor. Here the caller hands the write in
//! with one system call, and sees its end in the same wait in which it sees its sockets.

use crate::aligned::AlignedBuffer;
use crate::workers::{Completion, Job, Work};
use io_uring::{IoUring, opcode, squeue, types};
use isthmus_journal::Done;
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::time::Duration;

/// Operations in flight at most, and threads that the kernel may start for them. What comes beyond goes to a worker.
const OPERATIONS_MAX: u32 = 80;
/// Reads and unsynced writes leave room for more durable writes than a journal and a checkpoint have at a time.
const READS_MAX: u32 = 64;
/// Buffers kept for later writes.
const BUFFERS_KEPT: usize = 8;

/// An operation that the kernel has. It uses the memory until the operation is collected.
struct InFlight {
    job: Job,
    memory: Memory,
}

enum Memory {
    Write {
        buffer: AlignedBuffer,
        /// Buffered changes of the file that had completed when it was submitted.
        changed_before: u64,
    },
    Read(Vec<u8>),
}

/// What became of an operation.
pub(crate) enum Collected {
    /// It is over.
    Over(Completion),
    /// A worker has to do it: the kernel won't, or did only a part, or more than a write has to be made durable.
    ForWorker(Job),
}

/// Operations at the kernel. Dropped, it waits for them.
pub(crate) struct Ring {
    ring: IoUring,
    in_flight: BTreeMap<u64, InFlight>,
    buffers: Vec<AlignedBuffer>,
}

impl Ring {
    /// Sets a ring up.
    ///
    /// # Errors
    /// Where the kernel has none, or doesn't let this process have one.
    pub(crate) fn new() -> io::Result<Ring> {
        // Without it, each completion would interrupt a thread that will look for it anyway.
        let cooperative = IoUring::builder()
            .setup_coop_taskrun()
            .setup_clamp()
            .build(OPERATIONS_MAX);
        let mut ring = cooperative.or_else(|_| IoUring::new(OPERATIONS_MAX))?;
        // Some profiles let a process have a ring and not use it.
        let probe = opcode::Nop::new().build();
        // SAFETY: it refers to no memory.
        if unsafe { ring.submission().push(&probe) }.is_err() {
            return Err(io::Error::other("a new ring is full"));
        }
        ring.submit_and_wait(1)?;
        if ring.completion().next().is_none() {
            return Err(io::Error::other("a ring completes nothing"));
        }
        // Where a file system can't read without a thread, the kernel has four for each processor. Before Linux 5.15 that can't be changed.
        let _ = (ring.submitter()).register_iowq_max_workers(&mut [OPERATIONS_MAX, 0]);
        Ok(Ring {
            ring,
            in_flight: BTreeMap::new(),
            buffers: Vec::new(),
        })
    }

    /// Takes a durable write, a write that bypasses the cache, or a read, to be begun by [`Ring::start`]; gives it back where a worker has to do it. Unless `is_inline`, a
    /// thread of the kernel begins it.
    pub(crate) fn take(&mut self, job: Job, is_inline: bool) -> Result<(), Job> {
        let Some((entry, memory)) = self.prepare(&job) else {
            return Err(job);
        };
        let entry = match is_inline {
            true => entry,
            false => entry.flags(squeue::Flags::ASYNC),
        };
        // SAFETY: `memory`, the job's bytes and the file stay in `in_flight`, untouched and in place (a move of the owner doesn't move what it owns),
        // until the kernel has said that the operation is over.
        if unsafe { self.ring.submission().push(&entry.user_data(job.id.0)) }.is_err() {
            return Err(job);
        }
        self.in_flight.insert(job.id.0, InFlight { job, memory });
        Ok(())
    }

    fn prepare(&mut self, job: &Job) -> Option<(squeue::Entry, Memory)> {
        let count = u32::try_from(job.bytes).ok()?;
        let in_flight = self.in_flight.len() as u32;
        match &job.work {
            Work::Write { offset, parts } | Work::WriteDurably { offset, parts } => {
                let file = match job.work {
                    Work::Write { .. } if in_flight < READS_MAX => {
                        job.file.bypass_for(*offset, job.bytes)
                    }
                    Work::WriteDurably { .. } if in_flight < OPERATIONS_MAX => {
                        job.file.direct_for(*offset, job.bytes)
                    }
                    _ => None,
                };
                let file = types::Fd(file?.as_raw_fd());
                let mut buffer = self.buffers.pop().unwrap_or_default();
                let entry = opcode::Write::new(file, buffer.gather(parts).as_ptr(), count);
                let changed_before = job.file.changed();
                Some((
                    entry.offset(*offset).build(),
                    Memory::Write {
                        buffer,
                        changed_before,
                    },
                ))
            }
            // The kernel takes the highest offset for "where the file stands".
            Work::Read { offset, .. } if in_flight < READS_MAX && *offset < u64::MAX => {
                let file = types::Fd(job.file.buffered().as_raw_fd());
                let mut bytes = vec![0; job.bytes];
                let entry = opcode::Read::new(file, bytes.as_mut_ptr(), count);
                Some((entry.offset(*offset).build(), Memory::Read(bytes)))
            }
            _ => None,
        }
    }

    /// Whether it has no operation.
    pub(crate) fn is_idle(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// Whether [`Ring::start`] has something to do.
    pub(crate) fn is_to_start(&mut self) -> bool {
        !self.ring.submission().is_empty()
    }

    /// Lets the kernel begin. What it doesn't take (it was interrupted, or is short of memory) goes with the next call.
    pub(crate) fn start(&mut self) {
        if let Err(error) = self.ring.submit() {
            tracing::debug!(%error, "the kernel takes writes later");
        }
    }

    /// The same, and waits until a write is over, for `within` at most.
    pub(crate) fn start_and_wait(&mut self, within: Duration) {
        // Before Linux 5.11 the wait can't be bounded.
        if !self.ring.params().is_feature_ext_arg() {
            return self.start();
        }
        let within = types::Timespec::from(within);
        let arguments = types::SubmitArgs::new().timespec(&within);
        // After a timeout the write is collected later, as any other. What the kernel did not take goes with the next call.
        let _ = self.ring.submitter().submit_with_args(1, &arguments);
    }

    /// Hands all operations that are over to `each`.
    pub(crate) fn collect(&mut self, mut each: impl FnMut(Collected)) {
        if self.in_flight.is_empty() {
            return;
        }
        for entry in self.ring.completion() {
            let over = self.in_flight.remove(&entry.user_data());
            let InFlight { job, memory } = over.expect("the kernel ends each operation once");
            each(match memory {
                Memory::Write {
                    buffer,
                    changed_before,
                } => {
                    if self.buffers.len() < BUFFERS_KEPT {
                        self.buffers.push(buffer);
                    }
                    judge_write(job, changed_before, entry.result())
                }
                Memory::Read(bytes) => judge_read(job, bytes, entry.result()),
            });
        }
    }
}

fn over(job: &Job, result: io::Result<Done>) -> Collected {
    Collected::Over(Completion {
        id: job.id,
        bytes: job.bytes,
        result,
    })
}

fn judge_read(job: Job, bytes: Vec<u8>, result: i32) -> Collected {
    match usize::try_from(result) {
        Ok(count) if count == bytes.len() => over(&job, Ok(Done::Read(bytes.into()))),
        // A bad sector is not tried twice: that may take seconds.
        Err(_) if result == -libc::EIO => over(&job, Err(Errno::IO.into())),
        _ => Collected::ForWorker(job),
    }
}

fn judge_write(job: Job, changed_before: u64, result: i32) -> Collected {
    match usize::try_from(result) {
        Ok(count) if count == job.bytes && matches!(job.work, Work::Write { .. }) => {
            job.file.note_change();
            over(&job, Ok(Done::Finished))
        }
        Ok(count) if count == job.bytes && job.file.is_synced(changed_before) => {
            over(&job, job.file.check_syncs().map(|()| Done::Finished))
        }
        // Short, or not alone: again, as a whole.
        Ok(_) => Collected::ForWorker(job),
        Err(_) => match Errno::from_raw_os_error(result.saturating_neg()) {
            Errno::INVAL | Errno::OPNOTSUPP => {
                job.file.give_direct_up();
                Collected::ForWorker(job)
            }
            // Not begun: the kernel was short of something (of a thread, where it is cancelled).
            Errno::AGAIN | Errno::INTR | Errno::CANCELED => Collected::ForWorker(job),
            errno => over(&job, Err(errno.into())),
        },
    }
}

impl AsRawFd for Ring {
    fn as_raw_fd(&self) -> RawFd {
        self.ring.as_raw_fd()
    }
}

impl AsFd for Ring {
    fn as_fd(&self) -> BorrowedFd<'_> {
        // SAFETY: the descriptor is the ring's, which the borrow keeps.
        unsafe { BorrowedFd::borrow_raw(self.as_raw_fd()) }
    }
}

impl Drop for Ring {
    fn drop(&mut self) {
        while !self.in_flight.is_empty() {
            if let Err(error) = self.ring.submit_and_wait(1)
                && error.kind() != io::ErrorKind::Interrupted
            {
                // The kernel may still use the memory of what is in flight: it is left to it.
                std::mem::forget(std::mem::take(&mut self.in_flight));
                return;
            }
            self.collect(|_| {});
        }
    }
}
