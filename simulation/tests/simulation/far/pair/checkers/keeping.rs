//! Keep rules come from the source, which may be compromised. So a received point stays for the receiver's minimum retention, and for ever
//! once the peer is removed. The point that was transferred last stays at both ends, or the next transfer would have to compare all data.

use super::super::PEER;
use super::{Commit, Rule, Verdict, require};
use isthmus_catalog::{PointId, PointRecord, ProtectionCommand};
use std::collections::BTreeSet;

#[derive(Default)]
pub struct Keeping {
    last_transferred: Option<PointId>,
    /// The points that operators have deleted, or a full disk has.
    given_up: BTreeSet<PointId>,
    /// A forced generation may have lost any point up to this time.
    forced_ms: u64,
}

impl Keeping {
    pub fn check(&mut self, commit: &Commit<'_>) -> Verdict {
        let (catalog, now_ms) = (&commit.cluster().catalog, commit.request.cause.at_ms);
        let points = commit.points_before();
        let gone = || {
            points.iter().filter(|it| {
                catalog
                    .snapshots
                    .get(&it.snapshot)
                    .is_none_or(|it| it.is_deleted)
            })
        };
        // A point goes with the last of its volumes.
        let has_volumes = |point: &&PointRecord| {
            commit.before.snapshots[&point.snapshot]
                .members
                .keys()
                .any(|id| !commit.before.is_deleted(*id))
        };
        let retention_ms = catalog
            .peer(PEER)
            .map_or(u64::MAX, |it| it.retention_ms_min);
        let is_retained = |point: &&PointRecord| {
            point
                .received_ms
                .is_some_and(|it| now_ms - it < retention_ms)
        };
        let early = gone()
            .filter(has_volumes)
            .find(is_retained)
            .filter(|_| !commit.is_destructive());
        require(early.is_none(), Rule::Retention, || {
            format!("{early:?} was deleted at {now_ms}")
        })?;

        match commit.protection_command() {
            _ if commit.is_forced() => self.forced_ms = now_ms,
            Some(ProtectionCommand::Delete { .. }) => {
                self.given_up.extend(points.iter().map(|it| it.id))
            }
            Some(ProtectionCommand::Yield(_)) => self.given_up.extend(gone().map(|it| it.id)),
            _ => self.given_up.extend(
                gone()
                    .filter(|it| commit.is_destructive() || !has_volumes(it))
                    .map(|it| it.id),
            ),
        }
        let arrived = commit.new_point().filter(|it| it.received_ms.is_some());
        self.last_transferred = arrived.map(|it| it.id).or(self.last_transferred);
        let Some(common) = self
            .last_transferred
            .filter(|it| it.at_ms > self.forced_ms && !self.given_up.contains(it))
        else {
            return Ok(());
        };
        let lacking = (commit.clusters.iter()).position(|it| {
            it.record()
                .and_then(|record| it.catalog.point(record, common))
                .is_none()
        });
        require(lacking.is_none(), Rule::CommonPoint, || {
            format!("end {lacking:?} lacks {common:?}")
        })
    }
}
