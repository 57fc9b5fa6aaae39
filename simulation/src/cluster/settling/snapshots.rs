//! The end of a run with snapshots. When all volumes have been inspected, every image is read at every replica. Then all snapshots are deleted,
//! their space must come back, and all volumes are inspected once more: a merge must not have changed them.

use super::super::Simulation;
use super::super::images::Question;
use super::super::node::index_of;
use crate::checkers::{Image, has_whole, left_to_merge, ready_images};
use crate::schedule::SECOND;
use isthmus_catalog::{Catalog, SnapshotCommand};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_host::VolumeStatus;
use std::sync::Arc;

/// By when what the operator asked for last has been committed, or never will be.
pub(super) const WISH_TIME_MAX: u64 = 3 * SECOND;
/// How often a deletion is asked for again.
const DELETIONS_EVERY: u64 = SECOND;

/// How far that is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Inspecting,
    Reading,
    Deleting {
        next_at: u64,
    },
    /// Also where there never were snapshots.
    Over,
}

/// What is waited for: the rule that is broken if it never comes, and words.
pub(in super::super) type Awaited = (&'static str, String);

impl Simulation {
    /// Whether volumes may be inspected: no restore is going to change them.
    pub(super) fn restores_are_over(&mut self) -> bool {
        if !self.scenario.has_snapshots() {
            return true;
        }
        self.accept_half_restores();
        let catalog = self.kvdb.catalog();
        let mut volumes = catalog.volumes.iter();
        let are_over = self.schedule.now() > self.scenario.faults_end() + WISH_TIME_MAX
            && volumes.all(|(id, it)| !it.is_closed_by_restore() || self.is_given_up(catalog, *id));
        // What has rotted in an image can't be written anew, and keeps a replica from ever being in sync.
        are_over && (!self.scenario.has_rot() || self.delete_snapshots())
    }

    /// Whether a volume is left alone: it is deleted, or it is a clone and an image below it has been lost by rights.
    pub(in super::super) fn is_given_up(&self, catalog: &Catalog, volume: VolumeId) -> bool {
        let record = catalog.volumes.get(&volume);
        record.is_none_or(|record| record.deletion.is_some()) || self.lacks_origin(catalog, volume)
    }

    pub(in super::super) fn lacks_origin(&self, catalog: &Catalog, volume: VolumeId) -> bool {
        let Some(origin) = catalog.volumes.get(&volume).and_then(|it| it.origin) else {
            return false;
        };
        let image = Image {
            volume: origin.volume,
            snapshot: origin.snapshot,
        };
        let record = catalog.volumes.get(&origin.volume);
        let lacks_it = record.into_iter().flat_map(|it| &it.in_sync).any(|member| {
            let status = self.status_at(member.node, origin.volume);
            status.is_some_and(|status| !has_whole(&status, image))
        });
        // After a forced generation the origin's set says nothing. The clone is lost if no node has both it and the image.
        let has_both = |node: &NodeId| {
            // A disk that went back may have no replica of the origin at all.
            let is_down = self.nodes.by_id(*node).is_none_or(|it| it.host.is_none());
            self.status_at(*node, volume).is_none_or(|it| it.whole)
                && self
                    .status_at(*node, origin.volume)
                    .map_or(is_down, |it| has_whole(&it, image))
        };
        let is_nowhere = record.is_some_and(|it| it.is_set_void && it.deletion.is_some())
            && !catalog.volumes[&volume].replicas.iter().any(has_both);
        (lacks_it || is_nowhere) && self.checkers.keeping.is_excused(image)
            || self.lacks_origin(catalog, origin.volume)
    }

    pub(in super::super) fn status_at(
        &self,
        node: NodeId,
        volume: VolumeId,
    ) -> Option<VolumeStatus> {
        let node = self.nodes.by_id(node)?;
        let replica = node.host.as_ref()?.replicas().get(&volume)?;
        Some(replica.status(node.clock.at(self.schedule.now())))
    }

    fn statuses_at(&self, index: usize) -> Vec<VolumeStatus> {
        let node = &self.nodes[index];
        let now = node.clock.at(self.schedule.now());
        node.host.iter().flat_map(|host| host.status(now)).collect()
    }

    /// Does what is next after the first inspection; returns the stage from now on, and what it waits for.
    pub(super) fn settle_snapshots(&mut self, stage: Stage) -> (Stage, Option<Awaited>) {
        let now = self.schedule.now();
        match stage {
            Stage::Inspecting => {
                self.reader.shown.clear();
                (Stage::Reading, None)
            }
            Stage::Reading => match self.read_all_images() {
                None => (Stage::Deleting { next_at: now }, None),
                awaited => (stage, awaited),
            },
            Stage::Deleting { next_at } if now < next_at => (stage, None),
            Stage::Deleting { .. } => {
                let awaited = match self.delete_snapshots() {
                    true => self.find_unmerged(),
                    false => Some(("liveness", "snapshots can't be deleted".to_owned())),
                };
                let next_at = now + DELETIONS_EVERY;
                match awaited {
                    None => (Stage::Over, None),
                    awaited => (Stage::Deleting { next_at }, awaited),
                }
            }
            Stage::Over => (stage, None),
        }
    }

    /// Asks for each image, and its changes since the one before, where it has not been shown yet.
    fn read_all_images(&mut self) -> Option<Awaited> {
        if !self.reader.is_idle() {
            return Some(("liveness", "a read of an image is not answered".to_owned()));
        }
        let catalog = Arc::clone(self.kvdb.catalog());

        let mut records = catalog.snapshots.values();
        let cutting = records.find(|record| record.is_cutting());
        let mut awaited = cutting.map(|it| ("liveness", format!("{it:?} does not end")));
        let mut images: Vec<_> = ready_images(&catalog).collect();
        images.retain(|(image, _)| !self.lacks_origin(&catalog, image.volume));
        images.sort_by_key(|(image, _)| *image);
        let mut before: Option<Image> = None;
        for (image, cut) in images {
            let since = before.replace(image).filter(|it| it.volume == image.volume);
            for member in &catalog.volumes[&image.volume].in_sync {
                let node = index_of(member.node);
                let is_lost = self.checkers.keeping.is_excused(image)
                    && (self.status_at(member.node, image.volume))
                        .is_none_or(|status| !has_whole(&status, image));
                if is_lost || self.reader.shown.contains(&(node, image)) {
                    continue;
                }
                awaited = Some(("keeping", format!("{member} does not show {image}")));
                if self.nodes[node].answers() {
                    self.ask_image(node, image, cut, Question::Whole(Vec::new()));
                    let changes = Question::changes(since.map(|it| it.snapshot));
                    self.ask_image(node, image, cut, changes);
                }
            }
        }
        awaited
    }

    /// Asks for all snapshots to be deleted; returns whether they are, but for those that a restore needs which was given up.
    fn delete_snapshots(&mut self) -> bool {
        let catalog = self.kvdb.catalog();
        let restores: Vec<_> = catalog.volumes.values().flat_map(|it| it.restore).collect();
        let listed = catalog
            .snapshots
            .iter()
            .filter(|(id, record)| !record.is_deleted && restores.iter().all(|it| !it.uses(**id)));
        let names: Vec<String> = listed.map(|(_, record)| record.name.clone()).collect();
        let are_gone = names.is_empty();
        for name in names {
            let is_held = (self.kvdb.catalog().snapshots.named(&name))
                .is_some_and(|(_, it)| !it.holds.is_empty());
            self.ask_for_snapshots(match is_held {
                true => SnapshotCommand::DeleteHeld { name },
                false => SnapshotCommand::Delete { name },
            });
        }
        are_gone
    }

    fn find_unmerged(&self) -> Option<Awaited> {
        let catalog = self.kvdb.catalog();
        self.nodes.indexes().find_map(|node| {
            let statuses = self.statuses_at(node);
            // A replica that returned too late to be adopted stays untouched, for salvage (decision 61).
            let is_unadopted = |status: &VolumeStatus| {
                let record = catalog.volumes.get(&status.volume);
                status.epoch.generation < catalog.generation
                    && record.is_some_and(|it| !it.replicas.contains(&self.nodes[node].id))
            };
            let mut statuses = (statuses.iter())
                .filter(|it| !self.lacks_origin(catalog, it.volume) && !is_unadopted(it));
            let left = statuses.find_map(|status| left_to_merge(catalog, status))?;
            Some(("merging", format!("{} {left}", self.nodes[node].id)))
        })
    }
}
