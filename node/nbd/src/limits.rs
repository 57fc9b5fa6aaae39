//! What clients may take of a server.

use std::time::Duration;

/// What clients may take of a server.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Clients at a time; more are turned away.
    pub connections: usize,
    /// Requests of one connection at a time; at least 1. At the limit, no more are read.
    pub requests_in_flight: usize,
    /// Payload bytes of one connection's requests and replies at a time; a single larger one is let through.
    pub payload_bytes_in_flight: usize,
    /// How long a client's requests may lie unread before it has to prove that it lives. What did for less counts as on its way.
    pub unread: Duration,
    /// How long a client may take for each step of the handshake.
    pub handshake: Duration,
    /// How long a connection that ends waits for replies still missing.
    pub drain: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            connections: 256,
            requests_in_flight: 256,
            payload_bytes_in_flight: 64 << 20,
            unread: Duration::from_secs(1),
            handshake: Duration::from_secs(10),
            drain: Duration::from_secs(5),
        }
    }
}
