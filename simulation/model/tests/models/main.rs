//! Exhaustive checks of the protocol models.

#![allow(clippy::unwrap_used, reason = "a test that can't go on fails")]

mod model;
mod ownership;
mod rollback;
mod search;
