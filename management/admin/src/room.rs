//! A new replica goes only where there is room, and is reported only if it could be made. A node that is silent, or of the first release,
//! objects to nothing: volumes can be created while a site is down.

use crate::access::{ClusterAccess, DECIDED_WITHIN, Objections, Question};
use crate::context::earlier;
use crate::errors::HttpError;
use isthmus_advice::facts::volume_named;
use isthmus_advice::placement::{check_level, disks, has_choice};
use isthmus_api::{ApiError, CreateVolume};
use isthmus_catalog::{Catalog, DomainRole, DomainState, Placement, RequestId, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};
use isthmusd_data_path::pages::Span;
use std::collections::BTreeSet;

/// Checks a new volume's disk selector, and measures the disks.
pub async fn placement(
    cluster: &dyn ClusterAccess,
    wanted: &CreateVolume,
) -> Result<Placement, HttpError> {
    let mut placement = Placement::new(wanted.replicas_per_domain, wanted.disk_selector.clone());
    placement
        .selector()
        .map_err(|cure| HttpError::field("disk_selector", cure))?;
    if placement.disk_selector.is_some() {
        check_level(&*cluster.confirmed(DECIDED_WITHIN).await?)?;
    }
    if has_choice(&cluster.local()) {
        let observations = cluster.observe_some(Span::NONE).await;
        placement.disks = disks(&cluster.local(), &observations);
    }
    Ok(placement)
}

/// Refuses a volume that would be placed on a node at a limit. Gives the nodes that have answered.
pub async fn for_volume(
    cluster: &dyn ClusterAccess,
    id: RequestId,
    wanted: &CreateVolume,
    placement: &Placement,
) -> Result<BTreeSet<NodeId>, HttpError> {
    let catalog = cluster.local();
    let stores = catalog.nodes.iter().filter(|(node, record)| {
        let domain = catalog.domains.get(&record.domain);
        !catalog.is_diskless(**node)
            && domain
                .is_some_and(|it| it.role == DomainRole::Data && it.state == DomainState::Active)
    });
    let stores = stores.map(|(node, _)| *node).collect();
    let mut objections = cluster.objections(stores, Question::Room).await;
    let answering = objections.keys().copied().collect();
    let catalog = cluster.local();
    // A repetition, a name that is taken and a volume without a place are for the command to answer.
    if objections.values().any(|found| !found.is_empty())
        && earlier(&catalog, id).is_none()
        && volume_named(&catalog, &wanted.name).is_err()
        && let Ok(places) = catalog.place_by(placement, wanted.bytes)
    {
        objections.retain(|node, _| places.contains(node));
        heed(
            objections,
            format!("volume {} was not created", wanted.name),
        )?;
    }
    Ok(answering)
}

/// Refuses new volumes with data if the nodes for the next one are at a limit, or nearly full.
pub async fn for_data(
    cluster: &dyn ClusterAccess,
    catalog: &Catalog,
    error: &str,
) -> Result<(), HttpError> {
    let nodes: BTreeSet<NodeId> = catalog
        .place(1)
        .into_iter()
        .flatten()
        .filter(|it| catalog.in_active_domain(*it))
        .collect();
    let (room, space) = tokio::join!(
        cluster.objections(nodes.clone(), Question::Room),
        cluster.objections(nodes, Question::Space)
    );
    heed(room, error.to_owned())?;
    heed(space, error.to_owned())
}

/// Refuses another replica on a node at a limit.
pub async fn for_replica(
    cluster: &dyn ClusterAccess,
    name: &str,
    node: NodeId,
) -> Result<(), HttpError> {
    let objections = cluster.objections([node].into(), Question::Room).await;
    heed(objections, format!("no replica was added to volume {name}"))
}

/// Refuses a clone if a node of its original is at a limit. Gives the nodes that have answered.
pub async fn for_clone(
    cluster: &dyn ClusterAccess,
    catalog: &Catalog,
    original: &VolumeRecord,
    name: &str,
) -> Result<BTreeSet<NodeId>, HttpError> {
    let nodes = original.replicas.iter().copied();
    let nodes = nodes.filter(|node| catalog.in_active_domain(*node));
    let objections = cluster.objections(nodes.collect(), Question::Room).await;
    let answering = objections.keys().copied().collect();
    heed(objections, format!("volume {name} was not created"))?;
    Ok(answering)
}

/// Refuses a snapshot if a disk under one of its volumes is nearly full: every later write would need new space there.
pub async fn for_snapshot(
    cluster: &dyn ClusterAccess,
    catalog: &Catalog,
    volumes: &BTreeSet<VolumeId>,
    error: String,
) -> Result<(), HttpError> {
    let records = volumes.iter().filter_map(|id| catalog.volumes.get(id));
    let nodes = records.flat_map(|record| &record.replicas).copied();
    let nodes: BTreeSet<NodeId> = nodes.filter(|it| catalog.in_active_domain(*it)).collect();
    heed(cluster.objections(nodes, Question::Space).await, error)
}

/// Waits for these nodes to make their replicas of a new volume, and fails if one can't.
pub async fn until_made(
    cluster: &dyn ClusterAccess,
    name: &str,
    volume: VolumeId,
    nodes: BTreeSet<NodeId>,
) -> Result<(), HttpError> {
    let objections = cluster.objections(nodes, Question::Made(volume)).await;
    heed(
        objections,
        format!("volume {name} exists, but lacks a replica"),
    )
}

fn heed(objections: Objections, error: String) -> Result<(), HttpError> {
    let all = objections.into_values().flatten();
    let (reasons, cures): (Vec<_>, Vec<_>) = all
        .map(|it| (format!("node {}: {}", it.node, it.reason), it.next))
        .unzip();
    if reasons.is_empty() {
        return Ok(());
    }
    Err(HttpError::conflict(
        ApiError::new(error)
            .because(reasons.join("; "))
            .next(cures.join("; ")),
    ))
}
