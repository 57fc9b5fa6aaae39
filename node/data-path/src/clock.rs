//! The clock that counts for leases: CLOCK_BOOTTIME, which also runs while the machine sleeps. And the wall clock, for people.

use isthmus_engine::Time;
use std::sync::atomic::{AtomicI64, Ordering};

/// The offset from the wall clock to the clocks of most nodes. Like the clock, it is the same for the whole process.
static CORRECTION_MS: AtomicI64 = AtomicI64::new(0);

/// This machine's time now.
pub fn now() -> Time {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    let seconds = u64::try_from(now.tv_sec).expect("CLOCK_BOOTTIME is not negative");
    let nanoseconds = u64::try_from(now.tv_nsec).expect("nanoseconds are not negative");
    Time(seconds * 1_000_000_000 + nanoseconds)
}

/// Wall-clock time in ms since 1970, for people.
pub fn now_ms() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since.map_or(0, |duration| {
        u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
    })
}

/// Wall-clock time by the clocks of most nodes, in ms since 1970. Credentials expire by it.
pub fn corrected_ms() -> u64 {
    now_ms().saturating_add_signed(CORRECTION_MS.load(Ordering::Relaxed))
}

/// Sets what [`corrected_ms`] adds to the wall clock.
pub fn correct_by(ms: i64) {
    CORRECTION_MS.store(ms, Ordering::Relaxed);
}
