//! Finding points, and cutting them at the source.

use crate::answer::Refusal;
use crate::apply::snapshots::Taker;
use crate::apply::{Outcome, cut};
use crate::level::Level;
use crate::record::{
    Catalog, Membership, PointId, PointRecord, ProtectionRecord, Role, SnapshotRecord,
    SnapshotState,
};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;

/// How long one request keeps a point for being verified.
const VERIFIED_FOR_MS: u64 = 300_000;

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
        (self.present_points(record)).rfind(|it| it.received_ms.is_some() || Some(it.id) == theirs)
    }

    /// Whether the point includes the volume.
    #[must_use]
    pub fn covers(&self, point: PointRecord, volume: VolumeId) -> bool {
        self.snapshots
            .get(&point.snapshot)
            .is_some_and(|it| it.members.contains_key(&volume))
    }

    /// Whether the snapshot is a point that is being cut.
    #[must_use]
    pub fn is_cutting_point(&self, snapshot: &SnapshotRecord) -> bool {
        let mut cutting = self.far.protections.values().flat_map(|it| &it.cutting);
        cutting.any(|(_, name)| *name == snapshot.name)
    }

    /// When the point was cut, by this cluster's clock. From level 4, that is its snapshot's time.
    #[must_use]
    pub fn point_time_ms(&self, point: PointRecord) -> u64 {
        match self
            .snapshots
            .get(&point.snapshot)
            .filter(|_| !Mutation::TrustSourceClock.is_on())
        {
            Some(it) if self.level >= Level::FOURTH => it.created_ms,
            Some(it) => it.created_ms.min(point.id.at_ms),
            None => point.id.at_ms,
        }
    }

    /// Before the rise to level 4: gives the points' snapshots the time of their data.
    pub(in crate::apply) fn date_points(&mut self) {
        for (name, record) in &self.far.protections.clone() {
            for point in &record.points {
                let cut_ms = self.point_time_ms(*point);
                self.snapshots
                    .edit(point.snapshot, |it| it.created_ms = cut_ms);
                if point.received_ms.is_some() {
                    self.note_earliest_cut(name, cut_ms);
                }
            }
        }
    }

    /// At the rise to level 4: gives up the points that are being cut. One may date from before a rollback of all machines, and from now
    /// on its primary would leave that to the start of the node, which is past (decision 88).
    pub(in crate::apply) fn stop_cutting_points(&mut self) {
        for name in Vec::from_iter(self.far.protections.keys().cloned()) {
            self.stop_cutting(&name);
        }
    }

    /// A point that was cut at this time has arrived.
    pub(super) fn note_earliest_cut(&mut self, name: &str, cut_ms: u64) {
        self.edit_protection(name, |it| {
            let earliest_ms = it.details.earliest_cut_ms.get_or_insert(cut_ms);
            *earliest_ms = cut_ms.min(*earliest_ms);
        });
    }

    /// Whether the snapshot is a point that only its protection may delete. Earlier levels don't ask.
    pub(in crate::apply) fn is_kept_as_point(&self, id: SnapshotId) -> bool {
        let mut points = self.far.protections.values().flat_map(|it| &it.points);
        self.level >= Level::FOURTH && points.any(|it| it.snapshot == id)
    }

    pub(super) fn want_point(&mut self, name: &str) -> Result<Outcome, Refusal> {
        let record = self.serving_protection(name)?;
        if let Some(why) = record.describe_suspension(name) {
            return Err(Refusal::Conflict(format!(
                "protection {name} can't be synced, because {why}"
            )));
        }
        let number = record.last_number.saturating_add(1);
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

    /// If the snapshot is that of a point which is being cut, gives the point this time.
    pub(in crate::apply) fn date_cutting_point(&mut self, snapshot: &str, at_ms: u64) {
        for (name, record) in self.far.protections.clone() {
            if let Some((id, snapshot)) = record.cutting.filter(|it| it.1 == snapshot) {
                self.edit_protection(&name, |it| {
                    it.cutting = Some((PointId { at_ms, ..id }, snapshot))
                });
            }
        }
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
                (it.cutting, it.details.cut_failure) = (None, None);
            }),
            Some((_, SnapshotState::Failed { why })) => {
                self.stop_cutting(name);
                let why = Some(cut(&format!("the last point failed: {why}")));
                match self.level >= Level::FOURTH {
                    true => self.edit_protection(name, |it| it.details.cut_failure = why),
                    false => self.edit_protection(name, |it| it.problem = why),
                }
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
        let record = self.protection(name)?;
        // A request can come late, or from a node that is behind. The transfer of a later point must not lose that point or its base.
        let is_overtaken = self.level >= Level::FOURTH
            && record
                .read
                .first()
                .is_some_and(|it| it.number > point.number && self.point(record, *it).is_some());
        self.edit_protection(name, |it| {
            it.read.truncate(if is_overtaken { 2 } else { 0 });
            it.read.extend([point].into_iter().chain(base));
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

    fn existing_point(&self, name: &str, id: PointId) -> Result<PointRecord, Refusal> {
        (self.point(self.protection(name)?, id))
            .ok_or_else(|| Refusal::UnknownSnapshot(format!("of point {}", id.number)))
    }
}
