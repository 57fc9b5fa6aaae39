//! A run, written down before it begins: sizes and times, and every fault, every wish of the operator and every operation of a client
//! with its time. What is left to chance (latencies, delays, what a crash keeps of unsynced data) comes from `seed` while it runs.
//!
//! Written down, so that a failure can be made smaller by leaving things out (`shrink`), and kept as a transcript that people can read
//! (`scenarios/`). Modules: `fault`, `wish`, `drawing` (the scenario of a seed), `troubles` (faults and wishes that belong together), `edges` (what
//! strikes in a narrow window), `sites` (two nodes in each site), `late` (what is slow and does not fail), `versions` (nodes that run the one before), `rollbacks` (disks go back), `snapshots` (of volumes), `streams` (long writes in a row), `attachments`, `operations` (jobs, schedules, undeletions), `text` (as lines of text, and back).

mod attachments;
mod drawing;
mod edges;
mod fault;
mod late;
mod operations;
mod outages;
mod rollbacks;
mod sites;
mod snapshots;
mod streams;
mod text;
mod troubles;
mod upkeep;
mod versions;
mod wish;

use crate::checkers::Kind;
use crate::group::Version;
use crate::schedule::MICROSECOND;
use isthmus_catalog::{Command, Durability, Level, OnPeerLoss, VolumeCommand, VolumePolicy};
use isthmus_control::Policy;
use isthmus_engine::{DomainId, Settings};
use isthmus_journal::Shape;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub use attachments::{Claim, OWNER_SEEDS};
pub use drawing::{FRESH_FROM, Style, UNPINNED_FROM};
pub use fault::{Fault, NodeSet, PlannedFault, VolumeSet};
pub use operations::SchedulePlan;
pub use outages::{Layout, OUTAGE_SEEDS, WORKER};
pub use snapshots::Age;
pub use text::TextError;
pub(crate) use text::{read_lines, write_lines};
pub use upkeep::UPKEEP_SEEDS;
pub use versions::VersionsPlan;
pub use wish::{PlannedWish, Wish};

/// Microseconds of true time since the beginning.
pub type Micros = u64;

/// The witness's index.
pub const WITNESS: usize = 2;

/// A run, written down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// Where all that is left to chance comes from.
    pub seed: u64,
    /// Sizes and times.
    pub world: World,
    /// The volumes.
    pub volumes: Vec<VolumePlan>,
    /// The faults, in order of time.
    pub faults: Vec<PlannedFault>,
    /// What the operator asks for, in order of time.
    pub wishes: Vec<PlannedWish>,
    /// The clients.
    pub clients: Vec<ClientPlan>,
}

/// Sizes and times.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct World {
    /// How long a grant holds.
    pub lease_ms: u64,
    /// After how long a silent replica is shrunk out.
    pub replica_timeout_ms: u64,
    /// The same for one that answers while its disk is late. Older transcripts do without, and their primaries do not test their disks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall_timeout_ms: Option<u64>,
    /// Size of a journal segment.
    pub segment_kib: u64,
    /// Segments in each journal.
    pub segments: u32,
    /// How much faster than true time each clock runs, in millionths: a1, b1, w1 and, where each site has two nodes, a2 and b2. So its
    /// length says how many nodes there are.
    pub drift_millionths: Vec<i64>,
    /// How long the link between the sites takes, without jitter.
    pub link_delay_us: u64,
    /// What is added to it at most.
    pub link_jitter_us: u64,
    /// After how long without a sign of life a session is given up.
    pub session_timeout_ms: u64,
    /// What a node's transport keeps for another node at most, of mirrored writes that are on their way there; with as much of a resync, no more
    /// is read for that. None: anything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue_kib: Option<u64>,
    /// How many of a thousand operations of a data node's disk take far longer than the others.
    #[serde(default)]
    pub disk_slow_per_mille: u64,
    /// When faults end and everything heals.
    pub faults_end_us: Micros,
    /// What kvdb is.
    #[serde(default)]
    pub kvdb: KvdbKind,
    /// Whether lost sites are failed over without the operator, and how.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<FailoverPlan>,
    /// What the nodes run, where that is not the same for all. With members as they ship only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub versions: Option<VersionsPlan>,
    /// From one pass of the scrub to the next, where that is within a run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scrub_pause_us: Option<Micros>,
    /// The level at which a cluster without `versions` begins. None: the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub level: Option<Level>,
    /// Whether a returning replica keeps its old content until it is in sync, as in `isthmusd`. Transcripts from before that do without.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_older_copies: bool,
    /// Whether nodes admit clients by the one-writer rules, as in `isthmusd`. Transcripts from before that do without.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub admits_clients: bool,
    /// Whether long writes in a row bypass the journal, as in `isthmusd`. Transcripts from before that do without.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub writes_streams_once: bool,
    /// Whether writes are paced to the speed of each link, as in `isthmusd`. Older transcripts do without.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paces_links: bool,
    /// Whether checkpoints log header changes, however few. Older transcripts do without.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub logs_headers: bool,
    /// Whether each run of a host begins with its journal, as in `isthmusd`. Older transcripts do without.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub runs_journal_first: bool,
    /// Whether reserving space has to wait for the writes to a volume's data file, as it does for direct ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub writes_directly: bool,
    /// Whether the operator asks any node, whose planner may refuse to activate or deactivate. In older transcripts, the best connected node
    /// plans each such request as a retry, which always reaches kvdb.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub planners_refuse: bool,
    /// What each connection between the sites carries until the faults end, first come, first served. None: anything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link_kib_per_second: Option<u64>,
    /// The machines of a run with one lasting failure, which I19 is checked against.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub layout: Option<Layout>,
    /// Set for one of the two clusters of [`crate::regions`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<Region>,
}

/// What tells a cluster from its peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Region {
    /// Its id.
    pub cluster_id: u64,
    /// How far its wall clocks are ahead of [`crate::clock::wall_ms`].
    pub clock_ahead_ms: i64,
}

/// What the cluster's `[failover]` says, where its policy is `automatic`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailoverPlan {
    /// For how long nobody must have heard a site.
    pub after_ms: u64,
    /// Whether it is taken back by itself.
    pub auto_activate: bool,
}

impl FailoverPlan {
    /// As `isthmusd` reads it.
    #[must_use]
    pub fn policy(self) -> Policy {
        Policy {
            automatic: true,
            after: Duration::from_millis(self.after_ms),
            auto_activate: self.auto_activate,
        }
    }
}

/// What kvdb is in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KvdbKind {
    /// The atomic stand-in: transcripts from before there was another one mean it.
    #[default]
    StandIn,
    /// Three members, as they ship.
    Replicated,
}

impl World {
    /// The level at which the cluster begins.
    #[must_use]
    pub fn forms_at(&self) -> Level {
        self.level
            .filter(|_| self.versions.is_none())
            .unwrap_or(Level::FIRST)
    }

    /// What the nodes run, where that is the same for all.
    #[must_use]
    pub fn version(&self) -> Version {
        let lease_ms = u32::try_from(self.lease_ms).unwrap_or(u32::MAX);
        Version::Newest { lease_ms }
    }

    /// The protocol's times.
    #[must_use]
    pub fn settings(&self) -> Settings {
        Settings {
            lease: Duration::from_millis(self.lease_ms),
            replica_timeout: Duration::from_millis(self.replica_timeout_ms),
            tests_own_disk: self.stall_timeout_ms.is_some(),
            stall_timeout: Duration::from_millis(
                self.stall_timeout_ms.unwrap_or(self.replica_timeout_ms),
            ),
        }
    }

    /// Each node's journal.
    #[must_use]
    pub fn shape(&self) -> Shape {
        Shape {
            segment_bytes: self.segment_kib << 10,
            segments: self.segments,
        }
    }

    /// How many nodes there are, the witness included.
    #[must_use]
    pub fn nodes(&self) -> usize {
        self.drift_millionths.len()
    }

    /// The indexes of the nodes that hold volumes.
    pub fn data_nodes(&self) -> impl Iterator<Item = usize> + use<> {
        (0..self.nodes()).filter(|node| *node != WITNESS)
    }

    /// Whether all clocks keep the bound on which promise 3 (no stale read) rests.
    #[must_use]
    pub fn clocks_are_good(&self) -> bool {
        let bound = crate::clock::DRIFT_MILLIONTHS_MAX;
        self.drift_millionths
            .iter()
            .all(|drift| drift.unsigned_abs() <= bound)
    }
}

/// A volume to be made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumePlan {
    /// Its size in blocks, once it has grown.
    pub blocks: u64,
    /// Its size when it is made, if it grows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub made_with_blocks: Option<u64>,
    /// Whether its primary goes on without a lost peer (`degrade`), or waits for it (`suspend`).
    pub degrade: bool,
    /// The number of the domain that it prefers, if any.
    pub preferred: Option<u32>,
    /// Whether its writes are acknowledged when they are held, and made durable by a flush.
    #[serde(default)]
    pub flush: bool,
    /// How many replicas it has in each site.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub replicas_a_site: u8,
    /// Whether it is made by [`Wish::CloneVolume`], not at the beginning. These come last.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_clone: bool,
}

fn one() -> u8 {
    1
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde asks for it")]
fn is_one(count: &u8) -> bool {
    *count == 1
}

impl VolumePlan {
    /// What makes it.
    #[must_use]
    pub fn making(&self, name: String) -> Command {
        let bytes = self.made_with_blocks.unwrap_or(self.blocks) * isthmus_engine::BLOCK_BYTES;
        let (block_bytes, policy) = (512, self.policy());
        match self.replicas_a_site {
            1 => Command::Volume(VolumeCommand::Create {
                name,
                bytes,
                block_bytes,
                policy,
                replicas_per_domain: 1,
            }),
            replicas_per_domain => Command::Volume(VolumeCommand::Create {
                name,
                bytes,
                block_bytes,
                policy,
                replicas_per_domain,
            }),
        }
    }

    /// What its operator chose.
    #[must_use]
    pub fn policy(&self) -> VolumePolicy {
        VolumePolicy {
            on_peer_loss: if self.degrade {
                OnPeerLoss::Degrade
            } else {
                OnPeerLoss::Suspend
            },
            preferred_domain: self.preferred.map(DomainId),
            durability: match self.flush {
                true => Durability::Flush,
                false => Durability::Acknowledged,
            },
        }
    }
}

/// A client: it opens its volume somewhere, does things, leaves, and comes back elsewhere.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientPlan {
    /// The index of its volume.
    pub volume: usize,
    /// What it does, visit after visit.
    pub visits: Vec<Visit>,
}

/// One time that a client opens its volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visit {
    /// How long after the end of the visit before it comes.
    pub after_us: Micros,
    /// The node's index. It comes to the next one when it was refused there several times.
    pub node: usize,
    /// Operations that it has under way at once, at most.
    pub depth: usize,
    /// Whether it leaves without waiting for its answers.
    pub rude: bool,
    /// What it does there, in order of beginning.
    pub operations: Vec<PlannedOperation>,
}

/// An operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedOperation {
    /// How long after the one before (or the opening of the volume) it begins, at the earliest.
    pub after_us: Micros,
    /// What.
    pub kind: Kind,
    /// The first sector.
    pub first: u64,
    /// How many.
    pub count: u64,
}

impl Scenario {
    /// How many things a person would have to read.
    #[must_use]
    pub fn length(&self) -> usize {
        let visits = self.clients.iter().flat_map(|client| &client.visits);
        self.faults.len()
            + self.wishes.len()
            + visits
                .map(|visit| 1 + visit.operations.len())
                .sum::<usize>()
    }

    /// Whether there are two nodes in a site, or a generation is forced.
    #[must_use]
    pub fn is_large(&self) -> bool {
        let forces = |it| matches!(it, Wish::ForceGeneration { .. } | Wish::RestoreKvdb { .. });
        self.world.nodes() > 3 || self.has_wish(forces)
    }

    /// Whether the operator asks for such a thing.
    pub fn has_wish(&self, fits: impl Fn(Wish) -> bool) -> bool {
        self.wishes.iter().any(|planned| fits(planned.wish))
    }

    /// Whether there are evacuations, cancelled restores, undeletions, a schedule or a restore of kvdb.
    #[must_use]
    pub fn has_operations(&self) -> bool {
        self.world.layout.is_some()
            || self.has_wish(|wish| {
                matches!(
                    wish,
                    Wish::EvacuateNode { .. }
                        | Wish::CancelRestore { .. }
                        | Wish::CancelRestoreHalfway { .. }
                        | Wish::DiscardVolume { .. }
                        | Wish::SetSchedule { .. }
                        | Wish::RestoreKvdb { .. }
                )
            })
    }

    /// Whether all nodes go back in time together.
    pub(crate) fn all_go_back(&self) -> bool {
        let is_all = |set: NodeSet| Vec::from(set).len() == self.world.nodes();
        (self.faults.iter())
            .any(|it| matches!(it.fault, Fault::Restore { nodes, .. } if is_all(nodes)))
    }

    /// Whether several volumes have deep queues.
    #[must_use]
    pub fn has_contention(&self) -> bool {
        self.volumes.iter().filter(|plan| !plan.is_clone).count() > 3
    }

    /// Whether disks go back in time.
    #[must_use]
    pub fn has_rollbacks(&self) -> bool {
        (self.faults.iter()).any(|planned| matches!(planned.fault, Fault::Snapshot { .. }))
    }

    /// Whether snapshots of volumes are taken.
    #[must_use]
    pub fn has_snapshots(&self) -> bool {
        self.has_wish(|it| matches!(it, Wish::TakeSnapshot { .. } | Wish::SetSchedule { .. }))
    }

    /// Whether volumes are restored to snapshots.
    #[must_use]
    pub fn has_restores(&self) -> bool {
        self.has_wish(|it| {
            matches!(
                it,
                Wish::RestoreVolume { .. }
                    | Wish::RestoreUnusedVolume { .. }
                    | Wish::RestoreGroup { .. }
            )
        })
    }

    /// Whether a disk does not keep what it was given.
    #[must_use]
    pub fn has_rot(&self) -> bool {
        let mut faults = self.faults.iter().map(|planned| planned.fault);
        faults.any(|fault| matches!(fault, Fault::FlipBits { .. } | Fault::StrayWrites { .. }))
    }

    /// When faults end, in nanoseconds.
    #[must_use]
    pub fn faults_end(&self) -> u64 {
        self.world.faults_end_us * MICROSECOND
    }
}
