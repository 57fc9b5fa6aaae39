//! What must hold for far copies and backups. Each module says why.

pub mod backups;
mod expectations;
pub mod images;
mod points;
mod status;

pub use status::watch;

use super::world::{ENDS, PROTECTION, World};
use isthmus_catalog::{Catalog, ProtectionRecord};
use std::collections::{BTreeMap, BTreeSet};

/// A rule that a run may break.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Each cluster keeps the rules of its own checkers, and heals after the faults.
    Cluster,
    /// A received point equals the one that was cut.
    PointContent,
    /// A backup, and a volume restored from it, equal the snapshot that it was made from.
    BackupContent,
    /// After a failover, the volumes equal the chosen point.
    FailoverContent,
    /// After a relocation, the volumes have every acknowledged write.
    RelocationContent,
    /// After a relocation, the volumes have the policy that they had before.
    RelocationPolicy,
    /// A relocation that was accepted ends by itself (I23).
    RelocationEnds,
    /// A point never goes into the copy of another volume (I21).
    Identity,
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
    /// A restore does not fail for keys that the operator has replaced.
    Retry,
    /// Every job ends once the faults have.
    JobEnds,
    /// A new point then arrives, or an end says why not.
    PointProgress,
    /// A new backup then succeeds, and can be restored.
    BackupProgress,
}

/// A comparison that was made. Without them, the checkers would pass for nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "each names what was compared with the model")]
pub enum Sight {
    Point,
    Backup,
    Restore,
    Failover,
    Relocation,
    KeepRule,
}

/// What the checkers have seen in one run.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The first violation of each broken rule.
    pub broken: BTreeMap<Rule, String>,
    /// How often each comparison was made.
    pub sights: BTreeMap<Sight, u64>,
}

/// All checkers.
#[derive(Default)]
pub struct Checkers {
    pub findings: Findings,
    pub expectations: expectations::Expectations,
    pub images: images::Images,
    pub points: points::Points,
    pub backups: backups::Backups,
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

    fn is_forced(self) -> bool {
        self.before.lineage != self.after.lineage
    }
}

impl World {
    pub(super) fn check_commit(&mut self, end: usize, before: &Catalog, after: &Catalog) {
        let commit = Commit { end, before, after };
        self.note_commit(commit);
        self.follow_expectations(commit);
        self.follow_points(commit);
        self.follow_backups(commit);
    }

    fn saw(&mut self, sight: Sight) {
        *self.checkers.findings.sights.entry(sight).or_default() += 1;
    }

    fn note_commit(&mut self, Commit { end, before, after }: Commit<'_>) {
        let state = |catalog: &Catalog| {
            let it = catalog.far.protections.get(PROTECTION)?;
            let points = Vec::from_iter(catalog.points(it).map(|it| it.id.number));
            Some((
                it.standing.role,
                points,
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
