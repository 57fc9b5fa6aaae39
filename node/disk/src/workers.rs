//! The threads that wait for the device so that the disk's caller doesn't: a queue and a few threads for each kind of
//! operation, and the list of completions that they fill.

use crate::aligned::AlignedBuffer;
use crate::open_file::OpenFile;
use isthmus_journal::{DiskOp, Done, OpId, Parts};
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::VecDeque;
use std::io;
use std::mem;
use std::sync::Arc;
use std::thread::JoinHandle;

/// Wakes the disk's caller: completions are ready to be collected.
pub(crate) type Waker = Arc<dyn Fn() + Send + Sync>;

/// An operation that has its file and is on its way to a worker.
pub(crate) enum Work {
    Read {
        offset: u64,
        length: usize,
    },
    Write {
        offset: u64,
        parts: Parts,
    },
    /// Left in the page cache until a sync, or until another write's write-back takes it along.
    WriteLazily {
        offset: u64,
        parts: Parts,
    },
    WriteDurably {
        offset: u64,
        parts: Parts,
    },
    Sync,
    Punch {
        offset: u64,
        length: u64,
    },
}

impl Work {
    pub(crate) fn of(op: DiskOp) -> Work {
        match op {
            DiskOp::Read { offset, length, .. } => Work::Read { offset, length },
            DiskOp::Write {
                offset,
                parts,
                durable: true,
                ..
            } => Work::WriteDurably { offset, parts },
            DiskOp::Write {
                offset,
                parts,
                durable: false,
                ..
            } => Work::Write { offset, parts },
            DiskOp::Sync { .. } => Work::Sync,
            DiskOp::Punch { offset, length, .. } => Work::Punch { offset, length },
        }
    }

    pub(crate) fn is_change(&self) -> bool {
        !matches!(self, Work::Read { .. } | Work::Sync)
    }

    fn run(self, file: &OpenFile, buffer: &mut AlignedBuffer) -> io::Result<Done> {
        match self {
            Work::Read { offset, length } => {
                let mut bytes = vec![0; length];
                file.read(offset, &mut bytes)?;
                Ok(Done::Read(bytes.into()))
            }
            Work::Write { offset, parts } => {
                file.write_ahead(offset, &parts).map(|()| Done::Finished)
            }
            Work::WriteLazily { offset, parts } => {
                file.write(offset, &parts).map(|()| Done::Finished)
            }
            Work::WriteDurably { offset, parts } => file
                .write_durably(offset, &parts, buffer)
                .map(|()| Done::Finished),
            Work::Sync => file.sync().map(|()| Done::Finished),
            Work::Punch { offset, length } => file.punch(offset, length).map(|()| Done::Finished),
        }
    }
}

/// What came of an operation, and how many bytes of memory it counted for while it was in flight.
pub(crate) struct Completion {
    pub(crate) id: OpId,
    pub(crate) bytes: usize,
    pub(crate) result: io::Result<Done>,
}

/// Completions that wait for their collection.
pub(crate) struct Completions {
    list: Mutex<Vec<Completion>>,
    waker: Waker,
}

impl Completions {
    pub(crate) fn new(waker: Waker) -> Completions {
        Completions {
            list: Mutex::new(Vec::new()),
            waker,
        }
    }

    pub(crate) fn waker(&self) -> Waker {
        Arc::clone(&self.waker)
    }

    /// Adds one. The caller is woken by the first after a collection only: it collects all there are.
    pub(crate) fn push(&self, completion: Completion) {
        let mut list = self.list.lock();
        let first = list.is_empty();
        list.push(completion);
        drop(list);
        if first {
            (self.waker)();
        }
    }

    /// Adds some, and leaves none behind.
    fn push_all(&self, completions: &mut Vec<Completion>) {
        let mut list = self.list.lock();
        let first = list.is_empty() && !completions.is_empty();
        list.append(completions);
        drop(list);
        if first {
            (self.waker)();
        }
    }

    /// Takes all that are there.
    pub(crate) fn take(&self) -> Vec<Completion> {
        mem::take(&mut *self.list.lock())
    }
}

/// An operation in a queue.
pub(crate) struct Job {
    pub(crate) id: OpId,
    pub(crate) bytes: usize,
    pub(crate) file: Arc<OpenFile>,
    pub(crate) work: Work,
}

impl Job {
    /// Whether it is a write for which the kernel needs no page cache, as far as is known.
    pub(crate) fn can_be_direct(&self) -> bool {
        match self.work {
            Work::WriteDurably { offset, .. } => self.file.direct_for(offset, self.bytes).is_some(),
            _ => false,
        }
    }

    /// Does it on this thread.
    pub(crate) fn run(self, buffer: &mut AlignedBuffer) -> Completion {
        let is_change = self.work.is_change();
        let result = self.work.run(&self.file, buffer);
        if is_change {
            self.file.end_expected_change();
        }
        Completion {
            id: self.id,
            bytes: self.bytes,
            result,
        }
    }
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    /// The files that workers are changing through the page cache. The kernel lets one change a file at a time, and has the others spin.
    changing: Vec<Arc<OpenFile>>,
    stopping: bool,
}

impl Queue {
    fn may_begin(&self, job: &Job) -> bool {
        !self
            .changing
            .iter()
            .any(|file| Arc::ptr_eq(file, &job.file))
    }

    fn begin(&mut self) -> Option<Job> {
        let at = self.jobs.iter().position(|job| self.may_begin(job))?;
        let job = self.jobs.remove(at)?;
        if matches!(
            job.work,
            Work::Write { .. } | Work::WriteLazily { .. } | Work::Punch { .. }
        ) {
            self.changing.push(Arc::clone(&job.file));
        }
        Some(job)
    }
}

struct Shared {
    queue: Mutex<Queue>,
    filled: Condvar,
    /// Jobs that may be done before the first of them is said to be done, while there are more.
    together: usize,
    completions: Arc<Completions>,
}

/// Threads for one kind of operation. Dropped, it lets each thread finish what it has begun, and waits for them; what
/// is still queued is not done.
pub(crate) struct Workers {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl Workers {
    /// Without threads yet.
    pub(crate) fn new(together: usize, completions: &Arc<Completions>) -> Workers {
        let shared = Arc::new(Shared {
            queue: Mutex::new(Queue::default()),
            filled: Condvar::new(),
            together,
            completions: Arc::clone(completions),
        });
        Workers {
            shared,
            threads: Vec::new(),
        }
    }

    /// Starts threads until there are so many.
    pub(crate) fn staff(&mut self, name: &str, threads: usize) -> io::Result<()> {
        for number in self.threads.len()..threads {
            let shared = Arc::clone(&self.shared);
            let thread = std::thread::Builder::new()
                .name(format!("{name}-{number}"))
                .spawn(move || work(&shared));
            self.threads
                .push(thread.map_err(|error| no_thread(name, &error))?);
        }
        Ok(())
    }

    /// Queues jobs. The bound on what may be queued is the disk's bound on operations in flight.
    pub(crate) fn push(&self, jobs: impl IntoIterator<Item = Job>) {
        let mut queue = self.shared.queue.lock();
        let before = queue.jobs.len();
        queue.jobs.extend(jobs);
        let any = queue.jobs.range(before..).any(|job| queue.may_begin(job));
        drop(queue);
        if any {
            self.shared.filled.notify_one();
        }
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        let mut queue = self.shared.queue.lock();
        queue.stopping = true;
        queue.jobs.clear();
        drop(queue);
        self.shared.filled.notify_all();
        for thread in self.threads.drain(..) {
            // A worker that panicked has said so on its own; there is nothing left to stop.
            let _ = thread.join();
        }
    }
}

pub(crate) fn no_thread(name: &str, error: &io::Error) -> io::Error {
    let why = format!(
        "can't start a thread {name}: {error}; raise the limit of processes (TasksMax, LimitNPROC, ulimit -u) or of memory"
    );
    io::Error::new(error.kind(), why)
}

fn work(shared: &Shared) {
    let mut buffer = AlignedBuffer::default();
    let mut done = Vec::new();
    loop {
        let mut queue = shared.queue.lock();
        let job = loop {
            if queue.stopping {
                return;
            }
            match queue.begin() {
                Some(job) => break job,
                None if done.is_empty() => shared.filled.wait(&mut queue),
                None => MutexGuard::unlocked(&mut queue, || shared.completions.push_all(&mut done)),
            }
        };
        drop(queue);
        let file = Arc::as_ptr(&job.file);
        done.push(job.run(&mut buffer));
        // Before the job is said to be done: then its file may be closed.
        (shared.queue.lock().changing).retain(|it| Arc::as_ptr(it) != file);
        if done.len() >= shared.together {
            shared.completions.push_all(&mut done);
        }
    }
}
