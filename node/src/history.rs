//! A week of latencies and events, which survives a restart (decision 94).
//!
//! * The API reads only memory, so it never waits for the disk.
//! * Only a child process opens the files, so their damage can't end or stall the node.
//! * An entry never changes. The files are a copy of memory, and are rewritten from it after any failure.
//!
//! Reading order: `entries` (what is in memory) with `events`, `mirror` (the node's side), `wire`, `store` (the child's side).

mod entries;
mod events;
pub mod mirror;
pub mod store;
mod wire;

pub use entries::History;
