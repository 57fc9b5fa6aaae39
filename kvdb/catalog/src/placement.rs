//! Chooses the nodes of a new volume (decision 78).
//!
//! The proposer measures the disks, but the catalog chooses when it applies the command. So each of many concurrent creations sees the
//! replicas of the earlier ones.

use crate::answer::Refusal;
use crate::record::{Catalog, DomainRole, DomainState};
use isthmus_engine::{DomainId, NodeId};
use isthmus_notation::Selector;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const SELECTOR_BYTES_MAX: usize = 127;
/// Free space is compared in this many steps, so that nearly equal disks count as equal.
const SPACE_STEPS: u128 = 32;

/// How the nodes of a new volume are chosen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// 1 to [`Catalog::REPLICAS_PER_DOMAIN_MAX`], each on a machine of its own.
    pub replicas_per_domain: u8,
    /// The labels that the nodes must have.
    pub disk_selector: Option<String>,
    /// The nodes that are known to be healthy. The others come last, ordered by their number of replicas.
    pub disks: BTreeMap<NodeId, DiskLoad>,
}

/// A node's measured state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskLoad {
    /// Free bytes on its disk.
    pub free_bytes: u64,
    /// The NBD connections that it serves or forwards.
    pub clients: u32,
}

impl Placement {
    /// Without measurements.
    #[must_use]
    pub fn new(replicas_per_domain: u8, disk_selector: Option<String>) -> Placement {
        Placement {
            replicas_per_domain,
            disk_selector,
            disks: BTreeMap::new(),
        }
    }

    /// The parsed disk selector.
    ///
    /// # Errors
    /// How to correct it.
    pub fn selector(&self) -> Result<Option<Selector>, String> {
        match &self.disk_selector {
            None => Ok(None),
            Some(text) if text.len() > SELECTOR_BYTES_MAX || text.contains(char::is_control) => {
                Err(format!(
                    "use at most {SELECTOR_BYTES_MAX} printable characters"
                ))
            }
            Some(text) => Ok(Some(text.parse::<Selector>()?)),
        }
    }
}

impl Catalog {
    /// [`Catalog::place_by`] without a selector or measurements.
    ///
    /// # Errors
    /// The same.
    pub fn place(&self, per_domain: u8) -> Result<BTreeSet<NodeId>, Refusal> {
        self.place_by(&Placement::new(per_domain, None), 0)
    }

    /// The nodes that a new volume of this size would get, in each data domain that has nodes.
    ///
    /// # Errors
    /// An active data domain has no registered node, or a domain with nodes has too few suitable machines.
    pub fn place_by(&self, placement: &Placement, bytes: u64) -> Result<BTreeSet<NodeId>, Refusal> {
        let per_domain = placement.replicas_per_domain;
        if !(1..=Catalog::REPLICAS_PER_DOMAIN_MAX).contains(&per_domain) {
            return Err(Refusal::Invalid(format!(
                "a volume has 1 to {} replicas in each data domain, not {per_domain}",
                Catalog::REPLICAS_PER_DOMAIN_MAX
            )));
        }
        let selector = placement
            .selector()
            .map_err(|cure| Refusal::Invalid(format!("disk selector: {cure}")))?;
        let mut places = BTreeSet::new();
        for (id, domain) in self
            .domains
            .iter()
            .filter(|(_, it)| it.role == DomainRole::Data)
        {
            let stores = self.nodes_with_store(*id).count();
            let mut best = self.best_places(*id, selector.as_ref(), placement, bytes);
            best.truncate(per_domain.into());
            let are_there =
                stores > 0 && best.iter().all(|it| self.nodes[it].incarnation.is_some());
            if domain.state == DomainState::Active && !are_there {
                return Err(Refusal::NoNode(domain.name.clone()));
            }
            let (name, count) = (&domain.name, best.len());
            if stores > 0 && count < per_domain.into() {
                return Err(Refusal::Invalid(match &placement.disk_selector {
                    Some(text) => format!(
                        "the disk selector {text} matches nodes on {count} of the machines in domain {name}, and the volume needs {per_domain}: label more with domain-ctl label node NAME KEY=VALUE"
                    ),
                    None if count < stores => format!(
                        "{per_domain} replicas need {per_domain} machines, and domain {name} has {count}: add a machine, or ask for fewer replicas"
                    ),
                    None => format!(
                        "domain {name} has {count} nodes with a store: too few for {per_domain} replicas"
                    ),
                }));
            }
            places.extend(best);
        }
        Ok(places)
    }

    /// The best matching node of each machine in a domain, the best first.
    fn best_places(
        &self,
        domain: DomainId,
        selector: Option<&Selector>,
        placement: &Placement,
        bytes: u64,
    ) -> Vec<NodeId> {
        let matching = self
            .nodes_with_store(domain)
            .filter(|(_, node)| selector.is_none_or(|it| it.selects(&node.labels)));
        let mut nodes = Vec::from_iter(matching.map(|(id, _)| id));
        let disks = nodes
            .iter()
            .filter_map(|id| Some((*id, *placement.disks.get(id)?)));
        let costs = self.placement_costs(&disks.collect(), bytes);
        nodes.sort_by_cached_key(|id| {
            let node = &self.nodes[id];
            let cost = costs.get(id).copied().unwrap_or(u128::MAX);
            (
                node.incarnation.is_none(),
                node.is_declared_off,
                node.is_evacuated,
                cost,
                self.volumes.replicas_on(*id),
                *id,
            )
        });
        let mut machines = BTreeSet::new();
        nodes.retain(|id| machines.insert(self.machine_of(*id)));
        nodes
    }

    /// Each disk's load with the new volume, divided by its free space. The load is the sum of its volumes' sizes, plus the mean size for
    /// each replica and each client.
    fn placement_costs(
        &self,
        disks: &BTreeMap<NodeId, DiskLoad>,
        bytes: u64,
    ) -> BTreeMap<NodeId, u128> {
        let Some(free_max) = disks
            .values()
            .map(|it| u128::from(it.free_bytes.max(1)))
            .max()
        else {
            return BTreeMap::new();
        };
        let bytes = u128::from(bytes);
        let mut loads = BTreeMap::from_iter(disks.keys().map(|id| (*id, bytes)));
        let (mut total, mut count) = (bytes, 1);
        for volume in self.volumes.values() {
            for node in &volume.replicas {
                if let Some(load) = loads.get_mut(node) {
                    *load += u128::from(volume.bytes);
                    (total, count) = (total + u128::from(volume.bytes), count + 1);
                }
            }
        }
        let costs = disks.iter().map(|(id, disk)| {
            let users = self.volumes.replicas_on(*id) as u128 + u128::from(disk.clients) + 1;
            let steps = (u128::from(disk.free_bytes) * SPACE_STEPS).div_ceil(free_max);
            (*id, (loads[id] + users * (total / count)) / steps.max(1))
        });
        costs.collect()
    }
}
