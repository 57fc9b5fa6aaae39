//! The rules that are checked after each commit. Each file says why its rules must hold.

pub mod catalog;
mod keeping;
mod own_writes;
mod points;
mod writers;

use super::cluster::Cluster;
use super::{PROTECTION, Situation};
use isthmus_catalog::{
    Catalog, ClusterCommand, Command, FarCommand, PeerCommand, PointRecord, ProtectionCommand,
    ProtectionRecord, Request, SnapshotCommand, VolumeCommand,
};
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    Catalog,
    PointContent,
    NewestPoint,
    OneWriter,
    Relocation,
    OwnWrites,
    Retention,
    CommonPoint,
    Progress,
}

type Verdict = Result<(), (Rule, String)>;

/// A request that was applied at the end `at`.
pub struct Commit<'a> {
    pub at: usize,
    pub request: &'a Request,
    pub before: &'a Catalog,
    pub clusters: &'a [Cluster; 2],
}

#[derive(Default)]
pub struct Checkers {
    points: points::Points,
    writers: writers::Writers,
    keeping: keeping::Keeping,
    pub own_writes: own_writes::OwnWrites,
}

impl Checkers {
    pub fn check(&mut self, commit: &Commit<'_>, reached: &mut BTreeSet<Situation>) -> Verdict {
        catalog::check(commit)?;
        self.points.check(commit, reached)?;
        self.writers.check(commit, reached)?;
        self.keeping.check(commit)?;
        self.own_writes.check(commit)
    }
}

impl Commit<'_> {
    fn cluster(&self) -> &Cluster {
        &self.clusters[self.at]
    }

    /// The protection before and after, if it was there both times.
    fn records(&self) -> Option<[&ProtectionRecord; 2]> {
        Some([
            self.before.far.protections.get(PROTECTION)?,
            self.cluster().record()?,
        ])
    }

    fn points_before(&self) -> Vec<PointRecord> {
        let record = self.before.far.protections.get(PROTECTION);
        record
            .into_iter()
            .flat_map(|it| self.before.points(it))
            .collect()
    }

    /// The point that this commit has completed.
    fn new_point(&self) -> Option<PointRecord> {
        let [before, after] = self.records()?;
        after
            .points
            .last()
            .copied()
            .filter(|it| !before.points.contains(it))
    }

    fn protection_command(&self) -> Option<&ProtectionCommand> {
        let Command::Far(far) = &self.request.command else {
            return None;
        };
        let FarCommand::Protection(_, command) = &**far else {
            return None;
        };
        Some(command)
    }

    fn peer_command(&self) -> Option<&PeerCommand> {
        let Command::Far(far) = &self.request.command else {
            return None;
        };
        let FarCommand::Peer(_, command) = &**far else {
            return None;
        };
        Some(command)
    }

    fn is_forced(&self) -> bool {
        matches!(
            self.request.command,
            Command::Cluster(ClusterCommand::ForceGeneration { .. })
        )
    }

    /// Whether an operator has chosen to give up data.
    fn is_destructive(&self) -> bool {
        self.is_forced()
            || matches!(
                self.request.command,
                Command::Snapshot(SnapshotCommand::DeleteHeld { .. })
                    | Command::Volume(VolumeCommand::Delete { .. } | VolumeCommand::Discard { .. })
            )
    }
}

fn require(holds: bool, rule: Rule, text: impl FnOnce() -> String) -> Verdict {
    holds.then_some(()).ok_or_else(|| (rule, text()))
}
