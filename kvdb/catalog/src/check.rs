//! What holds of every catalog that came about by [`Catalog::apply`]: for tests and for the simulator's checkers.

mod jobs;
mod snapshots;

use crate::record::{Catalog, Durability, VolumeRecord};
use isthmus_engine::VolumeId;

impl Catalog {
    /// The rules that the catalog breaks, in words; none when all is well. A catalog that breaks one is a bug of ours.
    pub fn broken_rules(&self) -> Vec<String> {
        let mut broken = Vec::new();
        for (id, volume) in &self.volumes {
            self.check_volume_rules(*id, volume, &mut broken);
            self.check_image_rules(*id, volume, &mut broken);
        }
        for (id, snapshot) in &self.snapshots {
            self.check_snapshot_rules(*id, snapshot, &mut broken);
        }
        self.check_job_rules(&mut broken);
        if !self.snapshots.is_indexed() {
            broken.push("the snapshots' indexes differ from their records".to_owned());
        }
        if !self.volumes.is_indexed() {
            broken.push("the volumes' indexes differ from their records".to_owned());
        }
        let bounds = [
            ("volumes", self.volumes.len(), Catalog::VOLUMES_MAX),
            (
                "deleted volumes",
                self.erasable().count(),
                Catalog::DELETED_MAX,
            ),
            ("snapshots", self.snapshots.len(), Catalog::SNAPSHOTS_MAX),
            ("images", self.snapshots.member_count(), Catalog::IMAGES_MAX),
            (
                "failed snapshots",
                self.snapshots.failed().len(),
                Catalog::FAILED_SNAPSHOTS_MAX,
            ),
            ("holds", self.hold_count(), Catalog::HOLDS_MAX),
            ("schedules", self.schedules.len(), Catalog::SCHEDULES_MAX),
            ("domain updates", self.updates.len(), Catalog::UPDATES_MAX),
            ("audit records", self.audit.len(), Catalog::AUDIT_MAX),
            (
                "intervals at one site",
                self.unprotected.len(),
                Catalog::UNPROTECTED_MAX,
            ),
            ("answers", self.answers.len(), Catalog::ANSWERS_MAX),
            ("failovers", self.failovers.len(), Catalog::FAILOVERS_MAX),
        ];
        for (what, count, max) in bounds {
            if count > max {
                broken.push(format!("{count} {what}, at most {max}"));
            }
        }
        if let Some(record) = self.audit_gap() {
            broken.push(format!("the audit trail breaks at {record:?}"));
        }
        if self.generation != self.lineage.number() {
            broken.push("the generation is not the last one of the lineage".to_owned());
        }
        if !self.fits_its_level() {
            broken.push("it holds what its level does not know".to_owned());
        }
        broken
    }

    fn check_volume_rules(&self, id: VolumeId, volume: &VolumeRecord, broken: &mut Vec<String>) {
        let mut rule = |holds: bool, text: &str| {
            if !holds {
                broken.push(format!("{id}: {text}: {volume:?}"));
            }
        };
        rule(!volume.in_sync.is_empty(), "a set is never empty");
        rule(
            volume.in_sync.is_subset(&volume.opened_set),
            "the set is a part of the last opened one",
        );
        rule(
            !volume.opened || volume.in_sync == volume.opened_set,
            "an opened set is the last opened one",
        );
        rule(
            volume
                .opened_set
                .iter()
                .all(|replica| volume.replicas.contains(&replica.node)),
            "only replicas are in the set",
        );
        rule(
            volume.opened_set.is_subset(&volume.complete),
            "who is in the set is complete",
        );
        rule(
            volume.unprotected_since_ms.is_none() == self.is_protected(volume),
            "a set that lacks a domain says since when",
        );
        rule(
            !volume.opened || volume.primary.is_none() || volume.granted_set == volume.in_sync,
            "the next primary sees out the grants that this one needs",
        );
        rule(
            volume.mark.is_none_or(|mark| mark.epoch <= volume.epoch),
            "a mark is of an epoch that there was",
        );
        rule(id.0 < self.next_volume, "volume ids are never used again");
        rule(
            volume.served || !volume.opened || volume.primary.is_none(),
            "a primary that opened it has served the volume",
        );
        rule(
            volume
                .relocation
                .is_none_or(|goal| volume.in_sync.iter().any(|it| it.node == goal.to)),
            "a move goes to a replica that is in sync",
        );
        rule(
            !volume.is_set_void || volume.primary.is_none(),
            "a void set has no primary",
        );
        rule(
            volume.is_set_void || volume.stranded.is_none(),
            "the set of a stranded volume is void",
        );
        rule(
            !volume.replicas.iter().any(|node| self.is_diskless(*node)),
            "a diskless node holds no replica",
        );
        rule(
            volume.deletion.is_none()
                || (volume.published.is_none()
                    && volume.attachments.is_empty()
                    && volume.relocation.is_none()),
            "nobody uses a deleted volume",
        );
        let all = volume.attachments.len();
        let exclusive = volume.attachments.values().filter(|it| !it.shared).count();
        rule(
            exclusive == 0 || (exclusive == all && all <= 2),
            "an exclusive attachment is alone, or one of the two of a hand-over",
        );
        let holds = |node| volume.replicas.contains(node);
        rule(
            (volume.successors.iter()).all(|(old, new)| holds(old) && holds(new)),
            "a replica that is being replaced is there, and so is its successor",
        );
        let rebooted = &volume.rebooted;
        if !rebooted.is_empty() {
            rule(
                rebooted.is_subset(&volume.opened_set),
                "only members are rebooted",
            );
            rule(
                !volume.compares_logs() || self.level >= crate::Level::THIRD,
                "below level 3, where all members are rebooted, none is",
            );
            rule(
                volume.policy.durability == Durability::Flush,
                "only where acknowledged writes may be lost with power does a reboot count",
            );
            rule(
                volume
                    .primary
                    .is_none_or(|primary| !rebooted.contains(&primary)),
                "a rebooted replica is not primary",
            );
        }
        if let Some(primary) = volume.primary {
            rule(
                volume.in_sync.contains(&primary),
                "the primary is in the set",
            );
            rule(
                self.in_active_domain(primary.node),
                "the primary's domain is active",
            );
            rule(
                self.is_registered(primary),
                "the primary's store is the registered one",
            );
        }
    }
}
