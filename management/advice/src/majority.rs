//! What gives kvdb its majority back: without it nothing can be committed, so that no site can be deactivated and no node fenced.

use crate::facts::Facts;
use crate::{causes, network, rollbacks};
use isthmus_api::{NodeProblemKind, Remedy};
use isthmus_engine::NodeId;

/// What is left where enough voters are lost for good.
const LAST_RESORT: &str = "domain-ctl kvdb recover --force-new-cluster --dry-run";

/// The voters that do not answer.
fn silent(facts: &Facts) -> impl Iterator<Item = NodeId> {
    let voters = facts.kvdb.voters.iter().map(|id| NodeId(*id));
    voters.filter(|id| !facts.answers(*id))
}

/// Why there is no cluster yet, if there is none. The node's own words advise starting whoever has not answered it.
pub fn unformed(facts: &Facts) -> Option<String> {
    let waits_for = Some(&facts.kvdb.waits_for).filter(|it| !it.is_empty())?;
    Some(match network::faults(facts).is_empty() {
        true => format!("there is no cluster yet: this node is waiting for {waits_for}"),
        false => {
            "there is no cluster yet: a network fault keeps its nodes from connecting".to_owned()
        }
    })
}

/// What to do, in one line; empty while there is a majority.
pub fn next(facts: &Facts) -> String {
    if let Some(text) = unformed(facts) {
        return text;
    }
    let cures: Vec<String> = cures(facts).into_iter().map(|cure| cure.command).collect();
    match (facts.confirmed, start(facts)) {
        (true, _) => String::new(),
        (false, _) if facts.kvdb.outvoted => rollbacks::outvoted(&facts.node_name(facts.this_node)),
        (false, _) if !cures.is_empty() => cures.join("; "),
        (false, None) if is_a_voter_behind(facts) => format!(
            "a voter lacks committed changes that another node has. If this persists, its disk was \
             rolled back: start all other nodes, or as a last resort: {LAST_RESORT}"
        ),
        (false, None) => {
            "enough of kvdb's voters answer: they will elect a leader within seconds".to_owned()
        }
        (false, Some(start)) => {
            format!(
                "{start}: kvdb needs its majority; if they are running, check the network path \
                 to {}; only if they are lost for good: {LAST_RESORT}",
                addresses(facts)
            )
        }
    }
}

/// The same; with a majority, what brings the nodes back whose kvdb has stopped.
pub fn next_for_kvdb(facts: &Facts) -> String {
    let nodes = facts.observations.keys();
    let stopped = nodes.filter_map(|node| causes::of_kvdb(facts, *node));
    let cures: Vec<String> = stopped.map(|problem| problem.next).collect();
    match facts.confirmed && !cures.is_empty() {
        true => cures.join("; "),
        false => next(facts),
    }
}

/// What to do, each way with what comes of it; empty while there is a majority.
pub fn remedies(facts: &Facts) -> Vec<Remedy> {
    if facts.confirmed {
        return Vec::new();
    }
    let cures = cures(facts);
    if !cures.is_empty() {
        return cures;
    }
    let remedy = |command: String, consequence: &str| Remedy {
        command,
        consequence: consequence.to_owned(),
    };
    let Some(start) = start(facts) else {
        return vec![remedy(
            "domain-ctl kvdb status".to_owned(),
            "shows when kvdb has a leader; enough voters answer to elect one within seconds",
        )];
    };
    vec![
        remedy(
            start,
            "kvdb regains its majority with no data loss, and you can then deactivate a lost site",
        ),
        remedy(
            LAST_RESORT.to_owned(),
            "the last resort, only if they are off and lost for good: previews a recovery \
             without them, and changes nothing. Without --dry-run, the node you ask starts a \
             new generation, and you then choose which replica of each volume to keep",
        ),
    ]
}

/// What to do where it is known why there is no majority; else nothing.
fn cures(facts: &Facts) -> Vec<Remedy> {
    let causes = causes::against_majority(facts);
    if facts.confirmed || causes.is_empty() {
        return Vec::new();
    }
    let may_be_lost = causes
        .iter()
        .any(|cause| cause.kind == NodeProblemKind::EmptyStore);
    let known = causes.into_iter().map(|cause| Remedy {
        command: cause.next,
        consequence: format!(
            "fixes the fault that cuts off {}: {}",
            cause.node, cause.reason
        ),
    });
    let off = silent(facts).filter(|node| causes::of_silence(facts, *node).is_none());
    let off = off.map(|node| Remedy {
        command: format!("start {}", facts.node_name(node)),
        consequence: "it votes again".to_owned(),
    });
    let last = may_be_lost.then(|| Remedy {
        command: format!(
            "only if the data is lost for good, run this against a node that still has its \
             data: {LAST_RESORT}"
        ),
        consequence: "the last resort: previews a recovery without them, and changes nothing"
            .to_owned(),
    });
    known.chain(off).chain(last).collect()
}

/// Where kvdb has the silent voters.
fn addresses(facts: &Facts) -> String {
    let addresses = silent(facts).map(|id| match facts.catalog.nodes.get(&id) {
        Some(node) => node.peer_address.clone(),
        None => id.to_string(),
    });
    addresses.collect::<Vec<_>>().join(" and ")
}

fn is_a_voter_behind(facts: &Facts) -> bool {
    let seen = (facts.kvdb.voters.iter()).filter_map(|id| facts.observations.get(&NodeId(*id)));
    let mut said = seen
        .filter(|seen| seen.answers)
        .flat_map(|seen| &seen.runtime);
    said.any(|runtime| runtime.kvdb.behind)
}

/// Which voters to start; none where enough of them answer.
fn start(facts: &Facts) -> Option<String> {
    let silent: Vec<String> = silent(facts).map(|id| facts.node_name(id)).collect();
    let voters = facts.kvdb.voters.len();
    let lacking = (voters / 2 + 1).saturating_sub(voters - silent.len());
    match (lacking, silent.as_slice()) {
        (0, _) | (_, []) => None,
        (_, [one]) => Some(format!("start {one}")),
        (lacking, all) if lacking == all.len() => Some(format!("start {}", all.join(" and "))),
        (1, all) => Some(format!("start {}", all.join(" or "))),
        (lacking, all) => Some(format!("start {lacking} of {}", all.join(", "))),
    }
}
