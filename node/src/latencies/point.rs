//! The requests of one series in one interval.

use isthmus_api::{LatencyKind, LatencyPoint};
use isthmus_host::{Histogram, Served};
use serde::{Deserialize, Serialize};

/// A [`LatencyPoint`] in less memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Point {
    at_seconds: u64,
    bytes: u64,
    seconds: u32,
    count: u32,
    mean_us: u32,
    worst_us: u32,
    percentiles: Percentiles,
    /// Those of its two minutes, up to and including this point. Percentiles can't be merged, so the merged point takes these.
    slot_percentiles: Percentiles,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Percentiles {
    p50_us: u32,
    p99_us: u32,
}

impl Point {
    /// The requests of the `seconds` before `at_seconds`, if there were any. `slot` has those of their two minutes so far.
    pub fn new(at_seconds: u64, seconds: u32, served: &Served, slot: &Histogram) -> Option<Point> {
        let (count, sum_us) = (served.latency.count(), served.latency.sum().as_micros());
        let mean_us = narrowed(sum_us.checked_div(count.into())?);
        Some(Point {
            at_seconds,
            bytes: served.bytes,
            seconds,
            count: narrowed(count),
            mean_us,
            worst_us: mean_us,
            percentiles: Percentiles::of(&served.latency),
            slot_percentiles: Percentiles::of(slot),
        })
    }

    /// The time that all its requests took together.
    pub fn sum_us(&self) -> u64 {
        u64::from(self.count) * u64::from(self.mean_us)
    }

    /// Adds a later point of the same two minutes.
    pub fn merge_within_slot(&mut self, later: &Point) {
        self.merge(later);
        self.percentiles = later.slot_percentiles;
    }

    /// Adds a later point. The median becomes the mean of both medians by their counts, and the higher 99th percentile stays.
    pub fn merge(&mut self, later: &Point) {
        let count = u64::from(self.count) + u64::from(later.count);
        let mean = |one: u32, other: u32| {
            let sum = u128::from(self.count) * u128::from(one)
                + u128::from(later.count) * u128::from(other);
            narrowed((sum + u128::from(count / 2)) / u128::from(count.max(1)))
        };
        let later_seconds = later.at_seconds.saturating_sub(self.at_seconds);
        *self = Point {
            bytes: self.bytes.saturating_add(later.bytes),
            seconds: self.seconds.saturating_add(narrowed(later_seconds)),
            count: narrowed(count),
            mean_us: mean(self.mean_us, later.mean_us),
            worst_us: self.worst_us.max(later.worst_us),
            percentiles: Percentiles {
                p50_us: mean(self.percentiles.p50_us, later.percentiles.p50_us),
                p99_us: self.percentiles.p99_us.max(later.percentiles.p99_us),
            },
            ..*later
        };
    }

    /// With the fields that have a meaning for this kind.
    pub fn shown(&self, kind: LatencyKind) -> LatencyPoint {
        let has_bytes = matches!(kind, LatencyKind::Write | LatencyKind::Read);
        let has_percentiles = kind != LatencyKind::RoundTrip;
        LatencyPoint {
            at_ms: self.at_seconds.saturating_mul(1000),
            seconds: self.seconds,
            count: self.count,
            mean_us: self.mean_us,
            worst_us: self.worst_us,
            bytes: has_bytes.then_some(self.bytes),
            p50_us: has_percentiles.then_some(self.percentiles.p50_us),
            p99_us: has_percentiles.then_some(self.percentiles.p99_us),
        }
    }
}

impl Percentiles {
    fn of(latency: &Histogram) -> Percentiles {
        Percentiles {
            p50_us: percentile_us(latency, 50),
            p99_us: percentile_us(latency, 99),
        }
    }
}

/// Interpolates linearly within a bucket, like Prometheus's `histogram_quantile`. Beyond the last bound, it is that bound.
fn percentile_us(latency: &Histogram, percent: u128) -> u32 {
    // Ranks are in hundredths of a request.
    let rank = u128::from(latency.count()) * percent;
    let (mut lower_us, mut lower_rank) = (0, 0);
    for (bound, count) in latency.cumulative() {
        let (upper_us, upper_rank) = (bound.as_micros(), u128::from(count) * 100);
        if lower_rank < rank && rank <= upper_rank {
            let above_us = (upper_us - lower_us) * (rank - lower_rank) / (upper_rank - lower_rank);
            return narrowed(lower_us + above_us);
        }
        (lower_us, lower_rank) = (upper_us, upper_rank);
    }
    narrowed(lower_us)
}

fn narrowed(number: impl TryInto<u32>) -> u32 {
    number.try_into().unwrap_or(u32::MAX)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use std::time::Duration;

    /// Requests of 4 KiB: how many, and the microseconds that each took.
    pub fn served(requests: &[(u64, u64)]) -> Served {
        let mut served = Served::default();
        for (count, each_us) in requests {
            served.bytes += count * 4096;
            (0..*count).for_each(|_| served.latency.note(Duration::from_micros(*each_us)));
        }
        served
    }

    #[test]
    fn a_percentile_is_interpolated_within_its_bucket() {
        let latency = served(&[(80, 100), (16, 1000), (4, 3000)]).latency;
        assert_eq!(percentile_us(&latency, 50), 64 + 64 * 50 / 80);
        assert_eq!(percentile_us(&latency, 99), 2048 + 2048 * 3 / 4);
        let beyond = served(&[(1, 100), (1, 60_000_000)]).latency;
        assert_eq!(percentile_us(&beyond, 99), 1 << 25);
    }
}
