//! When a node's publication may end, and what ends it.

use crate::facts::Facts;
use crate::rejection::Rejection;
use isthmus_api::ApiError;
use isthmus_catalog::{Catalog, DomainState, Refusal, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};

/// How long a fence of a deactivated domain takes at most when its nodes are silent, in seconds from the deactivation on: the default
/// lease with its drift, and a second for kvdb. For people and orchestrators, who ask again then; nothing is decided by it.
const FENCED_WITHIN_SECONDS: u64 = 5;

/// Refuses to end the publication to a node that holds a replica and forwards a client, as it does after a disk fault. The catalog
/// takes such a node for replaced.
pub fn check_not_forwarding(
    facts: &Facts,
    volume: VolumeId,
    node: NodeId,
) -> Result<(), Rejection> {
    let catalog = &facts.catalog;
    let Some(record) = catalog.volumes.get(&volume) else {
        return Ok(());
    };
    let primary = record.primary.map(|it| it.node).filter(|it| *it != node);
    let served = primary.and_then(|primary| facts.runtime(primary, volume));
    let is_forwarding = record.published.is_some_and(|it| it.node == node)
        && record.replicas.contains(&node)
        && facts.answers(node)
        && facts.in_active_domain(node)
        && served.is_some_and(|runtime| runtime.clients > 0);
    if !is_forwarding {
        return Ok(());
    }
    let refusal = Refusal::MayServe {
        volume: record.name.clone(),
        node: catalog.node_name(node),
    };
    let error = ApiError::new(refusal.to_string());
    Err(Rejection::conflict(way_out_of_forwarding(
        error, catalog, record, node,
    )))
}

/// Whether the publication to `node` may end: the volume has no client, or that node is down. Its device may then still come through
/// another node, and the primary closes that connection.
pub fn is_idle(facts: &Facts, volume: VolumeId, node: NodeId) -> bool {
    let forwarded = facts
        .catalog
        .volumes
        .get(&volume)
        .filter(|it| facts.catalog.forwards(it, node));
    let served_by = forwarded
        .and_then(|it| it.primary)
        .map_or(node, |it| it.node);
    let is_down = forwarded.is_some_and(|it| it.published_device().is_some())
        && !facts.answers(node)
        && crate::network::heard_by(facts, node).is_none();
    facts
        .runtime(served_by, volume)
        .is_some_and(|it| it.clients == 0 || is_down)
}

/// What ends a node's right to a volume.
pub fn way_out(
    error: ApiError,
    catalog: &Catalog,
    volume: VolumeId,
    held_by: Option<NodeId>,
    now_ms: u64,
) -> ApiError {
    let (Some(node), Some(record)) = (held_by, catalog.volumes.get(&volume)) else {
        return error;
    };
    let name = catalog.node_name(node);
    let domain = catalog
        .nodes
        .get(&node)
        .and_then(|node| catalog.domains.get(&node.domain));
    let is_primary = record.primary.is_some_and(|primary| primary.node == node);
    match domain {
        Some(domain) if domain.state == DomainState::Deactivating => error
            .because(format!(
                "cluster domain {} is being deactivated, and the leases of {name} may not have \
                 expired yet",
                domain.name
            ))
            .next("try again once they have expired")
            .after(seconds_left(domain.since_ms, now_ms)),
        _ if catalog.forwards(record, node) => way_out_of_forwarding(error, catalog, record, node),
        Some(domain) if is_primary => {
            let error = error.because(format!("{name} is the volume's primary"));
            if let Some(mate) = mate(catalog, record, node) {
                return error
                    .next(format!(
                        "disconnect its clients there; if {name} has died, {mate} takes over \
                         within seconds: try again then"
                    ))
                    .after(FENCED_WITHIN_SECONDS);
            }
            error
                .next(format!(
                    "disconnect its clients there; if its site is lost: domain-ctl deactivate clusterdomain {} --wait",
                    domain.name
                ))
        }
        _ if catalog.may_serve(record, node) => error
            .because(format!(
                "another replica is taking over from {name}, whose leases may not have expired \
                 yet"
            ))
            .next("try again once they have expired")
            .after(FENCED_WITHIN_SECONDS),
        _ => error.next(format!(
            "domain-ctl unpublish volume {} --node {name}",
            record.name
        )),
    }
}

/// Says how to end the use of a volume by a node that forwards its clients.
fn way_out_of_forwarding(
    error: ApiError,
    catalog: &Catalog,
    record: &VolumeRecord,
    node: NodeId,
) -> ApiError {
    let name = catalog.node_name(node);
    let primary = record
        .primary
        .map(|primary| catalog.node_name(primary.node));
    let primary = primary.unwrap_or_else(|| "its primary".to_owned());
    error
        .because(format!(
            "{name} forwards its clients to {primary}, which has a client of this \
             volume or does not answer"
        ))
        .next(format!(
            "disconnect its clients; if {name} has died, {primary} notices within \
             seconds: try again then"
        ))
        .after(FENCED_WITHIN_SECONDS)
}

/// What is left of a fence's time at most, if it began then.
fn seconds_left(since_ms: u64, now_ms: u64) -> u64 {
    let passed = now_ms.saturating_sub(since_ms) / 1000;
    FENCED_WITHIN_SECONDS.saturating_sub(passed).max(1)
}

/// Another member of the volume's set in the same domain, which takes over by itself.
fn mate(catalog: &Catalog, record: &VolumeRecord, node: NodeId) -> Option<String> {
    let domain = |node: &NodeId| catalog.nodes.get(node).map(|record| record.domain);
    let mut members = record.in_sync.iter().map(|replica| replica.node);
    let mate = members.find(|member| *member != node && domain(member) == domain(&node))?;
    Some(catalog.node_name(mate))
}
