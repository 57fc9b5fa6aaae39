//! Disks that went back in time, clones, and what rests on a disk's word alone: for `status`, `explain` and reports.

use crate::facts::Facts;
use isthmus_api::{DiskNotice, DiskNoticeKind, timestamp};
use isthmus_catalog::{Renewal, Rollback};
use isthmus_engine::{DomainId, NodeId};
use std::collections::BTreeSet;

/// For so long a rollback is shown after it has stopped mattering to any volume.
const SHOWN_MS: u64 = 24 * 3600 * 1000;

/// All that there is to say, node by node.
pub fn notices(facts: &Facts) -> Vec<DiskNotice> {
    let nodes = facts.catalog.nodes.keys();
    nodes.flat_map(|node| of_node(facts, *node)).collect()
}

/// The same of these nodes, in words.
pub fn lines(facts: &Facts, nodes: impl Iterator<Item = NodeId>) -> impl Iterator<Item = String> {
    let notices = nodes.flat_map(|node| of_node(facts, node));
    notices.map(|notice| notice.text)
}

/// Why it is not known whether the others hold all that this domain does, if it is not.
pub fn may_know_more(facts: &Facts, domain: DomainId) -> Option<String> {
    let is_inside = |node: &NodeId| facts.catalog.domain_of(*node) == Some(domain);
    let mut nodes = facts.catalog.nodes.iter();
    let (node, _) = nodes.find(|(_, it)| it.went_on_without.iter().any(is_inside))?;
    Some(format!(
        "not proven: this assumes that the disk of {} was not rolled back",
        facts.node_name(*node)
    ))
}

/// `a1 and b1`.
pub fn names(facts: &Facts, nodes: &BTreeSet<NodeId>) -> String {
    let names: Vec<String> = nodes.iter().map(|node| facts.node_name(*node)).collect();
    names.join(" and ")
}

fn of_node(facts: &Facts, node: NodeId) -> Vec<DiskNotice> {
    let name = facts.node_name(node);
    let notice = |kind, text| DiskNotice {
        node: name.clone(),
        kind,
        copied_ms: None,
        text,
    };
    let mut notices = Vec::new();
    if let Some(rollback) = facts
        .catalog
        .rollback_of(node)
        .filter(|it| matters(facts, node, it))
    {
        let text = format!(
            "{}; {}; it returned as a new replica at {}",
            facts
                .catalog
                .describe_finding(node, rollback.renewal.finding),
            age_of_copy(&rollback.renewal),
            timestamp::to_the_second(rollback.at_ms)
        );
        notices.push(DiskNotice {
            copied_ms: Some(rollback.renewal.copied_ms).filter(|ms| *ms > 0),
            ..notice(DiskNoticeKind::WentBack, text)
        });
    }
    let silent = facts.catalog.nodes.get(&node).map(|it| &it.went_on_without);
    if let Some(silent) = silent.filter(|it| !it.is_empty()) {
        let text = format!(
            "kvdb's state on {name} is unconfirmed: {name} resumed voting without hearing from \
             {0}. If its disk was rolled back, committed changes may be missing; start {0} to check",
            names(facts, silent)
        );
        notices.push(notice(DiskNoticeKind::Unconfirmed, text));
    }
    let answering = facts.observations.values().filter(|seen| seen.answers);
    let said = answering.filter_map(|seen| seen.runtime.as_ref());
    if said.clone().any(|it| it.node == node.0 && it.kvdb.outvoted) {
        notices.push(notice(DiskNoticeKind::Outvoted, outvoted(&name)));
    }
    let mut clones = said.flat_map(|runtime| &runtime.kvdb.clones);
    if let Some((_, address)) = clones.find(|(of, _)| *of == node.0) {
        let text = format!(
            "a clone of {name} was started at {address} while the original was running, and was \
             refused; make sure that it stays off"
        );
        notices.push(notice(DiskNoticeKind::Clone, text));
    }
    notices
}

fn matters(facts: &Facts, node: NodeId, rollback: &Rollback) -> bool {
    let catalog = &facts.catalog;
    let mut stranded = catalog.volumes.values().filter(|it| it.stranded.is_some());
    facts.now_ms.saturating_sub(rollback.at_ms) < SHOWN_MS
        || stranded.any(|volume| volume.replicas.contains(&node))
}

/// What to say of a data node that has committed what kvdb's leader lacks.
pub fn outvoted(name: &str) -> String {
    format!(
        "{name} has committed changes that a majority of kvdb's voters lack: their disks went back in time. {name} stays out of the cluster and keeps its data. To \
         continue from its data, stop the other nodes and run this against {name}: domain-ctl kvdb recover --force-new-cluster --dry-run; to discard its \
         data, empty its data directory"
    )
}

/// When the copy was taken from which a store has returned, for people.
pub fn age_of_copy(renewal: &Renewal) -> String {
    match renewal.copied_ms {
        0 => "the age of the copy is unknown".to_owned(),
        ms => format!(
            "the copy was taken about {}",
            isthmus_api::timestamp::to_the_second(ms)
        ),
    }
}
