//! An operation's progress and rate limit.

use isthmus_runtime::Instant;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The progress of operations. They only add to the counters, so use a new meter for each attempt.
#[derive(Debug, Default)]
pub struct Meter {
    /// The part of `total_bytes` that is finished.
    pub done_bytes: AtomicU64,
    /// The bytes that this attempt has to back up, restore or check. It grows while the work is planned.
    pub total_bytes: AtomicU64,
    /// Bytes of packs and index files written to the repository.
    pub stored_bytes: AtomicU64,
    /// Rises with any useful work.
    pub activity: AtomicU64,
    /// The limit on volume bytes read or written, and on pack bytes that a check reads. Zero means none. It may change at any time.
    pub bytes_per_second_max: AtomicU64,
    /// When the bytes admitted so far are paid for.
    paid_at: Mutex<Option<Instant>>,
    damage: Mutex<Option<DamageSeen>>,
}

/// Damage that an operation has met, even if it has succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamageSeen {
    /// For people.
    pub text: String,
    /// False if the repository had a mark of it already.
    pub is_new: bool,
}

impl Meter {
    /// A meter with an optional rate limit.
    pub fn new(bytes_per_second_max: Option<u64>) -> Self {
        Self {
            bytes_per_second_max: bytes_per_second_max.unwrap_or(0).into(),
            ..Self::default()
        }
    }

    /// The first new damage that was met, or else the first known one.
    pub fn damage(&self) -> Option<DamageSeen> {
        self.damage.lock().clone()
    }

    /// Records damage.
    pub fn note_damage(&self, text: String, is_new: bool) {
        let mut damage = self.damage.lock();
        if damage.as_ref().is_none_or(|it| is_new && !it.is_new) {
            *damage = Some(DamageSeen { text, is_new });
        }
    }

    pub(crate) fn tick(&self) {
        self.activity.fetch_add(1, Relaxed);
    }

    pub(crate) fn planned(&self, bytes: u64) {
        self.total_bytes.fetch_add(bytes, Relaxed);
        self.tick();
    }

    pub(crate) fn done(&self, bytes: u64) {
        self.done_bytes.fetch_add(bytes, Relaxed);
        self.tick();
    }

    pub(crate) fn stored(&self, bytes: u64) {
        self.stored_bytes.fetch_add(bytes, Relaxed);
        self.tick();
    }

    /// Waits until the rate limit admits `bytes` more.
    pub(crate) async fn pace(&self, bytes: u64) {
        // Makes up for timers that fire late.
        const BURST: Duration = Duration::from_millis(50);
        let rate = self.bytes_per_second_max.load(Relaxed);
        if rate == 0 {
            return;
        }
        let start = {
            let (mut paid_at, now) = (self.paid_at.lock(), Instant::now());
            let start = paid_at.map_or(now, |at| at.max(now - BURST));
            *paid_at = Some(start + Duration::from_secs_f64(bytes as f64 / rate as f64));
            start
        };
        isthmus_runtime::sleep_until(start).await;
        self.tick();
    }
}
