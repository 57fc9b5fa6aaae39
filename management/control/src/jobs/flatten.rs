//! A flatten job (decision 64). Each replica copies by itself; the job ends when all that can take part have finished.

use super::survey::Survey;
use crate::report::{ReplicaReport, Reports, Space, replica};
use isthmus_catalog::{Catalog, JobCommand, JobId, JobRecord, Origin};
use isthmus_engine::{NodeId, VolumeId};

/// A job begins only if it leaves a tenth of each disk free, or this much: the same room that snapshots need.
const RESERVE_BYTES_MAX: u64 = 10 << 30;
/// A running job gives up, and frees its copy, when only one part in so many of that room is left.
const LAST_RESERVE_PARTS: u64 = 4;

/// Why a flatten job can't continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// No replica is known to be current.
    Unproven,
    /// This member does not answer.
    Silent(NodeId),
    /// This member can't read the origin.
    NoOrigin(NodeId),
    /// This member's disk is full or fails.
    Unable(NodeId),
    /// The origin's block at this offset is bad on this node, and no peer has repaired it.
    BadBlock(NodeId, u64),
}

/// A node that lacks the space for a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortage {
    /// The node.
    pub node: NodeId,
    /// What the copy may take.
    pub copy_bytes: u64,
    /// What has to stay free.
    pub reserve_bytes: u64,
    /// What is free now.
    pub free_bytes: u64,
}

/// The first node on which the clone's inherited data may not fit. Where `image_bytes` does not know the data in an origin's image, all
/// data of that volume counts.
pub fn shortage(
    catalog: &Catalog,
    reports: &Reports,
    id: VolumeId,
    image_bytes: impl Fn(NodeId, Origin) -> Option<u64>,
) -> Option<Shortage> {
    let volume = catalog.volumes.get(&id)?;
    volume.replicas.iter().find_map(|&node| {
        let space = reports.get(&node)?.space?;
        let stored = |volume| replica(reports, node, volume)?.used_bytes;
        let inherited = (catalog.origins_of(id))
            .filter_map(|it| image_bytes(node, it).or_else(|| stored(it.volume)))
            .fold(0, u64::saturating_add);
        // A clone without snapshots needs nothing under its own blocks.
        let own = stored(id).filter(|_| catalog.snapshots.image_count(id) == 0);
        let copy_bytes = inherited.min(volume.bytes.saturating_sub(own.unwrap_or(0)));
        let reserve_bytes = reserve(space);
        (copy_bytes + reserve_bytes > space.free_bytes).then_some(Shortage {
            node,
            copy_bytes,
            reserve_bytes,
            free_bytes: space.free_bytes,
        })
    })
}

/// The obstacle of a running job, if one is known.
pub fn obstacle(catalog: &Catalog, reports: &Reports, id: VolumeId) -> Option<Obstacle> {
    if catalog.is_unproven(id) {
        return Some(Obstacle::Unproven);
    }
    unfinished(catalog, reports, id).find_map(|(node, said)| match said {
        None => (!reports.contains_key(&node)).then_some(Obstacle::Silent(node)),
        Some(said) if said.is_origin_missing => Some(Obstacle::NoOrigin(node)),
        Some(said) if !said.can_serve() => Some(Obstacle::Unable(node)),
        Some(said) => (said.bad_origin_offset).map(|offset| Obstacle::BadBlock(node, offset)),
    })
}

pub(super) fn survey(
    catalog: &Catalog,
    reports: &Reports,
    (job, record): (JobId, &JobRecord),
    id: VolumeId,
) -> Survey {
    let mut survey = Survey::unchanged(record);
    let Some(volume) = catalog.volumes.get(&id) else {
        let (fence, failure) = (
            record.fence,
            Some("the volume was deleted meanwhile".to_owned()),
        );
        survey.steps.push(JobCommand::End {
            job,
            fence,
            failure,
        });
        return survey;
    };
    let each = awaited(catalog, reports, id).filter_map(|(_, said)| said?.flattening);
    let each = Vec::from_iter(each);
    survey.progress = each.iter().copied().min_by_key(|it| it.done_bytes);
    survey.activity = (each.iter()).fold(0, |sum, it| it.done_bytes.saturating_add(sum));
    survey.is_obstructed = obstacle(catalog, reports, id).is_some();
    survey.is_finished = volume.served
        && !survey.is_obstructed
        && !each.is_empty()
        && unfinished(catalog, reports, id).next().is_none();
    let is_full = |(node, said): &(NodeId, Option<&ReplicaReport>)| {
        let space = reports.get(node).and_then(|it| it.space);
        said.is_some_and(|it| it.is_short_of_space) || space.is_some_and(is_nearly_used_up)
    };
    if let Some((node, _)) = unfinished(catalog, reports, id).find(is_full) {
        let failure = Some(format!(
            "the disk of {} is nearly full",
            catalog.node_name(node)
        ));
        let fence = record.fence;
        survey.steps.push(JobCommand::End {
            job,
            fence,
            failure,
        });
    }
    survey
}

/// The replicas that the job waits for: the in-sync set, and all others that can copy now. The rest catch up when they return.
fn awaited<'a>(
    catalog: &'a Catalog,
    reports: &'a Reports,
    id: VolumeId,
) -> impl Iterator<Item = (NodeId, Option<&'a ReplicaReport>)> {
    catalog
        .volumes
        .get(&id)
        .into_iter()
        .flat_map(move |volume| {
            volume.replicas.iter().filter_map(move |&node| {
                let said = replica(reports, node, id);
                let is_member = volume.in_sync.iter().any(|it| it.node == node);
                (is_member || said.is_some_and(ReplicaReport::can_serve)).then_some((node, said))
            })
        })
}

fn unfinished<'a>(
    catalog: &'a Catalog,
    reports: &'a Reports,
    id: VolumeId,
) -> impl Iterator<Item = (NodeId, Option<&'a ReplicaReport>)> {
    awaited(catalog, reports, id).filter(|(_, said)| {
        let progress = said.and_then(|it| it.flattening);
        progress.is_none_or(|it| it.done_bytes < it.total_bytes)
    })
}

/// Whether a job that fills this disk has to give up, so that clients can still write.
pub(crate) fn is_nearly_used_up(space: Space) -> bool {
    spare_bytes(space).is_none()
}

/// The bytes that a job can write before that.
pub(crate) fn spare_bytes(space: Space) -> Option<u64> {
    space
        .free_bytes
        .checked_sub(reserve(space) / LAST_RESERVE_PARTS)
}

fn reserve(space: Space) -> u64 {
    (space.total_bytes / 10).min(RESERVE_BYTES_MAX)
}
