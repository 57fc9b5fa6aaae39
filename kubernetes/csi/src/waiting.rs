//! Bounded waits inside a call.

use std::thread;
use std::time::{Duration, Instant};

/// How long a call waits for the cluster's work. The work goes on afterwards, and the repeated call finds it.
pub const USUAL: Duration = Duration::from_secs(20);
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Reads a value until it is done or the time is over, and returns the last one.
pub fn until<T, E>(
    limit: Duration,
    mut read: impl FnMut() -> Result<T, E>,
    is_done: impl Fn(&T) -> bool,
) -> Result<T, E> {
    let begun = Instant::now();
    loop {
        let value = read()?;
        if is_done(&value) || begun.elapsed() >= limit {
            return Ok(value);
        }
        thread::sleep((begun.elapsed() / 8).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}
