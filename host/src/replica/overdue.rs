//! Requests that have waited too long (I15). The wait is observed; its cause is named if it is known.

use super::Replica;
use crate::status::{Obstacle, Overdue};
use isthmus_engine::{Standing, Time};
use std::time::Duration;

/// Longer than it takes by default to drop a silent member, so an ordinary shrink is not reported twice.
const OVERDUE_AFTER: Duration = Duration::from_secs(3);

impl<R> Replica<R> {
    /// The oldest request of a client, if it is overdue.
    pub(super) fn overdue(&self, now: Time) -> Option<Overdue> {
        let is_overdue = |since: &Time| now.since(*since) >= OVERDUE_AFTER;
        let oldest = (self.requests.oldest().into_iter()).chain(self.barrier.oldest());
        let Some(since) = oldest.min().filter(is_overdue) else {
            return Some(Overdue {
                since: self.images.oldest_read().filter(is_overdue)?,
                waits_for: Obstacle::Disk,
                is_stalled: true,
            });
        };
        let is_stalled = is_overdue(&self.requests.progressed_at());
        Some(Overdue {
            since,
            waits_for: self.obstacle(now, is_stalled),
            is_stalled,
        })
    }

    fn obstacle(&self, now: Time, is_stalled: bool) -> Obstacle {
        if let Standing::Serving { frozen: Some(wait) } = self.engine.standing(now) {
            return Obstacle::Frozen(wait);
        }
        let lagging = self.engine.lagging_members();
        match self.requests.obstacle() {
            Some(obstacle) if !is_stalled => obstacle.clone(),
            _ if !lagging.is_empty() => Obstacle::Members(lagging),
            _ if !self.outbox.is_all_durable() || self.streams.waiting() > 0 => Obstacle::Disk,
            Some(obstacle) => obstacle.clone(),
            None if self.works.under_way().next().is_some() => Obstacle::Disk,
            None => Obstacle::Unknown,
        }
    }
}
