//! Adds up the space of each site. Overcommitment alone leaves the verdict at OK: it is the point of thin volumes.

use crate::facts::Facts;
use crate::space::{replicas, snapshot_bytes};
use isthmus_api::{
    Capacity, CapacityList, Finding, NodeCapacity, SiteCapacity, UsageSample, VerdictLevel, size,
};
use isthmus_catalog::DomainRole;
use isthmus_engine::{DomainId, NodeId};
use std::collections::BTreeMap;

/// The verdict warns below this: about the time that it takes to get a disk.
const DAYS_LEFT_MIN: u64 = 14;

/// The space of all data sites.
pub fn list(facts: &Facts) -> CapacityList {
    let provisioned = facts.catalog.provisioned_bytes();
    let sites = facts
        .catalog
        .domains
        .iter()
        .filter(|(_, it)| it.role == DomainRole::Data);
    CapacityList {
        items: sites
            .map(|(id, _)| site(facts, *id, &provisioned))
            .collect(),
        observed: facts.observed(),
    }
}

/// A warning if the site is over its limit, or will soon be full.
pub fn finding(site: &SiteCapacity) -> Option<Finding> {
    let (name, space) = (&site.domain, &site.space);
    // Without snapshots, volumes stop growing at their size.
    let can_fill = space.snapshot_bytes > 0
        || space.provisioned_bytes > space.used_bytes.saturating_add(space.free_bytes);
    let text = match (site.days_left, site.limit_bytes) {
        (Some(days @ ..DAYS_LEFT_MIN), _) if can_fill => {
            format!(
                "{name} will be full within {} days at its present growth",
                days.max(1) + 1
            )
        }
        (_, Some(limit)) if space.provisioned_bytes > limit => {
            format!("{name} is over its overcommit limit, so no volume can be created or expanded")
        }
        _ => return None,
    };
    Some(Finding {
        domain: Some(name.clone()),
        ..Finding::new(
            VerdictLevel::Warning,
            text,
            "add disks, or delete volumes: see domain-ctl get capacity",
        )
    })
}

fn site(facts: &Facts, id: DomainId, provisioned: &BTreeMap<NodeId, u64>) -> SiteCapacity {
    let (catalog, domain) = (&facts.catalog, facts.domain_name(id));
    let nodes = catalog
        .nodes_with_store(id)
        .map(|(it, _)| node(facts, it, provisioned.get(&it).copied().unwrap_or(0)));
    // A node that is gone and empty adds nothing.
    let nodes = Vec::from_iter(nodes.filter(|it| it.answers || it.space.provisioned_bytes > 0));
    let sum = |of: fn(&Capacity) -> u64| {
        nodes
            .iter()
            .map(|it| of(&it.space))
            .fold(0, u64::saturating_add)
    };
    let space = Capacity {
        size_bytes: sum(|it| it.size_bytes),
        provisioned_bytes: sum(|it| it.provisioned_bytes),
        used_bytes: sum(|it| it.used_bytes),
        snapshot_bytes: sum(|it| it.snapshot_bytes),
        free_bytes: sum(|it| it.free_bytes),
    };
    let growth = catalog.upkeep.growth_bytes_per_day(id);
    let days_left = growth.and_then(|it| space.free_bytes.checked_div(it.try_into().ok()?));
    let warning = overcommitment(&domain, &space)
        .filter(|_| nodes.iter().all(|it| it.space.size_bytes > 0))
        .or_else(|| {
            nodes
                .iter()
                .find_map(|it| overcommitment(&format!("node {}", it.node), &it.space))
        });
    let samples = catalog.upkeep.usage.get(&id).into_iter().flatten();
    let history = samples.map(|&(at_ms, used_bytes)| UsageSample { at_ms, used_bytes });
    SiteCapacity {
        domain,
        space,
        limit_bytes: catalog.provisioned_bytes_max(id),
        growth_bytes_per_day: growth,
        days_left: days_left.filter(|_| nodes.iter().all(|it| it.answers)),
        warning: warning.unwrap_or_default(),
        nodes,
        history: history.collect(),
    }
}

fn node(facts: &Facts, id: NodeId, provisioned_bytes: u64) -> NodeCapacity {
    let seen = facts.observations.get(&id);
    let free = seen.and_then(|it| it.said()?.store_bytes_free);
    NodeCapacity {
        node: facts.node_name(id),
        answers: free.is_some(),
        space: Capacity {
            size_bytes: seen
                .and_then(|it| it.runtime.as_ref()?.store_bytes_total)
                .unwrap_or(0),
            provisioned_bytes,
            used_bytes: replicas(facts, id)
                .filter_map(|it| it.used_bytes)
                .fold(0, u64::saturating_add),
            snapshot_bytes: replicas(facts, id)
                .filter_map(snapshot_bytes)
                .fold(0, u64::saturating_add),
            free_bytes: free.unwrap_or(0),
        },
    }
}

fn overcommitment(name: &str, space: &Capacity) -> Option<String> {
    (1..space.provisioned_bytes).contains(&space.size_bytes).then(|| {
        let [provisioned, size] = [space.provisioned_bytes, space.size_bytes].map(size::format);
        format!("{name} is overcommitted: {provisioned} of volumes on {size} of disk; writes fail once it is full")
    })
}
