//! Plans a rebalancing: moves that even out how full the disks of each site are.
//!
//! Nodes above their site's mean give families to those below it, the largest first. A move must leave its target clearly emptier
//! than its source was, so no later plan reverses it.

use super::case::Case;
use super::moves::{Move, State};
use super::targets::{bytes_of, free_bytes, unfitness};
use crate::report::Reports;
use isthmus_catalog::{Catalog, RebalancePlan};
use isthmus_engine::{DomainId, NodeId, VolumeId};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The families that one job moves at one site. This bounds its record.
const FAMILIES_MAX: usize = 1000;
/// A replica's weight beyond its data: about the reserve of a written volume. It spreads empty volumes, too.
const REPLICA_WEIGHT_BYTES: f64 = (64 << 20) as f64;
/// A target may become at most this share as full as the source was.
const GAIN: f64 = 0.95;

struct Disk<'a> {
    node: NodeId,
    /// The heaviest first. Each begins with its origin.
    families: Vec<Vec<Case<'a>>>,
    weight: f64,
    /// Its replicas' data and its free space: other files do not count.
    capacity: f64,
    /// The bytes that it may take; none if it takes no replica.
    room: Option<u64>,
}

/// The plan for all active sites. Nodes that do not answer or are in maintenance take no part.
pub fn plan(catalog: &Catalog, reports: &Reports) -> RebalancePlan {
    let mut plan = RebalancePlan::new();
    for site in catalog.domains.keys() {
        plan_site(catalog, reports, *site, &mut plan);
    }
    plan
}

/// The plan's moves, with those of the clones, before any has begun.
pub fn waiting(
    catalog: &Catalog,
    reports: &Reports,
    plan: &RebalancePlan,
) -> impl Iterator<Item = Move> {
    let families = plan
        .iter()
        .flat_map(|(from, it)| it.iter().map(|(root, to)| (*from, *root, *to)));
    families.flat_map(move |(from, root, to)| {
        catalog
            .with_clones(root)
            .into_iter()
            .filter_map(move |volume| {
                let record = catalog
                    .volumes
                    .get(&volume)
                    .filter(|it| it.replicas.contains(&from))?;
                Some(Move {
                    volume,
                    from,
                    to: Some(to),
                    state: State::Waiting,
                    bytes: bytes_of(reports, volume, record),
                    copied_bytes: 0,
                    steps: Vec::new(),
                })
            })
    })
}

fn plan_site(catalog: &Catalog, reports: &Reports, site: DomainId, plan: &mut RebalancePlan) {
    let nodes = catalog.nodes_with_store(site).filter(|(node, record)| {
        catalog.is_data_node(*node)
            && catalog.in_active_domain(*node)
            && !catalog.is_in_maintenance(*node)
            && !record.is_evacuated
    });
    let mut disks = Vec::from_iter(nodes.filter_map(|(node, _)| Disk::of(catalog, reports, node)));
    let mean = disks.iter().map(|it| it.weight).sum::<f64>()
        / disks.iter().map(|it| it.capacity).sum::<f64>();
    disks.sort_by(|one, other| other.fill(0.0).total_cmp(&one.fill(0.0)));
    let (sources, mut targets): (Vec<_>, Vec<_>) =
        disks.into_iter().partition(|it| it.fill(0.0) > mean);
    // One replica of a family at most: two might choose the same machine.
    let mut moved = BTreeSet::new();
    for mut source in sources {
        for family in std::mem::take(&mut source.families) {
            let (root, bytes, weight) = (family[0].id, bytes(&family), weight(&family));
            let is_too_large = source.fill(-weight / 2.0) < mean;
            if is_too_large
                || moved.len() >= FAMILIES_MAX
                || moved.contains(&root)
                || !family.iter().all(is_movable)
            {
                continue;
            }
            let fitting = targets.iter_mut().filter(|to| {
                to.room >= Some(bytes)
                    && to.fill(weight) <= source.fill(0.0) * GAIN
                    && family
                        .iter()
                        .all(|it| unfitness(catalog, (it.id, it.record), it.old, to.node).is_none())
            });
            if let Some(target) =
                fitting.min_by(|one, other| one.fill(weight).total_cmp(&other.fill(weight)))
            {
                source.weight -= weight;
                target.weight += weight;
                target.room = target.room.map(|it| it - bytes);
                moved.insert(root);
                plan.entry(source.node)
                    .or_default()
                    .insert(root, target.node);
            }
        }
    }
}

impl<'a> Disk<'a> {
    fn of(catalog: &'a Catalog, reports: &'a Reports, node: NodeId) -> Option<Disk<'a>> {
        let free = reports.get(&node)?.space?.free_bytes;
        let mut families: BTreeMap<VolumeId, Vec<Case<'a>>> = BTreeMap::new();
        for case in Case::all(catalog, reports, node).filter(|it| catalog.is_worth_moving(it.id)) {
            families
                .entry(catalog.root_of(case.id))
                .or_default()
                .push(case);
        }
        let mut families = Vec::from_iter(families.into_values());
        families.sort_by_cached_key(|it| Reverse(weight(it) as u64));
        Some(Disk {
            node,
            weight: families.iter().map(|it| weight(it)).sum(),
            capacity: families
                .iter()
                .map(|it| bytes(it))
                .fold(free.max(1), u64::saturating_add) as f64,
            room: free_bytes(catalog, reports, node).ok(),
            families,
        })
    }

    /// How full it would be with this much more weight.
    fn fill(&self, more: f64) -> f64 {
        (self.weight + more) / self.capacity
    }
}

/// Only healthy volumes move.
fn is_movable(case: &Case<'_>) -> bool {
    case.record.successors.is_empty()
        && case.record.replicas.iter().all(|it| case.is_sound(*it))
        && !case.is_published_to(case.old)
        && !case.do_replicas_differ()
}

fn bytes(family: &[Case<'_>]) -> u64 {
    family
        .iter()
        .fold(0, |sum, it| it.bytes.saturating_add(sum))
}

fn weight(family: &[Case<'_>]) -> f64 {
    bytes(family) as f64 + REPLICA_WEIGHT_BYTES * family.len() as f64
}
