//! The node's memory for extent headers, shared among its volumes by the space that each uses.

use super::Host;
use isthmus_catalog::Level;
use isthmus_engine::Time;
use isthmus_journal::Disk;
use isthmus_volume::HeaderPolicy;
use std::time::Duration;

/// How often the shares are worked out anew.
const SHARED_EVERY: Duration = Duration::from_secs(1);

impl<D: Disk, R> Host<D, R> {
    /// Sets how many headers all volumes together may cache, and when they log changes. They do that only from level 3 on.
    pub fn set_header_policy(&mut self, policy: HeaderPolicy) {
        self.headers = policy;
    }

    pub(super) fn share_headers(&mut self, now: Time) {
        if now < self.next_sharing {
            return;
        }
        self.next_sharing = now + SHARED_EVERY;
        let all = self.replicas.values();
        let slots: u64 = all.map(|it| u64::from(it.store().slots_used())).sum();
        let logs_from = (self.headers.logs_from).filter(|_| self.catalog.level >= Level::THIRD);
        for replica in self.replicas.values_mut() {
            let own = u64::from(replica.store().slots_used());
            let share = self.headers.cached_max as u64 * own / slots.max(1);
            replica.set_header_policy(HeaderPolicy {
                cached_max: share as usize,
                logs_from,
            });
        }
    }
}
