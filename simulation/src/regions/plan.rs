//! A run of two clusters, written down.
//!
//! Modules: `drawing` (the plan of a seed), `clusters` (each cluster's own faults), `text` (transcripts), `shrink`.

mod clusters;
mod drawing;
mod shrink;
mod text;

pub(super) use clusters::reinstalled;

use crate::scenario::{Micros, Scenario};
use serde::{Deserialize, Serialize};

const SECOND: Micros = 1_000_000;

/// A run, written down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// Where all that is left to chance comes from.
    pub seed: u64,
    /// The two clusters. The first one begins as the source.
    pub ends: [Scenario; 2],
    /// The settings.
    pub setup: Setup,
    /// In order of time.
    pub steps: Vec<PlannedStep>,
}

/// The settings of a run. A transcript may omit any of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Setup {
    /// When faults end in both clusters, and the run settles.
    pub faults_end_us: Micros,
    /// The seconds between far points; none without far copies.
    pub point_every_seconds: Option<u32>,
    /// The points that each end keeps at first, and the backups that a schedule keeps.
    pub keep: u16,
    /// The minimum retention of received points.
    pub retention_seconds: u64,
    /// Whether the clusters have the repository.
    pub has_repository: bool,
    /// The seconds between scheduled backups; none without a schedule.
    pub backup_every_seconds: Option<u64>,
    /// Whether applications sometimes write to imported volumes, which then take no stream of changes.
    pub writes_imports: bool,
    /// The rate of each connection to the peer or the store.
    pub bytes_per_second: u64,
}

impl Default for Setup {
    fn default() -> Setup {
        Setup {
            faults_end_us: 20 * SECOND,
            point_every_seconds: None,
            keep: 2,
            retention_seconds: 0,
            has_repository: false,
            backup_every_seconds: None,
            writes_imports: false,
            bytes_per_second: 8 << 20,
        }
    }
}

/// A step and its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedStep {
    /// When it begins.
    pub at_us: Micros,
    /// The cluster that it concerns.
    pub side: Side,
    /// The fault or command.
    #[serde(flatten)]
    pub step: Step,
}

/// The cluster that a step concerns, by its role at that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "these are the roles")]
pub enum Side {
    Source,
    Receiver,
}

/// A fault of the link or the store, or an operator's command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "step")]
#[allow(missing_docs, reason = "the commands are those of domain-ctl")]
pub enum Step {
    /// No node reaches the other cluster.
    CutLink {
        for_us: Micros,
    },
    /// The nodes of one site lose their route to the other cluster.
    CutSite {
        site: usize,
        for_us: Micros,
    },
    /// The cluster's nodes can't connect to the other one, which still connects to them.
    CutOutgoing {
        for_us: Micros,
    },
    /// The cluster's disks report that they are nearly full.
    FillDisks {
        for_us: Micros,
    },
    /// The cluster is installed again on empty disks, and set up as before.
    Reinstall {
        keeps_id: bool,
    },
    /// Each write of a worker arrives several more times, over some seconds.
    RepeatWrites {
        for_us: Micros,
    },
    /// The workers' marks reach kvdb as if the volume's epoch had changed on the way.
    OutdateMarks {
        for_us: Micros,
    },
    StoreDown {
        for_us: Micros,
    },
    /// Some requests are lost, throttled or late, lose their answer, or get a wrong one.
    StoreFlaky {
        for_us: Micros,
    },
    /// One object is harmed for good.
    Damage {
        damage: Damage,
    },
    /// The newest backups are missing for a while.
    HideBackups {
        for_us: Micros,
    },
    /// The operator enters new keys, and then the old ones expire.
    RotateKeys,
    CreateVolume,
    DeleteVolume,
    ExpandVolume,
    /// Adds or removes the label that a protection selects.
    LabelVolume {
        is_selected: bool,
    },
    ChangePolicy,
    /// Exports a new snapshot, and imports it at the other cluster.
    Export {
        only_changes: bool,
        is_truncated: bool,
    },
    CancelJob,
    /// Drills any site, far copy or repository. After the faults, drills of the sites and the backups must pass.
    Drill,
    Sync,
    Limit {
        bytes_per_second: u64,
    },
    Relocate,
    Demote,
    CancelRelocation,
    FailOver {
        to_older: bool,
    },
    Reverse,
    Confirm,
    DeletePoint,
    /// A client has the newest point open.
    ReadPoint {
        for_us: Micros,
    },
    /// Suspends the protection, and resumes it later.
    Suspend {
        for_us: Micros,
    },
    DeleteProtection,
    /// Deletes the protection, and has the peer delete its copies.
    DeleteWithCopies,
    Protect,
    ChangeProtection {
        keep: u16,
        by_label: bool,
    },
    /// Deletes the peer, and pairs again later.
    Unpair {
        for_us: Micros,
    },
    BackUp,
    /// Holds any snapshot, and backs it up.
    BackUpSnapshot,
    Restore {
        in_place: bool,
    },
    /// Restores in place, and cancels the job while it writes.
    RestoreAndCancel,
    /// Restores all volumes in place, and leaves the choice of backups to the planner.
    RestoreAll,
    Check,
    Prune,
    Forget,
    /// Deletes one volume from a backup that was taken by hand.
    ForgetVolume,
    TakeOver,
}

/// Harm to an object in a folder of the repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Damage {
    /// It vanishes.
    Lost(Folder),
    /// One of its bits turns over.
    Corrupt(Folder),
    /// The store fails each request for it.
    Unreadable(Folder),
}

impl Damage {
    pub(super) fn folder(self) -> Folder {
        let (Damage::Lost(folder) | Damage::Corrupt(folder) | Damage::Unreadable(folder)) = self;
        folder
    }
}

/// A folder of the repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "these are restic's names")]
pub enum Folder {
    Data,
    Index,
    Snapshots,
    Keys,
}

impl Plan {
    /// The number of its steps, faults and commands.
    #[must_use]
    pub fn length(&self) -> usize {
        self.steps.len() + self.ends.iter().map(Scenario::length).sum::<usize>()
    }

    /// Sets the end of the faults, drops everything later, and sorts the rest.
    fn end_faults_at(&mut self, end_us: Micros) {
        self.setup.faults_end_us = end_us;
        self.steps.retain(|it| it.at_us < end_us);
        self.steps.sort_by_key(|it| it.at_us);
        for cluster in &mut self.ends {
            cluster.world.faults_end_us = end_us;
            cluster.faults.retain(|it| it.at_us < end_us);
            cluster.faults.sort_by_key(|it| it.at_us);
            cluster.wishes.retain(|it| it.at_us < end_us);
            cluster.wishes.sort_by_key(|it| it.at_us);
        }
    }
}
