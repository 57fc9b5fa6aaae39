//! A received point stays until newer ones replace it (I22). Keep rules come from the source, which may be compromised, so it also stays for
//! the receiver's minimum retention. The point that was transferred last stays at both ends, or the next transfer would compare all data.

use super::{Commit, Rule, Sight};
use crate::regions::world::{ENDS, World};
use isthmus_catalog::{Flaw, Level, PointId, PointRecord, ProtectionRecord};
use std::collections::{BTreeMap, BTreeSet};

/// The leader decides by reports, so a deletion that it proposed before a client came may still be committed. In nanoseconds.
const READER_KNOWN_WITHIN: u64 = 1_000_000_000;

#[derive(Default)]
pub struct Keeping {
    last_transferred: Option<PointId>,
    /// The points that either end has lost, with the first such end, and whether its keep rules were the cause.
    gone: BTreeMap<PointId, (usize, bool)>,
    /// The points that have had a flaw, and at which end. A transfer ignores them, and they may become usable again while it runs.
    flawed: BTreeMap<PointId, usize>,
    /// Each arrival with its time. A cluster that was rolled back replays some from its log, which are no transfers.
    arrivals: BTreeSet<(PointId, Option<u64>)>,
}

impl World {
    pub(super) fn check_keeping(&mut self, commit: Commit<'_>) {
        let Some([before, after]) = commit.protections().filter(|_| !commit.is_forced()) else {
            let arrivals = std::mem::take(&mut self.checkers.keeping.arrivals);
            let mut flawed = std::mem::take(&mut self.checkers.keeping.flawed);
            // The receiver's transfer goes on if the source deletes its protection.
            flawed.retain(|_, end| *end != commit.end);
            self.checkers.keeping = Keeping {
                arrivals,
                flawed,
                ..Keeping::default()
            };
            return;
        };
        let (old, new) = (
            Vec::from_iter(commit.before.points(before)),
            Vec::from_iter(commit.after.points(after)),
        );
        let flawed = old
            .iter()
            .filter(|it| before.flaw(**it).is_some_and(|it| it != Flaw::Unchecked));
        self.checkers
            .keeping
            .flawed
            .extend(flawed.map(|it| (it.id, commit.end)));
        if let Some(arrived) = new
            .iter()
            .find(|it| it.received_ms.is_some() && !old.contains(it))
        {
            let keeping = &mut self.checkers.keeping;
            keeping.last_transferred = keeping
                .arrivals
                .insert((arrived.id, arrived.received_ms))
                .then_some(arrived.id);
            // While both ends served, this one may have cut a point with the same id.
            self.checkers
                .keeping
                .gone
                .retain(|id, it| (*id, it.0) != (arrived.id, commit.end));
            if let Some(newest) = commit
                .before
                .usable_points(before)
                .rfind(|it| !self.checkers.keeping.flawed.contains_key(&it.id))
                .filter(|it| it.id.number >= arrived.id.number)
                // After a loss, a hand-over fetches its point again.
                .filter(|it| it.id != arrived.id || before.received.is_some())
            {
                let what = format!(
                    "{}: point {} has arrived after point {}",
                    ENDS[commit.end], arrived.id.number, newest.id.number
                );
                self.violate(Rule::NewestPoint, what);
            }
        }
        // A source that is short of space gives up all points that it has cut.
        let has_yielded = after.serves()
            && new.iter().all(|it| {
                it.received_ms.is_some()
                    || commit.after.snapshots[&it.snapshot]
                        .holds
                        .keys()
                        .any(|it| it != ProtectionRecord::HOLD_TAG)
            });
        for &point in old.iter().filter(|it| !new.contains(it)) {
            let is_unasked = self.is_deleted_unasked(commit, point);
            let read_since = self
                .disks
                .readers
                .lock()
                .get(&(commit.end, point.snapshot))
                .copied();
            let is_automatic = is_unasked
                && before.standing.role == after.standing.role
                && commit.after.level >= Level::FOURTH;
            if is_automatic && read_since.is_some_and(|it| it + READER_KNOWN_WITHIN < self.now) {
                self.violate(
                    Rule::Readers,
                    format!(
                        "{}: point {} is deleted under a reader",
                        ENDS[commit.end], point.id.number
                    ),
                );
            }
            // It was lost or damaged, and has been fetched again.
            if before.flaw(point).is_some() && commit.after.point(after, point.id).is_some() {
                continue;
            }
            let is_base = before.flaw(point).is_none()
                && !commit.before.volumes_of_point(before, point).is_empty();
            self.checkers
                .keeping
                .gone
                .entry(point.id)
                .or_insert((commit.end, is_unasked && !has_yielded && is_base));
            if is_unasked {
                self.check_deletion(commit, after, point);
            }
        }
        let keeping = &mut self.checkers.keeping;
        // A point that one end has lost is no base, even if it returns with a replica.
        let is_lost = |id: &mut PointId| {
            commit
                .after
                .point(after, *id)
                .is_some_and(|it| matches!(after.flaw(it), Some(Flaw::Missing(_))))
        };
        keeping.last_transferred.take_if(is_lost);
        if let Some(id) = keeping
            .last_transferred
            .take_if(|it| keeping.gone.get(it).is_some_and(|it| it.1))
        {
            self.violate(
                Rule::CommonPoint,
                format!(
                    "point {} was transferred last, but an end has deleted it",
                    id.number
                ),
            );
        }
    }

    fn is_deleted_unasked(
        &self,
        Commit { end, before, after }: Commit<'_>,
        point: PointRecord,
    ) -> bool {
        let snapshot = &before.snapshots[&point.snapshot];
        // A point goes with the last of its volumes.
        let has_volumes = (snapshot.members.keys())
            .any(|it| after.volumes.contains_key(it) && !after.is_deleted(*it));
        has_volumes
            && after
                .snapshots
                .get(&point.snapshot)
                .is_none_or(|it| it.is_deleted)
            && !self
                .checkers
                .deleted_by_hand
                .contains(&(end, snapshot.name.clone()))
            && !self.ends[end].cluster.was_deleted_by_hand(&snapshot.name)
    }

    fn check_deletion(
        &mut self,
        Commit { end, after, .. }: Commit<'_>,
        record: &ProtectionRecord,
        point: PointRecord,
    ) {
        let Some(received_ms) = point.received_ms else {
            return;
        };
        self.saw(Sight::KeepRule);
        let what = format!(
            "{}: the received point {} is deleted",
            ENDS[end], point.id.number
        );
        let (newer, keep) = (
            after
                .usable_points(record)
                .filter(|it| it.snapshot > point.snapshot)
                .count(),
            record.plan.keep_remote,
        );
        if newer < keep.into() {
            self.violate(
                Rule::Irreplaceable,
                format!("{what} with {newer} newer ones, and {keep} are to be kept"),
            );
        }
        let age_ms = self.ends[end].cluster.wall_ms().saturating_sub(received_ms);
        if after.far.peer_with_id(record.peer).is_none() {
            self.violate(Rule::Retention, format!("{what} while its peer is removed"));
        } else if age_ms < self.plan.setup.retention_seconds * 1000 {
            self.violate(Rule::Retention, format!("{what} after only {age_ms} ms"));
        }
    }
}
