//! Causes that are known, so that nobody is told to start a node that runs, or to wait for what will not come.

use crate::facts::Facts;
use crate::reports::OUTAGES;
use crate::telemetry::NodeTelemetry;
use crate::{network, problems};
use isthmus_api::{FaultKind, NodeProblem, NodeProblemKind as Kind};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::BTreeSet;

/// Those of all nodes. Not by the catalog: the answering node may have none.
pub fn all(facts: &Facts) -> Vec<NodeProblem> {
    let of = |node: &NodeId| {
        of_node(facts, *node)
            .into_iter()
            .chain(problems::distrust(facts, *node))
    };
    let mut problems = Vec::from_iter(facts.observations.keys().flat_map(of));
    // Every node warns of the same authority and the same clients.
    let mut said = BTreeSet::new();
    problems.retain(|it| {
        it.kind != Kind::CertificateExpiring || said.insert((it.reason.clone(), it.next.clone()))
    });
    problems
}

/// What a node says of itself, or what was met on the way to it.
pub fn of_node(facts: &Facts, node: NodeId) -> Vec<NodeProblem> {
    let Some(runtime) = said(facts, node) else {
        let seen = facts.observations.get(&node);
        return Vec::from_iter(seen.and_then(|seen| seen.obstacle.clone()));
    };
    let mut problems = runtime.problems.clone();
    // With a majority an empty store is taken in as a new one.
    if !facts.confirmed && runtime.kvdb.voters.is_empty() && is_voter(facts, node) {
        problems.push(problems::empty_store(&runtime.name));
    }
    problems
}

/// What a node says whose kvdb has stopped.
pub fn of_kvdb(facts: &Facts, node: NodeId) -> Option<NodeProblem> {
    first_of(facts, node, &OUTAGES)
}

/// Whether a node answers, and its kvdb runs.
pub fn can_vote(facts: &Facts, node: NodeId) -> bool {
    facts.answers(node) && of_kvdb(facts, node).is_none()
}

/// What keeps voters that may well run from making a majority.
pub fn against_majority(facts: &Facts) -> Vec<NodeProblem> {
    let mut found = Vec::new();
    for node in facts
        .observations
        .keys()
        .filter(|node| is_voter(facts, **node))
    {
        let problem = match facts.answers(*node) {
            true => of_kvdb(facts, *node).or_else(|| first_of(facts, *node, &[Kind::EmptyStore])),
            false => of_silence(facts, *node),
        };
        if let Some(problem) = problem.filter(|problem| !found.contains(problem)) {
            found.push(problem);
        }
    }
    found
}

/// Why a node is silent although it may run: for a cause of its own, because the answering node is the one that is cut off, or because of the network.
pub fn of_silence(facts: &Facts, node: NodeId) -> Option<NodeProblem> {
    if facts.answers(node) {
        return None;
    }
    let cutting = [
        Kind::Removed,
        Kind::CertificateInvalid,
        Kind::Version,
        Kind::Moved,
    ];
    let own = || first_of(facts, facts.this_node, &cutting).filter(|_| !facts.confirmed);
    let network = || {
        let (reason, next) = network::of_silence(facts, node)?;
        Some(problems::problem(
            &facts.node_name(node),
            Kind::Network,
            reason,
            next,
        ))
    };
    first_of(facts, node, &cutting)
        .or_else(own)
        .or_else(network)
}

/// What makes these nodes answer, where a cause is known of one of them; else starting them is the advice.
pub fn cure(facts: &Facts, nodes: impl IntoIterator<Item = NodeId>) -> Option<String> {
    let mut nodes = nodes.into_iter();
    Some(nodes.find_map(|node| of_silence(facts, node))?.next)
}

/// What makes a silent node answer.
pub fn cure_or_start(facts: &Facts, node: NodeId) -> String {
    cure(facts, [node]).unwrap_or_else(|| format!("start {}", facts.node_name(node)))
}

/// Why the replica on a node that answers takes no part, and what to do.
pub fn of_replica(facts: &Facts, node: NodeId, volume: VolumeId) -> Option<(String, String)> {
    let runtime = facts
        .runtime(node, volume)
        .filter(|_| !facts.can_serve(node, volume))?;
    let name = facts.node_name(node);
    let fault = runtime.disk.fault.as_ref();
    let shortage = first_of(
        facts,
        node,
        &[
            Kind::DiskHangs,
            Kind::DiskFails,
            Kind::Inodes,
            Kind::OpenFiles,
            Kind::FileSize,
        ],
    );
    let said = facts.with_names(node, fault.map_or(&runtime.reason, |fault| &fault.reason));
    let is_short = shortage.is_some() && fault.is_none();
    let (why, next) = match (fault.map(|fault| fault.kind), shortage) {
        (Some(FaultKind::Lost), _) => (said, String::new()),
        (Some(FaultKind::Origin), _) => (said, origin_cure(facts, volume)),
        (_, Some(shortage)) => (shortage.reason, shortage.next),
        (Some(FaultKind::Full), None) => (said, format!("free up space on the disk of {name}")),
        (Some(FaultKind::Failing), None) => (
            said,
            format!("repair the disk of {name} and restart the node"),
        ),
        (None, None) => (said, format!("check the log of {name}")),
    };
    let last_resort = super::last_copy::remedies(facts, node, volume)
        .into_iter()
        .next();
    let next = (last_resort.filter(|_| !is_short)).map_or(next, |remedy| remedy.command);
    Some((format!("{name} can't use its replica: {why}"), next))
}

/// A clone's replica can do nothing until its node has the original's snapshot.
fn origin_cure(facts: &Facts, clone: VolumeId) -> String {
    if let Some(remedy) = super::last_copy::delete_clone(facts, clone) {
        return remedy.command;
    }
    let origin = facts.catalog.volumes.get(&clone).and_then(|it| it.origin);
    let cure = match origin.and_then(|it| facts.catalog.volumes.get(&it.volume)) {
        Some(original) => format!(
            "bring its origin volume in sync on that node: domain-ctl explain volume {}",
            original.name
        ),
        None => "wait until its deleted origin volume has resynced on that node".to_owned(),
    };
    match facts.catalog.volumes.get(&clone) {
        Some(_) if facts.catalog.is_flattening(clone) && origin.is_some() => format!(
            "{cure}; or, if another replica works, wait until the clone is flattened: domain-ctl get jobs"
        ),
        Some(_) if origin.is_none() => {
            "wait: it resyncs once the clone is flattened, see domain-ctl get jobs".to_owned()
        }
        Some(record) if facts.catalog.level >= isthmus_catalog::Level::THIRD => format!(
            "{cure}; or make the clone independent: domain-ctl flatten volume {}",
            record.name
        ),
        _ => cure,
    }
}

fn first_of(facts: &Facts, node: NodeId, kinds: &[Kind]) -> Option<NodeProblem> {
    let mut problems = of_node(facts, node).into_iter();
    problems.find(|problem| kinds.contains(&problem.kind))
}

fn said(facts: &Facts, node: NodeId) -> Option<&NodeTelemetry> {
    let seen = facts.observations.get(&node).filter(|seen| seen.answers)?;
    seen.runtime.as_ref()
}

/// Whether any node that answers takes it for one.
fn is_voter(facts: &Facts, node: NodeId) -> bool {
    let mut all = facts.observations.keys().filter_map(|id| said(facts, *id));
    all.any(|runtime| runtime.kvdb.voters.contains(&node.0))
}
