//! kvdb: the catalog, replicated between the nodes with openraft.
//!
//! [`Kvdb`] is what a node holds: it proposes commands, confirms what it read, and watches. Everything that openraft needs is
//! behind it, and nothing of openraft shows: it can be replaced without a change outside of this crate.
//!
//! * A member of the Raft group is a node *and* the incarnation of its store (I12): a node whose disk was replaced comes
//!   back as another member, which has given no vote yet. Messages name the member that they are for.
//! * Vote and log are records of a journal of kvdb's own. One thread owns the disk: nothing is synced on a thread of the
//!   runtime. The applied catalog is in memory; its snapshots are files, and the log is purged only up to a durable one.
//! * kvdb does not choose its members. It tells how the group stands ([`Kvdb::roster`]), and does what a controller has decided
//!   ([`Kvdb::take_step`]).
//!
//! The layers, each of which uses only those after it:
//!
//! 1. `start`; `serve` (what peers are answered).
//! 2. `roll_call` (whether this member may take part), `succession` (the leader's process is gone), `detour` (how news comes while the
//!    leader can't be reached), `membership`, `compaction`, `pulse` (when Raft's timers run).
//! 3. `ask` (how a command reaches the leader); `gate` (what is let through before the roll call is over).
//! 4. [`handle`], and the state that it holds: `admission`, `assembly`.
//! 5. What openraft asks for: `network`, `log_store`, `machine`.
//! 6. `wire` and [`peers`] (the seam to the network); `storage`; `group` (openraft's types); `beat` (when periods end).
//!
//! [`decoders`] is the way in for tests that feed them anything.

mod admission;
mod ask;
mod assembly;
mod beat;
mod compaction;
#[cfg(not(test))]
mod compiled;
mod config;
pub mod decoders;
mod detour;
mod error;
mod gate;
mod group;
pub mod handle;
mod log_store;
mod machine;
mod membership;
mod metrics;
mod network;
pub mod peers;
mod pulse;
mod roll_call;
mod runtime;
mod serve;
mod start;
mod storage;
mod succession;
mod watch;
mod wire;

pub use admission::Admission;
pub use beat::to_beat;
#[cfg(not(test))]
#[doc(hidden)]
pub use compiled::on_tokio;
pub use config::KvdbConfig;
pub use detour::{Bypass, Detour};
pub use error::KvdbError;
pub use group::MemberId;
pub use handle::Kvdb;
pub use machine::Observer;
pub use metrics::KvdbMetrics;
pub use peers::Peers;
pub use runtime::{Runtime, Tokio};
pub use start::{Own, Upkeep};
pub use storage::{AwaitedDisk, DiskOwner, Remains, force, format, format_with, remains};
pub use watch::CatalogWatch;
pub use wire::{GivenVote, given_vote};

#[cfg(test)]
mod tests;
