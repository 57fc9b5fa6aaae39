//! The rules of far copies, backups and streams. Each module says why its rules must hold.

pub mod backups;
mod expectations;
pub mod images;
mod keeping;
mod own_writes;
mod owners;
mod points;
mod roles;
mod status;
mod streams;

pub use status::watch;

use super::world::{ENDS, PROTECTION, World};
use clap::ValueEnum;
use isthmus_catalog::{
    Catalog, JobId, JobOutcome, JobStage, Level, ProtectionRecord, Relation, Role,
};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A rule that a run may break.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Rule {
    /// Each cluster keeps the rules of its own checkers, and heals after the faults.
    Cluster,
    /// A received point equals the one that was cut.
    PointContent,
    /// A backup equals the snapshot that it was made from.
    BackupContent,
    /// A restored volume equals its backup.
    RestoreContent,
    /// An imported volume equals the exported snapshot.
    ImportContent,
    /// After a failed or cancelled restore, import or transfer, an open volume is as it was before.
    UndoContent,
    /// After a failover, the volumes equal the chosen point.
    FailoverContent,
    /// After a failover, the volumes have the names that they had in the chosen point.
    FailoverNames,
    /// After a relocation, the volumes have every acknowledged write.
    RelocationContent,
    /// After a relocation, the volumes have the policy that they had before.
    RelocationPolicy,
    /// A relocation that was accepted ends by itself (I23).
    RelocationEnds,
    /// Both ends serve only after a failover, and only until the old source hears of it.
    OneWriter,
    /// Writes that the peer lacks are kept in a snapshot when its data replaces them (I22).
    OwnWrites,
    /// A received point has a higher number than the one before.
    NewestPoint,
    /// A received point stays for the minimum retention, and while its peer is removed.
    Retention,
    /// Keep rules spare the point that was transferred last.
    CommonPoint,
    /// Backups hold exactly the snapshots that they need, and each base belongs to its volume's newest backup.
    Holds,
    /// The cluster's own holds, transfers and scheduled backups name their owners.
    Owners,
    /// A point never goes into the copy of another volume (I21).
    Identity,
    /// A volume is not copied in full while the receiver has a copy of it.
    OneCopy,
    /// Keep rules and lack of space delete no point under a reader.
    Readers,
    /// A received point, or a backup, is deleted only by an operator, or for newer ones (I22).
    Irreplaceable,
    /// A backup is not lost because a file was absent for a while (I22).
    Absence,
    /// A backup is not lost with an index, which can be derived from the packs.
    Index,
    /// The RPO is never less than the time since the newest point arrived (I20).
    Rpo,
    /// A backup is not dated after its data (I20).
    BackupAge,
    /// The point that `status` counts can be read, or `status` warns (I20).
    PointClaim,
    /// The backup that `status` counts can be restored, or `status` warns after a check (I20).
    BackupClaim,
    /// If both ends serve and any node reaches the other cluster, one of them stops or says so.
    TwoSources,
    /// A cluster hears its peer while any node of either has a route to the other.
    Link,
    /// The planner overwrites no volume with a namesake's backup (I21).
    RestoreOrigin,
    /// A restore does not fail for keys that the operator has replaced, or for a wrong answer.
    Retry,
    /// Every job ends once the faults have.
    JobEnds,
    /// An operator can then make one end the source, and the other its receiver.
    RoleProgress,
    /// A new point then arrives, or an end says why not.
    PointProgress,
    /// A new backup then succeeds, and can be restored.
    BackupProgress,
    /// A drill of a sound site or backup then passes, and no drill leaves its snapshot.
    DrillProgress,
}

/// A comparison that was made. Without them, the checkers would pass for nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "each names what was compared with the model")]
pub enum Sight {
    Point,
    Backup,
    Restore,
    Import,
    Undo,
    OwnWrites,
    Failover,
    Relocation,
    KeepRule,
    Drill,
    /// The run has reached the last checks. A job that does not end, or a loss in kvdb, stops it earlier.
    End,
}

/// The checkers' results for one run.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The first violation of each broken rule.
    pub broken: BTreeMap<Rule, Violation>,
    /// How often each comparison was made.
    pub sights: BTreeMap<Sight, u64>,
}

/// How a rule was broken.
#[derive(Debug, PartialEq, Eq)]
pub struct Violation {
    /// The true time, in microseconds.
    pub at_us: u64,
    /// The finding, for people.
    pub what: String,
}

impl fmt::Display for Rule {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// All checkers.
#[derive(Default)]
pub struct Checkers {
    pub findings: Findings,
    pub expectations: expectations::Expectations,
    pub images: images::Images,
    pub points: points::Points,
    pub keeping: keeping::Keeping,
    pub backups: backups::Backups,
    /// The exported images, by their snapshots' names.
    exported: BTreeMap<String, images::Image>,
    /// Whether an operator has asked to fail over, has confirmed a role, or has rolled all nodes back to an earlier one.
    pub may_both_serve: bool,
    /// The names of the snapshots whose deletion the operator has asked for, with the cluster.
    pub deleted_by_hand: BTreeSet<(usize, String)>,
}

/// One commit of a cluster.
#[derive(Clone, Copy)]
pub struct Commit<'a> {
    end: usize,
    before: &'a Catalog,
    after: &'a Catalog,
}

impl<'a> Commit<'a> {
    /// The protection before and after, if it is the same one.
    fn protections(self) -> Option<[&'a ProtectionRecord; 2]> {
        let [before, after] =
            [self.before, self.after].map(|it| it.far.protections.get(PROTECTION));
        Some([before?, after?]).filter(|[before, after]| before.id == after.id)
    }

    /// None while the job's result is open. The catalog forgets a transfer's job, so its point tells.
    fn has_succeeded(self, id: JobId) -> Option<bool> {
        match self.after.jobs.get(id) {
            Some(job) if job.stage == JobStage::Reverting => Some(false),
            Some(job) => Some(job.end.as_ref()?.outcome == JobOutcome::Succeeded),
            None => {
                let [before, after] = self.protections()?;
                let point = before.transfer.filter(|it| it.job == id)?.point;
                Some(
                    self.after
                        .point(after, point)
                        .is_some_and(|it| !before.points.contains(&it)),
                )
            }
        }
    }

    /// The number of the point that a failover has opened. A receiver that holds its newest point needs only one commit.
    fn failed_over_to(self) -> Option<u64> {
        let [before, after] = self.protections()?;
        let is_own_turn = after.peer_state().is_none_or(|it| it.1 == Relation::Ahead);
        match (before.standing.role, after.standing.role) {
            (Role::FailingOver { point, .. }, Role::Source) => Some(point),
            (Role::Receiver, Role::Source) if is_own_turn && before.heard == after.heard => Some(
                self.before
                    .points(before)
                    .next_back()
                    .map_or(ProtectionRecord::PRESENT_CONTENT, |it| it.id.number),
            ),
            _ => None,
        }
    }

    /// Whether the catalog was replaced, by a forced generation or a rollback of all nodes.
    fn is_forced(self) -> bool {
        self.before.lineage != self.after.lineage || self.after.revision <= self.before.revision
    }
}

impl World {
    pub(super) fn check_commit(&mut self, end: usize, before: &Catalog, after: &Catalog) {
        let commit = Commit { end, before, after };
        self.note_commit(commit);
        self.follow_expectations(commit);
        self.follow_points(commit);
        self.check_roles(commit);
        self.check_keeping(commit);
        self.follow_backups(commit);
        self.follow_streams(commit);
        self.check_owners(commit);
    }

    /// Whether a cluster was formed below level 4. Until it has risen, its catalog must decide as version 0.3 does, and the copies from
    /// that time lack identities. `describe protection` says so, and the rules that need level 4 are not checked there.
    pub(super) fn began_as_released(&self, end: usize) -> bool {
        self.ends[end]
            .cluster
            .commits()
            .iter()
            .find(|it| it.cluster_id != 0)
            .is_some_and(|it| it.level < Level::FOURTH)
    }

    pub(super) fn saw(&mut self, sight: Sight) {
        *self.checkers.findings.sights.entry(sight).or_default() += 1;
    }

    fn note_commit(&mut self, Commit { end, before, after }: Commit<'_>) {
        let state = |catalog: &Catalog| {
            let it = catalog.far.protections.get(PROTECTION)?;
            let points = Vec::from_iter(catalog.points(it).map(|it| it.id.number));
            Some((
                it.standing.role,
                points,
                it.details.flaws.clone(),
                it.problem.clone(),
                it.refusal.clone(),
            ))
        };
        if state(before) != state(after) {
            self.note(ENDS[end], || format!("protection: {:?}", state(after)));
        }
        if let Some(record) = after
            .audit
            .back()
            .filter(|it| before.audit.back() != Some(it))
        {
            self.note(ENDS[end], || record.what.clone());
        }
        for (id, _) in before.jobs.running() {
            if let Some(ended) = after.jobs.get(id).and_then(|it| it.end.as_ref()) {
                self.note(ENDS[end], || format!("job {id} ends: {:?}", ended.outcome));
            }
        }
    }
}
