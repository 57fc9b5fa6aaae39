//! The second processes that were seen of one peer. `twins` decides which process is one.

use parking_lot::Mutex;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// How long a second process stays listed after it was seen last.
const LISTED_FOR: Duration = Duration::from_secs(60);

/// Second processes that are listed of one peer.
const LISTED_MAX: usize = 8;

/// The second processes of one peer, the one seen last at the end.
#[derive(Default)]
pub(crate) struct Twins(Mutex<Vec<Twin>>);

struct Twin {
    process: u64,
    address: SocketAddr,
    seen: Instant,
}

impl Twins {
    /// Where those are that were seen lately.
    pub(crate) fn addresses(&self, now: Instant) -> Vec<SocketAddr> {
        let mut twins = self.0.lock();
        twins.retain(|twin| now.duration_since(twin.seen) < LISTED_FOR);
        twins.iter().map(|twin| twin.address).collect()
    }

    pub(crate) fn contains(&self, process: u64) -> bool {
        self.0.lock().iter().any(|twin| twin.process == process)
    }

    /// Returns whether none was listed at this address.
    pub(crate) fn note(&self, seen: Instant, process: u64, address: SocketAddr) -> bool {
        let is_new = !self.addresses(seen).contains(&address);
        let mut twins = self.0.lock();
        twins.retain(|twin| twin.address != address);
        if twins.len() == LISTED_MAX {
            twins.remove(0);
        }
        twins.push(Twin {
            process,
            address,
            seen,
        });
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_is_bounded_in_time_and_length() {
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let (twins, first) = (Twins::default(), Instant::now());
        let last = first + LISTED_FOR / 2;
        assert!(twins.note(first, 1, at(1)));
        assert!(!twins.note(last, 2, at(1)));
        assert_eq!(twins.addresses(first + LISTED_FOR), [at(1)]);
        assert_eq!(twins.addresses(last + LISTED_FOR), []);
        for port in 0..20 {
            twins.note(last, 3, at(port));
        }
        assert_eq!(twins.addresses(last).len(), LISTED_MAX);
    }
}
