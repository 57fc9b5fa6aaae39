//! The monotonic clock, the wall clock, and waiting.

use crate::replacement::current;
use std::ops::{Add, Sub};
use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

static ORIGIN: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);

/// A time of this process's monotonic clock. Differences saturate at zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(Duration);

/// The time limit has passed.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("deadline has elapsed")]
pub struct Elapsed;

/// The wall clock, in ms since 1970.
pub fn now_ms() -> u64 {
    match current() {
        Some(runtime) => runtime.now_ms(),
        None => {
            (SystemTime::now().duration_since(UNIX_EPOCH)).map_or(0, |it| it.as_millis() as u64)
        }
    }
}

/// Waits for so long.
pub async fn sleep(duration: Duration) {
    sleep_until(Instant::now() + duration).await;
}

/// Waits until then.
pub async fn sleep_until(time: Instant) {
    match current() {
        Some(runtime) => runtime.sleep_until(time.0).await,
        None => tokio::time::sleep_until((*ORIGIN + time.0).into()).await,
    }
}

/// Runs `work` for at most `limit`.
///
/// # Errors
/// If it has not ended by then.
pub fn timeout<T>(
    limit: Duration,
    work: impl Future<Output = T>,
) -> impl Future<Output = Result<T, Elapsed>> {
    // Unboxed, each nested timeout would double the size of its future.
    let (work, deadline) = (Box::pin(work), Instant::now() + limit);
    async move {
        tokio::select! {
            biased;
            output = work => Ok(output),
            () = sleep_until(deadline) => Err(Elapsed),
        }
    }
}

impl Instant {
    /// The present time.
    pub fn now() -> Instant {
        Instant(current().map_or_else(|| ORIGIN.elapsed(), |it| it.now()))
    }

    /// The time since then.
    pub fn elapsed(self) -> Duration {
        Instant::now() - self
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;

    fn add(self, duration: Duration) -> Instant {
        Instant(self.0 + duration)
    }
}

impl Sub<Duration> for Instant {
    type Output = Instant;

    fn sub(self, duration: Duration) -> Instant {
        Instant(self.0.saturating_sub(duration))
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Instant) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}
