//! Whole clusters in one thread from one seed: one or two data nodes in each of two sites, each the real host (`host`: engine, journal and extents joined)
//! over a simulated disk, links that cut and reorder, clocks that drift, an operator, clients, and crashes of everything at any time.
//! The checkers then say whether what the clients saw can be told from one correct disk.
//!
//! kvdb runs as it ships ([`group`]: openraft with its elections, our log, snapshots and client), on a runtime of ours, in three of four
//! seeds; in the others it is an atomic stand-in with worse delays ([`cluster`], `kvdb`). quinn, TLS, NBD and the kernel's disk are
//! replaced; real processes in `tests/` cover these.
//!
//! The controllers, the jobs, the planners of dangerous commands and the verdict are the ones that ship (`cluster/control.rs`, `cluster/facts.rs`).
//! One more thing is replaced: a node hears of a newer generation a moment after its start instead of in the handshake of a connection, and
//! always, since the operator's word that all others are off is true here. Not in it: nodes without a store, nodes that leave the cluster or come to it.
//!
//! Reading order: [`scenario`] (what a seed decides), [`cluster`] (the simulated world and its loop), [`group`] (kvdb), `operation` (what a client asked for), [`content`] (how a sector tells who
//! wrote it), [`checkers`] (what must hold), [`timeline`] (what is left for people to read), [`regions`] (two clusters, with the workers of far copies and backups).

pub mod checkers;
pub mod clock;
pub mod cluster;
pub mod content;
pub mod group;
mod operation;
pub mod regions;
pub mod scenario;
pub mod schedule;
pub mod shrink;
pub mod timeline;

pub use cluster::{Failure, Simulation, Summary};
