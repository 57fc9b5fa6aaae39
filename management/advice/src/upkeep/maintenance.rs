//! Plans a maintenance, and says whether its nodes can be stopped.

use crate::causes;
use crate::facts::{Facts, node_named};
use crate::rejection::Rejection;
use isthmus_api::{ChangeMaintenance, Maintenance, MaintenanceList};
use isthmus_catalog::{Catalog, Command, OnPeerLoss, UpkeepCommand, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::BTreeSet;

const SECONDS_MAX: u32 = 7 * 86_400;
const OBSTACLES_MAX: usize = 10;

/// The command for a request. Each primary moves to a replica of its own site if there is one, or else to the other site.
///
/// # Errors
/// If the name is unknown, or the time too long.
pub fn change(facts: &Facts, wanted: &ChangeMaintenance) -> Result<Command, Rejection> {
    let (catalog, name) = (&facts.catalog, &wanted.name);
    if wanted.seconds > SECONDS_MAX {
        return Err(Rejection::field(
            "seconds",
            "a maintenance lasts at most 7 days; repeat the command to extend it",
        ));
    }
    let nodes: BTreeSet<NodeId> = match wanted.machine {
        true => catalog
            .nodes
            .keys()
            .copied()
            .filter(|it| catalog.machine_of(*it) == name)
            .collect(),
        false => [node_named(catalog, name)?].into(),
    };
    if nodes.is_empty() {
        return Err(Rejection::not_found(format!(
            "machine {name} not found: see domain-ctl get nodes"
        )));
    }
    if wanted.seconds == 0 {
        return Ok(UpkeepCommand::EndMaintenance(nodes).into());
    }
    let primaries = catalog.volumes.iter().filter_map(|(id, volume)| {
        let from = volume
            .primary
            .map(|it| it.node)
            .filter(|it| nodes.contains(it) && facts.answers(*it))?;
        let others = survivors(facts, *id, volume).filter(|it| !nodes.contains(it));
        Some((
            *id,
            others.min_by_key(|it| catalog.domain_of(*it) != catalog.domain_of(from))?,
        ))
    });
    Ok(Command::from(UpkeepCommand::BeginMaintenance {
        primaries: primaries.collect(),
        nodes,
        until_ms: facts
            .agreed_ms()
            .saturating_add(u64::from(wanted.seconds) * 1000),
    }))
}

/// The nodes in maintenance.
pub fn list(facts: &Facts) -> MaintenanceList {
    let catalog = &facts.catalog;
    let items = catalog.upkeep.maintenance.iter().map(|(&node, &until_ms)| {
        let volumes = catalog.volumes.iter().filter_map(|(id, it)| {
            Some(format!(
                "volume {} {}",
                it.name,
                obstacle(facts, node, *id, it)?
            ))
        });
        let moving = catalog.volumes.relocations().filter(|(id, _)| {
            catalog
                .volumes
                .get(id)
                .is_some_and(|it| is_primary(it, node))
        });
        Maintenance {
            node: facts.node_name(node),
            machine: catalog.machine_of(node).to_owned(),
            until_ms,
            moving: moving.count().try_into().unwrap_or(u32::MAX),
            obstacles: lost_majority(facts, node)
                .into_iter()
                .chain(volumes)
                .take(OBSTACLES_MAX)
                .collect(),
        }
    });
    MaintenanceList {
        items: items.collect(),
        observed: facts.observed(),
    }
}

/// Whether some replicas of the volume are out of sync, and all of those are on nodes in maintenance.
pub fn explains_absence(catalog: &Catalog, volume: &VolumeRecord) -> bool {
    let mut absent = volume
        .lasting_replicas()
        .filter(|node| !is_member(volume, *node))
        .peekable();
    absent.peek().is_some() && absent.all(|node| catalog.is_in_maintenance(node))
}

fn obstacle(
    facts: &Facts,
    node: NodeId,
    id: VolumeId,
    volume: &VolumeRecord,
) -> Option<&'static str> {
    let site = |node| facts.catalog.domain_of(node);
    if volume.published.is_some_and(|it| it.node == node) {
        Some("is published to it: drain the node first")
    } else if !is_member(volume, node) {
        None
    } else if survivors(facts, id, volume).next().is_none() {
        Some("would have no in-sync replica left: bring another one in sync first")
    } else if volume.policy.on_peer_loss == OnPeerLoss::Suspend
        && survivors(facts, id, volume).all(|it| site(it) != site(node))
    {
        Some(
            "would freeze, because its policy is suspend: set --on-peer-loss degrade, or add a replica at this site",
        )
    } else if is_primary(volume, node) && volume.relocation.is_none() {
        Some("has its primary there: connect its clients to another node, and repeat the command")
    } else {
        None
    }
}

fn lost_majority(facts: &Facts, node: NodeId) -> Option<String> {
    let voters = &facts.kvdb.voters;
    let left = voters
        .iter()
        .map(|it| NodeId(*it))
        .filter(|it| causes::can_vote(facts, *it) && !facts.catalog.is_in_maintenance(*it));
    (voters.contains(&node.0) && left.count() * 2 <= voters.len()).then(|| {
        "kvdb would lose its majority: start the other voters, or end their maintenance".to_owned()
    })
}

/// The in-sync replicas that can serve, on nodes that are not in maintenance.
fn survivors(facts: &Facts, id: VolumeId, volume: &VolumeRecord) -> impl Iterator<Item = NodeId> {
    let members = volume
        .in_sync
        .difference(&volume.rebooted)
        .map(|it| it.node);
    members.filter(move |it| {
        facts.in_active_domain(*it)
            && facts.is_registered(*it)
            && facts.can_serve(*it, id)
            && facts.disk_problem(*it).is_none()
            && !facts.catalog.is_in_maintenance(*it)
    })
}

fn is_member(volume: &VolumeRecord, node: NodeId) -> bool {
    volume.in_sync.iter().any(|it| it.node == node)
}

fn is_primary(volume: &VolumeRecord, node: NodeId) -> bool {
    volume.primary.is_some_and(|it| it.node == node)
}
