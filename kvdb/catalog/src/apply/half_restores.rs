//! No client gets half of a restore without an operator's word (I17, decision 68).
//!
//! A restore is written as ordinary records, so a replica can't tell that it has only some of them. The catalog marks each replica that
//! takes part, and clears the mark when the replica has seen the end or was resynced. While a member of the set is marked, the volume
//! takes no clients. If an accepted loss makes such a replica the set, the restore is resumed there where that can destroy no write.

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{Catalog, HalfRestore, Restore, RestoreCourse, VolumeRecord};
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use isthmus_mutation::Mutation;

impl Catalog {
    /// Marks the members of the set, once the volume's restore may write. A mark of an earlier restore stays: `before` holds its mixture.
    pub(super) fn mark_restoring(&mut self, id: VolumeId) {
        let Some(volume) = self.volumes.get(&id) else {
            return;
        };
        let Some(restore) = volume.restore.filter(|it| self.has_begun_writing(*it)) else {
            return;
        };
        let members = volume.opened_set.iter().map(|it| it.node);
        let unmarked = Vec::from_iter(members.filter(|it| !volume.half_restores.contains_key(it)));
        for node in unmarked {
            let mark = HalfRestore {
                restore,
                may_be_newer: false,
            };
            (self.volumes).edit(id, |it| _ = it.half_restores.insert(node, mark));
        }
    }

    /// The volume's set was replaced by replicas that may be behind.
    pub(super) fn follow_rewind(&mut self, id: VolumeId, at_ms: u64) {
        if self.level < Level::THIRD {
            return;
        }
        self.void_intake(id);
        self.doubt_points(id);
        if Mutation::ServeHalfRestore.is_on() {
            self.volumes.edit(id, |it| it.half_restores.clear());
        }
        let Some(volume) = self.volumes.get(&id) else {
            return;
        };
        let marks = Vec::from_iter(volume.marks_of_set());
        if let Some(running) = volume.restore.filter(|it| self.has_begun_writing(*it)) {
            if marks.iter().any(|it| it.restore.before == running.before) {
                if volume.restore_course == RestoreCourse::Written {
                    (self.volumes).edit(id, |it| it.restore_course = RestoreCourse::Forward);
                }
                return;
            }
            // These replicas lack `before`, so the restore could not be undone on them.
            let why = format!(
                "volume {} went back to a copy from before the restore",
                volume.name
            );
            self.turn_back(id, &why);
            // If they hold half of an earlier restore, the operator has since chosen another target, and is asked again.
            return self.volumes.edit(id, |it| it.end_restore(Some(&why)));
        }
        let Some(HalfRestore { restore, .. }) = marks.first().copied() else {
            return;
        };
        let is_safe = |it: &HalfRestore| !it.may_be_newer && it.restore.before == restore.before;
        if marks.len() == self.volumes[&id].opened_set.len() && marks.iter().all(is_safe) {
            self.resume_restore(id, restore, at_ms);
        }
    }

    /// Whether the set may hold something else than the running restore's snapshot `before` and that restore's writes.
    #[must_use]
    pub fn may_differ_from_before(&self, id: VolumeId) -> bool {
        let Some((volume, restore)) = self.volumes.get(&id).and_then(|it| Some((it, it.restore?)))
        else {
            return false;
        };
        let is_doubted = (volume.marks_of_set())
            .any(|it| it.may_be_newer && it.restore.before == restore.before);
        // Below level 4, a rollback of a replica's disk leaves its mark as it was.
        let may_have_chosen_rollback = volume.loss.is_some()
            && (volume.replicas.iter()).any(|it| self.rollback_of(*it).is_some());
        is_doubted || (may_have_chosen_rollback && self.may_be_set_back(id, restore.before))
    }

    /// Finishes the restore, or undoes it if its snapshot was deleted. Without either snapshot the volume stays closed.
    fn resume_restore(&mut self, id: VolumeId, restore: Restore, at_ms: u64) {
        let kept = |snapshot: SnapshotId| self.image(snapshot, id).is_ok().then_some(snapshot);
        let Some(to) = kept(restore.to).or(kept(restore.before)) else {
            return;
        };
        let before = kept(restore.before).unwrap_or(to);
        self.fail_snapshots_of(id, "one of its volumes went back to a half-restored copy");
        self.aim_restore(&[id], (to, before), at_ms);
        // Version 0.3 records an undoing as a success, and all nodes must apply the same.
        let is_undone = to == restore.before && self.level >= Level::FOURTH;
        self.volumes.edit(id, |volume| {
            // A far copy fetches its content again.
            if is_undone && !volume.is_standby {
                volume.restore_course = RestoreCourse::Back {
                    why: "the volume went back to a replica that had only a part of it".to_owned(),
                    frees_before: false,
                };
            }
            let marks = volume.half_restores.values_mut();
            (marks.filter(|it| it.restore.before == restore.before))
                .for_each(|it| it.restore.before = before);
        });
    }

    /// A forced catalog may be behind: any replica may hold any part of a running restore, or have been resynced since it was marked.
    pub(super) fn doubt_all_restores(&mut self) {
        let concerned = (self.volumes.iter())
            .filter(|(_, it)| it.restore.is_some() || !it.half_restores.is_empty());
        for id in Vec::from_iter(concerned.map(|(id, _)| *id)) {
            self.volumes.edit(id, |volume| {
                for node in volume.replicas.clone() {
                    if let Some(restore) = volume.restore {
                        volume.half_restores.entry(node).or_insert(HalfRestore {
                            restore,
                            may_be_newer: true,
                        });
                    }
                    volume.doubt_half_restore(node);
                }
            });
        }
    }

    pub(super) fn accept_half_restore(&mut self, id: VolumeId) -> Result<Outcome, Refusal> {
        let volume = self.live_volume(id)?;
        if volume.restore.is_some() {
            self.check_not_restoring(volume)?;
        }
        if self.is_unproven(id) {
            return Err(Refusal::Unproven(volume.name.clone()));
        }
        if !volume.is_half_restored() {
            return Ok(Outcome::done(false));
        }
        let what = format!(
            "volume {} takes clients again, though it may be half restored",
            volume.name
        );
        self.volumes.edit(id, VolumeRecord::unmark_set);
        self.doubt_points(id);
        Ok(Outcome::Audited(Answer::Done, what))
    }
}

impl VolumeRecord {
    /// Whether it may hold half of a restore that is not running. It takes no clients until an operator decides.
    #[must_use]
    pub fn is_half_restored(&self) -> bool {
        self.restore.is_none() && self.marks_of_set().next().is_some()
    }

    /// Whether a restore, running or not, keeps its clients out.
    #[must_use]
    pub fn is_closed_by_restore(&self) -> bool {
        self.restore.is_some() || self.is_half_restored()
    }

    /// What a client or a command is told of a half-restored volume.
    #[must_use]
    pub fn half_restore_refusal(&self) -> String {
        format!(
            "volume {0} may be half restored, and takes no clients until you restore it again or accept that: see domain-ctl explain volume {0}",
            self.name
        )
    }

    /// The marks of the set's members.
    pub fn marks_of_set(&self) -> impl Iterator<Item = HalfRestore> {
        (self.opened_set.iter()).filter_map(|it| self.half_restores.get(&it.node).copied())
    }

    /// The set holds the restore's target. Going back to a mixture that was there before clears nothing.
    pub(super) fn settle_half_restores(&mut self, restore: Restore, went_back: bool) {
        self.mark_unfinished_copies();
        if !went_back
            || self
                .marks_of_set()
                .all(|it| it.restore.before == restore.before)
        {
            self.unmark_set();
        }
        let replicas = &self.replicas;
        self.half_restores.retain(|node, mark| {
            if mark.restore.before == restore.before {
                mark.restore = restore;
            }
            replicas.contains(node)
        });
    }

    /// Replicas under resync get the set's records, too. To be called before the set loses its marks or is replaced.
    pub(super) fn mark_unfinished_copies(&mut self) {
        let Some(HalfRestore { restore, .. }) = self.marks_of_set().next() else {
            return;
        };
        for node in &self.replicas {
            if self.complete.iter().all(|it| it.node != *node) {
                self.half_restores.insert(
                    *node,
                    HalfRestore {
                        restore,
                        may_be_newer: true,
                    },
                );
            }
        }
    }

    /// The replica goes back to its last checkpoint or to an image of its disk, which may lie within the volume's last restore.
    pub(super) fn doubt_last_restore(&mut self, node: NodeId) {
        if let Some(restore) = self.last_restore.as_ref().map(|it| it.restore) {
            let may_be_newer = true;
            self.half_restores.entry(node).or_insert(HalfRestore {
                restore,
                may_be_newer,
            });
        }
    }

    /// The replica may get, or have, writes that the catalog does not know of.
    pub(super) fn doubt_half_restore(&mut self, node: NodeId) {
        (self.half_restores.get_mut(&node).into_iter()).for_each(|it| it.may_be_newer = true);
    }

    /// A resync has made the target equal to the source.
    pub(super) fn copy_half_restore(&mut self, source: NodeId, target: NodeId) {
        match self.half_restores.get(&source).copied() {
            Some(mark) => self.half_restores.insert(target, mark),
            None => self.half_restores.remove(&target),
        };
    }

    fn unmark_set(&mut self) {
        for member in &self.opened_set {
            self.half_restores.remove(&member.node);
        }
    }
}
