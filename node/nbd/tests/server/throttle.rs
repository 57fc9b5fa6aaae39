//! The token buckets, on simulated time.

use isthmus_nbd::throttle::{Allowance, Rates};
use std::time::Duration;

const MIB: u64 = 1 << 20;

/// A client that always has a request ready. Its timers fire up to 20 ms late.
#[derive(Default)]
struct Client {
    allowance: Allowance,
    now: Duration,
}

impl Client {
    fn limit(&mut self, iops: u64, bytes_per_second: u64, burst_seconds: u64) {
        let burst = Duration::from_secs(burst_seconds);
        self.allowance.set(
            self.now,
            Rates {
                iops,
                bytes_per_second,
                burst,
            },
        );
    }

    /// Checks how many requests pass in this time, to within 1 %.
    #[track_caller]
    fn passes(&mut self, seconds: u64, bytes: u32, expected: u64) {
        let (end, mut count) = (self.now + Duration::from_secs(seconds), 0);
        while self.now < end && count < 2 * expected {
            match self.allowance.take(self.now, bytes) {
                Ok(()) => count += 1,
                Err(wait) => self.now += wait + Duration::from_millis(count * 13 % 21),
            }
        }
        assert!(
            count.abs_diff(expected) <= expected / 100,
            "{count}, not {expected}"
        );
    }
}

#[test]
fn the_tighter_limit_holds_for_any_size_of_request() {
    for (iops, bandwidth, bytes, seconds, expected) in [
        (10, 0, 4096, 60, 600),
        (30_000, 0, 512, 20, 600_000),
        (0, MIB, 4096, 60, 15_360),
        (0, MIB, 32 << 20, 6400, 200),
        (1000, 10 * MIB, 4096, 60, 60_000),
        (1000, 10 * MIB, 1 << 20, 60, 600),
    ] {
        let mut client = Client::default();
        client.limit(iops, bandwidth, 0);
        client.passes(seconds, bytes, expected);
    }
}

#[test]
fn a_burst_is_earned_by_idling_and_has_a_cap() {
    let mut client = Client::default();
    client.limit(1000, 0, 30);
    client.passes(10, 4096, 40_000);
    for (idle_seconds, expected) in [(0, 10_000), (5, 15_000), (3600, 40_000)] {
        client.now += Duration::from_secs(idle_seconds);
        client.limit(1000, 0, 30);
        client.passes(10, 4096, expected);
    }
}

#[test]
fn a_change_applies_at_once() {
    let mut client = Client::default();
    client.limit(u64::MAX, u64::MAX, u64::MAX);
    client.limit(100, MIB, 0);
    client.passes(60, 4096, 6000);
    assert_eq!(client.allowance.take(client.now, 32 << 20), Ok(()));
    assert!(client.allowance.take(client.now, 0).is_err());
    client.limit(5000, 0, 0);
    client.passes(10, 4096, 50_000);
}
