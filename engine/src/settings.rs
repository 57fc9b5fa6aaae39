//! The times of the protocol.

use isthmus_mutation::Mutation;
use std::time::Duration;

/// Times that all replicas of a cluster must agree on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// How long a grant lasts for its holder, counted from when the holder asked.
    pub lease: Duration,
    /// After how long without an answer a member counts as lost.
    pub replica_timeout: Duration,
    /// The same for a member that still answers while its disk is late. At least `replica_timeout`.
    pub stall_timeout: Duration,
    /// Whether a primary tests its own disk before it drops a member. Only tests with a recorded order of events do without.
    pub tests_own_disk: bool,
}

/// Two clocks run apart by at most this many parts in a hundred.
const DRIFT_PERCENT: u32 = 1;
/// Grants are asked for this many times in a lease: two may be lost.
const RENEWALS_A_LEASE: u32 = 5;
const _: () = assert!(
    RENEWALS_A_LEASE >= 3,
    "one lost renewal must not end a lease"
);

/// What a good disk may take for a write while it is busy with a checkpoint.
const LATE_AFTER_MIN: Duration = Duration::from_millis(100);

impl Settings {
    /// How long a grant binds its giver, counted from when it answered: the lease as the holder's clock could have it.
    #[must_use]
    pub fn lease_of_giver(&self) -> Duration {
        self.with_drift(self.lease)
    }

    /// A time that another clock measures, as this one could have it.
    #[must_use]
    pub fn with_drift(&self, time: Duration) -> Duration {
        if Mutation::ForgetDrift.is_on() {
            return time;
        }
        time + time * DRIFT_PERCENT / 100
    }

    /// How often grants are asked for. Where nobody writes, a member has nothing else to answer: it must not be silent for so long that it counts as lost.
    #[must_use]
    pub fn renewal(&self) -> Duration {
        (self.lease / RENEWALS_A_LEASE).min(self.replica_timeout / 2)
    }

    /// From when on a replica that does not do what it owes is late, besides the round trip to it: no client would like to wait that long for each
    /// write.
    #[must_use]
    pub fn is_late_after(&self) -> Duration {
        let late = (self.replica_timeout / 10).max(LATE_AFTER_MIN);
        late.min(self.replica_timeout)
    }

    /// How long writes wait for a joiner that does not go on.
    #[must_use]
    pub fn joiner_patience(&self) -> Duration {
        (self.replica_timeout / 4).max(self.is_late_after())
    }

    /// How long a member whose connection is gone has to come back before it counts as lost.
    #[must_use]
    pub fn reconnect_grace(&self) -> Duration {
        self.replica_timeout / 4
    }
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            lease: Duration::from_secs(3),
            replica_timeout: Duration::from_secs(2),
            // A drive for servers retries a bad sector for up to 7 s.
            stall_timeout: Duration::from_secs(8),
            tests_own_disk: true,
        }
    }
}
