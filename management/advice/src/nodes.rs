//! Nodes as the API shows them.

use crate::facts::Facts;
use crate::{causes, domains, machines};
use isthmus_api::{DomainState, Node, NodeList, NodeProblemKind, NodeRole};
use isthmus_catalog::{DomainRole, NodeRecord, starts_counted};
use isthmus_engine::NodeId;

/// All nodes in the order of their ids.
pub fn list(facts: &Facts) -> NodeList {
    let items = facts
        .catalog
        .nodes
        .iter()
        .map(|(id, record)| node(facts, *id, record))
        .collect();
    NodeList {
        items,
        observed: facts.observed(),
    }
}

/// One node.
pub fn node(facts: &Facts, id: NodeId, record: &NodeRecord) -> Node {
    let domain = facts.catalog.domains.get(&record.domain);
    let observation = facts.observations.get(&id);
    let answers = facts.answers(id);
    let said = observation
        .filter(|_| answers)
        .and_then(|observation| observation.runtime.as_ref());
    let last = observation.and_then(|observation| observation.runtime.as_ref());
    let cut_off = causes::of_silence(facts, id).filter(|it| it.kind == NodeProblemKind::Network);
    let (reason, next) = if let Some(problem) = cut_off {
        (format!("it runs: {}", problem.reason), problem.next)
    } else if record.incarnation.is_none() {
        (
            "it has never been started".to_owned(),
            format!("start it: isthmusd run --config {}.toml", record.name),
        )
    } else if answers && facts.catalog.is_declared_off(id) {
        (
            "an operator marked it as off; it rejoins after its next start".to_owned(),
            "restart it".to_owned(),
        )
    } else if let Some(problem) = causes::of_node(facts, id).into_iter().next() {
        (problem.reason, problem.next)
    } else if !answers {
        let why = observation.map_or("it has not been heard from yet", |observation| {
            observation.reason.as_str()
        });
        (
            format!("it does not answer: {why}"),
            causes::cure(facts, [id])
                .unwrap_or_else(|| format!("start it: isthmusd run --config {}.toml", record.name)),
        )
    } else {
        (String::new(), String::new())
    };
    Node {
        name: record.name.clone(),
        id: id.0,
        machine: machines::named(&facts.catalog, id),
        labels: record.labels.clone(),
        encrypted: last.and_then(|last| last.encrypted),
        domain: facts.domain_name(record.domain),
        role: match domain.map(|domain| domain.role) {
            _ if facts.catalog.is_diskless(id) => NodeRole::Diskless,
            Some(DomainRole::Witness) => NodeRole::Witness,
            Some(DomainRole::Data) | None => NodeRole::Data,
        },
        domain_state: domain.map_or(DomainState::Inactive, |domain| domains::state(domain.state)),
        peer_address: record.peer_address.clone(),
        api_address: record.api_address.clone(),
        nbd_address: record.nbd_address.clone(),
        nbds_address: last.and_then(|last| last.nbds_address.clone()),
        version: last.map(|last| last.version.clone()),
        clients: said.and_then(|said| said.clients),
        incarnation: record
            .incarnation
            .map(|incarnation| incarnation.to_string()),
        starts: starts_counted(record.starts),
        voter: facts.kvdb.voters.contains(&id.0) && causes::of_kvdb(facts, id).is_none(),
        leader: facts.kvdb.leader == Some(id.0),
        answers,
        observed_at_ms: facts.heard_at_ms(id),
        round_trip_us: observation.and_then(|observation| observation.round_trip_us),
        store_bytes_total: said.and_then(|said| said.store_bytes_total),
        store_bytes_free: said.and_then(|said| said.store_bytes_free),
        reason,
        next,
    }
}
