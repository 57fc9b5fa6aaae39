//! Plans and verdicts for given catalogs.

#![allow(clippy::unwrap_used, reason = "a test that can't go on fails")]

mod capacity;
mod far_copies;
mod hand_overs;
mod machines;
mod released;
mod restores;
mod schedules;
