//! Keeps a bulk connection, a resync's or a tunnel's, from filling the queue of a narrow link (decision 56).
//!
//! Mirrored writes use another connection, but wait in the same routers. So while the round trip shows a queue, the kernel is told to
//! send no faster than the link delivers. A connection that meets no queue has no limit.

use crate::retransmits::tcp_info;
use rustix::fd::AsRawFd;
use std::time::{Duration, Instant};

/// The queueing delay that a bulk connection may cause.
const QUEUEING_TARGET: Duration = Duration::from_millis(20);
/// The kernel is asked at most this often, and only after [`SAMPLE_BYTES`].
const SAMPLE_INTERVAL: Duration = Duration::from_millis(25);
const SAMPLE_BYTES: usize = 32 << 10;
/// The queue is brought to its target within about this time, or two samples if these take longer.
const HORIZON_MIN: Duration = Duration::from_millis(100);
/// A connection with less than this in the queue is not its cause.
const QUEUED_BYTES_MIN: f64 = 8192.0;
/// A queue that stays for this long at half the rate belongs to other traffic. Yielding to it for good would stall a resync.
const YIELD_MAX: Duration = Duration::from_secs(1);
/// A limit of this many times the delivery rate has no effect, and is lifted.
const SLACK_MAX: f64 = 8.0;
/// So is a limit that is this old.
const IDLE_AFTER: Duration = Duration::from_secs(10);
/// Each sample with a long queue lowers the estimate of the link's rate by this factor.
const STEP_DOWN: f64 = 0.97;

/// What the kernel has measured of a connection.
#[derive(Clone, Copy, Debug)]
struct Sample {
    round_trip: Duration,
    round_trip_min: Duration,
    delivered_bytes_per_second: f64,
}

/// The rate limit of one connection.
#[derive(Debug)]
pub(crate) struct Pacer {
    unsampled_bytes: usize,
    sampled_at: Instant,
    /// The round trip with the queue of other traffic, if there is one.
    foreign_round_trip: Duration,
    /// While the queue is too long: since when the limit has been at its floor, and that floor.
    yielding: Option<(Instant, f64)>,
    /// The estimate of this connection's part of the link, and the samples with a short queue since it was made.
    link_bytes_per_second: f64,
    calm_samples: f64,
    bytes_per_second_max: Option<f64>,
}

impl Pacer {
    pub(crate) fn new(now: Instant) -> Pacer {
        Pacer {
            unsampled_bytes: 0,
            sampled_at: now,
            foreign_round_trip: Duration::ZERO,
            yielding: None,
            link_bytes_per_second: 0.0,
            calm_samples: 0.0,
            bytes_per_second_max: None,
        }
    }

    /// The kernel has taken `bytes` for this socket.
    pub(crate) fn on_sent(&mut self, socket: &impl AsRawFd, bytes: usize) {
        self.unsampled_bytes += bytes;
        if self.unsampled_bytes < SAMPLE_BYTES {
            return;
        }
        self.unsampled_bytes = 0;
        let (now, before) = (Instant::now(), self.bytes_per_second_max);
        if now - self.sampled_at >= SAMPLE_INTERVAL
            && let Some(sample) = sample(socket)
        {
            self.adjust(now, sample);
        }
        if self.bytes_per_second_max != before {
            set_limit(socket, self.bytes_per_second_max);
        }
    }

    fn adjust(&mut self, now: Instant, sample: Sample) {
        let elapsed = now - std::mem::replace(&mut self.sampled_at, now);
        self.foreign_round_trip = self.foreign_round_trip.min(sample.round_trip);
        let base = self.foreign_round_trip.max(sample.round_trip_min);
        let queue = sample.round_trip.saturating_sub(base).as_secs_f64();
        let horizon = ((elapsed + base) * 2).max(HORIZON_MIN).as_secs_f64();
        let factor = 1.0 + (QUEUEING_TARGET.as_secs_f64() - queue) / horizon;
        let delivered = sample.delivered_bytes_per_second;
        if factor < 1.0 && delivered * queue >= QUEUED_BYTES_MIN {
            return self.slow_down(now, sample, factor);
        }
        // Slowly at first, because a shaper's burst allowance hides an excess until it is large.
        self.yielding = None;
        self.calm_samples += 1.0;
        let raised = self.link_bytes_per_second * (STEP_DOWN + self.calm_samples.powi(2) / 2000.0);
        let is_needed = raised < delivered * SLACK_MAX && elapsed < IDLE_AFTER;
        self.bytes_per_second_max = self.bytes_per_second_max.and(is_needed.then_some(raised));
    }

    fn slow_down(&mut self, now: Instant, sample: Sample, factor: f64) {
        let delivered = sample.delivered_bytes_per_second;
        let limit = self.bytes_per_second_max.unwrap_or(f64::MAX);
        // A burst inflates the measured rate, so the estimate starts again until a limit has had an effect.
        let yielding = self.yielding.filter(|_| delivered > limit * 0.75);
        let link = match yielding {
            Some(_) => self.link_bytes_per_second * STEP_DOWN,
            None => delivered.min(limit),
        };
        let (since, floor) = yielding.unwrap_or((now, link / 2.0));
        let limit = (link * factor).max(floor);
        (self.link_bytes_per_second, self.calm_samples) = (link.max(floor), 0.0);
        if limit > floor || now - since < YIELD_MAX + sample.round_trip {
            self.yielding = Some((if limit > floor { now } else { since }, floor));
            self.bytes_per_second_max = Some(limit);
        } else {
            self.foreign_round_trip = sample.round_trip;
            (self.yielding, self.bytes_per_second_max) = (None, None);
        }
    }
}

/// Reads `tcpi_rtt`, `tcpi_min_rtt` and `tcpi_delivery_rate`, the last of which came with Linux 4.9.
fn sample(socket: &impl AsRawFd) -> Option<Sample> {
    let info = tcp_info::<168>(socket)?;
    let micros = |at: usize| {
        let field = u32::from_ne_bytes(*info[at..].first_chunk()?);
        Some(Duration::from_micros(field.into()))
    };
    Some(Sample {
        round_trip: micros(68)?,
        round_trip_min: micros(148)?,
        delivered_bytes_per_second: u64::from_ne_bytes(*info[160..].first_chunk()?) as f64,
    })
}

fn set_limit(socket: &impl AsRawFd, bytes_per_second: Option<f64>) {
    // The cast saturates, and the greatest value means no limit.
    let rate = bytes_per_second.map_or(u32::MAX, |it| it as u32);
    // SAFETY: the kernel reads the four bytes of `rate`.
    let outcome = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_MAX_PACING_RATE,
            (&raw const rate).cast(),
            size_of::<u32>() as libc::socklen_t,
        )
    };
    if outcome != 0 {
        let error = std::io::Error::last_os_error();
        tracing::debug!(%error, "a bulk connection may fill the queue of its link");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    const MS: Duration = Duration::from_millis(1);

    /// Sends for 20 s over a link with a buffer of one second, in which other traffic keeps `foreign` queued. Without a limit, TCP sends
    /// half as much again as the link takes. Returns the link's use in percent and our longest queue, both of the last 10 s.
    fn run(capacity: f64, round_trip: Duration, foreign: Duration) -> (f64, Duration) {
        let start = Instant::now();
        let mut pacer = Pacer::new(start);
        let (mut queued, mut unsampled, mut moved, mut longest) = (0.0, 0.0, 0.0, Duration::ZERO);
        for ms in 1..=20_000 {
            let rate = pacer.bytes_per_second_max.unwrap_or(f64::MAX);
            queued = f64::min(queued + rate.min(capacity * 1.5) / 1000.0, capacity);
            let delivered = queued.min(capacity / 1000.0);
            (queued, unsampled) = (queued - delivered, unsampled + delivered);
            let (now, queue) = (start + ms * MS, Duration::from_secs_f64(queued / capacity));
            // The socket asks for more when half of its unsent bytes have left.
            if unsampled >= 131_072.0 && now - pacer.sampled_at >= SAMPLE_INTERVAL {
                let sample = Sample {
                    round_trip: round_trip + foreign + queue,
                    round_trip_min: round_trip,
                    delivered_bytes_per_second: delivered * 1000.0,
                };
                pacer.adjust(now, sample);
                unsampled = 0.0;
            }
            if ms > 10_000 {
                (moved, longest) = (moved + delivered, longest.max(queue));
            }
        }
        (moved * 10.0 / capacity, longest)
    }

    #[test]
    fn a_link_is_filled_and_its_queue_stays_short_even_behind_other_traffic() {
        let none = Duration::ZERO;
        for capacity in [1e6, 6.25e6, 125e6, 1.25e9] {
            for (round_trip, foreign) in [(MS / 10, none), (10 * MS, none), (MS, 60 * MS)] {
                let (percent, queue) = run(capacity, round_trip, foreign);
                let case = format!("{capacity} B/s, {round_trip:?}, {foreign:?}");
                assert!(percent >= 90.0, "{case}: {percent} %");
                assert!(queue < 50 * MS, "{case}: {queue:?}");
            }
        }
    }

    #[test]
    fn the_kernel_measures_a_connection_and_takes_its_limit() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut far, _) = listener.accept().unwrap();
        for _ in 0..4 {
            near.write_all(&[0; 1000]).unwrap();
            far.read_exact(&mut [0; 1000]).unwrap();
            far.write_all(&[0]).unwrap();
            near.read_exact(&mut [0]).unwrap();
        }
        let sample = sample(&near).unwrap();
        assert!(sample.round_trip_min <= sample.round_trip, "{sample:?}");
        assert!(sample.delivered_bytes_per_second > 0.0, "{sample:?}");
        // `tcpi_max_pacing_rate`.
        let limit = || u64::from_ne_bytes(*tcp_info::<120>(&near).unwrap().last_chunk().unwrap());
        set_limit(&near, Some(1e6));
        assert_eq!(limit(), 1_000_000);
        set_limit(&near, None);
        assert!(limit() >= u32::MAX.into());
    }
}
