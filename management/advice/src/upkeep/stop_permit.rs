//! Decides whether a rollout or a drain may stop a node (decision 92).

use super::maintenance::{self, Harm, OBSTACLES_MAX};
use crate::facts::Facts;
use isthmus_api::StopPermit;
use isthmus_catalog::{Catalog, Command, UpkeepCommand};
use isthmus_engine::NodeId;

/// Longer than a reboot. A permit is extended once half of this is over.
const LASTS_MS: u64 = 3_600_000;

/// The command that begins or extends the permit, if one is needed and allowed.
pub fn plan(facts: &Facts, node: NodeId, is_restart: bool) -> Option<Command> {
    let (catalog, now_ms) = (&facts.catalog, facts.agreed_ms());
    let until_ms = now_ms.saturating_add(LASTS_MS);
    let held_until_ms = catalog.upkeep.maintenance.get(&node);
    if held_until_ms.is_some_and(|it| *it > now_ms + LASTS_MS / 2) {
        return None;
    }
    // A drained machine may stop at any time, so its permit outlasts new obstacles.
    if catalog.stop_permits.contains_key(&node) {
        return Some(UpkeepCommand::ExtendStopPermit(node, until_ms).into());
    }
    obstacles(facts, node, is_restart).is_empty().then(|| {
        Command::from(UpkeepCommand::PermitStop {
            node,
            beside: catalog.stores_in_maintenance_beside(node),
            until_ms,
            primaries: maintenance::new_primaries(facts, &[node].into()),
        })
    })
}

/// The answer, by facts that include the result of the plan.
pub fn decision(facts: &Facts, node: NodeId, is_restart: bool) -> StopPermit {
    let obstacles = obstacles(facts, node, is_restart);
    StopPermit {
        may_stop: obstacles.is_empty()
            && facts.catalog.is_in_maintenance(node)
            && maintenance::moving(&facts.catalog, node) == 0,
        obstacles,
    }
}

fn obstacles(facts: &Facts, node: NodeId, is_restart: bool) -> Vec<String> {
    let catalog: &Catalog = &facts.catalog;
    if !facts.confirmed {
        return vec!["kvdb has no majority: see domain-ctl status".to_owned()];
    }
    // A vote can move to any node of its site, so nodes of two sites never stop together.
    let others = catalog.stores_in_maintenance_beside(node).into_iter();
    let others = others.filter(|it| {
        !catalog.is_diskless(node)
            && (is_restart || catalog.domain_of(*it) != catalog.domain_of(node))
    });
    let volumes = catalog.volumes.iter().filter_map(|(id, volume)| {
        let harm = maintenance::harm(facts, node, *id, volume)?;
        (!is_restart || harm == Harm::NoReplica)
            .then(|| format!("volume {} {}", volume.name, harm.words()))
    });
    others
        .map(|it| {
            format!(
                "node {} is in maintenance: wait for it, or uncordon its machine",
                facts.node_name(it)
            )
        })
        .chain(maintenance::lost_majority(facts, node))
        .chain(volumes)
        .take(OBSTACLES_MAX)
        .collect()
}
