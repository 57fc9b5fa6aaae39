//! A node that runs twice: a clone was started beside its original. The process that has the session keeps it as long as it lives.
//!
//! ```text
//! another process of the peer greets, or introduces itself ──► the session's process is asked
//!     it answers              the other one is refused and told; once it has taken that in, it is listed
//!     only its packets come   the other one is refused, and tries again
//!     nothing comes           a restart or a move: the other one is let in, unless it is listed
//! ```

use crate::calls;
use crate::peer::Peer;
use crate::session::Session;
use crate::shared::Shared;
use crate::wire::{Class, RUNS_TWICE};
use quinn::{Connection, ConnectionError, SendStream, StoppedError};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// What comes so soon after the question may have been sent by a process that has ended since.
const UNDER_WAY: Duration = Duration::from_millis(100);

/// Silence for so long after that is taken for the end of the process: more than a keep-alive takes, far less than a try has.
const SILENCE: Duration = Duration::from_millis(400);

/// What becomes of a process that speaks as a peer.
pub(crate) enum Verdict {
    /// No other process of that node is known to live.
    Admitted,
    /// The session stays, but it is not proven that there are two.
    Deferred,
    /// The session is with another process, which has just answered.
    Second { process: u64 },
}

/// Decides on the process at the other end of `connection`. An older version does not always say which `process` it is.
pub(crate) async fn judge(peer: &Peer, connection: &Connection, process: Option<u64>) -> Verdict {
    let Some(session) = rival(peer, connection, process) else {
        return Verdict::Admitted;
    };
    let is_heard = tokio::select! {
        biased;
        has_answered = calls::probe(&session) => match (has_answered, process, session.process) {
            (true, Some(process), Some(_)) => return Verdict::Second { process },
            _ => has_answered,
        },
        is_heard = is_heard(&session) => is_heard,
    };
    // A listed one tries all the time: it would find every short stall of the original.
    let is_listed = process.is_some_and(|process| peer.twins.contains(process));
    match rival(peer, connection, process) {
        Some(present) if is_heard || is_listed || present.id != session.id => Verdict::Deferred,
        _ => Verdict::Admitted,
    }
}

/// The present session, if it may be with another process that lives. Not so if `connection` comes from the same address and port: a question
/// sent there would reach the process that has just shaken hands.
pub(crate) fn rival(
    peer: &Peer,
    connection: &Connection,
    process: Option<u64>,
) -> Option<Arc<Session>> {
    let session = peer.session()?;
    let is_same = process.is_some() && process == session.process;
    let address = session.streams(Class::Control).remote_address();
    (!is_same && address != connection.remote_address()).then_some(session)
}

/// Whether packets of the session's process still come. It can't be asked while calls hold all streams.
async fn is_heard(session: &Session) -> bool {
    let count = || {
        let frames = session.streams(Class::Control).stats().frame_rx;
        frames.acks + frames.ping
    };
    sleep(UNDER_WAY).await;
    let before = count();
    sleep(SILENCE).await;
    count() > before
}

/// Tells a second process what it is, and lists it once it reacts: its greeting alone may be the last word of a process that has ended.
pub(crate) async fn tell(peer: &Peer, connection: &Connection, mut send: SendStream, process: u64) {
    if send.write_all(&RUNS_TWICE).await.is_err() || send.finish().is_err() {
        return;
    }
    // An older version does not know these bytes, and hangs up.
    let has_reacted = matches!(
        send.stopped().await,
        Ok(_)
            | Err(StoppedError::ConnectionLost(
                ConnectionError::ApplicationClosed(_)
            ))
    );
    let from = connection.remote_address();
    let address = SocketAddr::new(from.ip().to_canonical(), from.port());
    if has_reacted && peer.twins.note(Instant::now(), process, address) {
        tracing::warn!(
            peer = %peer.node,
            %address,
            "the node is running twice: refusing the process at this address, because another one is connected and responding; stop the one that is a copy"
        );
    }
}

/// The peer has said on `connection` that this process is the second one.
pub(crate) async fn told(shared: &Shared, peer: &Peer, connection: &Connection) {
    // The handler may end the process, so the peer gets its acknowledgement first. It hangs up then.
    let _ = timeout(SILENCE, connection.closed()).await;
    // A peer that has just started may have met the clone first. A dead session ends by itself, and this is said again.
    let peers = shared.known.all();
    if peers.iter().all(|peer| peer.session().is_none()) {
        peer.gate.handler.runs_twice(peer.node);
    } else {
        let why = "it has a session with another process of this node: stop the one that is a copy";
        shared.refusals.refuse(&peer.node, &why);
    }
}
