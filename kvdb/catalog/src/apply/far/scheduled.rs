//! Schedules and backups of far copies use the newest point, because a transfer may be writing the volumes. A snapshot schedule keeps a
//! point by a hold, so that several can share it. All of this needs level 4.

use crate::answer::Refusal;
use crate::command::Cause;
use crate::level::Level;
use crate::record::{
    Catalog, Flaw, Membership, PointRecord, ProtectionRecord, Role, SnapshotRecord, WorkOwner,
};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::{BTreeMap, BTreeSet};

/// Begins the holder of a schedule's hold. No user's name has a space.
const HOLDER_PREFIX: &str = "schedule ";

impl Catalog {
    /// The newest usable point of a far copy.
    #[must_use]
    pub fn point_of_copy(&self, id: VolumeId) -> Option<PointRecord> {
        self.usable_points(self.protection_of_copy(id)?)
            .rfind(|it| self.covers(*it, id))
    }

    fn protection_of_copy(&self, id: VolumeId) -> Option<&ProtectionRecord> {
        self.volumes
            .get(&id)
            .filter(|it| it.is_standby && self.level >= Level::FOURTH)?;
        let (_, record) = self.protection_of(id)?;
        let is_copy =
            record.standing.role.has_copies() || record.members[&id] == Membership::Former;
        (is_copy && !Mutation::DateCopiesAsNew.is_on()).then_some(record)
    }

    /// A time that is not after a far copy's data. If no point tells, it is the earliest time that the protection knows of,
    /// because a copy is created only after its first point was cut.
    fn copy_time_ms(&self, id: VolumeId) -> Option<u64> {
        let record = self.protection_of_copy(id)?;
        let is_present =
            |it: &PointRecord| matches!(record.flaw(*it), None | Some(Flaw::Damaged(..)));
        let point = self
            .points(record)
            .rfind(|it| is_present(it) && self.covers(*it, id));
        let earliest_ms = || {
            (self.points(record).map(|it| self.point_time_ms(it)))
                .chain(record.received.map(|it| it.at_ms))
                .chain(record.details.earliest_cut_ms)
                .fold(self.volumes[&id].created_ms, u64::min)
        };
        Some(point.map_or_else(earliest_ms, |it| self.point_time_ms(it)))
    }

    /// The same, if all these volumes have the same one.
    #[must_use]
    pub fn point_of_copies(&self, volumes: &BTreeSet<VolumeId>) -> Option<PointRecord> {
        let mut points = volumes.iter().map(|it| self.point_of_copy(*it));
        let first = points.next()??;
        points.all(|it| it == Some(first)).then_some(first)
    }

    /// The volumes by the snapshots of their points. The others are under `None`.
    #[must_use]
    pub fn split_by_point(
        &self,
        volumes: &BTreeSet<VolumeId>,
    ) -> BTreeMap<Option<SnapshotId>, BTreeSet<VolumeId>> {
        let mut parts = BTreeMap::<_, BTreeSet<_>>::new();
        for &id in volumes {
            parts
                .entry(self.point_of_copy(id).map(|it| it.snapshot))
                .or_default()
                .insert(id);
        }
        parts
    }

    /// The time of the data of a far copy, or of a source that has learned of a failover. Other volumes have current data.
    #[must_use]
    pub fn old_data_time_ms(&self, id: VolumeId) -> Option<u64> {
        self.copy_time_ms(id).or_else(|| {
            let (_, record) = self.protection_of(id)?;
            (record.standing.role == Role::Superseded && self.level >= Level::FOURTH)
                .then_some(record.role_since_ms)
        })
    }

    /// For a snapshot of these volumes that is taken now: the time of its oldest data, and [`SnapshotRecord::later_times`].
    pub(in crate::apply) fn data_times(
        &self,
        volumes: &BTreeSet<VolumeId>,
        at_ms: u64,
    ) -> (u64, BTreeMap<VolumeId, u64>) {
        let time_ms = |id| self.old_data_time_ms(id).map_or(at_ms, |it| it.min(at_ms));
        let mut times = BTreeMap::from_iter(volumes.iter().map(|id| (*id, time_ms(*id))));
        let oldest_ms = times.values().copied().fold(at_ms, u64::min);
        times.retain(|_, it| *it > oldest_ms);
        (oldest_ms, times)
    }

    /// Holds the points of the copies among these volumes. Returns the other volumes.
    pub(in crate::apply) fn hold_points_for(
        &mut self,
        schedule: &str,
        volumes: &BTreeSet<VolumeId>,
        at_ms: u64,
    ) -> Result<BTreeSet<VolumeId>, Refusal> {
        let cause = Cause {
            who: format!("{HOLDER_PREFIX}{schedule}"),
            why: "its keep rules name this point".to_owned(),
            at_ms,
        };
        let owner = WorkOwner {
            kind: "schedule".to_owned(),
            name: schedule.to_owned(),
            ..WorkOwner::default()
        };
        let mut others = BTreeSet::new();
        for &id in volumes {
            match self.point_of_copy(id) {
                Some(point) => {
                    _ = self.hold(point.snapshot, &tag(schedule), &cause, Some(owner.clone()))?
                }
                None => _ = others.insert(id),
            }
        }
        Ok(others)
    }

    /// Releases the schedule's holds on these snapshots. Returns whether it had any.
    pub(in crate::apply) fn release_points_of(
        &mut self,
        schedule: &str,
        chosen: &BTreeSet<SnapshotId>,
    ) -> bool {
        let held = &self.points_held_by(schedule) & chosen;
        for &id in &held {
            self.release_hold(id, &tag(schedule));
            // Its protection was deleted.
            if !self.is_kept_as_point(id) && !self.is_snapshot_needed(id) {
                self.drop_snapshot(id);
            }
        }
        !held.is_empty()
    }

    /// The points of a deleted schedule stay, and a later one of that name must not release them.
    pub(in crate::apply) fn disown_points_of(&mut self, schedule: &str) {
        for id in self.points_held_by(schedule) {
            if let Some(hold) = self
                .snapshots
                .get_mut(id)
                .and_then(|it| it.holds.get_mut(&tag(schedule)))
            {
                hold.who.insert_str(0, "the deleted ");
            }
        }
    }

    /// The snapshots of the points that a schedule keeps.
    #[must_use]
    pub fn points_held_by(&self, schedule: &str) -> BTreeSet<SnapshotId> {
        let held = self
            .snapshots
            .iter()
            .filter(|(_, it)| it.holding_schedules().any(|it| it == schedule));
        held.map(|(id, _)| *id).collect()
    }
}

impl SnapshotRecord {
    /// The schedules that keep this point.
    pub fn holding_schedules(&self) -> impl Iterator<Item = &str> {
        let owned = self.holds.values().filter(|it| it.owner.is_some());
        owned.filter_map(|it| it.who.strip_prefix(HOLDER_PREFIX))
    }
}

fn tag(schedule: &str) -> String {
    format!("schedule-{schedule}")
}
