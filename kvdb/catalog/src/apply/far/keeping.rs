//! Which points stay (I22). From level 4, the leader deletes the surplus ones, because only it knows the calendar and the readers.

use crate::answer::{Answer, Refusal};
use crate::apply::Outcome;
use crate::level::Level;
use crate::record::{
    Catalog, Flaw, Hold, Keep, Membership, PointId, PointRecord, ProtectionRecord, Role,
};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;

/// A minimum retention that covers too many points keeps one in each of so many equal periods.
const RETENTION_PERIODS: u64 = 128;

impl Catalog {
    /// The points that may be deleted, unless the hourly to monthly rules name them, or a client reads them.
    #[must_use]
    pub fn surplus_points(&self, record: &ProtectionRecord, at_ms: u64) -> BTreeSet<SnapshotId> {
        let role = record.standing.role;
        if !(role.sends() || role == Role::Receiver) || record.is_suspended() {
            return BTreeSet::new();
        }
        let mut kept = &self.retained(record, at_ms) | &self.needed_points(record);
        kept.extend(record.verified.filter(|it| it.1 > at_ms).map(|it| it.0));
        // A series keeps its last usable points, and all later ones.
        let mut keep = |count: u16, is_in: &dyn Fn(&PointRecord) -> bool| {
            let first = self
                .usable_points(record)
                .filter(is_in)
                .nth_back(count.saturating_sub(1).into());
            let series = self.points(record).filter(is_in);
            kept.extend(
                series
                    .filter(|it| first.is_none_or(|first| it.snapshot >= first.snapshot))
                    .map(|it| it.id),
            );
        };
        keep(record.plan.keep_remote, &|it| it.received_ms.is_some());
        for id in record.volumes(Membership::Former) {
            let count = if record.renamed.contains_key(&id) {
                record.plan.keep_remote
            } else {
                1
            };
            keep(count, &|it| self.covers(*it, id));
        }
        match role.sends() {
            // A bad block of a volume is in all its new points, so these count with their flaws.
            true => kept.extend(
                self.present_points(record)
                    .rev()
                    .take(record.plan.keep.into())
                    .map(|it| it.id),
            ),
            false => keep(record.plan.keep_remote, &|_| true),
        }
        let is_fetched_again = |point: &PointRecord| {
            record.flaw(*point).is_some()
                && self
                    .point(record, point.id)
                    .is_some_and(|it| it != *point && record.flaw(it) != Some(Flaw::Unchecked))
        };
        let surplus = self
            .points(record)
            .filter(|it| !kept.contains(&it.id) || is_fetched_again(it));
        surplus
            .map(|it| it.snapshot)
            .filter(|it| !self.is_snapshot_needed(*it))
            .collect()
    }

    pub(super) fn prune_chosen_points(
        &mut self,
        name: &str,
        chosen: &BTreeSet<SnapshotId>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        for id in &self.surplus_points(self.protection(name)?, at_ms) & chosen {
            self.drop_snapshot(id);
        }
        self.prune_points(name, at_ms);
        Ok(Outcome::done(true))
    }

    /// `first` is the outcome of the command that came with the rules.
    pub(super) fn set_keep_rules(
        &mut self,
        name: &str,
        keep: Keep,
        first: Option<Outcome>,
    ) -> Result<Outcome, Refusal> {
        self.protection(name)?;
        if keep.total() > ProtectionRecord::KEPT_MAX.into() {
            return Err(Refusal::Invalid(format!(
                "a protection's hourly to monthly keep rules retain at most {} points in total, not {}",
                ProtectionRecord::KEPT_MAX,
                keep.total()
            )));
        }
        self.edit_protection(name, |it| it.details.options.keep = keep);
        let what = match first {
            Some(Outcome::Audited(_, what)) => what,
            _ => format!("changed protection {name}"),
        };
        let rules = self.keep_in_words(Keep { last: 0, ..keep });
        Ok(Outcome::Audited(
            Answer::Done,
            format!("{what}; its receiver keeps {rules} points"),
        ))
    }

    pub(super) fn yield_points(
        &mut self,
        name: &str,
        why: &str,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let record = self.serving_protection(name)?.clone();
        let mut retained = self.retained(&record, at_ms);
        if self.level >= Level::FOURTH && !Mutation::YieldReceivedPoints.is_on() {
            let is_held = |it: &PointRecord| {
                self.snapshots[&it.snapshot]
                    .holds
                    .keys()
                    .any(|it| it != ProtectionRecord::HOLD_TAG)
            };
            retained.extend(
                self.points(&record)
                    .filter(|it| it.received_ms.is_some() || is_held(it))
                    .map(|it| it.id),
            );
        }
        let going = Vec::from_iter(self.points(&record).filter(|it| !retained.contains(&it.id)));
        going.iter().for_each(|it| self.drop_point(it.snapshot));
        self.edit_protection(name, |it| it.points.retain(|it| retained.contains(&it.id)));
        let outcome = self.note_problem(name, &format!("no points are cut, because {why}"))?;
        Ok(match going.is_empty() {
            true => outcome,
            false => Outcome::Audited(
                Answer::Done,
                format!(
                    "deleted the points of protection {name}; its next transfer compares content"
                ),
            ),
        })
    }

    /// The newest point, and those that transfers need.
    fn needed_points(&self, record: &ProtectionRecord) -> BTreeSet<PointId> {
        let newest = [
            self.present_points(record).next_back(),
            self.usable_points(record).next_back(),
        ];
        let mut needed = BTreeSet::from_iter(newest.into_iter().flatten().map(|it| it.id));
        if !Mutation::PruneCommonPoint.is_on() {
            needed.extend(&record.read);
            needed.extend(self.common_point(record).map(|it| it.id));
            needed.extend(record.heard.as_ref().and_then(|it| it.receiving));
        }
        needed
    }

    /// Holds the points that are needed, and forgets the deleted ones. Below level 4, it also applies the keep rules.
    pub(super) fn prune_points(&mut self, name: &str, at_ms: u64) {
        let Some(record) = self.far.protections.get(name).cloned() else {
            return;
        };
        let (points, needed) = (
            Vec::from_iter(self.points(&record)),
            self.needed_points(&record),
        );
        let keep = match record.standing.role {
            _ if self.level >= Level::FOURTH => u16::MAX,
            Role::Source | Role::Relocating { .. } => record.plan.keep,
            Role::Receiver => record.plan.keep_remote,
            Role::HandedOver { .. } | Role::FailingOver { .. } | Role::Superseded => u16::MAX,
        };
        let mut kept = &self.retained(&record, at_ms) | &needed;
        kept.extend(points.iter().rev().take(keep.into()).map(|it| it.id));
        kept.extend(record.verified.filter(|it| it.1 > at_ms).map(|it| it.0));
        // A source that went bad must not take the receiver's history with it by a failover or a relocation.
        if record.standing.role.sends() {
            let newest = points.iter().rev().take(record.plan.keep_remote.into());
            kept.extend(newest.filter(|it| it.received_ms.is_some()).map(|it| it.id));
        }
        for point in &points {
            let is_needed = needed.contains(&point.id)
                && (record.flaw(*point).is_none() || self.point(&record, point.id) == Some(*point));
            let hold = is_needed.then(|| Hold {
                who: format!("protection {name}"),
                why: "it is the newest point, or the base of the next transfer".to_owned(),
                owner: None,
                since_ms: at_ms,
            });
            self.set_point_hold(point.snapshot, hold);
            if !kept.contains(&point.id) {
                self.drop_point(point.snapshot);
            }
        }
        self.edit_protection(name, |it| {
            it.details
                .flaws
                .retain(|id, _| points.iter().any(|it| it.snapshot == *id));
            it.points = points
                .into_iter()
                .filter(|it| kept.contains(&it.id))
                .collect()
        });
    }

    /// The received points that no peer can have deleted: those of the minimum retention, and the last one of each former copy.
    fn retained(&self, record: &ProtectionRecord, at_ms: u64) -> BTreeSet<PointId> {
        let received = Vec::from_iter(
            self.points(record)
                .filter_map(|it| Some((it, it.received_ms?))),
        );
        let last_of = |id: VolumeId| Some(received.iter().rfind(|it| self.covers(it.0, id))?.0.id);
        let mut retained =
            BTreeSet::from_iter(record.volumes(Membership::Former).filter_map(last_of));
        let retention_ms = match self.far.peer_with_id(record.peer) {
            Some((_, peer))
                if peer.retention_ms_min == 0 || Mutation::IgnoreFarRetention.is_on() =>
            {
                return retained;
            }
            Some((_, peer)) => peer.retention_ms_min,
            None => return received.iter().map(|it| it.0.id).collect(),
        };
        // With the last one before them, the content of any moment in that time is there.
        let first = received
            .iter()
            .position(|it| it.1.saturating_add(retention_ms) > at_ms);
        let recent = &received[first.unwrap_or(received.len()).saturating_sub(1)..];
        let period_ms = match recent.len() > ProtectionRecord::KEPT_MAX.into() {
            true => retention_ms.div_ceil(RETENTION_PERIODS),
            false => 0,
        };
        // The oldest of a period stays, so a flood of new points pushes none out.
        let mut periods = BTreeSet::new();
        let spread = recent.iter().filter(|it| {
            it.1.checked_div(period_ms)
                .is_none_or(|it| periods.insert(it))
        });
        retained.extend(spread.map(|it| it.0.id));
        retained
    }

    pub(super) fn set_point_hold(&mut self, id: SnapshotId, hold: Option<Hold>) {
        let tag = ProtectionRecord::HOLD_TAG;
        let Some(record) = self
            .snapshots
            .get(&id)
            .filter(|it| it.holds.contains_key(tag) != hold.is_some())
        else {
            return;
        };
        let members = Vec::from_iter(record.members.keys().copied());
        match hold {
            Some(_) if self.hold_count() >= Catalog::HOLDS_MAX => {}
            Some(hold) => self
                .snapshots
                .edit(id, |it| _ = it.holds.insert(tag.to_owned(), hold)),
            None => {
                self.snapshots.edit(id, |it| _ = it.holds.remove(tag));
                self.purge_unheld(&mut String::new(), members);
            }
        }
    }

    /// A snapshot that somebody else holds or restores to stays, as an ordinary one.
    pub(super) fn drop_point(&mut self, id: SnapshotId) {
        self.set_point_hold(id, None);
        if !self.is_snapshot_needed(id) {
            self.drop_snapshot(id);
        }
    }
}
