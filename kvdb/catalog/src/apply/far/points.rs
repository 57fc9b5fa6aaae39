//! Cutting points at the source, and keeping them at both ends.

use crate::answer::{Answer, Refusal};
use crate::apply::snapshots::Taker;
use crate::apply::{Outcome, cut};
use crate::record::{
    Catalog, Hold, Membership, PointId, PointRecord, ProtectionRecord, Role, SnapshotState,
};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;

/// How long one request keeps a point for being verified.
const VERIFIED_FOR_MS: u64 = 300_000;
/// A minimum retention that covers too many points keeps one in each of so many equal periods.
const RETENTION_PERIODS: u64 = 128;

impl Catalog {
    /// The protection's points whose snapshots exist, oldest first.
    pub fn points<'a>(
        &'a self,
        record: &'a ProtectionRecord,
    ) -> impl DoubleEndedIterator<Item = PointRecord> {
        let exists = |it: &PointRecord| {
            (self.snapshots.get(&it.snapshot)).is_some_and(|it| it.is_ready() && !it.is_deleted)
        };
        record.points.iter().copied().filter(exists)
    }

    /// One of them.
    #[must_use]
    pub fn point(&self, record: &ProtectionRecord, id: PointId) -> Option<PointRecord> {
        self.points(record).rfind(|it| it.id == id)
    }

    /// The newest point that both ends have had, as far as this one knows and still has it.
    #[must_use]
    pub fn common_point(&self, record: &ProtectionRecord) -> Option<PointRecord> {
        let theirs = record.heard.as_ref().and_then(|it| it.newest_received);
        (self.points(record)).rfind(|it| it.received_ms.is_some() || Some(it.id) == theirs)
    }

    pub(super) fn want_point(&mut self, name: &str) -> Result<Outcome, Refusal> {
        let number = self.serving_protection(name)?.last_number.saturating_add(1);
        self.edit_protection(name, |it| it.wanted_number = number);
        Ok(Outcome::done(true))
    }

    pub(super) fn cut_point(
        &mut self,
        name: &str,
        (after, snapshot): (u64, &str),
        volumes: &BTreeSet<VolumeId>,
        note: Option<&str>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let record = self.protection(name)?;
        if !record.standing.role.sends()
            || record.is_doubted
            || record.cutting.is_some()
            || record.last_number != after
        {
            return Ok(Outcome::done(false));
        }
        let (volumes, joining) = match record.standing.role {
            // The peer may take the role with the first of these points, so a volume that is in it must stay closed here.
            Role::Relocating { last, .. } if after >= last => {
                (record.volumes(Membership::Current).collect(), Vec::new())
            }
            Role::Relocating { .. } => (
                volumes.clone(),
                Vec::from_iter(volumes.iter().filter(|it| !record.members.contains_key(it))),
            ),
            _ => (volumes.clone(), Vec::new()),
        };
        let (snapshot, mut changed) = (self.unused_snapshot_name(snapshot), self.clone());
        let begun = (joining
            .into_iter()
            .try_for_each(|it| self.check_unheld_by_clients(*it, false, &mut String::new())))
        .and_then(|()| changed.set_group(name, &volumes))
        .and_then(|()| changed.begin_snapshot(&snapshot, &volumes, Taker::Operator, at_ms));
        if let Err(refusal) = begun {
            return self.note_problem(name, &format!("no point can be cut: {refusal}"));
        }
        *self = changed;
        self.edit_protection(name, |it| {
            it.last_number = after.saturating_add(1);
            it.cutting = Some((
                PointId {
                    number: it.last_number,
                    at_ms,
                },
                snapshot,
            ));
            it.problem = note.map(cut);
        });
        Ok(Outcome::done(true))
    }

    pub(super) fn follow_cut(&mut self, name: &str, record: &ProtectionRecord, at_ms: u64) {
        let Some((id, snapshot)) = &record.cutting else {
            return;
        };
        match self
            .snapshots
            .named(snapshot)
            .map(|(id, it)| (id, it.state.clone()))
        {
            Some((_, SnapshotState::Cutting { .. })) => return,
            Some((snapshot, SnapshotState::Ready)) => self.edit_protection(name, |it| {
                it.points.push(PointRecord {
                    id: *id,
                    snapshot,
                    received_ms: None,
                });
                it.cutting = None;
            }),
            Some((_, SnapshotState::Failed { why })) => {
                self.stop_cutting(name);
                self.edit_protection(name, |it| {
                    it.problem = Some(cut(&format!("the last point failed: {why}")))
                });
            }
            None => self.stop_cutting(name),
        }
        self.prune_points(name, at_ms);
    }

    pub(super) fn stop_cutting(&mut self, name: &str) {
        let cutting = self
            .far
            .protections
            .get_mut(name)
            .and_then(|it| it.cutting.take());
        if let Some((id, _)) = cutting.and_then(|(_, it)| self.snapshots.named(&it)) {
            self.drop_snapshot(id);
        }
    }

    pub(super) fn note_read(
        &mut self,
        name: &str,
        point: PointId,
        base: Option<PointId>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        self.existing_point(name, point)?;
        self.edit_protection(name, |it| {
            it.read = [point].into_iter().chain(base).collect()
        });
        self.prune_points(name, at_ms);
        Ok(Outcome::done(true))
    }

    pub(super) fn keep_for_verifying(
        &mut self,
        name: &str,
        point: PointId,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        self.existing_point(name, point)?;
        let is_fresh = |(id, until_ms): (PointId, u64)| {
            id == point && until_ms > at_ms.saturating_add(VERIFIED_FOR_MS / 2)
        };
        if !self.protection(name)?.verified.is_some_and(is_fresh) {
            self.edit_protection(name, |it| {
                it.verified = Some((point, at_ms.saturating_add(VERIFIED_FOR_MS)))
            });
        }
        Ok(Outcome::done(true))
    }

    pub(super) fn yield_points(
        &mut self,
        name: &str,
        why: &str,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let record = self.serving_protection(name)?.clone();
        let retained = self.retained(&record, at_ms);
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

    /// Applies the keep rules, and holds the points that are needed.
    pub(super) fn prune_points(&mut self, name: &str, at_ms: u64) {
        let Some(record) = self.far.protections.get(name).cloned() else {
            return;
        };
        let points = Vec::from_iter(self.points(&record));
        let mut needed = BTreeSet::from_iter(record.read.iter().copied());
        needed.extend(
            points
                .last()
                .into_iter()
                .copied()
                .chain(self.common_point(&record))
                .map(|it| it.id),
        );
        needed.extend(record.heard.as_ref().and_then(|it| it.receiving));
        if Mutation::PruneCommonPoint.is_on() {
            needed = points.last().map(|it| it.id).into_iter().collect();
        }
        let keep = match record.standing.role {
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
            let hold = needed.contains(&point.id).then(|| Hold {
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
        let covers = |point: &PointRecord, id: VolumeId| {
            self.snapshots[&point.snapshot].members.contains_key(&id)
        };
        let last_of = |id| Some(received.iter().rfind(|it| covers(&it.0, id))?.0.id);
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

    fn existing_point(&self, name: &str, id: PointId) -> Result<PointRecord, Refusal> {
        (self.point(self.protection(name)?, id))
            .ok_or_else(|| Refusal::UnknownSnapshot(format!("of point {}", id.number)))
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
