//! The NBD server over exports in memory.

#![allow(clippy::unwrap_used, reason = "a test that can't go on fails")]

mod clients;
mod connections;
mod forwarded;
mod memory;
mod nonsense;
mod raw;
mod start;
mod successors;
mod throttle;
mod tls;
