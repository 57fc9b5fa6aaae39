//! What holds of snapshots, clones and restores.

use crate::record::{Catalog, RestoreCourse, SnapshotRecord, SnapshotState, VolumeRecord};
use isthmus_engine::{SnapshotId, VolumeId};

impl Catalog {
    pub(super) fn check_snapshot_rules(
        &self,
        id: SnapshotId,
        record: &SnapshotRecord,
        broken: &mut Vec<String>,
    ) {
        let mut rule = |holds: bool, text: &str| {
            if !holds {
                broken.push(format!("{id}: {text}: {record:?}"));
            }
        };
        let (volumes, parts) = (|| record.members.keys(), || record.members.values());
        rule(
            id.0 < self.next_snapshot,
            "snapshot ids are never used again",
        );
        rule(
            (1..=Catalog::GROUP_VOLUMES_MAX).contains(&record.members.len())
                && volumes().all(|it| self.volumes.contains_key(it)),
            "a snapshot has members, which exist",
        );
        rule(
            record.is_ready() == parts().all(|it| it.has_held),
            "it is ready when all members have held",
        );
        rule(
            parts().all(|it| it.cut.is_some()) || parts().all(|it| !it.has_held),
            "nobody has held before all are cut",
        );
        if let SnapshotState::Cutting { attempt } = record.state {
            rule(attempt < Catalog::ATTEMPTS_MAX, "attempts are bounded");
            rule(
                !volumes().any(|it| self.is_deleted(*it)),
                "no deleted volume is cut",
            );
        }
        rule(
            record.is_deleted == record.name.is_empty(),
            "it has a name until it is deleted",
        );
        rule(
            !record.is_deleted || volumes().all(|it| self.volumes.is_cloned(*it, id)),
            "of a deleted snapshot, only what clones need stays",
        );
        rule(
            record.holds.is_empty() || (record.is_ready() && !record.is_deleted),
            "only a ready snapshot with a name is held",
        );
        rule(
            (record.schedule.as_ref()).is_none_or(|it| self.schedules.contains_key(it)),
            "its schedule exists",
        );
    }

    pub(super) fn check_image_rules(
        &self,
        id: VolumeId,
        volume: &VolumeRecord,
        broken: &mut Vec<String>,
    ) {
        let mut rule = |holds: bool, text: &str| {
            if !holds {
                broken.push(format!("{id}: {text}: {volume:?}"));
            }
        };
        let covering = |snapshot: SnapshotId, member: VolumeId| {
            (self.snapshots.get(&snapshot)).filter(|it| it.members.contains_key(&member))
        };
        let images = self.snapshots.of(id).filter(|(_, it)| !it.has_failed());
        rule(
            images.count() <= Catalog::VOLUME_SNAPSHOTS_MAX,
            "a volume's snapshots are bounded",
        );
        if let Some(origin) = volume.origin {
            let source = self.volumes.get(&origin.volume);
            rule(
                source.is_some_and(|it| volume.replicas.is_subset(&it.replicas)),
                "a clone lives only on its origin's nodes",
            );
            rule(
                covering(origin.snapshot, origin.volume).is_some_and(SnapshotRecord::is_ready),
                "a clone's image is kept",
            );
            rule(
                origin.volume < id && self.origins_of(id).count() <= Catalog::CLONE_DEPTH_MAX,
                "a chain of clones is bounded, and leads to older volumes",
            );
        }
        rule(
            volume.is_standby
                == self.protection_of(id).is_some_and(|(_, it)| {
                    !it.serves() || it.members[&id] == crate::Membership::Former
                }),
            "a protected volume takes clients only at its serving source",
        );
        rule(
            volume.restore.is_some() || volume.restore_course == RestoreCourse::Forward,
            "only a running restore has a course",
        );
        if let Some(restore) = volume.restore {
            rule(
                (volume.restore_course == RestoreCourse::Receiving
                    || covering(restore.to, id).is_some_and(|it| it.is_ready() && !it.is_deleted))
                    && covering(restore.before, id)
                        .is_some_and(|it| !it.has_failed() && !it.is_deleted),
                "the snapshots of a restore are kept",
            );
            rule(
                volume.restore_course != RestoreCourse::Receiving
                    || (restore.to == restore.before && self.intake_of(id).is_some()),
                "a volume receives only while its job runs",
            );
            rule(
                volume.published.is_none() && volume.attachments.is_empty(),
                "nobody uses a volume that is being restored",
            );
        }
    }
}
