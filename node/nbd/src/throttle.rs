//! Limits an export's requests and bytes a second, over all its connections (decision 80).
//!
//! A request waits after its header is read, and before it takes a place in the window. So the backlog stays with the client: it holds no
//! shared memory, and the export never sees a request that is late because of a limit.

use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

/// Allowance is always saved for this long, so that late timers and short stalls don't lower the rate.
const BURST_MIN: Duration = Duration::from_millis(100);
const NANOS_PER_SECOND: i128 = 1_000_000_000;

/// An export's limits. A rate of 0 is unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rates {
    /// Requests a second.
    pub iops: u64,
    /// Bytes a second.
    pub bytes_per_second: u64,
    /// Unused allowance is saved for up to this long.
    pub burst: Duration,
}

/// Makes the connections of one export wait for its [`Allowance`], in turn.
#[derive(Debug)]
pub struct Throttle {
    is_limited: AtomicBool,
    start: Instant,
    allowance: Mutex<Allowance>,
    /// Held by the connection that is next. The lock is fair.
    turn: tokio::sync::Mutex<()>,
    changed: Notify,
}

impl Default for Throttle {
    fn default() -> Throttle {
        Throttle {
            is_limited: AtomicBool::new(false),
            start: Instant::now(),
            allowance: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            changed: Notify::new(),
        }
    }
}

impl Throttle {
    /// Changes the limits, also for requests that are waiting.
    pub fn set(&self, rates: Rates) {
        self.allowance.lock().set(self.start.elapsed(), rates);
        self.is_limited.store(
            rates.iops > 0 || rates.bytes_per_second > 0,
            Ordering::Relaxed,
        );
        self.changed.notify_one();
    }

    /// This is all that a request costs without limits.
    pub(crate) fn is_limited(&self) -> bool {
        self.is_limited.load(Ordering::Relaxed)
    }

    /// Waits until a request of so many bytes may pass. If it is dropped, it has taken nothing.
    pub(crate) async fn pass(&self, bytes: u32) {
        let _turn = self.turn.lock().await;
        loop {
            let Err(wait) = self.allowance.lock().take(self.start.elapsed(), bytes) else {
                return;
            };
            // Either way, the allowance decides again.
            let _ = timeout(wait, self.changed.notified()).await;
        }
    }
}

/// Two token buckets, without a clock. A request passes while neither is in debt, so it may be larger than a bucket.
#[derive(Debug, Default)]
pub struct Allowance {
    requests: Bucket,
    bytes: Bucket,
    refilled: Duration,
}

impl Allowance {
    /// Changes the limits. A new limit starts with its whole burst; a changed one keeps its balance.
    pub fn set(&mut self, now: Duration, rates: Rates) {
        self.refill(now);
        self.requests.set(rates.iops, rates.burst);
        self.bytes.set(rates.bytes_per_second, rates.burst);
    }

    /// Charges one request of so many bytes.
    ///
    /// # Errors
    /// How long it must wait. Nothing was charged.
    pub fn take(&mut self, now: Duration, bytes: u32) -> Result<(), Duration> {
        self.refill(now);
        if let Some(wait) = self.requests.wait().max(self.bytes.wait()) {
            return Err(wait);
        }
        self.requests.charge(1);
        self.bytes.charge(bytes);
        Ok(())
    }

    fn refill(&mut self, now: Duration) {
        let elapsed = now.saturating_sub(self.refilled);
        self.refilled += elapsed;
        for bucket in [&mut self.requests, &mut self.bytes] {
            bucket.balance = bucket
                .capacity
                .min(bucket.balance.saturating_add(bucket.earned(elapsed)));
        }
    }
}

/// Amounts are billionths of a token, so nothing is lost to rounding.
#[derive(Debug, Default)]
struct Bucket {
    rate: u64,
    capacity: i128,
    /// Never negative while the rate is 0.
    balance: i128,
}

impl Bucket {
    fn set(&mut self, rate: u64, burst: Duration) {
        let stays_limited = self.rate > 0 && rate > 0;
        self.rate = rate;
        self.capacity = self.earned(burst.max(BURST_MIN));
        if !stays_limited {
            self.balance = self.capacity;
        }
    }

    fn earned(&self, time: Duration) -> i128 {
        time.as_nanos()
            .cast_signed()
            .saturating_mul(self.rate.into())
    }

    fn wait(&self) -> Option<Duration> {
        let nanos = || self.balance.unsigned_abs().div_ceil(self.rate.into());
        (self.balance < 0).then(|| Duration::from_nanos(nanos().try_into().unwrap_or(u64::MAX)))
    }

    fn charge(&mut self, tokens: u32) {
        if self.rate > 0 {
            self.balance -= i128::from(tokens) * NANOS_PER_SECOND;
        }
    }
}
