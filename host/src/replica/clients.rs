//! Clients: who may come, and what becomes of their requests.
//!
//! ```text
//! submitted ──▶ waits for room, space or a lock ──▶ begun: operations of the engine, merges ──▶ answered with its last part
//! ```
//!
//! Invariants:
//! * A request is answered once.
//! * While the replica serves, changes begin in the order in which they came.
//! * A block is locked for as long as it has a merge.
//!
//! Modules in reading order: `attachment` (who may come), `barrier` (a connection's first request), `requests` (from arrival to reply), `pieces` (bytes cut at blocks), `claims` (what needs space), `writes`, `merges` (of parts
//! of blocks), `reads`, `overlay` (what is answered and not in the extents).

mod attachment;
mod barrier;
mod claims;
mod merges;
mod overlay;
mod pieces;
mod reads;
mod requests;
mod writes;

pub(super) use attachment::Attachment;
pub(super) use barrier::Barrier;
pub(super) use merges::Merges;
pub(super) use requests::Requests;
