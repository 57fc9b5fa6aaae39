//! [`FileDisk`]: the files of one data directory as the [`Disk`] of a host.

use crate::aligned::AlignedBuffer;
use crate::bypass::Bypass;
use crate::calls::Calls;
use crate::descriptors;
use crate::errands::Errands;
use crate::file_table::{FileTable, Waiting};
use crate::folders;
use crate::lone::{LONE_BYTES_MAX, Lone};
use crate::open_file::{Attempt, OpenFile, reserve_space, write_zeroes};
use crate::ring::{Collected, Ring};
use crate::workers::{Completion, Completions, Job, Waker, Work, Workers};
use bytes::Bytes;
use isthmus_journal::{Disk, DiskBusy, DiskOp, Done, FileId, OpId, Parts, Submitted};
use parking_lot::Mutex;
use rustix::fs::{Advice, fadvise};
use std::any::Any;
use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Operations submitted and not yet collected, at most.
pub const OPERATIONS_IN_FLIGHT_MAX: usize = 4096;

/// Bytes in the operations submitted and not yet collected, at most; a single larger one is taken when it is alone.
pub const BYTES_IN_FLIGHT_MAX: usize = 256 << 20;

/// Up to this length a read is first tried on the caller's thread: copying it costs less than handing it to another thread.
const INLINE_BYTES_MAX: usize = 256 << 10;

/// Reserved files up to this length are filled with real zeroes, so that later writes change no metadata and a durable
/// one is a single device write. Longer ones are allocated only: filling them would take too long.
const ZERO_FILL_BYTES_MAX: u64 = 1 << 30;

/// Writes kept back at most, and their bytes.
const KEPT_BACK_MAX: usize = 32;
const KEPT_BACK_BYTES_MAX: usize = 256 << 10;

/// For so long after a durable write or a sync has completed, the device counts as alive. Otherwise the caller's thread starts no write itself:
/// even a buffered one updates the file's time, and that waits for the file system's journal. Longer than the period of a `flush` volume's syncs.
const ALIVE_FOR: Duration = Duration::from_millis(150);
/// How long the caller's thread waits for a lone write: well below the time after which peers end a silent session.
const LONE_WAIT_MAX: Duration = Duration::from_millis(500);

/// Reads that miss the page cache and wait at the same time, where the ring does not take them.
const READERS: usize = 4;
/// Buffered writes and punches at the same time.
const WRITERS: usize = 2;
/// Syncs at the same time; apart from all else, since one may take long: two of a checkpoint, and the journal's beside them, for which
/// clients may wait.
const SYNCERS: usize = 4;
/// Durable writes at the same time: the volumes' journal, kvdb's, and superblocks beside them.
const DURABLE_WRITERS: usize = 3;

/// The files below one folder. Small reads that the page cache holds complete within `submit`, everything else on
/// worker threads. Dropped, it waits for what the workers have begun; what was queued behind that is not done.
pub struct FileDisk {
    root: PathBuf,
    files: FileTable,
    /// Each with whether its completion shows that the device is alive.
    in_flight: HashMap<OpId, (Submitted, bool)>,
    submitted: u64,
    reads_in_flight: usize,
    /// None if the caller does not mind being blocked.
    alive: Option<Alive>,
    calls: Calls,
    bytes_in_flight: usize,
    completions: Arc<Completions>,
    readers: Workers,
    writers: Workers,
    syncers: Workers,
    durable_writers: Workers,
    /// Takes durable writes and reads instead of a worker, where it can.
    ring: Option<Ring>,
    /// Jobs for the ring that wait for [`FileDisk::start`].
    to_start: Vec<Job>,
    bypass: Bypass,
    lone: Lone,
    buffer: AlignedBuffer,
    keeps_back: bool,
    kept_back: Vec<Job>,
    kept_back_bytes: usize,
    chores: Errands,
    chores_done: Arc<Mutex<VecDeque<ChoreDone>>>,
    /// Gives the space of what was removed back, which takes long for a large file.
    sweeper: Arc<Errands>,
}

/// Until when the device counts as alive. A frozen file system still reads.
#[derive(Clone, Copy)]
struct Alive {
    writes: Instant,
    reads: Instant,
}

/// A chore's result, and the files that it has opened.
type ChoreDone = (Box<dyn Any + Send>, FileTable);

impl FileDisk {
    /// Opens (or makes) the folder `root`, removes what a crash left half made or half removed in it, and starts the
    /// worker threads. `waker` is called, from any thread and from within `submit` too, when the first completion
    /// after a call of `completed` is ready; it must not block and must not call the disk.
    ///
    /// # Errors
    /// What the file system said, or that no thread could be started.
    pub fn open(root: &Path, waker: Arc<dyn Fn() + Send + Sync>) -> io::Result<FileDisk> {
        std::fs::create_dir_all(root)?;
        let root = root.canonicalize()?;
        folders::sweep(&root)?;
        let files = FileTable::new(Arc::clone(&waker));
        let mut disk = FileDisk::without_workers(root, files, Arc::default(), waker);
        disk.staff(1)?;
        if let Err(error) = disk.staff(usize::MAX) {
            tracing::warn!(%error, "continuing disk I/O with fewer threads");
        }
        Ok(disk)
    }

    fn without_workers(
        root: PathBuf,
        files: FileTable,
        sweeper: Arc<Errands>,
        waker: Waker,
    ) -> FileDisk {
        let completions = Arc::new(Completions::new(waker));
        FileDisk {
            root,
            files,
            in_flight: HashMap::new(),
            submitted: 0,
            reads_in_flight: 0,
            alive: None,
            calls: Calls::default(),
            bytes_in_flight: 0,
            readers: Workers::new(1, &completions),
            writers: Workers::new(KEPT_BACK_MAX, &completions),
            syncers: Workers::new(1, &completions),
            durable_writers: Workers::new(1, &completions),
            completions,
            ring: None,
            to_start: Vec::new(),
            bypass: Bypass::default(),
            lone: Lone::new(),
            buffer: AlignedBuffer::default(),
            keeps_back: false,
            kept_back: Vec::new(),
            kept_back_bytes: 0,
            chores: Errands::default(),
            chores_done: Arc::default(),
            sweeper,
        }
    }

    /// Starts the workers, but no more than `each_max` of a kind.
    fn staff(&mut self, each_max: usize) -> io::Result<()> {
        self.durable_writers
            .staff("disk-durable", DURABLE_WRITERS.min(each_max))?;
        self.syncers.staff("disk-sync", SYNCERS.min(each_max))?;
        self.writers.staff("disk-write", WRITERS.min(each_max))?;
        self.readers.staff("disk-read", READERS.min(each_max))
    }

    /// Lets `folder` hold any number of files: they are open only while in use, and take at most half of the limit of open files. Chores
    /// get a thread. To be called before a file is opened. [`Disk::write_again`] is not for these files.
    pub fn keep_many_in(&mut self, folder: &str) {
        self.files.close_below(self.root.join(folder));
        self.chores = Errands::start("disk-chore");
        self.sweeper = Arc::new(Errands::start("disk-sweep"));
    }

    /// Keeps a hung device from blocking the caller's thread for longer than `patience`, from now on: see [`Disk::is_blocked`].
    pub fn block_at_most(&mut self, patience: Duration) {
        self.calls = Calls::bounded(patience);
        let now = Instant::now();
        self.alive = Some(Alive {
            writes: now,
            reads: now,
        });
    }

    fn may_write_inline(&self) -> bool {
        self.alive.is_none_or(|alive| Instant::now() < alive.writes)
    }

    /// Closes those of the many files that were not used for some seconds. To be called at least once a second, as is
    /// [`Disk::completed`], with the time since any fixed moment.
    pub fn close_idle(&mut self, now: Duration) {
        self.files.close_idle(now);
    }

    /// Has durable writes, long writes and uncached reads done without threads from now on, where the kernel lets it: gives a descriptor that becomes readable as they
    /// complete, of which the waker says nothing. They are begun by [`FileDisk::start`]. To be called at most once; the disk must then
    /// be used by one thread, as long as that lives. Opening a file then waits for the writes that a killed process has left in its ring.
    ///
    /// # Errors
    /// Why there is no `io_uring` for this process (containers often forbid it). Workers then do all operations.
    pub fn do_without_threads(&mut self) -> io::Result<OwnedFd> {
        self.files.may_have_ring_writes = true;
        let ring = Ring::new()?;
        let descriptor = ring.as_fd().try_clone_to_owned()?;
        self.ring = Some(ring);
        Ok(descriptor)
    }

    /// Lets the next [`FileDisk::start`] begin the long writes that bypass the page cache. To be called whenever the users of the disk have
    /// had their turn, so that one who has waited to reserve space comes first.
    pub fn admit_long_writes(&mut self) {
        self.bypass.begin(&mut self.to_start);
    }

    /// Whether [`FileDisk::start`] has something to do.
    pub fn is_to_start(&mut self) -> bool {
        !self.to_start.is_empty() || self.ring.as_mut().is_some_and(Ring::is_to_start)
    }

    /// Begins the durable writes and the reads that were submitted. It may take a while (a device that is told costs a virtual machine some 60 us), so
    /// whoever has something to send does that first. Where short writes come one by one and the device is quick, it waits until the
    /// write is done; with `busy`, because the caller knows of something else to do, it does not. Returns whether it has waited: the
    /// caller then has to collect the completion unprompted.
    pub fn start(&mut self, busy: bool) -> bool {
        let alone = self.to_start.len() == 1 && self.ring.as_ref().is_some_and(Ring::is_idle);
        let short = |job: &Job| job.bytes <= LONE_BYTES_MAX && job.can_be_direct();
        let mut waits = false;
        if self.to_start.is_empty() {
            // Only what the kernel did not take before.
        } else if !alone || !self.to_start.iter().all(short) {
            self.lone.crowd();
        } else {
            waits = self.lone.is_to_be_waited_for() && !busy;
        }
        let (now, only_reads) = (Instant::now(), self.reads_in_flight == self.in_flight.len());
        let mut jobs = std::mem::take(&mut self.to_start);
        for job in jobs.drain(..) {
            let is_inline = self.alive.is_none_or(|alive| match job.work {
                // On XFS it would wait for a change of its file, on any file system for room behind writes that hang.
                Work::Read { .. } => only_reads && now < alive.reads.max(alive.writes),
                _ => now < alive.writes,
            });
            self.hand_to_ring(job, is_inline);
        }
        self.to_start = jobs;
        match &mut self.ring {
            Some(ring) if waits && !ring.is_idle() => {
                ring.start_and_wait(LONE_WAIT_MAX);
                self.lone.took(now.elapsed());
                return true;
            }
            Some(ring) => ring.start(),
            None => {}
        }
        false
    }

    fn hand_to_ring(&mut self, job: Job, is_inline: bool) {
        let refused = match &mut self.ring {
            Some(ring) => ring.take(job, is_inline).err(),
            None => Some(job),
        };
        if let Some(job) = refused {
            self.hand_to_worker(job);
        }
    }

    /// Keeps writes that need not be durable back from now on, until there are some, or [`Disk::hurry`] is called: to wake a thread
    /// costs more than such a write, and nobody waits for it.
    pub fn keep_writes_back(&mut self) {
        self.keeps_back = true;
    }

    /// Whether writes are kept back.
    #[must_use]
    pub fn has_kept_back(&self) -> bool {
        !self.kept_back.is_empty()
    }

    fn keep_back(&mut self, job: Job) {
        let Some(mut job) = self.bypass.pass(job) else {
            return;
        };
        // A client that waits for each write would wait for this one's write-back, too.
        job.work = match job.work {
            Work::Write { offset, parts }
                if job.bytes <= LONE_BYTES_MAX && self.lone.is_steady() =>
            {
                Work::WriteLazily { offset, parts }
            }
            work => work,
        };
        self.kept_back_bytes += job.bytes;
        self.kept_back.push(job);
        if self.kept_back.len() >= KEPT_BACK_MAX || self.kept_back_bytes >= KEPT_BACK_BYTES_MAX {
            self.hurry();
        }
    }

    fn hand_to_worker(&mut self, job: Job) {
        self.bypass.end(job.id);
        if let Some(job) = self.bypass.pass(job) {
            self.workers_for(&job.work).push([job]);
        }
    }

    fn hand_over(&mut self, job: Job) {
        let job = match self.ring {
            Some(_) => self.bypass.take(job),
            None => Some(job),
        };
        let Some(job) = job else { return };
        if self.keeps_back && matches!(job.work, Work::Write { .. }) {
            return self.keep_back(job);
        }
        if matches!(job.work, Work::Sync | Work::Punch { .. }) {
            self.hurry();
        }
        if self.ring.is_some() && matches!(job.work, Work::WriteDurably { .. } | Work::Read { .. })
        {
            self.to_start.push(job);
        } else {
            self.hand_to_worker(job);
        }
    }

    fn admit(&mut self, id: OpId, bytes: usize, work: &Work) -> Result<(), DiskBusy> {
        let too_large = bytes > BYTES_IN_FLIGHT_MAX.saturating_sub(self.bytes_in_flight);
        if self.in_flight.len() >= OPERATIONS_IN_FLIGHT_MAX
            || (too_large && self.bytes_in_flight > 0)
        {
            return Err(DiskBusy);
        }
        self.submitted += 1;
        self.bytes_in_flight += bytes;
        let submitted = Submitted {
            number: self.submitted,
            id,
            is_read: matches!(work, Work::Read { .. }),
        };
        self.reads_in_flight += usize::from(submitted.is_read);
        let shows_life = matches!(work, Work::WriteDurably { .. } | Work::Sync);
        let earlier = self.in_flight.insert(id, (submitted, shows_life));
        assert!(earlier.is_none(), "{id:?} is in flight already");
        Ok(())
    }

    fn account(&mut self, completion: Completion, out: &mut Vec<(OpId, io::Result<Done>)>) {
        let Some((submitted, shows_life)) = self.in_flight.remove(&completion.id) else {
            panic!("{:?} completed, but is not in flight", completion.id);
        };
        if let Some(alive) = self.alive.as_mut().filter(|_| shows_life) {
            alive.writes = Instant::now() + ALIVE_FOR;
        }
        self.bypass.end(completion.id);
        self.reads_in_flight -= usize::from(submitted.is_read);
        self.bytes_in_flight -= completion.bytes;
        out.push((completion.id, completion.result));
    }

    /// Lets operations go on that have waited for their files.
    fn step_files(&mut self, out: &mut Vec<(OpId, io::Result<Done>)>) {
        for ready in self.files.step() {
            match ready {
                Ok(job) => self.hand_to_worker(job),
                Err(failed) => self.account(failed, out),
            }
        }
    }

    /// Tries the operation on this thread where that can't wait; gives back what a worker has to do.
    fn attempt(file: &OpenFile, work: Work) -> io::Result<Result<Done, Work>> {
        if let Work::Read { offset, length } = work
            && length <= INLINE_BYTES_MAX
        {
            let mut bytes = vec![0; length];
            if let Attempt::Finished(()) = file.read_cached(offset, &mut bytes)? {
                return Ok(Ok(Done::Read(bytes.into())));
            }
        }
        Ok(Err(work))
    }

    fn workers_for(&self, work: &Work) -> &Workers {
        match work {
            Work::Read { .. } => &self.readers,
            Work::Write { .. } | Work::WriteLazily { .. } | Work::Punch { .. } => &self.writers,
            Work::Sync => &self.syncers,
            Work::WriteDurably { .. } => &self.durable_writers,
        }
    }
}

impl Disk for FileDisk {
    fn open(&mut self, path: &str) -> io::Result<FileId> {
        let path = folders::below(&self.root, path)?;
        self.files.id_of(&path)
    }

    fn create(&mut self, path: &str, bytes: u64, reserve: bool) -> io::Result<FileId> {
        let path = folders::below(&self.root, path)?;
        let (root, new) = (self.root.clone(), path.clone());
        let fill = move |file: &File| fill(file, bytes, reserve);
        self.calls
            .run(move || folders::create_whole(&root, &new, fill))?;
        self.files.id_of(&path)
    }

    fn resize(&mut self, file: FileId, bytes: u64, reserve: bool) -> io::Result<()> {
        let resized = self.files.call(file, |file| {
            let file = Arc::clone(file);
            self.calls.run(move || file.resize(bytes, reserve))
        });
        resized.map_err(too_large_is_full)
    }

    fn reserve(&mut self, file: FileId, offset: u64, bytes: u64) -> io::Result<()> {
        self.files.call(file, |file| {
            let file = Arc::clone(file);
            self.calls.run(move || file.reserve(offset, bytes))
        })
    }

    fn reserve_would_wait(&mut self, file: FileId) -> bool {
        matches!(self.files.get(file), Ok(Some(it)) if self.bypass.drain(it.identity()))
    }

    fn length(&mut self, file: FileId) -> io::Result<u64> {
        self.files.call(file, |file| file.length())
    }

    fn remove(&mut self, path: &str) -> io::Result<()> {
        let path = folders::below(&self.root, path)?;
        let old = path.clone();
        let leftover = self.calls.run(move || folders::retire(&old))?;
        self.files.forget(&path);
        if let Some(leftover) = leftover {
            self.sweeper.push(move || {
if let Err(error) = descriptors::patiently(|| folders::remove_now(&leftover)) {
tracing::warn!(%error, path = %leftover.display(), "keeps its space until the next start");
}
});
        }
        Ok(())
    }

    fn list(&mut self, folder: &str) -> io::Result<Vec<String>> {
        if folder.is_empty() {
            return folders::names(&self.root);
        }
        folders::names(&folders::below(&self.root, folder)?)
    }

    fn read_now(&mut self, file: FileId, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.files.call(file, |file| file.read(offset, buffer))
    }

    fn write_now(&mut self, file: FileId, offset: u64, data: &[u8]) -> io::Result<()> {
        let parts = [Bytes::copy_from_slice(data)];
        self.files.call(file, |file| {
            file.write_durably(offset, &parts, &mut self.buffer)
        })
    }

    fn write_again(&mut self, file: FileId, offset: u64, length: usize) -> io::Result<()> {
        let file = self.files.get(file)?.ok_or(io::ErrorKind::Unsupported)?;
        let mut bytes = vec![0; length];
        file.read(offset, &mut bytes)?;
        file.write(offset, &[Bytes::from(bytes)])
    }

    fn aside<T: Any + Send>(
        &mut self,
        folder: &str,
        chore: impl FnOnce(&mut FileDisk) -> T + Send + 'static,
    ) -> Option<T> {
        // Closed while they have their names: the last to close a file that has none waits until its space is given back.
        self.files.forget(&self.root.join(folder));
        self.hurry();
        let (root, files) = (self.root.clone(), self.files.for_chore());
        let (sweeper, done) = (Arc::clone(&self.sweeper), Arc::clone(&self.chores_done));
        let waker = self.completions.waker();
        self.chores.push(move || {
            let mut disk = FileDisk::without_workers(root, files, sweeper, Arc::clone(&waker));
            let result = Box::new(chore(&mut disk));
            done.lock().push_back((result, disk.files));
            waker();
        });
        None
    }

    fn done_aside(&mut self) -> Option<Box<dyn Any + Send>> {
        let (result, files) = self.chores_done.lock().pop_front()?;
        self.files.adopt(files);
        Some(result)
    }

    fn submit(&mut self, id: OpId, op: DiskOp) -> Result<(), DiskBusy> {
        let (file, bytes) = match &op {
            DiskOp::Read { file, length, .. } => (*file, *length),
            DiskOp::Write { file, parts, .. } => (*file, parts.iter().map(Bytes::len).sum()),
            DiskOp::Sync { file } | DiskOp::Punch { file, .. } => (*file, 0),
        };
        let work = Work::of(op);
        self.admit(id, bytes, &work)?;
        let Some(open) = self.files.get(file).transpose() else {
            self.files.wait(file, Waiting { id, bytes, work });
            return Ok(());
        };
        let attempt = open.and_then(|open| Ok((FileDisk::attempt(&open, work)?, open)));
        match attempt {
            Ok((Err(work), file)) => self.hand_over(Job {
                id,
                bytes,
                file,
                work,
            }),
            Ok((Ok(done), _)) => self.completions.push(Completion {
                id,
                bytes,
                result: Ok(done),
            }),
            Err(error) => self.completions.push(Completion {
                id,
                bytes,
                result: Err(error),
            }),
        }
        Ok(())
    }

    /// On the caller's thread: the bytes only go to the page cache, which takes a few microseconds, where a hand-over takes ten times as
    /// long. Many of them are a worker's, which is begun at once.
    fn submit_held(
        &mut self,
        id: OpId,
        file: FileId,
        offset: u64,
        parts: Parts,
    ) -> Result<(), DiskBusy> {
        let bytes: usize = parts.iter().map(Bytes::len).sum();
        let work = Work::Write { offset, parts };
        self.admit(id, bytes, &work)?;
        self.lone.crowd();
        let is_inline = bytes <= INLINE_BYTES_MAX && self.may_write_inline();
        let result = match (self.files.get(file), work) {
            (Ok(None), work) => {
                self.files.wait(file, Waiting { id, bytes, work });
                return Ok(());
            }
            (Ok(Some(file)), Work::Write { offset, parts })
                if is_inline && !self.bypass.is_writing(&file) =>
            {
                file.write(offset, &parts).map(|()| Done::Finished)
            }
            (Ok(Some(file)), work) => {
                self.hand_to_worker(Job {
                    id,
                    bytes,
                    file,
                    work,
                });
                return Ok(());
            }
            (Err(error), _) => Err(error),
        };
        self.completions.push(Completion { id, bytes, result });
        Ok(())
    }

    fn hurry(&mut self) {
        self.kept_back_bytes = 0;
        self.writers.push(self.kept_back.drain(..));
    }

    fn each_in_flight(&self, each: &mut dyn FnMut(Submitted)) {
        self.in_flight.values().for_each(|(op, _)| each(*op));
    }

    fn is_blocked(&self) -> bool {
        self.calls.is_blocked()
    }

    fn completed(&mut self, out: &mut Vec<(OpId, io::Result<Done>)>) {
        let mut collected = Vec::new();
        if let Some(ring) = &mut self.ring {
            ring.collect(|write| collected.push(write));
        }
        for write in collected {
            match write {
                Collected::Over(completion) => {
                    if let (Some(alive), Ok(Done::Read(_))) = (&mut self.alive, &completion.result)
                    {
                        alive.reads = Instant::now() + ALIVE_FOR;
                    }
                    self.account(completion, out);
                }
                Collected::ForWorker(job) => self.hand_to_worker(job),
            }
        }
        for completion in self.completions.take() {
            self.account(completion, out);
        }
        for job in self.bypass.release() {
            self.workers_for(&job.work).push([job]);
        }
        // Last: what has completed has let go of its file.
        if self.files.is_to_step() {
            self.step_files(out);
        }
    }
}

/// A file that can't grow is no failing disk: what it holds is served, and trimmed space is used again.
fn too_large_is_full(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::FileTooLarge => io::Error::new(
            io::ErrorKind::StorageFull,
            "the file has reached the maximum file size (16 TiB on ext4, or `ulimit -f`): trim the volume, or move it to XFS",
        ),
        _ => error,
    }
}

/// Gives a new file its length, and its space when that is asked for.
fn fill(file: &File, bytes: u64, reserve: bool) -> io::Result<()> {
    if !reserve || bytes == 0 {
        return file.set_len(bytes);
    }
    reserve_space(file, 0, bytes)?;
    if bytes <= ZERO_FILL_BYTES_MAX {
        write_zeroes(file, 0, bytes)?;
        file.sync_data()?;
        // Direct writes would have to throw each of these pages out one by one.
        fadvise(file, 0, None, Advice::DontNeed)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
