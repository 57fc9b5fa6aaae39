//! Problems of a node that only the other nodes can see.

use crate::facts::Facts;
use isthmus_api::expiry::CertificateRuntime;
use isthmus_api::{NodeProblem, NodeProblemKind as Kind};
use isthmus_engine::NodeId;

/// A voter has nothing of kvdb.
pub fn empty_store(node: &str) -> NodeProblem {
    let reason = "its data directory holds nothing of the cluster, so it can't vote".to_owned();
    let next = format!(
        "if the data disk of {node} is not mounted, stop the node, mount it, and start the node"
    );
    problem(node, Kind::EmptyStore, reason, next)
}

/// Any problem.
pub fn problem(node: &str, kind: Kind, reason: String, next: String) -> NodeProblem {
    NodeProblem {
        node: node.to_owned(),
        kind,
        reason,
        next,
    }
}

/// That a peer would refuse this node's certificate. Their session hides that until one of them restarts.
pub fn distrust(facts: &Facts, node: NodeId) -> Option<NodeProblem> {
    let issuers = Some(&said(facts, node)?.issuer_keys).filter(|it| !it.is_empty())?;
    let refuses =
        |it: &CertificateRuntime| !issuers.iter().any(|key| it.trusted_keys.contains(key));
    let (peer, _) = answering(facts).find(|(_, it)| refuses(it))?;
    let (name, peer) = (facts.node_name(node), facts.node_name(peer));
    Some(problem(
        &name,
        Kind::CertificateFiles,
        format!(
            "{peer} does not trust the authority of its certificate, and will refuse their next session"
        ),
        format!(
            "put the old files of {name} back, or add its authority to the tls.authority file of {peer}"
        ),
    ))
}

/// What the members that answer say of their certificates.
pub fn answering(facts: &Facts) -> impl Iterator<Item = (NodeId, &CertificateRuntime)> {
    facts
        .catalog
        .nodes
        .keys()
        .filter_map(|id| Some((*id, said(facts, *id)?)))
}

/// What a node that answers says of its certificates.
pub fn said(facts: &Facts, node: NodeId) -> Option<&CertificateRuntime> {
    facts
        .observations
        .get(&node)?
        .said()?
        .certificates
        .as_deref()
}
