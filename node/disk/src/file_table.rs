//! The files that have ids, and which of them are open (decision 37).
//!
//! ```text
//! Closed --needed, and there is room--> Open --idle, or room is needed--> Leaving --unused and synced--> Closed
//! ```
//!
//! * A file that was written is closed only after a sync: the kernel may forget a failed write-back of a file that nobody has open.
//! * A failed sync is remembered while the file is closed.
//! * Operations on a leaving file wait. So it leaves however busy it is, and its last sync takes no other one's error away.
//! * What is opened again is the very file that was closed.

use crate::descriptors::{self, SPARES_FOR_CALLS, Spares, is_shortage};
use crate::errands::Errands;
use crate::open_file::{Identity, OpenFile};
use crate::workers::{Completion, Job, Waker, Work};
use isthmus_journal::{FileId, OpId};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::mem;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// A file is closed when it was not used between two looks that are so far apart.
pub(crate) const IDLE: Duration = Duration::from_secs(5);
/// Files that leave at a time: one that is needed again waits for at most so many syncs.
const LEAVING_MAX: usize = 4;
/// Files that are looked at in one go, before the caller's other work has its turn.
const STEPS_MAX: usize = 64;

/// An operation whose file is not open.
pub(crate) struct Waiting {
    pub(crate) id: OpId,
    pub(crate) bytes: usize,
    pub(crate) work: Work,
}

enum State {
    Closed,
    Open(Arc<OpenFile>),
    Leaving(Arc<OpenFile>),
}

struct Entry {
    path: Arc<Path>,
    identity: Identity,
    state: State,
    /// Since the last look.
    used: bool,
    /// Before it was closed.
    sync_failed: bool,
    waiting: Vec<Waiting>,
}

pub(crate) struct FileTable {
    entries: BTreeMap<FileId, Entry>,
    by_path: BTreeMap<Arc<Path>, FileId>,
    /// Shared with the tables of chores.
    id_next: Arc<AtomicU32>,
    /// Only files below this folder are ever closed.
    closable: Option<PathBuf>,
    pub(crate) files_max: fn() -> usize,
    /// Whether an earlier process may have written the files through a ring.
    pub(crate) may_have_ring_writes: bool,
    /// The closable files that are open, each with the time of the last look at it, oldest first.
    open: VecDeque<(FileId, Duration)>,
    leaving: Vec<FileId>,
    /// Closed files for which operations wait, in their turn.
    needed: VecDeque<FileId>,
    /// Operations that wait no more.
    ready: Vec<Result<Job, Completion>>,
    now: Duration,
    spares: Spares,
    last_syncs: Errands,
    waker: Waker,
}

impl FileTable {
    pub(crate) fn new(waker: Waker) -> FileTable {
        FileTable {
            entries: BTreeMap::new(),
            by_path: BTreeMap::new(),
            id_next: Arc::new(AtomicU32::new(1)),
            closable: None,
            files_max: descriptors::files_max,
            may_have_ring_writes: false,
            open: VecDeque::new(),
            leaving: Vec::new(),
            needed: VecDeque::new(),
            ready: Vec::new(),
            now: Duration::ZERO,
            spares: Spares::default(),
            last_syncs: Errands::default(),
            waker,
        }
    }

    pub(crate) fn close_below(&mut self, folder: PathBuf) {
        self.closable = Some(folder);
        self.spares = Spares::take();
        self.last_syncs = Errands::start("disk-close");
    }

    /// A table that keeps nothing open, and whose files this one can adopt.
    pub(crate) fn for_chore(&self) -> FileTable {
        FileTable {
            id_next: Arc::clone(&self.id_next),
            closable: self.closable.clone(),
            files_max: || 0,
            may_have_ring_writes: self.may_have_ring_writes,
            ..FileTable::new(Arc::clone(&self.waker))
        }
    }

    pub(crate) fn adopt(&mut self, other: FileTable) {
        self.entries.extend(other.entries);
        self.by_path.extend(other.by_path);
    }

    /// One id for one file, however often it is opened, since a durable write covers all that was written to the file before.
    pub(crate) fn id_of(&mut self, path: &Path) -> io::Result<FileId> {
        if let Some(id) = self.by_path.get(path) {
            return Ok(*id);
        }
        let file = self.open_for_call(path)?;
        if self.may_have_ring_writes {
            file.wait_for_earlier_writes();
        }
        let id = FileId(self.id_next.fetch_add(1, Ordering::Relaxed));
        assert!(id.0 < u32::MAX, "files are opened fewer than 2^32 times");
        let identity = file.identity();
        let state = if self
            .closable
            .as_ref()
            .is_some_and(|it| path.starts_with(it))
        {
            drop(file);
            State::Closed
        } else {
            State::Open(Arc::new(file))
        };
        self.spares.refill();
        let path: Arc<Path> = path.into();
        self.by_path.insert(Arc::clone(&path), id);
        let entry = Entry {
            path,
            identity,
            state,
            used: false,
            sync_failed: false,
            waiting: Vec::new(),
        };
        self.entries.insert(id, entry);
        Ok(id)
    }

    /// The file, if it is open; if not, see [`FileTable::wait`].
    pub(crate) fn get(&mut self, id: FileId) -> io::Result<Option<Arc<OpenFile>>> {
        let entry = self.entries.get_mut(&id).ok_or_else(|| removed(id))?;
        entry.used = true;
        Ok(match &entry.state {
            State::Open(file) => Some(Arc::clone(file)),
            State::Closed | State::Leaving(_) => None,
        })
    }

    /// Keeps an operation until [`FileTable::step`] has opened its file.
    pub(crate) fn wait(&mut self, id: FileId, operation: Waiting) {
        let entry = self.entry(id);
        entry.waiting.push(operation);
        if entry.waiting.len() == 1 && matches!(entry.state, State::Closed) {
            self.needed.push_back(id);
            (self.waker)();
        }
    }

    /// Makes a call now. A closed file is opened for it alone, so it must leave no content unsynced.
    pub(crate) fn call<T>(
        &mut self,
        id: FileId,
        call: impl FnOnce(&Arc<OpenFile>) -> io::Result<T>,
    ) -> io::Result<T> {
        let entry = self.entries.get(&id).ok_or_else(|| removed(id))?;
        if let State::Open(file) | State::Leaving(file) = &entry.state {
            return call(file);
        }
        let path = Arc::clone(&entry.path);
        let opened = self.open_for_call(&path);
        let entry = self.entry(id);
        let result = entry.resume(opened).and_then(|file| {
            let file = Arc::new(file);
            let result = call(&file);
            entry.sync_failed = file.check_syncs().is_err();
            result
        });
        self.spares.refill();
        result
    }

    fn open_for_call(&mut self, path: &Path) -> io::Result<OpenFile> {
        descriptors::patiently(|| {
            let opened = self.spares.open(path, 0);
            if opened.as_ref().is_err_and(is_shortage) {
                self.see_leaving_off();
                self.evict();
            }
            opened
        })
    }

    /// The ids of all files at or below `path` end, and what waits for them fails.
    pub(crate) fn forget(&mut self, path: &Path) {
        // Paths are in the order of their components: what is below a folder comes right behind it.
        let below = self
            .by_path
            .range::<Path, _>((Bound::Included(path), Bound::Unbounded));
        let below = below.take_while(|(known, _)| known.starts_with(path));
        let below: Vec<FileId> = below.map(|(_, id)| *id).collect();
        for id in below {
            let entry = self.entries.remove(&id).expect("a path has its entry");
            self.by_path.remove(&entry.path);
            match entry.state {
                State::Closed => self.needed.retain(|other| *other != id),
                State::Open(_) => self.open.retain(|(other, _)| *other != id),
                State::Leaving(_) => self.leaving.retain(|other| *other != id),
            }
            self.fail(entry.waiting, &removed(id));
        }
        if self.is_to_step() {
            (self.waker)();
        }
    }

    pub(crate) fn close_idle(&mut self, now: Duration) {
        self.now = now;
        for _ in 0..STEPS_MAX {
            let is_due = self.open.front().is_some_and(|(_, at)| *at + IDLE <= now);
            // One at a time: there is no hurry, and the device has other syncs to do.
            if !is_due || !self.leaving.is_empty() {
                return;
            }
            if !self.spare_oldest() {
                self.send_oldest_off();
            }
        }
        (self.waker)();
    }

    pub(crate) fn is_to_step(&self) -> bool {
        !(self.leaving.is_empty() && self.needed.is_empty() && self.ready.is_empty())
    }

    /// Closes what has left, and opens what is needed as far as there is room. Gives the operations that wait no more.
    pub(crate) fn step(&mut self) -> Vec<Result<Job, Completion>> {
        self.see_leaving_off();
        let is_cut_short =
            (0..STEPS_MAX).all(|_| !self.needed.is_empty() && (self.open_next() || self.evict()));
        if is_cut_short {
            (self.waker)();
        }
        mem::take(&mut self.ready)
    }

    /// Returns whether there was room.
    fn open_next(&mut self) -> bool {
        if self.open.len() + self.leaving.len() >= (self.files_max)() {
            return false;
        }
        let id = self.needed[0];
        let opened = self.spares.open(&self.entries[&id].path, SPARES_FOR_CALLS);
        if opened.as_ref().is_err_and(is_shortage) {
            return false;
        }
        self.needed.pop_front();
        let entry = self.entry(id);
        let waiting = mem::take(&mut entry.waiting);
        match entry.resume(opened).map(Arc::new) {
            Ok(file) => {
                entry.state = State::Open(Arc::clone(&file));
                self.open.push_back((id, self.now));
                for Waiting { id, bytes, work } in waiting {
                    let file = Arc::clone(&file);
                    self.ready.push(Ok(Job {
                        id,
                        bytes,
                        file,
                        work,
                    }));
                }
            }
            Err(error) => self.fail(waiting, &error),
        }
        true
    }

    fn fail(&mut self, waiting: Vec<Waiting>, error: &io::Error) {
        for Waiting { id, bytes, .. } in waiting {
            let result = Err(io::Error::new(error.kind(), error.to_string()));
            self.ready.push(Err(Completion { id, bytes, result }));
        }
    }

    /// Has one more file leave, if that is of use: one that was not used lately, where that is soon found.
    fn evict(&mut self) -> bool {
        if self.open.is_empty() || self.leaving.len() >= self.needed.len().clamp(1, LEAVING_MAX) {
            return false;
        }
        for _ in 0..STEPS_MAX {
            if !self.spare_oldest() {
                break;
            }
        }
        self.send_oldest_off();
        true
    }

    /// Puts the oldest open file last, if it was used since the last look.
    fn spare_oldest(&mut self) -> bool {
        let (id, _) = self.open[0];
        let used = mem::take(&mut self.entry(id).used);
        if used {
            self.open.pop_front();
            self.open.push_back((id, self.now));
        }
        used
    }

    fn send_oldest_off(&mut self) {
        let (id, _) = self.open.pop_front().expect("a file is open");
        let entry = self.entry(id);
        let State::Open(file) = &entry.state else {
            unreachable!("{id:?} is listed as open");
        };
        entry.state = State::Leaving(Arc::clone(file));
        self.leaving.push(id);
        self.see_leaving_off();
    }

    fn see_leaving_off(&mut self) {
        let mut leaving = mem::take(&mut self.leaving);
        leaving.retain(|id| !self.close(*id));
        self.leaving = leaving;
    }

    /// Closes a leaving file, or starts the sync that has to come first. Returns whether it is closed.
    fn close(&mut self, id: FileId) -> bool {
        let entry = self.entries.get_mut(&id).expect("a listed file is known");
        let State::Leaving(file) = &mut entry.state else {
            unreachable!("{id:?} is listed as leaving");
        };
        if Arc::get_mut(file).is_none() {
            return false;
        }
        entry.sync_failed = file.check_syncs().is_err();
        if !entry.sync_failed && file.has_unsynced_changes() {
            let (file, path) = (Arc::clone(file), Arc::clone(&entry.path));
            let waker = Arc::clone(&self.waker);
            self.last_syncs.push(move || {
                if let Err(error) = file.sync() {
                    // Its owner hears of it at the next sync.
                    tracing::error!(%error, file = %path.display(), "a sync failed: check the disk");
                }
                drop(file);
                waker();
            });
            return false;
        }
        entry.state = State::Closed;
        if !entry.waiting.is_empty() {
            self.needed.push_back(id);
        }
        self.spares.refill();
        true
    }

    fn entry(&mut self, id: FileId) -> &mut Entry {
        self.entries.get_mut(&id).expect("a listed file is known")
    }
}

impl Entry {
    /// Goes on with the file where it was left.
    fn resume(&self, opened: io::Result<OpenFile>) -> io::Result<OpenFile> {
        match opened {
            Ok(file) if file.identity() == self.identity => {
                if self.sync_failed {
                    file.note_failed_sync();
                }
                Ok(file)
            }
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(_) | Err(_) => Err(io::Error::other(format!(
                "{} was removed or replaced while the node ran: restart the node",
                self.path.display()
            ))),
        }
    }
}

fn removed(id: FileId) -> io::Error {
    let why = format!("file {} is not open: it was removed", id.0);
    io::Error::new(io::ErrorKind::NotFound, why)
}
