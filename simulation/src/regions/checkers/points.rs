//! Once the source is lost, the received points are all that is left. So each must equal what was cut, and must not go into the copy of
//! another volume (I21).

use super::images::{self, Image};
use super::{Commit, Rule, Sight};
use crate::regions::content::difference;
use crate::regions::world::{ENDS, World};
use isthmus_catalog::{PointId, PointRecord};
use isthmus_engine::VolumeId;
use std::collections::{BTreeMap, BTreeSet};

/// An installation, and a volume there.
type Volume = (usize, VolumeId);

#[derive(Default)]
pub struct Points {
    /// The images that were cut, by point, cluster id and their volume's id there. Two sources may cut points with one id.
    cut: BTreeMap<(PointId, u64, VolumeId), Image>,
    /// The names that their volumes had when they were sent.
    names: BTreeMap<Image, String>,
    /// Those of them that the other end has received.
    pub arrived: Vec<Image>,
    /// For each volume in a point, the volume that its data was first written to.
    originals: BTreeMap<Volume, Volume>,
    /// The same for each image that was cut. Its volume may be gone before it arrives.
    cut_from: BTreeMap<Image, Volume>,
    /// Tells a volume from another one with its id.
    created_ms: BTreeMap<Volume, u64>,
    /// The copies that were lost with a site, and so may be made again.
    stranded: BTreeSet<Volume>,
}

impl Points {
    /// A cluster that has gone back may have an erased volume again, or give its id to a new one.
    fn forget_reused_ids(&mut self, installation: usize, commit: Commit<'_>) {
        for (id, volume) in &commit.after.volumes {
            let key = (installation, *id);
            if self.created_ms.insert(key, volume.created_ms) != Some(volume.created_ms) {
                self.originals.remove(&key);
            }
        }
    }

    fn original(&self, image: Image) -> Volume {
        let volume = (image.installation, image.volume);
        self.originals.get(&volume).copied().unwrap_or(volume)
    }
}

impl World {
    pub(super) fn follow_points(&mut self, commit: Commit<'_>) {
        let installation = self.ends[commit.end].installation;
        self.checkers.points.forget_reused_ids(installation, commit);
        let Some([before, after]) = commit.protections().filter(|_| !commit.is_forced()) else {
            return;
        };
        let stranded = after
            .members
            .keys()
            .filter(|it| commit.after.is_stranded_copy(**it));
        self.checkers
            .points
            .stranded
            .extend(stranded.map(|it| (installation, *it)));
        for point in commit
            .after
            .points(after)
            .filter(|it| !before.points.contains(it))
        {
            for image in self.images_of(commit.end, commit.after, point.snapshot) {
                match point.received_ms {
                    Some(_) => self.check_received(commit, point, image),
                    None => {
                        self.checkers
                            .points
                            .cut
                            .insert((point.id, commit.after.cluster_id, image.volume), image);
                        let own = (installation, image.volume);
                        let original = *self.checkers.points.originals.entry(own).or_insert(own);
                        self.checkers.points.cut_from.insert(image, original);
                        self.record_image(image);
                    }
                }
            }
        }
        if let Some(point) = commit.failed_over_to()
            && let Some(point) = commit
                .before
                .points(before)
                .rfind(|it| it.id.number == point)
        {
            for volume in commit.after.volumes_of_point(after, point) {
                let cut = self.cut_for(commit, point, volume);
                self.check_name(commit, volume, cut);
                let content = cut.and_then(|it| self.checkers.images.get(&it));
                (self.checkers.expectations).promise(
                    (commit.end, volume),
                    content,
                    (Rule::FailoverContent, Sight::Failover),
                );
            }
        }
    }

    /// Applications find their volumes by name, so a copy that was set aside must get its name back from the one that replaced it.
    fn check_name(
        &mut self,
        Commit { end, after, .. }: Commit<'_>,
        volume: VolumeId,
        cut: Option<Image>,
    ) {
        let wanted = cut.and_then(|it| self.checkers.points.names.get(&it));
        if let Some(wanted) = wanted
            && after.volumes.named(wanted).is_none_or(|it| it.1.is_standby)
        {
            let what = format!(
                "{}: {wanted} is opened as {}",
                ENDS[end], after.volumes[&volume].name
            );
            self.violate(Rule::FailoverNames, what);
        }
    }

    /// The image that a volume's part of a point was copied from.
    fn cut_for(&self, commit: Commit<'_>, point: PointRecord, volume: VolumeId) -> Option<Image> {
        let origin = commit.after.provenance(point.snapshot, volume);
        self.checkers
            .points
            .cut
            .get(&(point.id, origin.cluster_id, VolumeId(origin.volume_id)))
            .copied()
    }

    /// A new copy has taken the name of an older one.
    fn check_only_copy(&mut self, commit: Commit<'_>, copy: Image, original: Volume) {
        let name = &commit.after.volumes[&copy.volume].name;
        let mut renamed = commit
            .after
            .far
            .protections
            .values()
            .flat_map(|it| &it.renamed);
        let is_same = |id: VolumeId| {
            let volume = (copy.installation, id);
            *self
                .checkers
                .points
                .originals
                .get(&volume)
                .unwrap_or(&volume)
                == original
                && !self.checkers.points.stranded.contains(&volume)
        };
        // A cluster that has gone back gives its volumes' numbers out again.
        let has_gone_back = (0..2).any(|end| {
            self.catalog(end).lineage.number() > 0
                || self.ends[end].cluster.scenario().all_go_back()
        });
        if let Some((id, _)) =
            renamed.find(|(id, old)| *old == name && is_same(**id) && !has_gone_back)
        {
            self.violate(
                Rule::OneCopy,
                format!(
                    "{}: {name} is copied in full, although {id} is its copy",
                    ENDS[copy.end]
                ),
            );
        }
    }

    fn check_received(&mut self, commit: Commit<'_>, point: PointRecord, copy: Image) {
        let Some(cut) = self.cut_for(commit, point, copy.volume) else {
            let what = format!(
                "{}: point {} of {} comes from no image that was cut",
                ENDS[copy.end], point.id.number, copy.volume
            );
            return self.violate(Rule::PointContent, what);
        };
        let points = &mut self.checkers.points;
        points.arrived.push(cut);
        if let Some((_, intake)) = commit.before.intake_of(copy.volume) {
            points
                .names
                .insert(cut, intake.volumes[&copy.volume].name_in_source.clone());
        }
        let (original, own) = (points.cut_from[&cut], points.original(copy));
        let earlier = points
            .originals
            .insert((copy.installation, copy.volume), original);
        let place = format!(
            "{}: point {} of {}",
            ENDS[copy.end], point.id.number, copy.volume
        );
        let has_identities = !(0..2).any(|end| self.began_as_released(end));
        if earlier.is_none() && has_identities {
            self.check_only_copy(commit, copy, original);
        }
        if earlier.is_some_and(|it| it != original) && has_identities {
            self.violate(
                Rule::Identity,
                format!(
                    "{place} is of the volume {original:?}, and has overwritten the copy of {own:?}"
                ),
            );
        }
        self.spawn(|world| async move {
            let Some(found) = images::read(&world, copy).await else {
                return;
            };
            let compared = world.with(move |world| {
                let difference = difference(world.checkers.images.get(&cut)?, &found);
                world.saw(Sight::Point);
                difference.map(|it| world.violate(Rule::PointContent, format!("{place}: {it}")))
            });
            compared.await;
        });
    }
}
