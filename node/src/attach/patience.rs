//! Waiting, with a limit and a word about the reason.

use std::io::Write;
use std::thread;
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(100);
/// Shorter waits are not mentioned.
const QUIET: Duration = Duration::from_secs(3);

/// Why something did not work.
#[derive(Debug, thiserror::Error)]
pub enum Setback {
    /// It may in a moment.
    #[error("{0}")]
    NotYet(String),
    /// Waiting would not help.
    #[error("{0}")]
    Final(String),
}

/// Tries at least once, and again until the time is up.
pub fn persist<T>(
    limit: Duration,
    mut attempt: impl FnMut() -> Result<T, Setback>,
) -> Result<T, Setback> {
    let (begun, mut said) = (Instant::now(), String::new());
    loop {
        match attempt() {
            Err(Setback::NotYet(reason)) if begun.elapsed() < limit => {
                if begun.elapsed() > QUIET && reason != said {
                    let left = limit.saturating_sub(begun.elapsed()).as_secs() + 1;
                    note(&format!("waiting up to {left} s: {reason}"));
                    said = reason;
                }
                thread::sleep(PAUSE.max(begun.elapsed() / 10).min(QUIET));
            }
            outcome => return outcome,
        }
    }
}

/// Tells the user something. Standard output is for the result alone.
pub fn note(text: &str) {
    // Nobody may be listening.
    let _ = writeln!(std::io::stderr(), "{text}");
}
