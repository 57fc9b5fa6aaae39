//! The commands of `isthmusd` that need no running cluster.

#![allow(clippy::unwrap_used, reason = "a test that can't go on fails")]

mod commands;
mod manual;
mod setup;
