//! A cluster domain explained.

use super::wording::{activate, all_of, deactivate, remedy};
use crate::facts::Facts;
use crate::{causes, domains, majority, network, replicas, rollbacks, verdict};
use isthmus_api::{
    ClusterDomain, DomainRole, DomainState, Explanation, PathFault, Remedy, SyncStatus,
};
use isthmus_catalog::{DeactivationPlan, DomainRecord, VolumeRecord};
use isthmus_engine::{DomainId, NodeId, VolumeId};
use std::collections::BTreeSet;

/// Ways to protect volumes that are shown of a domain: there may be one for each volume.
const PROTECTING_MAX: usize = 5;
const WHICH_LACK: &str = "shows which volumes lack a replica; domain-ctl explain volume NAME \
    shows why, and how to fix it";

/// Explains the state of a cluster domain.
pub fn domain(facts: &Facts, id: DomainId, record: &DomainRecord) -> Explanation {
    let shown = domains::domain(facts, id, record);
    let silent: Vec<String> = facts
        .nodes_of(id)
        .filter(|(node, _)| !facts.answers(*node))
        .map(|(_, node)| node.name.clone())
        .collect();
    let sync = shown
        .sync_status
        .map_or_else(String::new, |sync| format!(", {}", sync.as_str()));
    Explanation {
        subject: format!("clusterdomain {}", shown.name),
        state: format!("{:?}{sync}", shown.state),
        since_ms: Some(shown.since_ms),
        facts: says(facts, id, &shown, &silent),
        rule: rule(&shown).to_owned(),
        remedies: remedies(facts, id, &shown, &silent),
        observed: facts.observed(),
    }
}

fn says(facts: &Facts, id: DomainId, shown: &ClusterDomain, silent: &[String]) -> Vec<String> {
    let mut said = Vec::new();
    if !shown.reason.is_empty() {
        said.push(shown.reason.clone());
    }
    said.extend(rollbacks::lines(
        facts,
        facts.nodes_of(id).map(|(node, _)| node),
    ));
    let elsewhere = facts.nodes_of(id);
    let elsewhere = elsewhere.filter(|(node, _)| facts.kvdb.of_other_cluster.contains(&node.0));
    said.extend(elsewhere.map(|(_, node)| {
        format!(
            "{} is reachable but belongs to another cluster with the same id. The clusters \
             ignore each other: decide which one to keep",
            node.name
        )
    }));
    said.extend(path_faults(facts, id).map(|it| it.reason));
    if silent.is_empty() {
        said.push(format!("all its nodes answer: {}", all_of(&shown.nodes)));
    }
    if shown.role == DomainRole::Witness {
        said.push("it only votes in kvdb: it holds no replicas".to_owned());
    }
    if shown.role == DomainRole::Data && shown.state == DomainState::Active {
        let loss = verdict::site_loss(facts, id);
        said.push(if loss.zero_data_loss {
            "if it failed now, no acknowledged write would be lost".to_owned()
        } else {
            "if it failed now, acknowledged writes could be lost".to_owned()
        });
        said.extend(loss.reasons);
    }
    if !facts.confirmed {
        said.push("no majority of kvdb's voters answers: this may be stale".to_owned());
    }
    said
}

/// The faults of the links that end in this domain.
fn path_faults(facts: &Facts, id: DomainId) -> impl Iterator<Item = PathFault> {
    let is_here = move |node| facts.catalog.domain_of(node) == Some(id);
    let faults = network::faults(facts).into_iter();
    faults.filter_map(move |(one, other, fault)| (is_here(one) || is_here(other)).then_some(fault))
}

fn rule(shown: &ClusterDomain) -> &'static str {
    match shown.state {
        DomainState::Active => "",
        DomainState::Deactivating => {
            "it already serves nothing; the deactivation succeeds once it is proven that \
             none of its nodes can serve: each has confirmed it, or its lease has expired"
        }
        DomainState::Inactive => {
            "its nodes serve nothing, join no in-sync set and have no vote in kvdb until it is activated"
        }
        DomainState::Activating => {
            "its nodes serve nothing until they have caught up with kvdb; its replicas \
             protect data only once they are in sync"
        }
    }
}

fn remedies(facts: &Facts, id: DomainId, shown: &ClusterDomain, silent: &[String]) -> Vec<Remedy> {
    let repairs =
        path_faults(facts, id).map(|it| remedy(it.next, "its nodes reach the others again"));
    let mut remedies = Vec::from_iter(repairs);
    if !silent.is_empty() {
        remedies.push(remedy(
            causes::cure(facts, facts.nodes_of(id).map(|(node, _)| node))
                .unwrap_or_else(|| format!("start {}", all_of(silent))),
            match (shown.state, shown.role) {
                (DomainState::Active, DomainRole::Data) => {
                    "its replicas resync automatically"
                }
                (DomainState::Active, DomainRole::Witness) => {
                    "it votes again, so that kvdb keeps its majority when a site is lost; it holds no replicas"
                }
                (DomainState::Deactivating | DomainState::Inactive, _) => {
                    "it learns that its domain is inactive, and serves nothing"
                }
                (DomainState::Activating, _) => "the activation continues",
            },
        ));
    }
    // A diskless node that is away takes nothing from the domain.
    let is_serving_less = facts
        .nodes_of(id)
        .any(|(node, _)| !facts.answers(node) && !facts.catalog.is_diskless(node));
    match (shown.state, shown.role) {
        // Without a majority none of these could be committed.
        _ if !facts.confirmed => {}
        (DomainState::Inactive, _) => remedies.push(remedy(
            activate(&shown.name),
            "its nodes vote again, and its replicas resync: only what changed is copied",
        )),
        (DomainState::Deactivating, _) if domains::has_failed(facts, id) => remedies.extend([
            remedy(
                deactivate(&shown.name),
                "tries again to prove that none of its nodes can serve; until then it is \
                 treated as deactivated, without proof",
            ),
            remedy(
                activate(&shown.name),
                "undoes the deactivation: its nodes catch up, vote and serve again, and its \
                 replicas resync",
            ),
        ]),
        (DomainState::Active, DomainRole::Data) => {
            if is_serving_less {
                remedies.push(without(facts, id, shown));
            }
            remedies.extend(protecting(facts, id));
            if shown.sync_status == Some(SyncStatus::NotInSync) {
                remedies.push(remedy("domain-ctl get volumes", WHICH_LACK));
            }
        }
        (
            DomainState::Active | DomainState::Deactivating | DomainState::Activating,
            DomainRole::Data | DomainRole::Witness,
        ) => {}
    }
    remedies.extend(majority::remedies(facts));
    let mut said = BTreeSet::new();
    remedies.retain(|remedy| said.insert(remedy.command.clone()));
    remedies
}

/// What would let the cluster lose this domain without losing writes, or its majority: it is found in the other domains.
fn protecting(facts: &Facts, id: DomainId) -> Vec<Remedy> {
    let mut remedies: Vec<Remedy> = Vec::new();
    for (volume, record) in verdict::at_risk(facts, id) {
        for remedy in protecting_volume(facts, id, volume, record) {
            let is_new = remedies.iter().all(|known| known.command != remedy.command);
            if is_new && remedies.len() < PROTECTING_MAX {
                remedies.push(remedy);
            }
        }
    }
    if !verdict::site_loss(facts, id).kvdb_goes_on {
        let elsewhere = facts.kvdb.voters.iter().map(|voter| NodeId(*voter));
        let silent =
            elsewhere.filter(|node| verdict::is_outside(facts, id, *node) && !facts.answers(*node));
        remedies.extend(silent.map(|node| {
            remedy(
                causes::cure_or_start(facts, node),
                format!(
                    "kvdb would keep its majority without {}, so that the other site can take over",
                    facts.domain_name(id)
                ),
            )
        }));
    }
    remedies
}

/// What would give a volume an in-sync replica outside of a domain that answers and can serve.
fn protecting_volume(
    facts: &Facts,
    id: DomainId,
    volume: VolumeId,
    record: &VolumeRecord,
) -> Vec<Remedy> {
    if facts.catalog.is_unproven(volume) {
        return vec![remedy(
            "domain-ctl recover volume --all --from NODE",
            "keeps that node's replica of every volume that still needs a choice; run \
             domain-ctl recover volume NAME first to see what each replica holds",
        )];
    }
    let elsewhere = record.replicas.iter().copied();
    let elsewhere = elsewhere.filter(|node| verdict::is_outside(facts, id, *node));
    let remedies: Vec<Remedy> = elsewhere
        .map(|node| {
            let (there, domain) = (facts.node_name(node), facts.catalog.nodes.get(&node));
            let domain = domain.map_or_else(String::new, |node| facts.domain_name(node.domain));
            if !facts.in_active_domain(node) {
                remedy(
                    activate(&domain),
                    "its replicas resync, after which both sites have every acknowledged write",
                )
            } else if !facts.answers(node) {
                remedy(
                    causes::cure_or_start(facts, node),
                    "its replicas resync, after which both sites have every acknowledged write",
                )
            } else if replicas::kept_out(facts, record, node).is_some() {
                remedy(
                    "domain-ctl get links",
                    format!(
                        "shows the link that keeps the replicas on {there} out of \
                        sync; they rejoin once it has been healthy for long enough"
                    ),
                )
            } else {
                remedy("domain-ctl get volumes", WHICH_LACK)
            }
        })
        .collect();
    if remedies.is_empty() {
        let command = format!("domain-ctl add replica volume {} --node NODE", record.name);
        return vec![remedy(command, "gives it a replica at another site")];
    }
    remedies
}

/// What deactivating it would mean.
fn without(facts: &Facts, id: DomainId, shown: &ClusterDomain) -> Remedy {
    let plan = facts.plan_deactivation(id);
    let consequence = match plan {
        Ok(DeactivationPlan {
            stops_kvdb: Some(refusal),
            ..
        })
        | Err(refusal) => format!("would be refused now: {refusal}"),
        Ok(plan) if !plan.lost.is_empty() => {
            "would be refused now: see --dry-run for which volumes would lose writes".to_owned()
        }
        Ok(_) => {
            "it is fenced (within one lease), then the other site serves every acknowledged write"
                .to_owned()
        }
    };
    remedy(deactivate(&shown.name), consequence)
}
