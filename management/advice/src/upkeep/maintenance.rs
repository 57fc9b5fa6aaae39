//! Plans a maintenance, and says whether its nodes can be stopped.

use crate::causes;
use crate::facts::{Facts, node_named};
use crate::rejection::Rejection;
use isthmus_api::{ChangeMaintenance, Maintenance, MaintenanceList};
use isthmus_catalog::{Catalog, Command, OnPeerLoss, UpkeepCommand, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

const SECONDS_MAX: u32 = 7 * 86_400;
pub(super) const OBSTACLES_MAX: usize = 10;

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
    Ok(Command::from(UpkeepCommand::BeginMaintenance {
        primaries: new_primaries(facts, &nodes),
        nodes,
        until_ms: facts
            .agreed_ms()
            .saturating_add(u64::from(wanted.seconds) * 1000),
    }))
}

/// The successor of each primary on these nodes.
pub(super) fn new_primaries(facts: &Facts, nodes: &BTreeSet<NodeId>) -> BTreeMap<VolumeId, NodeId> {
    let catalog = &facts.catalog;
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
    primaries.collect()
}

/// The number of primaries that are moving off the node.
pub(super) fn moving(catalog: &Catalog, node: NodeId) -> usize {
    let volumes = catalog.volumes.relocations();
    volumes
        .filter(|(id, _)| {
            catalog
                .volumes
                .get(id)
                .is_some_and(|it| is_primary(it, node))
        })
        .count()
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
        Maintenance {
            node: facts.node_name(node),
            machine: catalog.machine_of(node).to_owned(),
            until_ms,
            moving: moving(catalog, node).try_into().unwrap_or(u32::MAX),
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

/// What stopping a node would do to a volume.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Harm {
    NoReplica,
    Freeze,
}

impl Harm {
    pub(super) fn words(self) -> &'static str {
        match self {
            Harm::NoReplica => {
                "would have no in-sync replica left: bring another one in sync first"
            }
            Harm::Freeze => {
                "would freeze, because its policy is suspend: set --on-peer-loss degrade, or add a replica at this site"
            }
        }
    }
}

pub(super) fn harm(
    facts: &Facts,
    node: NodeId,
    id: VolumeId,
    volume: &VolumeRecord,
) -> Option<Harm> {
    let site = |node| facts.catalog.domain_of(node);
    let others = || survivors(facts, id, volume).filter(|it| *it != node);
    if !is_member(volume, node) {
        None
    } else if others().next().is_none() {
        Some(Harm::NoReplica)
    } else {
        (volume.policy.on_peer_loss == OnPeerLoss::Suspend
            && others().all(|it| site(it) != site(node)))
        .then_some(Harm::Freeze)
    }
}

fn obstacle(
    facts: &Facts,
    node: NodeId,
    id: VolumeId,
    volume: &VolumeRecord,
) -> Option<&'static str> {
    if volume.published.is_some_and(|it| it.node == node) {
        Some("is published to it: drain the node first")
    } else if let Some(harm) = harm(facts, node, id, volume) {
        Some(harm.words())
    } else if is_primary(volume, node) && volume.relocation.is_none() {
        Some("has its primary there: connect its clients to another node, and repeat the command")
    } else {
        None
    }
}

pub(super) fn lost_majority(facts: &Facts, node: NodeId) -> Option<String> {
    let voters = &facts.kvdb.voters;
    let left = voters.iter().map(|it| NodeId(*it)).filter(|it| {
        *it != node && causes::can_vote(facts, *it) && !facts.catalog.is_in_maintenance(*it)
    });
    (voters.contains(&node.0) && left.count() * 2 <= voters.len()).then(|| {
        let mut domains = facts.catalog.domains.values();
        let next = match domains.find(|it| it.state != isthmus_catalog::DomainState::Active) {
            Some(inactive) => format!("activate {} first", inactive.name),
            None if voters.len() < 3 => {
                "it needs three voters, so add a witness or start it".to_owned()
            }
            None => "start the other voters, or end their maintenance".to_owned(),
        };
        format!("kvdb would lose its majority: {next}")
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
