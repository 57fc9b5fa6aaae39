//! Yielding: while this node serves clients, a backup reads during a short turn each second, and as much more as its deadline
//! demands (decision 73).
//!
//! The load comes from the counters that the host keeps for the metrics, so requests pay nothing for it.

use isthmus_repository::Meter;

use crate::node::Node;
use crate::seams::Counts;
use bytes::Bytes;
use isthmus_engine::VolumeId;
use isthmus_mutation::Mutation;
use isthmus_runtime::{Instant, sleep};
use isthmus_transfer::{Changes, Image, VolumeError};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// A trickle of requests, such as an idle file system's, must not slow backups down.
const BUSY_REQUESTS_PER_SECOND_MIN: u64 = 50;
/// The interval between turns, and between samples of the load. It is far below the time after which a job counts as blocked or idle.
const PERIOD: Duration = Duration::from_secs(1);
/// Any backup work delays the requests that meet it, whatever its priority. Few meet a turn, and small backups need no more.
const TURN: Duration = Duration::from_millis(20);
/// A backup runs at full speed until the first sample, so that one comes early.
const FIRST_SAMPLE_AFTER: Duration = Duration::from_millis(100);

/// Paces the reads of one attempt. None waits unless [`Pacer::follow`] runs.
pub struct Pacer {
    requests_per_second: AtomicU64,
    meter: Arc<Meter>,
    asked_bytes: AtomicU64,
    first_read_at: OnceLock<Instant>,
    /// When the last read is due.
    deadline: Instant,
    /// The start of the first turn. It is the same for all backups of a node, so that they share their turns.
    origin: Instant,
}

/// An image whose reads wait for the backups' turn.
pub struct YieldingImage<I> {
    pub image: I,
    pub pacer: Arc<Pacer>,
}

impl Pacer {
    pub fn new(own: &Node, meter: &Arc<Meter>, reading_time: Duration) -> Arc<Pacer> {
        Arc::new(Pacer {
            requests_per_second: 0.into(),
            meter: Arc::clone(meter),
            asked_bytes: 0.into(),
            first_read_at: OnceLock::new(),
            deadline: Instant::now() + reading_time,
            origin: own.since,
        })
    }

    /// How long the next read may wait, if all reads are spread evenly up to the deadline.
    fn slack(&self, length: u64) -> Duration {
        let start = *self.first_read_at.get_or_init(Instant::now);
        let share = self.asked_bytes.fetch_add(length, Relaxed) as f64
            / self.meter.total_bytes.load(Relaxed).max(1) as f64;
        (self.deadline.max(start) - start)
            .mul_f64(share.min(1.0))
            .saturating_sub(start.elapsed())
    }

    /// Samples the load until it is dropped.
    pub async fn follow(&self, own: &Node) -> Infallible {
        let (mut before, mut before_at) = (own.volumes.counts().await, Instant::now());
        sleep(FIRST_SAMPLE_AFTER).await;
        loop {
            let (now, now_at) = (own.volumes.counts().await, Instant::now());
            let rate = requests_between(&before, &now) as f64 / (now_at - before_at).as_secs_f64();
            self.requests_per_second.store(rate as u64, Relaxed);
            (before, before_at) = (now, now_at);
            sleep(PERIOD).await;
        }
    }
}

impl<I: Image> Image for YieldingImage<I> {
    fn bytes(&self) -> u64 {
        self.image.bytes()
    }

    async fn changes(&self, base: Option<u64>, offset: u64) -> Result<Changes, VolumeError> {
        if base.is_some() && Mutation::BackupMissesChanges.is_on() {
            return Ok(Changes {
                ranges: Vec::new(),
                next: None,
            });
        }
        match self.image.changes(base, offset).await {
            // After an accepted loss, the replicas answer, but none has the base.
            Err(VolumeError::Unavailable(_))
                if base.is_some() && !Mutation::WaitForLostBase.is_on() =>
            {
                self.image.changes(None, offset).await?;
                self.image
                    .changes(base, offset)
                    .await
                    .map_err(|it| VolumeError::NoBase(it.to_string()))
            }
            changes => changes,
        }
    }

    async fn read(&self, offset: u64, length: u64) -> Result<Bytes, VolumeError> {
        let (requests_per_second, slack) = (
            self.pacer.requests_per_second.load(Relaxed),
            self.pacer.slack(length),
        );
        // A read waits only once. If it wakes too late for its turn it still runs, so the backup always progresses.
        if let Some(delay) = read_delay(requests_per_second, self.pacer.origin.elapsed())
            && !slack.is_zero()
        {
            sleep(delay.min(slack)).await;
        }
        self.image.read(offset, length).await
    }
}

/// How long a read must wait, at `elapsed` after the start of the first turn. At most [`PERIOD`].
fn read_delay(requests_per_second: u64, elapsed: Duration) -> Option<Duration> {
    let phase = Duration::from_nanos((elapsed.as_nanos() % PERIOD.as_nanos()) as u64);
    (requests_per_second >= BUSY_REQUESTS_PER_SECOND_MIN && phase >= TURN).then(|| PERIOD - phase)
}

/// A replica that was opened or closed in between counts for nothing.
fn requests_between(before: &BTreeMap<VolumeId, Counts>, now: &BTreeMap<VolumeId, Counts>) -> u64 {
    let increases = now.iter().filter_map(|(volume, now)| {
        let before = before.get(volume)?;
        let served = now.served.saturating_sub(before.served);
        Some(served.max(now.records.saturating_sub(before.records)))
    });
    increases.sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_waits_for_the_next_turn_only_on_a_busy_node() {
        let ms = Duration::from_millis;
        for (requests_per_second, elapsed_ms, delay_ms) in [
            (0, 500, None),
            (49, 500, None),
            (50, 500, Some(500)),
            (50, 0, None),
            (50, 19, None),
            (50, 20, Some(980)),
            (u64::MAX, 7999, Some(1)),
            (u64::MAX, 8000, None),
        ] {
            assert_eq!(
                read_delay(requests_per_second, ms(elapsed_ms)),
                delay_ms.map(ms),
                "{requests_per_second} requests a second, at {elapsed_ms} ms"
            );
        }
    }

    #[test]
    fn reads_are_spread_up_to_the_deadline_and_do_not_wait_after_it() {
        for (hours, waits) in [(40, [0, 10, 20, 30]), (0, [0; 4])] {
            let (meter, now) = (Arc::new(Meter::default()), Instant::now());
            meter.total_bytes.store(400, Relaxed);
            let pacer = Pacer {
                requests_per_second: 0.into(),
                meter,
                asked_bytes: 0.into(),
                first_read_at: now.into(),
                deadline: now + Duration::from_secs(hours * 3600),
                origin: now,
            };
            assert_eq!(
                [100; 4].map(|it| pacer.slack(it).as_secs().div_ceil(3600)),
                waits
            );
        }
    }

    #[test]
    fn a_request_counts_once_on_a_primary_and_on_a_secondary() {
        let one = |volume, served, records| {
            BTreeMap::from([(VolumeId(volume), Counts { served, records })])
        };
        let before = one(1, 100, 1000);
        assert_eq!(requests_between(&before, &one(1, 130, 1020)), 30, "primary");
        assert_eq!(
            requests_between(&before, &one(1, 100, 1020)),
            20,
            "secondary"
        );
        assert_eq!(requests_between(&before, &one(1, 0, 1000)), 0, "reopened");
        assert_eq!(requests_between(&before, &one(2, 0, 5000)), 0, "new");
    }
}
