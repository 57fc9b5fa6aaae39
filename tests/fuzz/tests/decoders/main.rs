//! The decoders and the fuzzer. The current case is global state, so each test needs its own process (nextest, or `tests/runner`).

#![allow(clippy::unwrap_used, reason = "a test that can't go on fails")]

mod found;
mod planted;
mod released;
mod short;
