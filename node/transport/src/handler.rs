//! What the transport's user sees of a peer: sessions, lanes, frames, calls, and why sending failed.

use crate::tunnel::Tunnel;
use bytes::Bytes;
use isthmus_engine::NodeId;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

pub use crate::wire::Lane;

/// Names one session with one peer: a time without a gap. Rises with every session of this process, whoever the peer is.
/// Only this node's number: the peer numbers the same session on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

/// The answer to a call, some time later.
pub type Answer = Pin<Box<dyn Future<Output = Bytes> + Send>>;

/// Takes what peers send. All methods are called on a thread of the transport's runtime and must not block it: they hand over
/// and return. They may call [`crate::Transport::send`].
///
/// For one peer, `session_up`, `frame` and `session_down` are strictly ordered: frames of a session come only between
/// its up and its down, and a session is down before the next is up.
pub trait Handler: Send + Sync + 'static {
    /// A session with the peer is there.
    fn session_up(&self, peer: NodeId, session: SessionId);
    /// The session is over; what was sent on it may or may not have arrived.
    fn session_down(&self, peer: NodeId, session: SessionId);
    /// A frame came; its content is the peer's word, bounded in length by [`crate::FRAME_BYTES_MAX`] and nothing else.
    /// It may share memory (up to some 64 KiB) with its neighbours: copy what is kept for long.
    fn frame(&self, peer: NodeId, session: SessionId, lane: Lane, frame: Bytes);
    /// The peer was reached and belongs to another generation of the cluster, with this lineage: there is no session with it. Said again
    /// at each try.
    fn other_generation(&self, _peer: NodeId, _lineage: Vec<u64>) {}
    /// The peer was reached and belongs to another cluster with the same number: there is no session with it. Said again at each try.
    fn other_cluster(&self, _peer: NodeId) {}
    /// This node runs twice, and this process is the second: the peer has a session with another one, which has just answered. Said again
    /// at each try, but never while this process has a session with any peer.
    fn runs_twice(&self, _told_by: NodeId) {}
    /// A node that was removed from the cluster has connected, and was refused. Said again at each try.
    fn refused_removed(&self, _node: NodeId, _from: SocketAddr) {}
    /// The peer refuses this node, because it was removed from the cluster. Said again at each try.
    fn was_removed(&self, _told_by: NodeId) {}
    /// Checks the [`crate::Config::claim`] of a node that wants to join.
    ///
    /// # Errors
    /// Why it may not join: one line for its operator.
    fn check_claim(&self, _claim: &[u8]) -> Result<(), String> {
        Ok(())
    }
    /// The peer refuses this node's claim. Called again at each retry.
    fn claim_refused(&self, _told_by: NodeId, _reason: String) {}
    /// Answers a call with at most [`crate::CALL_BYTES_MAX`] bytes; a longer answer is not sent, and the call fails.
    /// `service` and `request` are the peer's word. The answer's future is dropped when the session ends before it is done.
    fn call(&self, peer: NodeId, service: u8, request: Bytes) -> Answer;
    /// The peer has opened a tunnel to this node; dropped, it is refused. What comes through it is the peer's word.
    fn tunnel(&self, peer: NodeId, tunnel: Tunnel) {
        drop(tunnel);
        tracing::debug!(%peer, "no handler for an incoming tunnel");
    }
}

/// Why a frame was not taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The session is over (or was never there).
    #[error("the session is over")]
    SessionOver,
    /// The queue to this peer is full; there is room again as the peer takes what is queued, or when the session ends.
    #[error("the queue to this peer is full")]
    Full,
    /// Longer than [`crate::FRAME_BYTES_MAX`].
    #[error("a frame of {bytes} bytes is too long")]
    TooLong {
        /// The frame's length.
        bytes: usize,
    },
}

/// Why a call has no answer. Except after `NotConnected` and `TooLong` the peer may have acted on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// There is no session with this peer.
    #[error("not connected")]
    NotConnected,
    /// Longer than [`crate::CALL_BYTES_MAX`].
    #[error("a request of {bytes} bytes is too long")]
    TooLong {
        /// The request's length.
        bytes: usize,
    },
    /// No answer in time.
    #[error("no answer in time")]
    TimedOut,
    /// The session ended, or the peer refused the call or broke the protocol.
    #[error("the peer went away or refused the call")]
    Broken,
}

/// What is known of the way to a peer. Counters rise from the transport's start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerStats {
    /// The present session.
    pub session: Option<SessionId>,
    /// Sessions that came up.
    pub sessions: u64,
    /// The round trip as the control connection estimates it.
    pub round_trip: Option<Duration>,
    /// Bytes that wait in the queue to the peer.
    pub queued_bytes: usize,
    /// Frames taken for sending.
    pub frames_sent: u64,
    /// Their bytes.
    pub bytes_sent: u64,
    /// Frames handed to the handler.
    pub frames_received: u64,
    /// Their bytes.
    pub bytes_received: u64,
    /// Packets that the present session's QUIC connections lost.
    pub packets_lost: u64,
    /// Segments that the present session's TCP connections sent again, as it was at the figures before these.
    pub segments_retransmitted: u64,
}
