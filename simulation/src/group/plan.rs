//! What a group is like, and what comes of it.

use super::wires::{MEMBERS, MEMBERS_MAX, WiresPlan};
use crate::schedule::SECOND;
use isthmus_catalog::{Answer, Catalog, Finding, Level, NodeTerms};
use isthmus_journal::Shape;
use isthmus_kvdb::KvdbError;
use std::sync::Arc;
use std::time::Duration;

/// What a group is like.
#[derive(Clone, Copy, Debug)]
pub struct GroupPlan {
    /// How many there are.
    pub members: usize,
    /// How fast each member's clock runs, for a million true nanoseconds.
    pub clock_rates: [u64; MEMBERS_MAX],
    /// What lies between the members.
    pub wires: WiresPlan,
    /// After how long without a sign of life a session is given up.
    pub session_timeout: u64,
    /// Log entries from one snapshot to the next.
    pub snapshot_entries: u64,
    /// Each member's journal.
    pub shape: Shape,
    /// For how long after a sign of life a voter holds to the leader.
    pub election_timeout: Duration,
    /// The level at which the cluster begins.
    pub forms_at: Level,
}

impl Default for GroupPlan {
    /// As shipped, on good machines.
    fn default() -> GroupPlan {
        GroupPlan {
            members: MEMBERS,
            clock_rates: [1_000_000; MEMBERS_MAX],
            wires: WiresPlan::default(),
            session_timeout: 2 * SECOND,
            snapshot_entries: 1000,
            shape: Shape {
                segment_bytes: 8 << 20,
                segments: 8,
            },
            election_timeout: Duration::from_millis(500),
            forms_at: Level::NEWEST,
        }
    }
}

/// What a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// The one before, 0.1.
    Released,
    /// Today's, with this lease.
    Newest {
        /// In ms.
        lease_ms: u32,
    },
}

impl Default for Version {
    fn default() -> Version {
        Version::Newest { lease_ms: 3000 }
    }
}

impl Version {
    /// Whether it is the one before.
    #[must_use]
    pub fn is_released(self) -> bool {
        self == Version::Released
    }

    /// What `management/control/src/level.rs` takes it to say.
    #[must_use]
    pub fn terms(self) -> NodeTerms {
        match self {
            Version::Released => NodeTerms {
                newest: Level::FIRST,
                lease_ms: 0,
            },
            Version::Newest { lease_ms } => NodeTerms {
                newest: Level::NEWEST,
                lease_ms,
            },
        }
    }
}

/// What comes of it.
#[derive(Debug)]
pub enum Output {
    /// A member's present start is noted by the cluster.
    Registered {
        /// Which member.
        member: usize,
        /// In which life.
        life: u64,
    },
    /// A member's process runs a version that can't go on in this cluster: its start was refused, or it was sent what it can't read.
    TooOld {
        /// Which member.
        member: usize,
        /// In which life.
        life: u64,
    },
    /// A member has found that its store went back.
    WentBack {
        /// Which member.
        member: usize,
        /// In which life.
        life: u64,
        /// What shows it.
        finding: Finding,
    },
    /// A member has applied something: the newest catalog there.
    News {
        /// Which member.
        member: usize,
        /// In which life.
        life: u64,
        /// What is applied.
        catalog: Arc<Catalog>,
    },
    /// A proposal has come to its end.
    Proposed {
        /// Which member was asked.
        member: usize,
        /// In which life.
        life: u64,
        /// The asker's word for it.
        token: u64,
        /// What came of it.
        result: Result<Answer, KvdbError>,
    },
    /// A linearizable read has come to its end.
    Confirmed {
        /// Which member was asked.
        member: usize,
        /// In which life.
        life: u64,
        /// The asker's word for it.
        token: u64,
        /// What came of it.
        result: Option<Arc<Catalog>>,
    },
}
