//! How much space there is for new volumes.

use crate::capabilities;
use crate::identity::Driver;
use crate::parameters::Parameters;
use crate::refusals::status;
use crate::sizes;
use isthmus_api::{DomainState, Node, NodeRole};
use isthmus_csi_interface::v1::{GetCapacityRequest, GetCapacityResponse};
use std::collections::BTreeMap;
use tonic::Status;

/// GetCapacity: a volume has replicas in each data domain, so the domain with the least space for them counts. Volumes are thin: this is
/// what is free now, not what was promised. An inactive domain gets its replicas when it returns, so its silence does not count.
pub fn capacity(
    driver: &Driver,
    request: &GetCapacityRequest,
) -> Result<GetCapacityResponse, Status> {
    if !request.volume_capabilities.is_empty() {
        capabilities::read_all(&request.volume_capabilities)?;
    }
    let parameters = Parameters::read(&request.parameters, &Default::default())
        .map_err(Status::invalid_argument)?;
    let replicas = usize::from(parameters.replicas_per_domain.unwrap_or(1));
    let nodes = driver.cluster.nodes().map_err(status)?;
    let is_active = |domain: &String| {
        (nodes.iter()).any(|it| it.domain == *domain && it.domain_state == DomainState::Active)
    };
    let domains = free_by_domain(&nodes, &parameters);
    let topology = request.accessible_topology.as_ref();
    let domain = topology.and_then(|topology| topology.segments.get(&driver.topology_key()));
    if domain.is_some_and(|domain| !domains.contains_key(domain) || !is_active(domain)) {
        return Ok(GetCapacityResponse::default());
    }
    let mut least = None;
    for (domain, free) in &domains {
        let free = match room(free, replicas) {
            Some(free) => free,
            None if !is_active(domain) => continue,
            None => {
                return Err(Status::unavailable(format!(
                    "too few nodes of domain {domain} report their free space; see domain-ctl get nodes"
                )));
            }
        };
        least = Some(least.map_or(free, |least: u64| least.min(free)));
    }
    Ok(GetCapacityResponse {
        available_capacity: sizes::signed(least.unwrap_or(0)),
        maximum_volume_size: None,
        minimum_volume_size: None,
    })
}

/// Each data domain with the free space of the emptiest selected node on each machine; none where no such node says it.
fn free_by_domain(nodes: &[Node], parameters: &Parameters) -> BTreeMap<String, Vec<Option<u64>>> {
    let mut free: BTreeMap<String, BTreeMap<&str, Option<u64>>> = BTreeMap::new();
    for node in nodes.iter().filter(|node| node.role == NodeRole::Data) {
        let domain = free.entry(node.domain.clone()).or_default();
        if parameters
            .disk_selector
            .as_ref()
            .is_none_or(|(_, it)| it.selects(&node.labels))
        {
            let most = domain.entry(node.machine()).or_default();
            *most = node.store_bytes_free.max(*most);
        }
    }
    free.into_iter()
        .map(|(domain, it)| (domain, it.into_values().collect()))
        .collect()
}

/// What a volume may fill in a domain where each of its replicas has a node of its own: as much as the fullest of the emptiest nodes has free.
/// None while too few of the nodes say it.
fn room(free: &[Option<u64>], replicas: usize) -> Option<u64> {
    if free.len() < replicas {
        return Some(0);
    }
    let mut known: Vec<u64> = free.iter().copied().flatten().collect();
    known.sort_unstable();
    known.into_iter().rev().nth(replicas - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_replica_needs_a_node_of_its_own() {
        let free = [Some(5), None, Some(9), Some(7)];
        assert_eq!(room(&free, 1), Some(9));
        assert_eq!(room(&free, 3), Some(5));
        assert_eq!(room(&free[1..], 3), None, "one of them does not say");
        assert_eq!(room(&free[2..], 3), Some(0), "there are only two");
    }
}
