//! The way from one peer's sessions to the handler: only the frames of the present session pass.

use crate::handler::{Handler, SessionId};
use crate::wire::Lane;
use bytes::Bytes;
use isthmus_engine::NodeId;
use parking_lot::{RwLock, RwLockWriteGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// What all sessions with one peer have in common.
pub(crate) struct Gate {
    pub(crate) node: NodeId,
    pub(crate) handler: Arc<dyn Handler>,
    /// The session whose callbacks are let through. Written only around `session_up` and `session_down`, held for
    /// reading around `frame`: that is what orders them.
    present: RwLock<Option<SessionId>>,
    pub(crate) counters: Counters,
}

/// Totals since the transport's start.
#[derive(Default)]
pub(crate) struct Counters {
    pub(crate) sessions: AtomicU64,
    pub(crate) frames_sent: AtomicU64,
    pub(crate) bytes_sent: AtomicU64,
    pub(crate) frames_received: AtomicU64,
    pub(crate) bytes_received: AtomicU64,
}

impl Gate {
    pub(crate) fn new(node: NodeId, handler: Arc<dyn Handler>) -> Gate {
        Gate {
            node,
            handler,
            present: RwLock::new(None),
            counters: Counters::default(),
        }
    }

    /// The session that is let through, for who changes it. No frame passes while this is held.
    pub(crate) fn hold(&self) -> RwLockWriteGuard<'_, Option<SessionId>> {
        self.present.write()
    }

    /// Hands a frame to the handler; false when its session is no longer the present one.
    pub(crate) fn deliver(&self, session: SessionId, lane: Lane, frame: Bytes) -> bool {
        let present = self.present.read();
        if *present != Some(session) {
            return false;
        }
        self.counters
            .frames_received
            .fetch_add(1, Ordering::Relaxed);
        self.counters
            .bytes_received
            .fetch_add(frame.len() as u64, Ordering::Relaxed);
        self.handler.frame(self.node, session, lane, frame);
        true
    }
}
