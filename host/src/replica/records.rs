//! Records, from the moment they are ordered or received until they are in the extents.
//!
//! ```text
//! a client, or the inbox ──▶ in doubt: journalled, sent ──▶ committed: handed to the store ──▶ applied
//!                               └──▶ cut
//! ```
//!
//! Invariants:
//! * The records in doubt are the tail of the engine's log, with their bytes.
//! * A committed record is kept until it and all before it are in the extents.
//! * A frame that waits for the journal holds back the engine's later messages to that peer.
//!
//! Modules in reading order: `window` (what is kept), `unapplied` (the extents that it writes), `inbox` (frames in), `journal`, `streams` (long writes),
//! `outbox` (frames out), `commit` (into the extents), `digests` (whether all have committed the same), `mistakes` (for the simulator).

mod commit;
mod digests;
mod inbox;
mod journal;
mod mistakes;
mod outbox;
mod streams;
mod unapplied;
mod window;

pub(super) use inbox::Inbox;
pub(super) use journal::JournalledChange;
pub(super) use outbox::Outbox;
pub(crate) use streams::Streaming;
pub(super) use streams::Streams;
pub(super) use unapplied::extents;
pub(super) use window::{Doubtful, Window};
