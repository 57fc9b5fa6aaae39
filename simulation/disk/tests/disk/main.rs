//! The simulated disk keeps its rules.

#![allow(clippy::unwrap_used, reason = "a test that can't go on fails")]

mod rules;
mod tempers;
