//! `domain-ctl` against a stand-in for the admin API.

#![allow(clippy::unwrap_used, reason = "a test that can't go on fails")]

mod far_copies;
mod operating;
mod output;
mod stand_in;
mod tasks;
mod transcripts;
