//! A transfer's rate limit, and the progress that its worker reports.

use crate::node::Node;
use crate::transfer_reports::Transfer;
use isthmus_catalog::JobId;
use isthmus_engine::VolumeId;
use isthmus_runtime::{Instant, now_ms, sleep};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;

/// A changed limit applies within this time. It is also the longest burst after a pause.
const PERIOD: Duration = Duration::from_millis(250);

/// Shared by all volumes of one transfer.
pub struct Pace {
    /// The peer's cluster id.
    peer: u64,
    report: Transfer,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    link_bytes: u64,
    /// The bytes that may be received before the next wait; negative for a debt.
    credit: f64,
    credited_at: Option<Instant>,
    /// The limit, and when it was looked up.
    limit: Option<(Option<u64>, Instant)>,
    /// The done and the total bytes of each volume that has begun.
    volumes: BTreeMap<VolumeId, (u64, u64)>,
}

impl Pace {
    pub fn new(own: &Node, (job, fence): (JobId, u64), peer: u64) -> Pace {
        Pace {
            peer,
            report: own.transfers.begin(job, fence),
            state: Mutex::default(),
        }
    }

    /// The bytes that have come over the link.
    pub fn link_bytes(&self) -> u64 {
        self.state.lock().link_bytes
    }

    /// Counts bytes from the link, and waits for as long as the limit asks.
    pub async fn take(&self, own: &Node, bytes: usize) {
        {
            let mut state = self.state.lock();
            state.link_bytes += bytes as u64;
            state.credit -= bytes as f64;
        }
        while let Some(wait) = self.debt(own) {
            sleep(wait.min(PERIOD)).await;
        }
    }

    /// Reports a volume's done and total bytes.
    pub fn note_progress(&self, volume: VolumeId, progress: (u64, u64)) {
        let mut state = self.state.lock();
        state.volumes.insert(volume, progress);
        let sums = state.volumes.values().fold((0_u64, 0_u64), |sum, it| {
            (sum.0.saturating_add(it.0), sum.1.saturating_add(it.1))
        });
        self.report
            .update(|it| (it.done_bytes, it.total_bytes) = sums);
    }

    /// Reports useful work. A keep-alive is none.
    pub fn note_activity(&self) {
        self.report
            .update(|it| (it.activity, it.obstacle) = (it.activity + 1, None));
    }

    /// Reports the error that is being retried.
    pub fn note_obstacle(&self, why: String) {
        self.report.update(|it| it.obstacle = Some(why));
    }

    fn debt(&self, own: &Node) -> Option<Duration> {
        let (mut state, now) = (self.state.lock(), Instant::now());
        if state.limit.is_none_or(|it| now - it.1 > PERIOD) {
            state.limit = Some((self.share(own), now));
        }
        let passed = state
            .credited_at
            .replace(now)
            .map_or(Duration::ZERO, |it| now - it);
        let Some(rate) = state.limit.and_then(|it| it.0).map(|it| it as f64) else {
            state.credit = 0.0;
            return None;
        };
        state.credit =
            (state.credit + passed.as_secs_f64() * rate).min(PERIOD.as_secs_f64() * rate);
        (state.credit < 0.0).then(|| Duration::from_secs_f64(-state.credit / rate))
    }

    /// The peer's transfers may run on different nodes, so each gets an equal part of its limit.
    fn share(&self, own: &Node) -> Option<u64> {
        let catalog = own.kvdb.catalog();
        let limit = isthmus_control::far::limit(catalog.far.peer_with_id(self.peer)?.1, now_ms())?;
        let transfers = catalog
            .far
            .shared_with(self.peer)
            .filter(|it| it.1.transfer.is_some())
            .count();
        Some((limit / transfers.max(1) as u64).max(1))
    }
}
