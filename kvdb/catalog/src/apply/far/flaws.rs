//! Which points are usable (I20). The RPO, a failover, a hand-over and the choice of the next transfer all go by this.
//!
//! A point is usable from its cut, which its replicas have confirmed. A commit after which a volume may have gone back in time withdraws
//! that. Otherwise flaws come and go only by the replicas' reports.

use crate::answer::{Answer, Refusal};
use crate::apply::Outcome;
use crate::level::Level;
use crate::record::{Catalog, Flaw, Membership, PointRecord, ProtectionRecord, Role};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeMap;

impl Catalog {
    /// The protection's points without a flaw, oldest first.
    pub fn usable_points<'a>(
        &'a self,
        record: &'a ProtectionRecord,
    ) -> impl DoubleEndedIterator<Item = PointRecord> {
        self.points(record).filter(|it| record.flaw(*it).is_none())
    }

    /// Its points that are not known to be missing, oldest first.
    pub fn present_points<'a>(
        &'a self,
        record: &'a ProtectionRecord,
    ) -> impl DoubleEndedIterator<Item = PointRecord> {
        self.points(record)
            .filter(|it| !matches!(record.flaw(*it), Some(Flaw::Missing(_))))
    }

    /// Why the point is not usable, for people.
    #[must_use]
    pub fn describe_flaw(&self, record: &ProtectionRecord, point: PointRecord) -> Option<String> {
        let name = |id| self.volume_names(&[id]).concat();
        let what = match record.flaw(point)? {
            Flaw::Unchecked => "is being checked".to_owned(),
            Flaw::Unconfirmed(id) => format!(
                "can't be read, because no in-sync replica of volume {} confirms it",
                name(id)
            ),
            Flaw::Damaged(id, offset) => {
                format!("has a bad block in volume {}, at offset {offset}", name(id))
            }
            Flaw::Missing(id) => format!(
                "is lost, because no in-sync replica of volume {} has it",
                name(id)
            ),
        };
        Some(format!("point {} {what}", point.id.number))
    }

    /// The same for a receiver's newest point, once it has been checked.
    #[must_use]
    pub fn describe_newest_flaw(&self, record: &ProtectionRecord) -> Option<String> {
        let newest = self.points(record).next_back()?;
        let counts = record.standing.role.has_copies() && record.flaw(newest)? != Flaw::Unchecked;
        self.describe_flaw(record, newest).filter(|_| counts)
    }

    /// Whether the volume is a far copy whose only in-sync replicas are at an inactive site. That may never return, so the next transfer
    /// makes a new copy.
    #[must_use]
    pub fn is_stranded_copy(&self, id: VolumeId) -> bool {
        let copy = self
            .volumes
            .get(&id)
            .filter(|it| it.is_standby && self.level >= Level::FOURTH && !self.is_unproven(id));
        copy.is_some_and(|it| {
            !it.in_sync.is_empty() && !it.in_sync.iter().any(|it| self.in_active_domain(it.node))
        })
    }

    /// Whether the volume is an unproven far copy. It blocks its group's transfers until an operator chooses a replica or deletes it.
    #[must_use]
    pub fn is_unproven_copy(&self, id: VolumeId) -> bool {
        self.is_unproven(id)
            && self.protection_of(id).is_some_and(|(_, record)| {
                let role = record.standing.role;
                (role.has_copies() || role == Role::Superseded)
                    && record.members[&id] == Membership::Current
            })
    }

    /// Below level 4, nodes of version 0.3 may apply the same command, and they refuse to delete any copy.
    #[must_use]
    pub fn may_delete_copy(&self, id: VolumeId) -> bool {
        self.level >= Level::FOURTH && self.is_unproven_copy(id)
    }

    /// An unproven copy is being deleted. Its points must not pass as complete without it.
    pub(super) fn give_up_points(&mut self, volume: VolumeId) {
        self.doubt_points(volume);
        let Some((name, record)) = self.protection_of(volume) else {
            return;
        };
        let points = self.points(record).filter(|it| self.covers(*it, volume));
        let flaws = Vec::from_iter(points.map(|it| (it.snapshot, Flaw::Missing(volume))));
        let name = name.to_owned();
        self.edit_protection(&name, |it| it.details.flaws.extend(flaws));
    }

    /// A copy that may have gone back in time since the newest point arrived. Below level 4, only its mark shows that.
    #[must_use]
    pub fn copy_set_back(&self, record: &ProtectionRecord) -> Option<VolumeId> {
        let newest = self
            .points(record)
            .next_back()
            .filter(|it| it.received_ms.is_some() && record.standing.role.has_copies())?;
        self.volumes_of_point(record, newest)
            .into_iter()
            .find(|id| self.may_be_set_back(*id, newest.snapshot))
    }

    /// The level has just risen to 4.
    pub(in crate::apply) fn doubt_copies_set_back(&mut self) {
        for id in Vec::from_iter(
            self.far
                .protections
                .values()
                .filter_map(|it| self.copy_set_back(it)),
        ) {
            self.doubt_points(id);
        }
    }

    /// Whether the volumes may be older than this newest point. A point that was lost can return with a replica, but their content does not.
    pub(super) fn may_lag_behind(&self, record: &ProtectionRecord, newest: PointRecord) -> bool {
        self.level >= Level::FOURTH && record.received != Some(newest.id)
    }

    /// The volume has just become stranded. Its transfer or failover could neither finish nor be undone, and would block all later ones.
    pub(in crate::apply) fn abandon_copy(&mut self, id: VolumeId) {
        let Some(copy) = self
            .volumes
            .get(&id)
            .filter(|it| it.is_standby && self.level >= Level::FOURTH && !it.in_sync.is_empty())
        else {
            return;
        };
        let why = format!("volume {} was lost with its site", copy.name);
        match copy.restore {
            Some(restore) if self.has_begun_writing(restore) => {
                self.turn_back(id, &why);
                self.volumes.edit(id, |it| it.end_restore(Some(&why)));
            }
            Some(restore) => _ = self.fail_snapshot(restore.before, &why),
            None => {}
        }
        self.doubt_points(id);
    }

    /// The volume may have lost writes, and points with them.
    pub(in crate::apply) fn doubt_points(&mut self, volume: VolumeId) {
        let Some((name, record)) = self.protection_of(volume) else {
            return;
        };
        if self.level < Level::FOURTH || Mutation::TrustLostPoints.is_on() {
            return;
        }
        let points = self.points(record).filter(|it| self.covers(*it, volume));
        let (name, points) = (name.to_owned(), Vec::from_iter(points));
        self.edit_protection(&name, |it| {
            it.details.rewinds = it.details.rewinds.saturating_add(1);
            for point in points {
                let flaw = it
                    .details
                    .flaws
                    .entry(point.snapshot)
                    .or_insert(Flaw::Unchecked);
                if matches!(flaw, Flaw::Unconfirmed(_)) {
                    *flaw = Flaw::Unchecked;
                }
            }
            // So that neither a failover nor a hand-over takes the volumes as they are.
            it.received = None;
        });
    }

    pub(super) fn note_inspection(
        &mut self,
        name: &str,
        rewinds: u64,
        flaws: &BTreeMap<SnapshotId, Option<Flaw>>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let before = self.protection(name)?.clone();
        if before.details.rewinds != rewinds {
            return Ok(Outcome::done(false));
        }
        self.edit_protection(name, |it| {
            for (id, flaw) in flaws {
                match flaw.filter(|_| !Mutation::TrustLostPoints.is_on()) {
                    Some(flaw) => it.details.flaws.insert(*id, flaw),
                    None => it.details.flaws.remove(id),
                };
            }
        });
        self.prune_points(name, at_ms);
        let after = self.protection(name)?;
        let worse = self
            .points(after)
            .rfind(|it| after.flaw(*it) > before.flaw(*it));
        Ok(match worse.and_then(|it| self.describe_flaw(after, it)) {
            Some(what) => Outcome::Audited(Answer::Done, format!("protection {name}: {what}")),
            None => Outcome::done(true),
        })
    }
}
