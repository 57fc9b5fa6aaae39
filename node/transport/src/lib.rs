//! Sessions between nodes with mutual TLS from the cluster's own authority; there is no plain mode.
//!
//! A session with a peer is three connections (control, mirrored writes, resync), so that neither of the last two holds
//! up the first. Control is QUIC; the other two are TLS over TCP or QUIC, as the dialing node is configured. The node with the lower number dials; a greeting on each connection says to which session it belongs.
//!
//! ```text
//!   absent ──(lower number dials; three connections, each verified and greeted)──► up ──(any of the three lost)──► absent
//! ```
//!
//! Invariants:
//! * A session is up only with the node whose certificate the cluster's authority issued for that very number.
//! * A session whose process answers is not given up for another process of the same node.
//! * For one peer, up, frames and down are strictly ordered; no frame of an older session comes after a newer one is up.
//! * Frames of a lane stay in order: over QUIC it is one stream in each direction; over TLS the lanes share one connection.
//! * What a peer can make this node keep in memory is bounded: by flow control, by [`FRAME_BYTES_MAX`] and
//!   [`CALL_BYTES_MAX`], and by a budget for what is unfinished. A peer that breaks the protocol loses its session only.
//!
//! Reading order: [`handler`] and `config` (what a user sees), [`transport`] (start, send, call, stop), and then from the bottom up:
//! 1. What is said: [`wire`] (the bytes), `generation`, [`forwarding`] (what is said first in a tunnel).
//! 2. Who says it: `credentials`, `validity`, `verifier`, `trust`, `x509`, `suitability`, `identity`, `signer`, [`certificates`] (the authority).
//! 3. Sockets: `quic` and `buffers` (tuning), `tls` (TLS over TCP), `retransmits`, [`tunnel`] (bytes beside the session), `listening`.
//! 4. State: `gate` (the order of callbacks), `lanes`, `budget` and `refusals` make a `session`; that, `obstacle`, `contact` and `twin_list` a `peer`;
//!    `known` has all peers, and `shared` everything.
//! 5. The tasks of a session: `sending` and `receiving` (streams), `mixed` and `backlog` (lanes over TLS), `calls`, `serving` (until its end).
//! 6. How a session comes up: `admission` (of a new node), `twins` (a node that runs twice), `removal`, `dial`, `introduction` (which nodes there are, and where), `accept`.
//! 7. Why a session does not work: `probe`.

mod accept;
mod admission;
mod backlog;
mod budget;
mod buffers;
mod calls;
pub mod certificates;
mod config;
mod contact;
mod credentials;
mod dial;
pub mod forwarding;
mod gate;
mod generation;
pub mod handler;
mod identity;
mod introduction;
mod known;
mod lanes;
mod listening;
mod mixed;
mod obstacle;
mod pacing;
mod peer;
pub mod port_check;
mod probe;
mod quic;
mod receiving;
mod refusals;
mod removal;
mod retransmits;
mod sending;
mod serving;
mod session;
mod shared;
mod signer;
mod suitability;
mod tls;
pub mod transport;
mod trust;
pub mod tunnel;
mod twin_list;
mod twins;
mod validity;
mod verifier;
pub mod visitors;
pub mod wire;
mod x509;

pub use certificates::{Authority, CertificateFiles, NODE_LIFETIME};
pub use config::FEW_PEERS;
pub use contact::UdpContact;
pub use credentials::Contents;
pub use generation::LINEAGE_MAX;
pub use handler::{Answer, CallError, Handler, Lane, PeerStats, SendError, SessionId};
pub use identity::Identity;
pub use obstacle::Obstacle;
pub use probe::{PROBE_BYTES, TcpOutcome, TcpProbe};
pub use suitability::{Unsuitable, check_authorities};
pub use transport::{Bulk, Config, Transport};
pub use trust::check_identity;
pub use tunnel::Tunnel;
pub use validity::Validity;
pub use wire::{CALL_BYTES_MAX, FRAME_BYTES_MAX};
pub use x509::Certificate;
