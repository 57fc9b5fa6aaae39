//! One series: a point every ten seconds for ten minutes, and before that one every two minutes, up to six hours back.

use isthmus_api::LatencyPoint;
use std::collections::VecDeque;

/// The length of a new point.
pub const FINE_SECONDS: u32 = 10;
const FINE_POINTS_MAX: usize = 60;
const COARSE_SECONDS: u32 = 120;
const KEPT_SECONDS: u64 = 6 * 3600;
/// Holds the bound even where the wall clock jumps.
const COARSE_POINTS_MAX: usize = (KEPT_SECONDS / COARSE_SECONDS as u64) as usize;

/// Points, oldest first.
#[derive(Debug, Default)]
pub struct Series {
    coarse: VecDeque<LatencyPoint>,
    fine: VecDeque<LatencyPoint>,
}

impl Series {
    /// In the ten seconds before `at_seconds`, `count` things took `sum_us` together.
    pub fn note(&mut self, at_seconds: u64, count: u64, sum_us: u64) {
        let Some(mean_us) = sum_us.checked_div(count).map(narrowed) else {
            return;
        };
        if self.fine.len() == FINE_POINTS_MAX
            && let Some(oldest) = self.fine.pop_front()
        {
            self.coarsen(oldest);
        }
        self.fine.push_back(LatencyPoint {
            at_ms: at_seconds * 1000,
            seconds: FINE_SECONDS,
            count: narrowed(count),
            mean_us,
            worst_us: mean_us,
        });
    }

    /// Forgets what is too old, or lies ahead because the clock went back. Returns whether anything is left.
    pub fn prune(&mut self, now_seconds: u64) -> bool {
        let kept = now_seconds.saturating_sub(KEPT_SECONDS)..=now_seconds;
        for points in [&mut self.coarse, &mut self.fine] {
            points.retain(|point| kept.contains(&(point.at_ms / 1000)));
        }
        !self.coarse.is_empty() || !self.fine.is_empty()
    }

    pub fn points(&self) -> Vec<LatencyPoint> {
        self.coarse.iter().chain(&self.fine).copied().collect()
    }

    fn coarsen(&mut self, point: LatencyPoint) {
        let slot = |point: &LatencyPoint| point.at_ms / 1000 / u64::from(COARSE_SECONDS);
        match self.coarse.back_mut() {
            Some(last) if slot(last) == slot(&point) => {
                let sum_us = |it: &LatencyPoint| u128::from(it.count) * u128::from(it.mean_us);
                let count = u64::from(last.count) + u64::from(point.count);
                let rounded =
                    (sum_us(last) + sum_us(&point) + u128::from(count / 2)) / u128::from(count);
                let later_ms = point.at_ms.saturating_sub(last.at_ms);
                *last = LatencyPoint {
                    at_ms: point.at_ms,
                    seconds: last.seconds.saturating_add(narrowed(later_ms / 1000)),
                    count: narrowed(count),
                    mean_us: narrowed(rounded),
                    worst_us: last.worst_us.max(point.worst_us),
                };
            }
            _ => {
                if self.coarse.len() == COARSE_POINTS_MAX {
                    self.coarse.pop_front();
                }
                self.coarse.push_back(point);
            }
        }
    }
}

fn narrowed(number: impl TryInto<u32>) -> u32 {
    number.try_into().unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_of_samples_leaves_six_hours_in_240_points_and_keeps_a_spike() {
        let (mut series, end) = (Series::default(), 86_400);
        for at in (10..=end).step_by(10) {
            let (count, each_us) = if at == end - 3600 {
                (11, 9000)
            } else {
                (1, 1000)
            };
            series.note(at, count, count * each_us);
            series.prune(at);
        }
        let points = series.points();
        assert!(points.len() <= 240, "{}", points.len());
        assert_eq!(end - points[0].at_ms / 1000, KEPT_SECONDS - 110);
        assert!(points.is_sorted_by_key(|point| point.at_ms));
        let spike = points.iter().find(|it| it.worst_us == 9000).unwrap();
        assert_eq!((spike.seconds, spike.count), (120, 22));
        assert!(spike.mean_us.abs_diff(5000) <= 2, "{spike:?}");
    }

    #[test]
    fn idle_time_has_no_points_and_old_ones_go() {
        let mut series = Series::default();
        series.note(1000, 0, 0);
        assert!(!series.prune(1000));
        series.note(1010, 2, 50);
        assert!(series.prune(1010 + KEPT_SECONDS));
        assert!(!series.prune(1011 + KEPT_SECONDS));
        series.note(2000, 2, 50);
        assert!(!series.prune(1999), "the clock went back");
    }
}
