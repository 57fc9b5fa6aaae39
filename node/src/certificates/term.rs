//! A certificate's life, and what its successor looks like: pure.

use isthmus_config::Config;
use isthmus_transport::certificates::{LIFETIME_MAX, is_host};
use isthmus_transport::{Certificate, NODE_LIFETIME};
use isthmusd_admin::certificates::warnings::EXPIRING_SECONDS;
use std::time::Duration;

/// 1976. The first release's certificates begin earlier, whenever they were issued, and last ten years.
const BACKDATED_SECONDS: u64 = 189_302_400;

/// From a certificate's issue to its end, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Term {
    pub issued: u64,
    pub end: u64,
}

impl Term {
    pub fn of(certificate: &Certificate) -> Term {
        let end = certificate.end_seconds;
        let begin = match certificate.begin_seconds {
            0..BACKDATED_SECONDS => end.saturating_sub(LIFETIME_MAX.as_secs()),
            begin => begin,
        };
        Term {
            issued: certificate.issued_seconds.unwrap_or(begin).min(end),
            end,
        }
    }

    pub fn seconds(self) -> u64 {
        self.end - self.issued
    }

    /// When two thirds of it are over.
    pub fn due(self) -> u64 {
        self.issued + self.seconds() * 2 / 3
    }

    /// Whether it is to be renewed now. A shorter life in the configuration takes effect at once.
    pub fn is_due(self, now: u64, configured_seconds: Option<u64>) -> bool {
        now >= self.due() || configured_seconds.is_some_and(|seconds| seconds < self.seconds())
    }

    /// How long before its end the node warns. A life that was chosen to be short is no cause, until its renewal is well overdue.
    pub fn warned_seconds(self, configured_seconds: Option<u64>) -> u64 {
        match configured_seconds == Some(self.seconds()) {
            true => EXPIRING_SECONDS.min(self.seconds() / 6),
            false => EXPIRING_SECONDS,
        }
    }

    /// The lifetime of the next certificate. A cluster that was set up with ten-year certificates may have nobody to renew them sooner.
    pub fn next(self, configured_seconds: Option<u64>) -> Duration {
        match configured_seconds {
            Some(seconds) => Duration::from_secs(seconds),
            None if self.seconds() >= LIFETIME_MAX.as_secs() => LIFETIME_MAX,
            None => NODE_LIFETIME,
        }
    }
}

/// The hosts of the next certificate: those that clients may rely on now, and those that the configuration adds.
pub fn next_hosts(present: &Certificate, config: Option<&Config>) -> Vec<String> {
    let mut hosts = config.map(Config::hosts).unwrap_or_default();
    hosts.extend(present.names.iter().filter(|it| is_host(it)).cloned());
    Vec::from_iter(hosts)
}
