//! The window of unacknowledged bytes on the link to one peer.
//!
//! TCP fills every queue on a narrow path, and a small write of another volume then waits behind all of it. The window keeps these queues
//! short: it shrinks while acknowledgements take longer than the link's shortest round trip, and grows while they don't. The peer's disk
//! time is left out. The idea is LEDBAT's (RFC 6817), with steps in proportion to the window.

use crate::wire::RECORD_BLOCKS_MAX;
use isthmus_engine::{BLOCK_BYTES, Time};
use std::time::Duration;

/// The queueing delay that busy volumes may cause.
const QUEUEING_TARGET: Duration = Duration::from_millis(25);
/// A database page is not split.
pub(super) const STEP_BYTES_MIN: u64 = 16 << 10;
pub(super) const STEP_BYTES_MAX: u64 = RECORD_BLOCKS_MAX * BLOCK_BYTES;
/// A window holds at least this many steps, so that the link does not idle between them.
const STEPS_MIN: u64 = 4;
/// With a long path or a slow disk it holds more, so that sending one step takes about this long, and is not mistaken for a queue.
const STEP_TIME: Duration = Duration::from_millis(8);
const BYTES_MIN: u64 = 2 * STEP_BYTES_MIN;
const BYTES_MAX: u64 = 1 << 30;
/// 20 ms at 50 Mbit/s. A fast link reaches whole records in nine round trips.
const FIRST_BYTES: u64 = 128 << 10;
/// After this long without traffic the link may have changed, and the window starts from at most [`IDLE_BYTES_MAX`].
const IDLE_AFTER: Duration = Duration::from_secs(1);
const IDLE_BYTES_MAX: u64 = 2 << 20;
/// A peer that acknowledges something this often is working.
const STEADY_GAP_MAX: Duration = Duration::from_millis(100);

/// The state of the link to one peer.
#[derive(Debug)]
pub(super) struct LinkWindow {
    bytes: u64,
    steps: u64,
    /// The round trip without queues.
    base: Duration,
    /// The window is adjusted once a round trip: when a record ordered after this time is acknowledged.
    round_began: Time,
    /// The shortest time on the wire in this round. Only a standing queue raises it; a single stall does not.
    round_shortest: Duration,
    /// Whether the window has delayed or split a write in this round.
    is_limiting: bool,
    acknowledged_at: Time,
    /// Since when acknowledgements have come without a gap.
    steady_since: Time,
}

impl Default for LinkWindow {
    fn default() -> LinkWindow {
        LinkWindow {
            bytes: FIRST_BYTES,
            steps: STEPS_MIN,
            base: Duration::MAX,
            round_began: Time::default(),
            round_shortest: Duration::MAX,
            is_limiting: false,
            acknowledged_at: Time::default(),
            steady_since: Time::default(),
        }
    }
}

impl LinkWindow {
    /// The longest record to send, a power of two.
    pub fn step_bytes(&self) -> u64 {
        1 << (self.bytes / self.steps)
            .clamp(STEP_BYTES_MIN, STEP_BYTES_MAX)
            .ilog2()
    }

    /// How much one volume may have unacknowledged while the others have `others_bytes`: always at least one step.
    pub fn limit(&self, others_bytes: u64) -> u64 {
        let rest = self.bytes.saturating_sub(others_bytes);
        self.step_bytes().max(rest / 4 * 3)
    }

    pub fn note_limiting(&mut self) {
        self.is_limiting = true;
    }

    /// A record is about to be sent while none is on its way.
    pub fn note_first(&mut self, now: Time) {
        if now.since(self.acknowledged_at) > IDLE_AFTER {
            self.bytes = self.bytes.min(IDLE_BYTES_MAX);
        }
    }

    /// The peer has acknowledged a record that spent `disk` in its journal, while `sent_bytes` were unacknowledged. Returns whether the
    /// record only waited its turn: the peer was quick, and has acknowledged other records all the while.
    pub fn on_acknowledged(
        &mut self,
        now: Time,
        ordered: Time,
        disk: Duration,
        sent_bytes: u64,
    ) -> bool {
        if now.since(self.acknowledged_at.max(ordered)) > STEADY_GAP_MAX {
            self.steady_since = now;
        }
        self.acknowledged_at = now;
        let wire = now.since(ordered).saturating_sub(disk);
        self.base = self.base.min(wire);
        self.round_shortest = self.round_shortest.min(wire);
        if ordered >= self.round_began {
            self.adjust(wire, disk, sent_bytes);
            (self.round_began, self.round_shortest) = (now, Duration::MAX);
            self.is_limiting = false;
            let steps = (self.base + disk).as_micros() / STEP_TIME.as_micros();
            self.steps = STEPS_MIN.max(steps as u64);
        }
        self.steady_since <= ordered && disk <= STEADY_GAP_MAX
    }

    fn adjust(&mut self, wire: Duration, disk: Duration, sent_bytes: u64) {
        let (standing, latest) = (self.round_shortest - self.base, wire - self.base);
        if standing > QUEUEING_TARGET {
            if self.bytes == BYTES_MIN {
                // The delay is not ours: the route has changed, or other traffic fills the queue.
                self.base = self.round_shortest;
            } else if sent_bytes > STEP_BYTES_MIN {
                let fixed = self.base + disk;
                self.scale(fixed + QUEUEING_TARGET, fixed + standing);
            }
        } else if latest < QUEUEING_TARGET && self.is_limiting {
            self.scale(QUEUEING_TARGET * 3 - latest, QUEUEING_TARGET * 2);
        }
    }

    fn scale(&mut self, times: Duration, by: Duration) {
        let bytes = u128::from(self.bytes) * times.as_micros() / by.as_micros();
        self.bytes = bytes.clamp(BYTES_MIN.into(), BYTES_MAX.into()) as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::VecDeque;

    const MS: Duration = Duration::from_millis(1);

    /// One greedy volume on a link with an endless queue.
    struct Path {
        window: LinkWindow,
        now: Time,
        free_at: Time,
        /// When each record was ordered, when it is acknowledged, and its bytes.
        sent: VecDeque<(Time, Time, u64)>,
    }

    impl Path {
        fn new() -> Path {
            let now = Time(1_000_000_000);
            Path {
                window: LinkWindow::default(),
                now,
                free_at: now,
                sent: VecDeque::new(),
            }
        }

        /// Runs for ten seconds. Returns the link's use in percent and the longest queue, both of the last five.
        fn run(&mut self, rate: u64, round_trip: Duration, disk: Duration) -> (u64, Duration) {
            let (half, end) = (self.now + 5000 * MS, self.now + 10_000 * MS);
            let (mut moved, mut longest) = (0, Duration::ZERO);
            let mut sent_bytes: u64 = self.sent.iter().map(|(_, _, bytes)| bytes).sum();
            while self.now < end {
                let step = self.window.step_bytes();
                while sent_bytes + step <= self.window.limit(0) {
                    let takes = Duration::from_nanos(step * 1_000_000_000 / rate);
                    self.free_at = self.free_at.max(self.now) + takes;
                    let acknowledged = self.free_at + round_trip + disk;
                    self.sent.push_back((self.now, acknowledged, step));
                    sent_bytes += step;
                }
                self.window.note_limiting();
                if self.now > half {
                    longest = longest.max(self.free_at.since(self.now));
                }
                let (ordered, acknowledged, bytes) = self.sent.pop_front().unwrap();
                self.now = self.now.max(acknowledged);
                self.window
                    .on_acknowledged(self.now, ordered, disk, sent_bytes);
                sent_bytes -= bytes;
                moved += if self.now > half { bytes } else { 0 };
            }
            (moved * 100 / (5 * rate), longest)
        }
    }

    #[test]
    fn a_link_is_filled_and_its_queue_stays_short() {
        for rate in [1_000_000, 6_250_000, 125_000_000, 1_250_000_000] {
            for (round_trip, disk) in [(MS / 10, MS), (10 * MS, MS), (MS, 60 * MS)] {
                let (percent, queue) = Path::new().run(rate, round_trip, disk);
                let case = format!("{rate} B/s, {round_trip:?}, {disk:?}: {percent} %, {queue:?}");
                assert!(percent >= 90 && queue < 100 * MS, "{case}");
            }
        }
    }

    #[test]
    fn the_window_follows_a_link_that_changes() {
        let mut path = Path::new();
        for (rate, round_trip) in [
            (125_000_000, MS),
            (6_250_000, MS),
            (6_250_000, 80 * MS),
            (125_000_000, MS),
        ] {
            let (percent, queue) = path.run(rate, round_trip, MS);
            let case = format!("{rate} B/s, {round_trip:?}: {percent} %, {queue:?}");
            assert!(percent >= 90 && queue < 100 * MS, "{case}");
        }
    }
}
