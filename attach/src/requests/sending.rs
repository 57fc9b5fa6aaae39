//! Which requests go out next, and how: all that may, in one system call.

use super::{Action, Request, State};
use crate::link::write_all_vectored;
use crate::nbd::{self, command};
use parking_lot::MutexGuard;
use std::io::IoSlice;
use std::sync::Arc;

/// Requests in one system call at most.
const BATCH_MAX: usize = 128;
/// An idle socket takes so many bytes without waiting, even if the server reads nothing.
const ALONE_BYTES_MAX: u32 = 16 << 10;

/// Whether the request is the only one, and short: then its submitter can send it without waking the sender, and without being held up.
pub(super) fn is_alone(state: &State, cookie: u64) -> bool {
    let request = &state.requests[&cookie];
    let is_short =
        !matches!(request.action, Action::Write(_)) || request.bytes() <= ALONE_BYTES_MAX;
    is_short && state.requests.len() == 1 && !state.lost && !state.leave
}

/// Sends what may be sent, without the lock meanwhile. Returns false if there is nothing, or another thread has the connection.
pub(super) fn send(state: &mut MutexGuard<'_, State>) -> bool {
    let cookies = sendable(state);
    let Some(mut link) = state.link.take_if(|_| !cookies.is_empty()) else {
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
        write_all_vectored(&mut link, &mut Vec::from_iter(parts.map(IoSlice::new)))
    });
    state.link = Some(link);
    state.lost |= sent.is_err();
    true
}

/// The oldest requests that may be sent.
fn sendable(state: &State) -> Vec<u64> {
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
