//! The simulator's tests.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

mod far;
mod group;
#[path = "../../../tests/src/length.rs"]
mod length;
mod regions;
mod scale;
mod searches;
mod seeds;
mod transcripts;
