//! A failover starts applications on a point. So a received point must hold exactly what its source has cut, a failover must open exactly
//! that under the same names, and the receiver's newest point must never go back: operators were told its age as the RPO.

use super::super::Situation;
use super::super::cluster::{Cluster, Content};
use super::{Commit, Rule, Verdict, require};
use isthmus_catalog::{PointId, PointRecord, Role};
use isthmus_engine::VolumeId;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct Points {
    /// By the end that has cut it, each point's content by the volumes' ids there. Two sources that went on apart may use the same id.
    cut: BTreeMap<(usize, PointId), BTreeMap<VolumeId, Content>>,
    /// The names that each end's volumes had when it last completed a point with them.
    names: BTreeMap<(usize, VolumeId), String>,
}

impl Points {
    pub fn check(&mut self, commit: &Commit<'_>, reached: &mut BTreeSet<Situation>) -> Verdict {
        let (cluster, Some([before, after])) = (commit.cluster(), commit.records()) else {
            return Ok(());
        };
        if let Some(point) = commit.new_point() {
            self.check_new(commit, point)?;
        }
        match (before.standing.role, after.standing.role) {
            (Role::Receiver, Role::Receiver) if !commit.is_destructive() => {
                let old = commit.points_before().last().map(|it| it.id.number);
                let new = cluster
                    .catalog
                    .points(after)
                    .next_back()
                    .map(|it| it.id.number);
                require(new >= old, Rule::NewestPoint, || {
                    format!("the newest point went from {old:?} to {new:?}")
                })
            }
            (Role::FailingOver { point, .. }, Role::Source) => {
                reached.insert(Situation::FailedOver);
                let point = commit
                    .points_before()
                    .into_iter()
                    .rfind(|it| it.id.number == point)
                    .unwrap();
                let volumes = cluster.catalog.volumes_of_point(after, point).into_iter();
                let wanted = volumes.map(|id| {
                    (
                        self.names[&(commit.at, id)].clone(),
                        cluster.images[&(point.snapshot, id)],
                    )
                });
                let (wanted, opened) = (BTreeMap::from_iter(wanted), cluster.group());
                require(opened == wanted, Rule::PointContent, || {
                    format!("a failover opens {opened:?} instead of {wanted:?}")
                })
            }
            _ => Ok(()),
        }
    }

    fn check_new(&mut self, commit: &Commit<'_>, point: PointRecord) -> Verdict {
        let (catalog, images) = (&commit.cluster().catalog, images(commit.cluster(), point));
        let members = catalog.snapshots[&point.snapshot].members.keys();
        self.names
            .extend(members.map(|id| ((commit.at, *id), catalog.volumes[id].name.clone())));
        if point.received_ms.is_none() {
            self.cut.insert((commit.at, point.id), images);
            return Ok(());
        }
        let mut ends = [1 - commit.at, commit.at].into_iter();
        let source = ends
            .find(|it| self.cut.contains_key(&(*it, point.id)))
            .unwrap();
        let mut wanted = self.cut[&(source, point.id)].clone();
        // An erased volume leaves its snapshots.
        let is_live = |id: &VolumeId| commit.clusters[source].live_volumes().contains(id);
        wanted.retain(|id, _| images.contains_key(id) || (source != commit.at && is_live(id)));
        require(images == wanted, Rule::PointContent, || {
            format!("{point:?} holds {images:?} instead of {wanted:?}")
        })
    }
}

fn images(cluster: &Cluster, point: PointRecord) -> BTreeMap<VolumeId, Content> {
    let members = cluster.catalog.snapshots[&point.snapshot].members.keys();
    let original = |id| VolumeId(cluster.catalog.provenance(point.snapshot, id).volume_id);
    members
        .map(|id| (original(*id), cluster.images[&(point.snapshot, *id)]))
        .collect()
}
