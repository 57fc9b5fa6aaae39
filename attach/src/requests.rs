//! Requests on their way to a node, over as many connections as it takes: what was not answered when a connection was lost is
//! sent again on the next one, in the old order, for as long as it takes.
//!
//! Repeating a write is harmless as long as nothing newer was written there in between. Two rules see to it:
//! * A change is not sent while an older one that overlaps it is unanswered.
//! * This side never leaves a connection on which something is unanswered: the server would still read what lies in its socket, and
//!   do it after what the next connection brought. (When the server leaves, it does what it has admitted in its order, and no more.)
//!   Only [`crate::route`] cuts such a connection, and only where the cluster refuses what is left in it.
//!
//! A flush must not succeed over writes that the cluster has lost (I17): see [`Caching`].
//!
//! Threads: a submitter sends its requests itself if it can do so without waiting (`sending`). The *sender* makes connections and sends
//! the rest; a *receiver* for each connection takes the replies.

mod overlay;
mod sending;
mod unflushed;

use super::link::Link;
use super::nbd::{self, Export};
use overlay::Overlay;
use parking_lot::{Condvar, Mutex};
use sending::{By, Gathering};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufReader, Read};
use std::sync::Arc;
use std::sync::mpsc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use tracing::{error, info, warn};
use unflushed::Unflushed;

/// Pause before the next connection is tried.
const BACK_OFF_MIN: Duration = Duration::from_millis(50);
const BACK_OFF_MAX: Duration = Duration::from_secs(2);
/// How often a request that is answered with EIO is tried in all: a server that goes down answers so, a medium that is bad, too.
const IO_ERROR_TRIES_MAX: u32 = 6;
const EIO: i32 = 5;
/// The server or the export is being shut down.
const ESHUTDOWN: u32 = 108;

/// How a device keeps acknowledged writes from being lost unnoticed. Each way is safe with any durability, which can change while the
/// volume is attached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caching {
    /// Every change is durable when it is acknowledged (FUA), so the device has no write cache and gets no flushes. It costs nothing
    /// with durability `acknowledged`. Shared attachments need it, because a resend could undo another machine's write.
    WriteThrough,
    /// Unflushed changes are kept, and resent on each new connection before anything else. `dial` must connect only while no other machine
    /// can have written since.
    Resend {
        /// The device flushes by itself once a change is so old.
        flush_after: Duration,
    },
}

impl Caching {
    /// For an exclusive attachment or a publication of a volume with durability `flush`. The cluster syncs every 100 ms anyway.
    pub const EXCLUSIVE: Caching = Caching::Resend {
        flush_after: Duration::from_millis(250),
    };
}

/// What is to be done.
pub enum Action {
    /// Read so many bytes.
    Read(u32),
    /// Write these bytes.
    Write(Arc<[u8]>),
    /// Make so many bytes zeroes, without sending them.
    Zero(u32),
    /// Make durable what was answered.
    Flush,
}

/// Takes what was read (nothing otherwise), or an error number.
pub type Done = Box<dyn FnOnce(Result<Vec<u8>, i32>) + Send>;

struct Request {
    action: Action,
    offset: u64,
    tries: u32,
    /// For a flush: the end of the unflushed changes when it was last sent.
    covers: u64,
    /// For a change: whether it was last sent with FUA.
    is_durable: bool,
    /// None for this process's own flushes and resends.
    done: Option<Done>,
}

impl Request {
    fn bytes(&self) -> u32 {
        match &self.action {
            Action::Read(bytes) | Action::Zero(bytes) => *bytes,
            // Written pieces are as large as the kernel's requests: about a MiB.
            Action::Write(data) => u32::try_from(data.len()).unwrap_or(u32::MAX),
            Action::Flush => 0,
        }
    }

    fn payload_bytes(&self) -> usize {
        match &self.action {
            Action::Write(data) => data.len(),
            Action::Read(_) | Action::Zero(_) | Action::Flush => 0,
        }
    }

    fn changes(&self) -> bool {
        matches!(self.action, Action::Write(_) | Action::Zero(_))
    }

    fn overlaps(&self, other: &Request) -> bool {
        self.offset < other.offset + u64::from(other.bytes())
            && other.offset < self.offset + u64::from(self.bytes())
    }
}

/// What came of an attempt to connect.
pub enum Dialed {
    /// It is open, and may be used.
    Open(Link, Export),
    /// Not now; why.
    NotNow(String),
    /// Never again; why.
    Never(String),
}

/// Makes connections.
pub type Dial = Box<dyn FnMut() -> Dialed + Send>;

#[derive(Default)]
struct State {
    /// The present connection, unless somebody is writing to it.
    link: Option<Link>,
    /// All that is unanswered, oldest first.
    requests: BTreeMap<u64, Request>,
    /// Those that the present connection does not have.
    unsent: BTreeSet<u64>,
    /// Those that it has.
    sent: BTreeSet<u64>,
    /// Those that it answered so that they must be tried again, on the next one.
    refused: BTreeSet<u64>,
    /// The unanswered resends of unflushed changes. Nothing else is sent meanwhile.
    resends: BTreeSet<u64>,
    unflushed: Unflushed,
    gathering: Gathering,
    /// Changes are sent with FUA.
    writes_through: bool,
    /// A flush of this process's own is unanswered.
    is_flushing: bool,
    /// The sender wakes by itself, no later than the next flush is due.
    has_flush_timer: bool,
    /// How often its own requests were answered with EIO since the last flush. They are made anew for each connection.
    own_errors: u32,
    /// Why unflushed changes could not be resent. The device fails then.
    failure: Option<String>,
    next_cookie: u64,
    /// Rises with each reply and each connection.
    steps: u64,
    bytes: u64,
    /// The present connection is gone.
    lost: bool,
    /// The present connection is to be left as soon as nothing on it is unanswered.
    leave: bool,
    /// Who waits for the export's size after the next connection is made.
    growing: Vec<mpsc::Sender<u64>>,
    /// No more requests will come.
    stopping: bool,
    /// Nothing will ever be answered again.
    over: bool,
}

impl State {
    fn add(&mut self, action: Action, offset: u64, done: Option<Done>) -> u64 {
        let cookie = self.next_cookie;
        self.next_cookie += 1;
        self.unsent.insert(cookie);
        let request = Request {
            action,
            offset,
            tries: 0,
            covers: 0,
            is_durable: false,
            done,
        };
        self.requests.insert(cookie, request);
        cookie
    }

    /// Whether the device is gone, and waits for no answer.
    fn is_finished(&self) -> bool {
        self.stopping && self.requests.values().all(|it| it.done.is_none())
    }

    /// Whether a flush is due, or will be before the sender wakes by itself.
    fn is_flush_to_plan(&self) -> bool {
        let has_changes = !self.is_flushing && self.unflushed.since().is_some();
        has_changes && (!self.has_flush_timer || self.unflushed.wants_flush())
    }

    /// Adds a flush if one is due. Otherwise returns when the next one will be.
    fn flush_if_due(&mut self, caching: Caching) -> Option<Instant> {
        let Caching::Resend { flush_after } = caching else {
            return None;
        };
        let due = self.unflushed.since().filter(|_| !self.is_flushing)? + flush_after;
        if !self.unflushed.wants_flush() && Instant::now() < due {
            return Some(due);
        }
        self.is_flushing = true;
        self.add(Action::Flush, 0, None);
        None
    }
}

struct Shared {
    caching: Caching,
    state: Mutex<State>,
    changed: Condvar,
}

impl Shared {
    /// Wakes the sender, unless it would find nothing to do.
    fn wake_sender(&self, state: &State) {
        let has_work = !state.unsent.is_empty() && !state.gathering.can_wait()
            || state.link.as_ref().is_some_and(Link::has_backlog);
        let has_news = has_work || state.lost || state.leave || state.stopping;
        if has_news || state.is_flush_to_plan() {
            self.changed.notify_all();
        }
    }
}

/// The way to an export.
#[derive(Clone)]
pub struct Requests {
    shared: Arc<Shared>,
    overlay: Option<Arc<Overlay>>,
}

impl Requests {
    /// Begins with a connection that is open; `dial` makes the next ones. The thread ends some time after [`Requests::stop`].
    ///
    /// # Errors
    /// The system has no more threads.
    pub fn start(
        stream: Link,
        export: Export,
        caching: Caching,
        dial: Dial,
    ) -> io::Result<(Requests, JoinHandle<()>)> {
        let state = State {
            bytes: export.bytes,
            next_cookie: 1,
            writes_through: caching == Caching::WriteThrough,
            ..State::default()
        };
        let shared = Arc::new(Shared {
            caching,
            state: Mutex::new(state),
            changed: Condvar::new(),
        });
        let ours = Arc::clone(&shared);
        let sender = thread::Builder::new()
            .name("nbd-sender".to_owned())
            .spawn(move || live(&ours, stream, dial))?;
        let overlay = None;
        Ok((Requests { shared, overlay }, sender))
    }

    /// Keeps all changes on this machine from now on, and sends only reads. Call it before the first request.
    ///
    /// # Errors
    /// The system has no more files.
    pub fn add_overlay(&mut self) -> io::Result<()> {
        self.overlay = Some(Arc::new(Overlay::new()?));
        Ok(())
    }

    /// Sends a request, some time; `done` is called once.
    pub fn submit(&self, action: Action, offset: u64, done: Done) {
        self.submit_batched(action, offset, done, || false);
    }

    /// The same, but if `has_more` announces another request right behind this one, both go in one system call. Neither method waits for
    /// the server.
    pub fn submit_batched(
        &self,
        action: Action,
        offset: u64,
        done: Done,
        has_more: impl FnOnce() -> bool,
    ) {
        let done = match (&self.overlay, &action) {
            (None, _) => done,
            (Some(overlay), Action::Read(_)) => overlay.after_read(offset, done),
            (Some(overlay), _) => return done(overlay.change(&action, offset)),
        };
        let mut state = self.shared.state.lock();
        if state.over || state.stopping {
            drop(state);
            done(Err(EIO));
            return;
        }
        let cookie = state.add(action, offset, Some(done));
        let bytes = state.requests[&cookie].payload_bytes();
        // A client at depth 1 is spared the system call that `has_more` may make.
        let is_held = state.requests.len() > 1 && has_more() && state.gathering.add(bytes);
        if !is_held {
            sending::send(&mut state, By::Submitter);
        }
        self.shared.wake_sender(&state);
    }

    /// Whether the device needs flushes.
    pub fn has_cache(&self) -> bool {
        self.shared.caching != Caching::WriteThrough
    }

    /// Makes a device with a write cache send every change with FUA from now on, or ends that.
    pub fn write_through(&self, is_on: bool) {
        self.shared.state.lock().writes_through = is_on || !self.has_cache();
    }

    /// Whether an acknowledged change may be sent again. After [`Requests::write_through`], the device's next flush ends that.
    pub fn may_resend(&self) -> bool {
        let state = self.shared.state.lock();
        let mut sent = state.sent.iter().filter_map(|it| state.requests.get(it));
        !state.writes_through
            || state.unflushed.since().is_some()
            || sent.any(|it| it.changes() && !it.is_durable)
    }

    /// The export's size.
    pub fn bytes(&self) -> u64 {
        self.shared.state.lock().bytes
    }

    /// Why all I/O fails, if unflushed changes could not be resent.
    pub fn failure(&self) -> Option<String> {
        self.shared.state.lock().failure.clone()
    }

    /// While the present connection owes a reply: a number that stays the same until one comes.
    pub fn awaited(&self) -> Option<u64> {
        let state = self.shared.state.lock();
        (!state.lost && !state.sent.is_empty()).then_some(state.steps)
    }

    /// Looks anew how large the export is: by another connection, as soon as all that is under way was answered. Nothing comes once all is over.
    pub fn look_anew(&self) -> mpsc::Receiver<u64> {
        let (sender, receiver) = mpsc::channel();
        let mut state = self.shared.state.lock();
        if state.over {
            return receiver;
        }
        state.growing.push(sender);
        state.leave = true;
        self.shared.changed.notify_all();
        receiver
    }

    /// Ends politely, once all is answered.
    pub fn stop(&self) {
        self.shared.state.lock().stopping = true;
        self.shared.changed.notify_all();
    }
}

/// Why a connection is not used any more.
enum End {
    Lost,
    Left,
    Stopped,
}

fn live(shared: &Arc<Shared>, mut stream: Link, mut dial: Dial) {
    let mut back_off = BACK_OFF_MIN;
    loop {
        let ended = use_up(shared, stream);
        let failure = shared.state.lock().failure.clone();
        if let Some(reason) = failure {
            error!(%reason, "this attachment has failed: all I/O will fail");
            give_up(shared);
            // `dial` stays, so that its owner can report the failure.
            let mut state = shared.state.lock();
            shared.changed.wait_while(&mut state, |it| !it.stopping);
            return;
        }
        let answered = match ended {
            (End::Stopped, _) => return,
            (End::Lost, answered) => {
                warn!("lost the connection to the node: I/O waits until it reconnects");
                answered
            }
            (End::Left, answered) => answered,
        };
        if answered {
            back_off = BACK_OFF_MIN;
        }
        let mut said = String::new();
        let export;
        (stream, export) = loop {
            match dial() {
                Dialed::Open(stream, export) => break (stream, export),
                Dialed::Never(why) => {
                    error!(reason = %why, "this attachment has ended: all I/O will fail");
                    give_up(shared);
                    return;
                }
                Dialed::NotNow(why) if why != said => {
                    warn!(reason = %why, "no connection yet: I/O waits");
                    said = why;
                }
                Dialed::NotNow(_) => {}
            }
            if !pause(shared, back_off) {
                give_up(shared);
                return;
            }
            back_off = (back_off * 2).min(BACK_OFF_MAX);
        };
        info!(bytes = export.bytes, "reconnected: I/O resumes");
        begin_anew(shared, export);
        back_off = (back_off * 2).min(BACK_OFF_MAX);
    }
}

/// A pause before the next try; false when nobody waits for it any more.
fn pause(shared: &Shared, time: Duration) -> bool {
    let end = Instant::now() + time;
    let mut state = shared.state.lock();
    loop {
        if state.is_finished() {
            return false;
        }
        if shared.changed.wait_until(&mut state, end).timed_out() {
            return true;
        }
    }
}

fn begin_anew(shared: &Shared, export: Export) {
    let mut state = shared.state.lock();
    let State {
        sent,
        refused,
        unsent,
        requests,
        ..
    } = &mut *state;
    unsent.append(sent);
    unsent.append(refused);
    requests.retain(|_, request| request.done.is_some());
    unsent.retain(|cookie| requests.contains_key(cookie));
    state.is_flushing = false;
    let resends = state.unflushed.resends().into_iter();
    state.resends = resends
        .map(|(offset, action)| state.add(action, offset, None))
        .collect();
    state.bytes = export.bytes;
    state.lost = false;
    state.steps += 1;
    state.leave = false;
    for waiting in state.growing.drain(..) {
        // Who asked may have stopped waiting.
        let _ = waiting.send(export.bytes);
    }
}

fn give_up(shared: &Shared) {
    let requests = {
        let mut state = shared.state.lock();
        state.over = true;
        state.growing.clear();
        state.unsent.clear();
        state.sent.clear();
        state.refused.clear();
        state.unflushed = Unflushed::default();
        std::mem::take(&mut state.requests)
    };
    for done in requests.into_values().filter_map(|request| request.done) {
        done(Err(EIO));
    }
}

/// Uses a connection to its end; whether anything was answered on it.
fn use_up(shared: &Arc<Shared>, stream: Link) -> (End, bool) {
    let receiver = stream.try_clone().and_then(|stream| {
        let shared = Arc::clone(shared);
        thread::Builder::new()
            .name("nbd-receiver".to_owned())
            .spawn(move || receive_all(&shared, stream))
    });
    let (end, mut stream) = send_all(shared, stream);
    if matches!(end, End::Left | End::Stopped) {
        nbd::leave(&mut stream);
    }
    stream.cut();
    let answered = receiver.is_ok_and(|thread| thread.join().unwrap_or(false));
    (end, answered)
}

/// Sends until the connection ends, and gives it back then.
fn send_all(shared: &Shared, stream: Link) -> (End, Link) {
    let mut state = shared.state.lock();
    state.link = Some(stream);
    loop {
        let flush_at = state.flush_if_due(shared.caching);
        let end = match (state.lost, state.leave) {
            (true, _) => Some(End::Lost),
            (false, true) => state.sent.is_empty().then_some(End::Left),
            (false, false) => state.is_finished().then_some(End::Stopped),
        };
        if let Some(end) = end {
            if let Some(stream) = state.link.take() {
                return (end, stream);
            }
        } else if sending::send(&mut state, By::Sender) {
            continue;
        }
        state.has_flush_timer = flush_at.is_some();
        let send_at = state.gathering.set_timer();
        match flush_at.into_iter().chain(send_at).min() {
            Some(due) => _ = shared.changed.wait_until(&mut state, due),
            None => shared.changed.wait(&mut state),
        }
    }
}

/// Takes replies until the connection ends; whether there was a good one.
fn receive_all(shared: &Shared, stream: Link) -> bool {
    let mut input = BufReader::with_capacity(256 << 10, stream);
    let mut answered = false;
    while let Ok((cookie, error)) = nbd::reply(&mut input) {
        match receive(shared, &mut input, cookie, error) {
            Ok(good) => answered |= good,
            Err(error) => {
                warn!(%error, "unusable NBD reply");
                break;
            }
        }
    }
    // So that the sender does not wait for a server that makes no sense.
    input.get_ref().cut();
    shared.state.lock().lost = true;
    shared.changed.notify_all();
    answered
}

/// Takes one reply; whether its request is done.
fn receive(shared: &Shared, input: &mut impl Read, cookie: u64, error: u32) -> io::Result<bool> {
    let unknown = || io::Error::new(io::ErrorKind::InvalidData, "a reply matches no request");
    let length = {
        let mut state = shared.state.lock();
        if !state.sent.contains(&cookie) {
            return Err(unknown());
        }
        state.steps += 1;
        let state = &mut *state;
        let request = state.requests.get_mut(&cookie).ok_or_else(unknown)?;
        let tries = match request.done {
            Some(_) => &mut request.tries,
            None => &mut state.own_errors,
        };
        let is_io_error = i64::from(error) == i64::from(EIO);
        // The device's own requests share one count, so it rises once for each connection.
        *tries += u32::from(is_io_error && !(request.done.is_none() && state.leave));
        let again = error == ESHUTDOWN || (is_io_error && *tries < IO_ERROR_TRIES_MAX);
        if again {
            state.sent.remove(&cookie);
            state.refused.insert(cookie);
            state.leave = true;
            shared.changed.notify_all();
            return Ok(false);
        }
        if error != 0 && request.done.is_none() {
            let cause = io::Error::from_raw_os_error(i32::try_from(error).unwrap_or(EIO));
            state.failure = Some(format!(
                "writes that were not flushed may be lost, because the cluster failed to store them: {cause}"
            ));
            return Err(cause);
        }
        match (&request.action, error) {
            (Action::Read(bytes), 0) => *bytes,
            _ => 0,
        }
    };
    let mut data = vec![0; length as usize];
    input.read_exact(&mut data)?;
    let request = {
        let mut state = shared.state.lock();
        state.sent.remove(&cookie);
        let request = state.requests.remove(&cookie).ok_or_else(unknown)?;
        let is_resend = state.resends.remove(&cookie);
        if error == 0 && !is_resend && shared.caching != Caching::WriteThrough {
            match request.action {
                Action::Flush => {
                    state.unflushed.forget(request.covers);
                    state.own_errors = 0;
                }
                _ => state
                    .unflushed
                    .note(request.offset, &request.action, request.is_durable),
            }
        }
        if request.done.is_none() && !is_resend {
            state.is_flushing = false;
        }
        shared.wake_sender(&state);
        request
    };
    let result = match i32::try_from(error) {
        Ok(0) => Ok(data),
        Ok(error) => Err(error),
        Err(_) => Err(EIO),
    };
    // Only the device's own requests count as progress: resends succeed on every connection.
    Ok(request.done.map(|done| done(result)).is_some())
}

#[cfg(test)]
mod tests;
