//! What the operator does with snapshots, and what the checkers learn of them from kvdb's commits.

use super::Simulation;
use crate::checkers::{Copying, Image};
use crate::scenario::{Age, VolumePlan, VolumeSet};
use isthmus_advice::snapshots::restoring;
use isthmus_catalog::{
    Catalog, Command, JobOutcome, Restore, SnapshotCommand, SnapshotRecord, SnapshotState,
};
use isthmus_engine::{BLOCK_BYTES, SnapshotId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

/// What is known beside the catalog.
#[derive(Debug, Default)]
pub(super) struct Snapshots {
    /// The names that were asked for since all nodes last went back. Older snapshots may be committed a second time.
    names: BTreeSet<String>,
    /// The names whose deletion the operator has asked for.
    pub deleted: BTreeSet<String>,
    /// The clones that were made, also those that are gone since. No name is used twice.
    clones: BTreeSet<String>,
    /// The same by their ids.
    cloned: BTreeSet<VolumeId>,
    /// The images that each running restore has been aimed at.
    aims: BTreeMap<VolumeId, BTreeSet<SnapshotId>>,
    /// The restores, by volume and beginning, that a primary has said were done.
    restored: BTreeSet<(VolumeId, u64)>,
    /// The most images that the catalog has had at once.
    pub images_max: usize,
    /// Each node's ballast in bytes, as last seen in each of its lives.
    pub ballast_bytes: BTreeMap<usize, BTreeMap<u64, u64>>,
}

impl Simulation {
    /// As `isthmusd`, which refuses this before the level allows it: a voter of the released version could not read it.
    pub(super) fn ask_for_snapshots(&mut self, command: SnapshotCommand) {
        match &command {
            SnapshotCommand::Take { name, .. }
            | SnapshotCommand::Restore { before: name, .. }
            | SnapshotCommand::RestoreGroup { before: name, .. } => {
                self.snapshots.names.insert(name.clone())
            }
            SnapshotCommand::Delete { name } | SnapshotCommand::DeleteHeld { name } => {
                self.snapshots.deleted.insert(name.clone())
            }
            _ => false,
        };
        let command = Command::Snapshot(command);
        if self.kvdb.catalog().level >= command.level() {
            self.ask_kvdb(command);
        }
    }

    /// Those of these volumes that exist and are not deleted.
    pub(super) fn live_volumes(&self, volumes: VolumeSet) -> BTreeSet<VolumeId> {
        let volumes = Vec::from(volumes).into_iter();
        let volumes = volumes.filter_map(|index| self.volume_numbered(index));
        let records = &self.kvdb.catalog().volumes;
        volumes
            .filter(|volume| records[volume].deletion.is_none())
            .collect()
    }

    pub(super) fn wish_snapshot(&mut self, wish: usize, volumes: VolumeSet) {
        let volumes = self.live_volumes(volumes);
        if !volumes.is_empty() {
            let name = format!("s{wish}");
            self.ask_for_snapshots(SnapshotCommand::Take { name, volumes });
        }
    }

    pub(super) fn wish_deletion(&mut self, volume: usize, age: Age) {
        if let Some(image) = self.choose_image(volume, age, |_| true) {
            let name = self.kvdb.catalog().snapshots[&image.snapshot].name.clone();
            self.ask_for_snapshots(SnapshotCommand::Delete { name });
        }
    }

    pub(super) fn wish_clone(&mut self, volume: usize, age: Age, to: usize) {
        let name = format!("v{}", to + 1);
        let image = self
            .choose_known_image(volume, age)
            .filter(|it| !self.is_region() || self.is_held(*it));
        let plan = self.scenario.volumes.get(to);
        if let Some(image) = image.filter(|_| plan.is_some() || self.is_region())
            && !self.snapshots.clones.contains(&name)
        {
            self.ask_for_snapshots(SnapshotCommand::Clone {
                name,
                snapshot: image.snapshot,
                volume: image.volume,
                bytes: plan.map(|it| it.blocks * BLOCK_BYTES),
                policy: plan.map(VolumePlan::policy),
            });
        }
    }

    /// The admin API's check before a clone.
    fn is_held(&mut self, Image { volume, snapshot }: Image) -> bool {
        self.operators_facts().is_some_and(|facts| {
            self.holdings(&facts, volume)
                .shortfall(&facts.whole_catalog, volume, snapshot)
                .is_none()
        })
    }

    pub(super) fn wish_restore(&mut self, volume: usize, age: Age, force: bool) {
        let image = self.choose_known_image(volume, age);
        let Some((Image { volume, snapshot }, facts)) = image.zip(self.operators_facts()) else {
            return;
        };
        let catalog = &facts.whole_catalog;
        let record = &catalog.volumes[&volume];
        let mut obstacle = self
            .holdings(&facts, volume)
            .shortfall(catalog, volume, snapshot);
        if !force && obstacle.is_none() {
            let Some(user) = self.unless_refused(restoring::user(&facts, &record.name)) else {
                return;
            };
            obstacle = user.map(|it| it.reason);
            if obstacle.is_none() && record.restore.is_none() {
                self.check_is_unused("restore", volume);
            }
        }
        if let Some(obstacle) = obstacle {
            self.summary.refused += 1;
            self.note("operator", || format!("is refused: {obstacle}"));
        } else if let Command::Snapshot(command) =
            restoring::command(catalog, (volume, snapshot), force)
        {
            self.ask_for_snapshots(command);
        }
    }

    pub(super) fn wish_group_restore(&mut self, volume: usize, age: Age) {
        let (Some(Image { snapshot, .. }), Some(facts)) =
            (self.choose_known_image(volume, age), self.operators_facts())
        else {
            return;
        };
        let catalog = &facts.whole_catalog;
        let members = catalog
            .snapshots
            .get(&snapshot)
            .into_iter()
            .flat_map(|it| it.members.keys().copied());
        let volumes = BTreeSet::from_iter(members.filter(|&volume| {
            self.is_known(Image { volume, snapshot })
                && self
                    .holdings(&facts, volume)
                    .shortfall(catalog, volume, snapshot)
                    .is_none()
        }));
        if let Command::Snapshot(command) =
            restoring::group_command(catalog, volumes, snapshot, true)
        {
            self.ask_for_snapshots(command);
        }
    }

    pub(super) fn wish_hold(&mut self, volume: usize, age: Age) {
        if let Some(Image { snapshot, .. }) = self.choose_image(volume, age, |_| true) {
            let tag = "keep".to_owned();
            self.ask_for_snapshots(SnapshotCommand::Hold { snapshot, tag });
        }
    }

    /// One that has been read, so that the checkers know what a copy of it holds.
    fn choose_known_image(&self, volume: usize, age: Age) -> Option<Image> {
        self.choose_image(volume, age, |image| self.is_known(image))
    }

    /// A region's applications read a volume again after a restore, so there any image will do.
    fn is_known(&self, image: Image) -> bool {
        self.is_region() || self.checkers.images.content(image).is_some()
    }

    fn choose_image(&self, volume: usize, age: Age, fits: impl Fn(Image) -> bool) -> Option<Image> {
        let volume = self.volume_numbered(volume)?;
        let listed = (self.kvdb.catalog().snapshots.of(volume)).filter(|(_, it)| !it.is_deleted);
        let images = listed.map(|(snapshot, _)| Image { volume, snapshot });
        let images: Vec<Image> = images.filter(|image| fits(*image)).collect();
        age.of(&images).copied()
    }

    /// A host has something for kvdb. The catalog does not keep how a restore has ended.
    pub(super) fn overhear(&mut self, command: &Command) {
        self.note("host", || format!("{command:?}"));
        if let Command::Snapshot(SnapshotCommand::EndRestore {
            volume,
            primary,
            since_ms,
            failure,
            ..
        }) = command
        {
            if failure.is_none() {
                self.restore_is_written(*volume, *primary);
            }
            match failure {
                None => self.snapshots.restored.insert((*volume, *since_ms)),
                Some(_) => self.snapshots.restored.remove(&(*volume, *since_ms)),
            };
        }
    }

    /// kvdb has committed something.
    pub(super) fn follow_snapshots(&mut self, before: &Catalog, after: &Catalog) {
        for (snapshot, record) in after.snapshots.iter() {
            let old = before.snapshots.get(snapshot);
            if old != Some(record) {
                self.follow_snapshot(*snapshot, old, record);
            }
        }
        let images = after.snapshots.values().map(|it| it.members.len()).sum();
        self.snapshots.images_max = self.snapshots.images_max.max(images);
        let is_forced = before.lineage != after.lineage;
        for (id, old) in before
            .snapshots
            .iter()
            .filter(|(_, it)| !it.holds.is_empty() && !is_forced)
        {
            let is_whole = (after.snapshots.get(id))
                .is_some_and(|it| !it.is_deleted && it.members == old.members);
            if !is_whole
                && !self.snapshots.deleted.contains(&old.name)
                && !self.scenario.all_go_back()
            {
                self.fail("holds", format!("the held snapshot {} lost data", old.name));
            }
        }
        if is_forced {
            self.checkers.keeping.excuse(|_| true);
        }
        for (volume, record) in &after.volumes {
            let old = before.volumes.get(volume);
            if let Some(origin) = record.origin
                && old.is_none()
                // A forced generation may forget a clone, and adopt it again with all its writes.
                && self.snapshots.cloned.insert(*volume)
            {
                let image = Image {
                    volume: origin.volume,
                    snapshot: origin.snapshot,
                };
                self.snapshots.clones.insert(record.name.clone());
                (self.checkers).copied(*volume, record.bytes, image, Copying::Cloned);
                self.summary.cloned += 1;
            }
            let is_deleted = record.deletion.is_some();
            self.summary.origins_deleted +=
                u64::from(is_deleted && old.is_some_and(|old| old.deletion.is_none()));
            match (old.and_then(|old| old.restore), record.restore) {
                (_, Some(restore)) => {
                    let aims = self.snapshots.aims.entry(*volume).or_default();
                    aims.insert(restore.to);
                }
                (Some(restore), None) => {
                    self.restore_ends(*volume, restore, (before, after), is_forced)
                }
                (None, None) => {}
            }
        }
    }

    fn follow_snapshot(
        &mut self,
        snapshot: SnapshotId,
        old: Option<&SnapshotRecord>,
        record: &SnapshotRecord,
    ) {
        let now = self.checkers.stamp();
        for (volume, member) in &record.members {
            let volume = *volume;
            let image = Image { volume, snapshot };
            if old.is_none() {
                self.checkers.keeping.asked(image);
                match record.schedule.is_some() || self.snapshots.names.contains(&record.name) {
                    true => self.checkers.moments.asked(now, image),
                    false => self.checkers.keeping.excuse(|other| *other == image),
                }
            }
            if member.cut.is_some() && old.and_then(|old| old.members.get(&volume)?.cut).is_none() {
                self.checkers.moments.cut(now, image);
            }
        }
        if old.is_none_or(|old| old.state != record.state) {
            match record.state {
                SnapshotState::Cutting { attempt } => self.summary.voided += u64::from(attempt > 0),
                SnapshotState::Ready => {
                    self.summary.snapshots += 1;
                    self.summary.groups += u64::from(record.members.len() > 1);
                }
                SnapshotState::Failed { .. } => {}
            }
        }
    }

    fn restore_ends(
        &mut self,
        volume: VolumeId,
        restore: Restore,
        (then, now): (&Catalog, &Catalog),
        is_forced: bool,
    ) {
        let mut aims = self.snapshots.aims.remove(&volume).unwrap_or_default();
        let has_begun = (then.snapshots.get(&restore.before)).is_some_and(SnapshotRecord::is_ready);
        let is_done = self.snapshots.restored.remove(&(volume, restore.since_ms));
        // A job promises that the volume is restored, or as it was, whatever its primary has done.
        let job = now
            .jobs
            .restore_of(volume)
            .and_then(|(_, job)| job.end.as_ref());
        let (to, is_done) = match job.map(|end| &end.outcome) {
            Some(JobOutcome::Succeeded) => (restore.to, true),
            Some(JobOutcome::Cancelled) => (restore.before, true),
            Some(JobOutcome::Failed(_)) | None => (restore.to, is_done),
        };
        let how = match (is_forced, has_begun, is_done) {
            (false, false, _) => return,
            (false, true, true) => Copying::Restored,
            _ => Copying::Interrupted,
        };
        if how == Copying::Restored {
            self.summary.volumes_restored += 1;
            aims = BTreeSet::from([to]);
        }
        let bytes = now.volumes[&volume].bytes;
        for snapshot in aims {
            let image = Image { volume, snapshot };
            // Going back to the content before is no change, so that image need not have been read.
            if snapshot != restore.before || self.checkers.images.content(image).is_some() {
                self.checkers.copied(volume, bytes, image, how);
            }
        }
    }

    /// A replica goes on from its older copy. That may be half restored, or lack what nobody flushed; else it is a state that clients made.
    pub(super) fn falls_back(&mut self, volume: VolumeId) {
        self.summary.fallen_back += 1;
        if !self.scenario.has_restores() && !self.answers_held(volume) {
            self.checkers.falls_back(volume);
        }
    }

    /// All nodes went back together, to this catalog or a later one.
    pub(super) fn rewind_snapshots(&mut self, catalog: &Catalog) {
        let is_forgotten = |image: Image| {
            let record = catalog.snapshots.get(&image.snapshot);
            record.is_none_or(|record| !record.is_ready())
        };
        self.snapshots.names.clear();
        self.checkers.images.forget(is_forgotten);
        self.checkers.moments.forget(is_forgotten);
    }
}
