//! Who owns the disk, and calls the writer: a thread in what ships, a task in the simulator.

use isthmus_journal::Disk;
use parking_lot::Mutex;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use super::blocking::Blocking;
use super::records::Record;
use super::snapshots::StoredSnapshot;
use super::writer::{BATCH_MAX, Flushed, Recovered, Work, Writer};
use crate::error::KvdbError;
use crate::runtime::{
    self, Instant as _, InstantOf, MpscReceiver as _, MpscSender as _, OneshotSender as _,
    OneshotSenderOf, ReceiverOf, Runtime, SenderOf,
};

/// Pieces of work that may wait; more have to wait before they are taken.
const WORK_MAX: usize = 1024;

/// How long records for which nobody waits are kept back, to be written with others: what is committed is noted after each change, and the
/// next change would have to wait for that write.
const KEPT_BACK: Duration = Duration::from_millis(20);

/// After how long a snapshot that could not be written is tried again.
const SNAPSHOT_PAUSE: Duration = Duration::from_secs(1);

/// A disk that takes longer for a write hangs. A drive for servers retries a bad sector for up to 7 s.
const HANGS_AFTER: Duration = Duration::from_secs(8);

/// What can't be written, and why.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unwritten {
    /// For good: what the log holds is unknown until it is opened anew.
    pub log: Option<String>,
    /// Until a later try succeeds.
    pub snapshot: Option<String>,
}

/// Since when the owner has waited for the disk, while it does.
type WaitsSince<R> = Arc<Mutex<Option<InstantOf<R>>>>;

/// What the owner is asked to do.
enum Errand<R: Runtime> {
    Write(Work<R>),
    Stop(OneshotSenderOf<R, ()>),
}

/// The way to the owner, who ends when this and its clones are dropped, or when told to.
pub(crate) struct Storage<R: Runtime> {
    errands: SenderOf<R, Errand<R>>,
    unwritten: Arc<Mutex<Unwritten>>,
    waits_since: WaitsSince<R>,
}

impl<R: Runtime> Clone for Storage<R> {
    fn clone(&self) -> Storage<R> {
        Storage {
            errands: self.errands.clone(),
            unwritten: Arc::clone(&self.unwritten),
            waits_since: Arc::clone(&self.waits_since),
        }
    }
}

fn has_ended<E>(_: E) -> io::Error {
    io::Error::other("kvdb's disk is not served any more")
}

impl<R: Runtime> Storage<R> {
    /// Lets `own` begin the owner, who opens the store first.
    ///
    /// # Errors
    /// `Store`, when the store is not there, damaged, or can't be read.
    pub(crate) async fn start(
        folder: String,
        own: impl FnOnce(DiskOwner<R>) -> io::Result<()> + Send,
    ) -> Result<(Storage<R>, Recovered), KvdbError> {
        let (errands, queue) = runtime::mpsc::<R, _>(WORK_MAX);
        let (opened, is_opened) = runtime::oneshot::<R, _>();
        let (unwritten, waits_since) = (Arc::default(), Arc::default());
        let owner = DiskOwner {
            unwritten: Arc::clone(&unwritten),
            waits_since: Arc::clone(&waits_since),
            folder,
            queue,
            opened: Some(opened),
            stopped: None,
        };
        own(owner).map_err(|error| KvdbError::Store(error.to_string()))?;
        let gone = |_| KvdbError::Store("nobody owns its disk".to_owned());
        let recovered = is_opened.await.map_err(gone)??;
        Ok((
            Storage {
                errands,
                unwritten,
                waits_since,
            },
            recovered,
        ))
    }

    /// Hands over records; who is to hear of it hears when they are durable.
    pub(crate) async fn append(&self, records: Vec<Record>, flushed: Flushed<R>) -> io::Result<()> {
        let errand = Errand::Write(Work::Records { records, flushed });
        self.errands.send(errand).await.map_err(has_ended)
    }

    /// Writes records; they are durable on return.
    pub(crate) async fn append_durably(&self, records: Vec<Record>) -> io::Result<()> {
        let (waiting, flushed) = runtime::oneshot::<R, _>();
        self.append(records, Flushed::Waiting(waiting)).await?;
        flushed.await.map_err(has_ended)?
    }

    /// Writes a snapshot for which Raft waits; it, or a newer one, is durable on return. An error stops Raft. The tries go on then, so that
    /// [`Storage::unwritten`] tells when another start is worth it.
    pub(crate) async fn write_snapshot(&self, snapshot: StoredSnapshot) -> io::Result<()> {
        let written = self.try_snapshot(snapshot.clone()).await?;
        if written.is_err() {
            let storage = self.clone();
            runtime::spawn::<R>(async move { drop(storage.insist_on_snapshot(snapshot).await) });
        }
        written
    }

    /// Writes a snapshot beside which Raft goes on. Tries until it, or a newer one, is durable, or the owner has ended.
    pub(crate) async fn insist_on_snapshot(&self, snapshot: StoredSnapshot) -> io::Result<()> {
        while let Err(error) = self.try_snapshot(snapshot.clone()).await? {
            tracing::warn!(%error, "kvdb can't write its snapshot; it keeps its log and tries again");
            runtime::sleep::<R>(SNAPSHOT_PAUSE).await;
        }
        Ok(())
    }

    /// The outer error is the owner's end, the inner one the disk's.
    async fn try_snapshot(&self, snapshot: StoredSnapshot) -> io::Result<io::Result<()>> {
        let (done, written) = runtime::oneshot::<R, _>();
        let errand = Errand::Write(Work::Snapshot { snapshot, done });
        self.errands.send(errand).await.map_err(has_ended)?;
        let written = written.await.map_err(has_ended)?;
        self.unwritten.lock().snapshot = written.as_ref().err().map(ToString::to_string);
        Ok(written)
    }

    /// What can't be written now.
    pub(crate) fn unwritten(&self) -> Unwritten {
        self.unwritten.lock().clone()
    }

    /// For how long the disk has hung, while it does.
    pub(crate) fn hangs_for(&self) -> Option<Duration> {
        self.waited().filter(|it| *it >= HANGS_AFTER)
    }

    /// For how long the current write has waited for the disk.
    pub(crate) fn waited(&self) -> Option<Duration> {
        Some((*self.waits_since.lock())?.elapsed())
    }

    /// Ends the owner, and returns when the disk is given up. What is asked for afterwards fails.
    pub(crate) async fn stop(&self) {
        let (done, stopped) = runtime::oneshot::<R, _>();
        if self.errands.send(Errand::Stop(done)).await.is_ok() {
            // An error says that the owner has ended already.
            drop(stopped.await);
        }
    }
}

/// A disk on which a task can wait.
pub trait AwaitedDisk: Disk + Send + 'static {
    /// Returns when the disk may have completed something that was not collected yet.
    fn wait(&mut self) -> impl Future<Output = ()> + Send;
}

/// The owner of kvdb's disk, about to begin.
pub struct DiskOwner<R: Runtime> {
    folder: String,
    queue: ReceiverOf<R, Errand<R>>,
    opened: Option<OneshotSenderOf<R, Result<Recovered, KvdbError>>>,
    unwritten: Arc<Mutex<Unwritten>>,
    waits_since: WaitsSince<R>,
    /// Who waits for the end.
    stopped: Option<OneshotSenderOf<R, ()>>,
}

impl<R: Runtime> DiskOwner<R> {
    /// Owns the disk on a thread that does nothing else.
    ///
    /// # Errors
    /// When no thread can be had.
    pub fn start_thread<D: Disk + Send + 'static>(self, disk: D) -> io::Result<()> {
        let thread = thread::Builder::new().name("kvdb-disk".to_owned());
        thread.spawn(move || self.run_blocking(disk)).map(drop)
    }

    fn run_blocking<D: Disk>(mut self, disk: D) {
        let mut disk = Blocking::new(disk);
        let Some(mut writer) = self.open(&mut disk) else {
            return;
        };
        while let Some(first) = block_on(self.queue.recv()) {
            let mut flow = self.take(first, &mut writer);
            let late = Instant::now() + KEPT_BACK;
            while flow.is_continue()
                && writer.has_room()
                && let Some(next) = self.next(if writer.is_waited_for() {
                    None
                } else {
                    Some(late)
                })
            {
                flow = self.take(next, &mut writer);
            }
            *self.waits_since.lock() = Some(runtime::now::<R>());
            writer.step(&mut disk);
            *self.waits_since.lock() = None;
            self.unwritten.lock().log = writer.failure();
            assert!(writer.is_idle(), "a disk that blocks leaves nothing open");
            if flow.is_break() {
                break;
            }
        }
        self.give_up((writer, disk));
    }

    /// The next errand, if there is one, or comes before `late`.
    fn next(&mut self, late: Option<Instant>) -> Option<Errand<R>> {
        match late {
            None => self.queue.try_recv().ok(),
            Some(late) => block_on_until(self.queue.recv(), late).flatten(),
        }
    }

    /// Owns the disk in the task that polls this.
    pub async fn run<D: AwaitedDisk>(mut self, mut disk: D) {
        let Some(mut writer) = self.open(&mut disk) else {
            return;
        };
        let mut flow = ControlFlow::Continue(());
        loop {
            while flow.is_continue()
                && writer.has_room()
                && let Ok(next) = self.queue.try_recv()
            {
                flow = self.take(next, &mut writer);
            }
            writer.step(&mut disk);
            if !writer.is_idle() {
                *self.waits_since.lock() = Some(runtime::now::<R>());
                disk.wait().await;
                *self.waits_since.lock() = None;
            } else if flow.is_break() {
                break;
            } else if let Some(next) = self.queue.recv().await {
                flow = self.take(next, &mut writer);
            } else {
                break;
            }
        }
        self.give_up((writer, disk));
    }

    /// Opens the store, and tells; nothing, where it can't be opened or nobody wants it any more.
    fn open<D: Disk>(&mut self, disk: &mut D) -> Option<Writer<R>> {
        let opened = self.opened.take()?;
        match Writer::open(disk, &self.folder) {
            Ok((writer, recovered)) => opened.send(Ok(recovered)).is_ok().then_some(writer),
            Err(error) => {
                // Nobody may be waiting any more.
                drop(opened.send(Err(error)));
                None
            }
        }
    }

    fn take(&mut self, errand: Errand<R>, writer: &mut Writer<R>) -> ControlFlow<()> {
        match errand {
            Errand::Write(work) => {
                writer.push(work);
                ControlFlow::Continue(())
            }
            Errand::Stop(done) => {
                self.stopped = Some(done);
                ControlFlow::Break(())
            }
        }
    }

    fn give_up<T>(self, all: T) {
        drop(all);
        if let Some(stopped) = self.stopped {
            // Whoever asked may have gone away.
            let _ = stopped.send(());
        }
    }
}

const _: () = assert!(BATCH_MAX <= WORK_MAX, "a full batch can be waiting");

/// Waits for a channel on a thread of our own.
fn block_on<F: Future>(future: F) -> F::Output {
    let output = poll_until_ready(future, || {
        thread::park();
        true
    });
    output.expect("only a result ends an endless wait")
}

/// The same until `late` at the longest. The future must lose nothing when it is dropped.
fn block_on_until<F: Future>(future: F, late: Instant) -> Option<F::Output> {
    poll_until_ready(future, || {
        let left = late.saturating_duration_since(Instant::now());
        thread::park_timeout(left);
        !left.is_zero()
    })
}

/// Polls the future whenever `wait` returns, as long as that says so.
fn poll_until_ready<F: Future>(future: F, wait: impl Fn() -> bool) -> Option<F::Output> {
    struct Unpark(Thread);
    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut future = std::pin::pin!(future);
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return Some(output),
            Poll::Pending if !wait() => return None,
            Poll::Pending => {}
        }
    }
}
