//! When UDP packets last came from a peer outside a session. Used for advice only.

use std::time::Instant;

/// A node without a session tries a QUIC handshake every second, so these are recent as long as the peer runs and UDP passes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UdpContact {
    /// The peer completed a handshake that this node began: UDP passes both ways.
    pub answered: Option<Instant>,
    /// Something at the peer's address refused such a handshake.
    pub refused: Option<Instant>,
    /// The first packet of a handshake came from the peer's address. Its sender is not authenticated.
    pub arrived: Option<Instant>,
}

impl UdpContact {
    /// A peer that runs begins a handshake at least twice in this time.
    const ARRIVES_WITHIN_SECONDS: u64 = 5;

    /// Whether packets from the peer's address arrive here.
    #[must_use]
    pub fn arrives(&self) -> bool {
        (self.arrived).is_some_and(|at| at.elapsed().as_secs() < Self::ARRIVES_WITHIN_SECONDS)
    }
}
