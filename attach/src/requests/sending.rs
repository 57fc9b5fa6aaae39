//! Which requests go out next, and how: all that may, in one system call.
//!
//! Waking a thread costs more than a short send. So the submitter gathers the requests that the kernel has ready, and sends them itself.
//! It never waits for the socket: the sender thread does that.

use super::{Action, Request, State};
use crate::link::{Link, write_all_vectored};
use crate::nbd::{self, command};
use parking_lot::MutexGuard;
use std::io::{IoSlice, Write};
use std::mem::take;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Requests in one system call at most.
const BATCH_MAX: usize = 128;
/// A batch of this size is sent even if more requests follow, so that the server can start.
const GATHERED_BYTES_MAX: usize = 256 << 10;
/// A request counts as at least this many bytes, which limits a batch to 64 requests.
const REQUEST_BYTES_MIN: usize = 4 << 10;
/// How long a request waits for an announced one that never comes, as when the kernel's next message is not I/O.
const GATHER_TIME_MAX: Duration = Duration::from_millis(2);
/// Larger batches are left to the sender thread, because the part that the socket has no room for must be copied.
const AT_ONCE_BYTES_MAX: usize = 2 << 20;

/// The thread that sends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum By {
    Submitter,
    Sender,
}

/// The batch that is being held back.
#[derive(Default)]
pub(super) struct Gathering {
    bytes: usize,
    /// A request was held back since the sender last set its timer.
    is_active: bool,
    /// The sender wakes by itself within [`GATHER_TIME_MAX`].
    has_timer: bool,
}

impl Gathering {
    /// Adds a request to the batch. Returns whether the batch has room for more.
    pub(super) fn add(&mut self, payload_bytes: usize) -> bool {
        self.bytes += payload_bytes.max(REQUEST_BYTES_MIN);
        self.is_active = true;
        self.bytes < GATHERED_BYTES_MAX
    }

    /// Whether requests are held back, and the sender's timer covers them.
    pub(super) fn can_wait(&self) -> bool {
        self.bytes > 0 && self.has_timer
    }

    /// When the sender must wake next. The timer keeps running under load, so that batches need not wake it.
    pub(super) fn set_timer(&mut self) -> Option<Instant> {
        self.has_timer = take(&mut self.is_active);
        self.has_timer.then(|| Instant::now() + GATHER_TIME_MAX)
    }
}

/// Sends what may be sent, without the lock meanwhile. Returns false if there is nothing, or another thread has to do it.
pub(super) fn send(state: &mut MutexGuard<'_, State>, by: By) -> bool {
    state.gathering.bytes = 0;
    let cookies = sendable(state);
    let has_backlog = state.link.as_ref().is_some_and(Link::has_backlog);
    let payloads = cookies.iter().map(|it| state.requests[it].payload_bytes());
    let may_send = match by {
        By::Sender => has_backlog || !cookies.is_empty(),
        By::Submitter => {
            !has_backlog && !cookies.is_empty() && payloads.sum::<usize>() <= AT_ONCE_BYTES_MAX
        }
    };
    let Some(mut link) = state.link.take_if(|_| may_send) else {
        return false;
    };
    let covers = state.unflushed.end();
    let is_durable = state.writes_through;
    let messages = cookies.into_iter().map(|cookie| {
        state.unsent.remove(&cookie);
        state.sent.insert(cookie);
        let request = state.requests.get_mut(&cookie);
        let request = request.expect("an unsent request is unanswered");
        (request.covers, request.is_durable) = (covers, is_durable);
        message(cookie, request)
    });
    let messages: Vec<_> = messages.collect();
    let sent = MutexGuard::unlocked(state, || {
        let parts = (messages.iter())
            .flat_map(|(header, data)| [&header[..], data.as_deref().unwrap_or_default()]);
        let mut parts = Vec::from_iter(parts.map(IoSlice::new));
        match by {
            By::Submitter => link.send_at_once(&mut parts),
            By::Sender => write_all_vectored(&mut link, &mut parts).and_then(|()| link.flush()),
        }
    });
    state.link = Some(link);
    state.lost |= sent.is_err();
    true
}

/// The oldest requests that may be sent.
fn sendable(state: &State) -> Vec<u64> {
    if state.lost || state.leave {
        return Vec::new();
    }
    if let Some((first, last)) = state.resends.first().zip(state.resends.last()) {
        let resends = state.unsent.range(first..=last);
        return resends.copied().take(BATCH_MAX).collect();
    }
    let may_go = |cookie: &u64| {
        let request = &state.requests[cookie];
        let mut older = state.requests.range(..cookie);
        !request.changes()
            || !state.unflushed.is_full()
                && !older.any(|(_, older)| older.changes() && older.overlaps(request))
    };
    let unsent = state.unsent.iter().copied();
    unsent.filter(may_go).take(BATCH_MAX).collect()
}

fn message(cookie: u64, request: &Request) -> ([u8; 28], Option<Arc<[u8]>>) {
    let (command, data) = match &request.action {
        Action::Read(_) => (command::READ, None),
        Action::Write(data) => (command::WRITE, Some(Arc::clone(data))),
        Action::Zero(_) => (command::WRITE_ZEROES, None),
        Action::Flush => (command::FLUSH, None),
    };
    let is_durable = request.changes() && request.is_durable;
    let flags = if is_durable { nbd::FUA } else { 0 };
    let header = nbd::header(command, flags, cookie, request.offset, request.bytes());
    (header, data)
}
