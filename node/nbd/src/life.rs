//! What is known of a connection's client: what was sent to it, what it has acknowledged, whether it is doubted. `doubt` has the rules.

use crate::client_end::{ClientEnd, Seen};
use crate::reply::Answer;
use crate::window::Window;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::mpsc::WeakUnboundedSender;
use tokio::time::sleep;

/// How often it is looked whether a client is lost.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// Where a client's end is watched.
pub(crate) enum End {
    /// Nowhere: who forwards the client can't tell. It is never doubted.
    Hidden,
    /// What the stream takes, its other end has: a Unix socket.
    Here,
    /// Here, by this.
    Known(Arc<dyn ClientEnd>),
    /// Here, by the socket that a disconnected client has left open.
    HalfOpen(Arc<dyn ClientEnd>),
    /// Where the client is forwarded; this asks there. Whether it is lost is for that server to find.
    Forwarded(Arc<dyn ClientEnd>),
}

/// What is known of a connection's client.
pub(crate) struct Life {
    /// None once the connection is over.
    end: Mutex<Option<End>>,
    /// Bytes to the client whose sending has begun, and those that the stream has taken.
    begun: AtomicU64,
    taken: AtomicU64,
    /// 0, or 1 more than what had begun when the client was last doubted.
    doubted: AtomicU64,
    /// What had begun when its bytes began to be passed on to another server.
    passed_from: AtomicU64,
    /// Whether nothing was sent to the client since [`Life::owes_reply`].
    awaits_reply: AtomicBool,
    /// What is in flight, once there may be something, and the queue of replies.
    transmission: OnceLock<(Arc<Window>, WeakUnboundedSender<Answer>)>,
}

impl Life {
    pub(crate) fn new(end: End) -> Life {
        Life {
            end: Mutex::new(Some(end)),
            begun: AtomicU64::new(0),
            taken: AtomicU64::new(0),
            doubted: AtomicU64::new(0),
            passed_from: AtomicU64::new(0),
            awaits_reply: AtomicBool::new(false),
            transmission: OnceLock::new(),
        }
    }

    /// Requests are taken from now on, with a place in this window.
    pub(crate) fn takes(&self, window: &Arc<Window>, answers: WeakUnboundedSender<Answer>) {
        // A connection has one transmission phase.
        let _ = self.transmission.set((Arc::clone(window), answers));
    }

    /// Gives the client something to acknowledge: one more byte of its next reply, up to `bytes_max` of them.
    pub(crate) fn probe(&self, bytes_max: usize) {
        if let Some((window, answers)) = self.transmission.get()
            && let Some(answers) = answers.upgrade()
        {
            window.admit_besides();
            // Fails when the writer has ended: then so does the connection.
            let _ = answers.send(Answer::ahead(bytes_max));
        }
    }

    /// From now on the client's bytes are passed on to another server, and what comes from there is passed back.
    pub(crate) fn passes(&self) {
        let begun = self.begun.load(Ordering::Acquire);
        self.passed_from.store(begun, Ordering::Release);
    }

    /// What had begun when its bytes began to be passed on.
    pub(crate) fn passed_from(&self) -> u64 {
        self.passed_from.load(Ordering::Acquire)
    }

    /// Whether no request is in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.transmission
            .get()
            .is_none_or(|(window, _)| window.requests() == 0)
    }

    /// Another server has forwarded the client: this knows its end.
    pub(crate) fn is_known_by(&self, end: Arc<dyn ClientEnd>) {
        if let Some(hidden) = &mut *self.end.lock() {
            *hidden = End::Forwarded(end);
        }
    }

    /// A request has come, or will never be answered.
    pub(crate) fn owes_reply(&self) {
        self.awaits_reply.store(true, Ordering::Relaxed);
    }

    /// Whether the client is known to read its socket, and so notices a disconnect at once.
    pub(crate) fn awaits_reply(&self) -> bool {
        self.awaits_reply.load(Ordering::Relaxed)
    }

    /// So many bytes are about to be sent.
    pub(crate) fn begins(&self, bytes: usize) {
        self.awaits_reply.store(false, Ordering::Relaxed);
        self.begun.fetch_add(bytes as u64, Ordering::AcqRel);
    }

    /// So many of these have been taken.
    pub(crate) fn has_taken(&self, bytes: usize) {
        self.taken.fetch_add(bytes as u64, Ordering::AcqRel);
    }

    /// From now on the client has to prove that it lives before it changes anything.
    pub(crate) fn doubt(&self) {
        if !self.is_hidden() {
            let from = self.begun.load(Ordering::Acquire);
            self.doubted.fetch_max(from + 1, Ordering::AcqRel);
        }
    }

    pub(crate) fn is_doubted(&self) -> bool {
        self.doubted.load(Ordering::Acquire) != 0
    }

    /// The connection is over: its socket is to be closed.
    pub(crate) fn ends(&self) {
        *self.end.lock() = None;
    }

    fn is_over(&self) -> bool {
        self.end.lock().is_none()
    }

    pub(crate) fn is_hidden(&self) -> bool {
        matches!(*self.end.lock(), Some(End::Hidden))
    }

    pub(crate) fn is_half_open(&self) -> bool {
        matches!(*self.end.lock(), Some(End::HalfOpen(_)))
    }

    fn known(&self) -> Option<Arc<dyn ClientEnd>> {
        match &*self.end.lock() {
            Some(End::Known(end) | End::HalfOpen(end) | End::Forwarded(end)) => {
                Some(Arc::clone(end))
            }
            None | Some(End::Hidden | End::Here) => None,
        }
    }

    /// What is known now; nothing once the connection is over.
    pub(crate) async fn look(&self) -> Option<Seen> {
        match self.known() {
            Some(end) => end.look().await,
            None if self.is_over() => None,
            None => Some(Seen {
                acknowledged: self.taken.load(Ordering::Acquire),
                silent: Duration::ZERO,
                unanswered: 0,
            }),
        }
    }

    /// Whether something was sent that would prove the client's life.
    pub(crate) fn has_asked(&self) -> bool {
        self.begun.load(Ordering::Acquire) >= self.doubted.load(Ordering::Acquire)
    }

    /// Whether the client is beyond doubt, as far as `seen` tells.
    pub(crate) fn is_proven(&self, seen: Seen) -> bool {
        let doubted = self.doubted.load(Ordering::Acquire);
        // When it was doubted anew meanwhile, that stays.
        seen.acknowledged >= doubted
            && self
                .doubted
                .compare_exchange(doubted, 0, Ordering::AcqRel, Ordering::Acquire)
                .is_ok()
    }

    /// Returns when the client is lost, as far as its machine's silence tells.
    pub(crate) async fn lost(&self) {
        loop {
            sleep(LOOK_EVERY).await;
            let is_watched_here =
                matches!(*self.end.lock(), Some(End::Known(_) | End::HalfOpen(_)));
            if is_watched_here && self.look().await.is_none_or(|seen| seen.is_lost()) {
                return;
            }
        }
    }

    /// The connection is to end without a good-bye.
    pub(crate) fn reset(&self) {
        if let Some(end) = self.known() {
            end.reset();
        }
    }
}
