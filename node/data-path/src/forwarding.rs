//! A node forwards the NBD clients of volumes of which it holds no replica to their primaries; one without a store (role `diskless`) all. So does a
//! node whose disk hangs (decision 58), and any node for an attachment that asks for it (decision 75).
//!
//! ```text
//!   client ──NBD──► node without a replica ──a tunnel (TLS over TCP) for each client──► primary's NBD server ──► host
//! ```
//!
//! The handshake is made by the node that forwards; what follows are the client's own bytes, which it passes on both ways without a look. At the
//! primary a forwarded client is one of its NBD server's: attached, counted, answered and sent away as those that came there.
//!
//! Invariants (decision 21):
//! * An attachment is of one primary's time in office: it is asked for under the epoch that both nodes know, and ends when the primary steps
//!   down, when either process ends, and when the session between the two nodes does. A request of an attachment that is over is not taken.
//! * Nothing is ever sent again by the node that forwards: what was not answered when an attachment ends is the client's to ask for again, as when
//!   a primary that it came to directly steps down.
//! * The primary, not the node that forwards, decides whose requests are taken: by the domain of the node that forwards (I8), and by the volume's
//!   publication.
//!
//! * A client's end is where it came: the primary asks there whether it lives, before it takes what an earlier client may have sent (decision 31).
//!
//! Modules in reading order: `places` (where to ask), `exports` (the volumes that are forwarded, and their snapshots), `diskless` (the data path of a node without a store), `clients` (who is forwarded), `watching` (whether a forwarded client lives). The primary's side is `replicas::taking`.

mod clients;
mod diskless;
mod exports;
mod places;
mod watching;

pub use clients::Clients;
pub use diskless::Diskless;
pub use exports::ForwardedExports;
pub use watching::ForwardedEnd;
