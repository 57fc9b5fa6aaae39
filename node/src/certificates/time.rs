//! Which time a node judges certificates by: pure.
//!
//! It counts on from the time that the cluster agreed on last. Its wall clock is believed only if it says a little more than that.

use isthmus_control::time::{AGREED_EVERY, SET_CLOCK_MS_MIN};
use std::time::{Duration, Instant};

/// A node that starts finds an agreed time that is up to one period old. The second period is for clocks that differ.
const CLOCK_AHEAD_MAX: Duration = AGREED_EVERY.saturating_mul(2);
/// Longer than a starting node takes to find its peers.
const ALONE_MAX: Duration = Duration::from_secs(5);

/// What a node knows of the cluster's time.
#[derive(Clone, Copy, Debug)]
pub struct ClusterTime {
    agreed_ms: u64,
    heard: Instant,
    accompanied: Instant,
}

/// The time, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// What has expired by this time is refused.
    pub judged: u64,
    /// What is due by this time is renewed. It is later only if the cluster can't agree, and the clock may be right after all.
    pub feared: u64,
    /// What the clock says.
    pub wall: u64,
}

impl ClusterTime {
    /// Nothing was agreed on.
    pub fn new(now: Instant) -> ClusterTime {
        ClusterTime {
            agreed_ms: 0,
            heard: now,
            accompanied: now,
        }
    }

    /// Takes the catalog's time, and whether the node has sessions with a majority.
    pub fn hear(&mut self, now: Instant, agreed_ms: u64, has_majority: bool) {
        if agreed_ms != self.agreed_ms {
            (self.agreed_ms, self.heard) = (agreed_ms, now);
        }
        if has_majority {
            self.accompanied = now;
        }
    }

    /// The time when the clocks say this, at a node whose own certificate ends then.
    pub fn at(&self, now: Instant, wall_ms: u64, own_end_seconds: u64) -> Now {
        let (wall, since) = (Duration::from_millis(wall_ms), now - self.heard);
        let counted = Duration::from_millis(self.agreed_ms) + since;
        let is_believed =
            self.agreed_ms == 0 || (counted..counted + CLOCK_AHEAD_MAX).contains(&wall);
        let judged = if is_believed { wall } else { counted };
        let is_alone = now - self.accompanied > ALONE_MAX;
        let is_adrift = since > CLOCK_AHEAD_MAX || is_alone;
        // Clocks that ran ahead can leave an agreed time by which every certificate has expired. Only sessions can correct that.
        let is_locked_out = is_alone
            && wall_ms >= SET_CLOCK_MS_MIN
            && (wall.as_secs()..judged.as_secs()).contains(&own_end_seconds);
        Now {
            judged: if is_locked_out { wall } else { judged }.as_secs(),
            feared: if is_adrift { judged.max(wall) } else { judged }.as_secs(),
            wall: wall.as_secs(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AGREED: u64 = 1_800_000_000;
    const YEAR: u64 = 365 * 86_400;
    const END: u64 = AGREED + YEAR;

    #[test]
    fn a_clock_counts_only_near_the_agreed_time() {
        let start = Instant::now();
        let mut time = ClusterTime::new(start);
        assert_eq!(time.at(start, 40_000, END).judged, 40);
        time.hear(start, AGREED * 1000, true);
        let soon = start + Duration::from_secs(3);
        for (wall, judged) in [(40, 3), (AGREED + 600, 600), (AGREED + 9 * YEAR, 3)] {
            let now = time.at(soon, wall * 1000, END);
            assert_eq!((now.judged, now.feared), (AGREED + judged, AGREED + judged));
        }
        // Alone, it may have been off for years.
        let alone = time.at(
            start + Duration::from_secs(9),
            (AGREED + 9 * YEAR) * 1000,
            END,
        );
        assert_eq!(
            (alone.judged, alone.feared),
            (AGREED + 9, AGREED + 9 * YEAR)
        );
    }

    #[test]
    fn an_agreed_time_that_ran_ahead_does_not_keep_a_lone_node_out() {
        let (start, ahead) = (Instant::now(), AGREED + 5 * YEAR);
        let mut time = ClusterTime::new(start);
        time.hear(start, ahead * 1000, true);
        let judged = |seconds, wall: u64| {
            time.at(start + Duration::from_secs(seconds), wall * 1000, END)
                .judged
        };
        assert_eq!(judged(3, AGREED), ahead + 3, "it is not alone yet");
        assert_eq!(judged(9, AGREED), AGREED);
        assert_eq!(judged(9, 40), ahead + 9, "its clock is not set");
        assert_eq!(judged(9, END + 1), ahead + 9, "expired by either time");
    }
}
