//! The cluster at one glance: would any acknowledged write be lost if a site failed now?
//!
//! The verdict on it: `findings` (the cluster and its nodes), `ailments` (volumes), `far` (protections), with `groups` and `silence`.

mod ailments;
mod far;
mod findings;
mod groups;
mod silence;

use crate::facts::Facts;
use crate::{causes, differences, domains, links, majority, rollbacks, volumes};
use isthmus_api::{
    BadBlocks, KvdbStatus, ReplicaState, Resync, SiteLoss, Status, SyncStatus, Volume,
    VolumeProblem,
};
use isthmus_catalog::{DomainRole, DomainState, Level, VolumeRecord};
use isthmus_engine::{DomainId, NodeId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::{BTreeMap, BTreeSet};

/// Lines of a list that may be as long as there are volumes.
const LINES_MAX: usize = 100;
/// Names of volumes that share a problem, where all of them would be too many.
const NAMES_MAX: usize = 5;

/// The cluster at one glance.
pub fn status(facts: &Facts) -> Status {
    let volumes = volumes::list(facts).items;
    let active_data = facts.catalog.domains.iter().filter(|(_, domain)| {
        domain.role == DomainRole::Data && domain.state == DomainState::Active
    });
    let mut status = Status {
        verdict: None,
        cluster: facts.catalog.cluster_name.clone(),
        site_loss: active_data.map(|(id, _)| site_loss(facts, *id)).collect(),
        domains: domains::list(facts),
        kvdb: kvdb(facts),
        links: links::between_data_domains(facts),
        volumes: count(volumes.len()),
        volumes_by_state: by_state(&volumes),
        volumes_in_sync: count(
            volumes
                .iter()
                .filter(|volume| is_in_sync_everywhere(facts, volume))
                .count(),
        ),
        volume_problems: volumes.iter().filter_map(problem).take(LINES_MAX).collect(),
        volume_problems_shared: problems_shared(&volumes),
        bad_blocks: volumes
            .iter()
            .flat_map(bad_blocks)
            .take(LINES_MAX)
            .collect(),
        resyncs: volumes.iter().flat_map(resyncs).take(LINES_MAX).collect(),
        disks: rollbacks::notices(facts),
        losses: crate::losses::recent(facts),
        backups: crate::backups::view::oldest_first(&volumes, LINES_MAX),
        volumes_backed_up: count(
            volumes
                .iter()
                .filter(|it| it.newest_backup.is_some())
                .count(),
        ),
        protections: crate::far::view::protections(facts),
        capacity: crate::upkeep::capacity::list(facts).items,
        maintenance: crate::upkeep::maintenance::list(facts).items,
        failover: crate::upkeep::settings::failover(facts),
        node_problems: causes::all(facts),
        nodes_silent: facts
            .catalog
            .nodes
            .iter()
            .filter(|(id, _)| !facts.answers(**id))
            .map(|(_, node)| node.name.clone())
            .collect(),
        machines: crate::machines::with_several_nodes(&facts.catalog),
        level: facts.catalog.level.0,
        level_newest: Level::NEWEST.0,
        versions: versions(facts),
        observed: facts.observed(),
    };
    status.verdict = Some(findings::verdict(facts, &status, &volumes));
    status
}

/// A replica that can't be used stays in the set while nobody can take it out, as when both sites meet one limit.
fn is_in_sync_everywhere(facts: &Facts, volume: &Volume) -> bool {
    let id = VolumeId(volume.id);
    let mut nodes = facts
        .catalog
        .volumes
        .get(&id)
        .into_iter()
        .flat_map(|it| &it.replicas);
    volume.sync_status == SyncStatus::InSync
        && nodes.all(|node| !facts.answers(*node) || facts.can_serve(*node, id))
}

/// The versions that run, with the nodes that run them.
fn versions(facts: &Facts) -> BTreeMap<String, Vec<String>> {
    let mut versions: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (id, node) in &facts.catalog.nodes {
        let observation = facts.observations.get(id).filter(|seen| seen.answers);
        if let Some(runtime) = observation.and_then(|seen| seen.runtime.as_ref()) {
            let nodes = versions.entry(runtime.version.clone()).or_default();
            nodes.push(node.name.clone());
        }
    }
    versions
}

fn by_state(volumes: &[Volume]) -> BTreeMap<String, u32> {
    let mut states = BTreeMap::new();
    for volume in volumes {
        *states.entry(format!("{:?}", volume.service)).or_default() += 1;
    }
    states
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// Whether a node is known, and in another domain than this one.
pub fn is_outside(facts: &Facts, domain: DomainId, node: NodeId) -> bool {
    let node = facts.catalog.nodes.get(&node);
    node.is_some_and(|record| record.domain != domain)
}

/// The volumes that would lose acknowledged writes with the domain `lost`, or are not known to keep them: a volume keeps its writes where another
/// active domain has an in-sync replica on a node that answers, and that is able to serve. One that has lost its cache does not count.
pub fn at_risk(facts: &Facts, lost: DomainId) -> impl Iterator<Item = (VolumeId, &VolumeRecord)> {
    let volumes = facts
        .catalog
        .volumes
        .iter()
        .map(|(id, volume)| (*id, volume));
    volumes.filter(move |(id, volume)| {
        let kept = volume.replicas.iter().any(|&node| {
            let mut members = volume.in_sync.difference(&volume.rebooted);
            let is_member = members.any(|it| it.node == node);
            (is_member || Mutation::CountStaleReplicas.is_on())
                && is_outside(facts, lost, node)
                && facts.in_active_domain(node)
                && facts.is_registered(node)
                && facts.can_serve(node, *id)
                && (facts.disk_problem(node).is_none() || Mutation::CountHungDisks.is_on())
        });
        !kept || facts.catalog.is_unproven(*id)
    })
}

/// What would happen if the domain `lost` failed now.
pub fn site_loss(facts: &Facts, lost: DomainId) -> SiteLoss {
    let mut reasons = Vec::new();
    let outside = |node: NodeId| is_outside(facts, lost, node);
    let mut alone: Vec<&str> = Vec::new();
    let (mut at_risk_since_ms, mut at_risk_bytes) = (None, None);
    for (id, volume) in at_risk(facts, lost) {
        alone.push(&volume.name);
        let since = at_risk_since_ms
            .into_iter()
            .chain(volume.unprotected_since_ms);
        at_risk_since_ms = since.min();
        if let Some(bytes) = lacking_elsewhere(facts, id, volume, outside) {
            *at_risk_bytes.get_or_insert(0) += bytes;
        }
    }
    let volumes_at_risk = count(alone.len());
    if !facts.confirmed {
        reasons.push("not known: no majority of kvdb's voters answers".to_owned());
    }
    if !alone.is_empty() {
        let others = alone.len().saturating_sub(10);
        alone.truncate(10);
        let more = if others > 0 {
            format!(" and {others} more")
        } else {
            String::new()
        };
        reasons.push(format!(
            "no reachable in-sync replica elsewhere: {}{more}",
            alone.join(", ")
        ));
    }
    reasons.extend(rollbacks::may_know_more(facts, lost));
    let mut volumes = facts.catalog.volumes.iter();
    if let Some((_, volume)) =
        volumes.find(|(id, volume)| differences::are_known(facts, **id, volume))
    {
        reasons.push(format!("not known: the replicas of {} differ", volume.name));
    }
    let zero_data_loss = reasons.is_empty();
    let voters = &facts.kvdb.voters;
    let left = voters
        .iter()
        .filter(|id| outside(NodeId(**id)) && causes::can_vote(facts, NodeId(**id)))
        .count();
    let kvdb_goes_on = left * 2 > voters.len();
    if !kvdb_goes_on {
        reasons.push(format!(
            "kvdb would keep {left} of {} voters: no majority for a failover",
            voters.len()
        ));
    }
    SiteLoss {
        domain: facts.domain_name(lost),
        zero_data_loss,
        kvdb_goes_on,
        volumes_at_risk,
        at_risk_since_ms,
        at_risk_bytes,
        reasons,
    }
}

/// What the best replica outside of a domain lacks, as the volume's primary says.
fn lacking_elsewhere(
    facts: &Facts,
    id: VolumeId,
    volume: &VolumeRecord,
    outside: impl Fn(NodeId) -> bool,
) -> Option<u64> {
    let primary = facts.runtime(volume.primary?.node, id)?;
    let elsewhere = primary.absent.iter();
    let elsewhere = elsewhere.filter(|replica| outside(NodeId(replica.node)));
    elsewhere.map(|replica| replica.dirty_bytes).min()
}

fn kvdb(facts: &Facts) -> KvdbStatus {
    let voters = &facts.kvdb.voters;
    let answering: Vec<NodeId> = voters
        .iter()
        .map(|id| NodeId(*id))
        .filter(|id| causes::can_vote(facts, *id))
        .collect();
    let needed = voters.len() / 2 + 1;
    KvdbStatus {
        leader: facts.kvdb.leader.map(|id| facts.node_name(NodeId(id))),
        voters: voters
            .iter()
            .map(|id| facts.node_name(NodeId(*id)))
            .collect(),
        voters_answering: answering.iter().map(|id| facts.node_name(*id)).collect(),
        quorum_margin: answering.len().checked_sub(needed).map(count),
        tolerates_loss_of: tolerated(facts, &answering, needed),
        generation: facts.kvdb.generation.clone(),
        strangers: strangers(facts),
        next: majority::next_for_kvdb(facts),
    }
}

/// Nodes that were reached and hear nothing of this cluster, with why.
fn strangers(facts: &Facts) -> Vec<String> {
    let name = |node: &u32| facts.node_name(NodeId(*node));
    let apart = facts.kvdb.strangers.iter();
    let apart = apart.map(|(node, generation)| format!("{} (generation {generation})", name(node)));
    let elsewhere = facts.kvdb.of_other_cluster.iter();
    let elsewhere =
        elsewhere.map(|node| format!("{} (of another cluster with the same id)", name(node)));
    apart.chain(elsewhere).collect()
}

/// The domains without which enough voters answer.
fn tolerated(facts: &Facts, answering: &[NodeId], needed: usize) -> Vec<String> {
    let domain_of = |node: &NodeId| facts.catalog.nodes.get(node).map(|record| record.domain);
    let domains: BTreeSet<DomainId> = answering.iter().filter_map(domain_of).collect();
    let tolerated = domains.into_iter().filter(|domain| {
        let left = answering
            .iter()
            .filter(|node| domain_of(node) != Some(*domain));
        left.count() >= needed
    });
    tolerated.map(|domain| facts.domain_name(domain)).collect()
}

fn problem(volume: &Volume) -> Option<String> {
    if volume.reason.is_empty() {
        return None;
    }
    let next = if volume.next.is_empty() {
        String::new()
    } else {
        format!("; {}", volume.next)
    };
    Some(format!(
        "{} ({:?}): {}{next}",
        volume.name, volume.service, volume.reason
    ))
}

/// The problems of all volumes, those that most of them share first.
fn problems_shared(volumes: &[Volume]) -> Vec<VolumeProblem> {
    let mut shared: BTreeMap<(String, String, String), Vec<&Volume>> = BTreeMap::new();
    for volume in volumes.iter().filter(|volume| !volume.reason.is_empty()) {
        let anyone = |text: &str| for_any_volume(text, &volume.name);
        let service = format!("{:?}", volume.service);
        let problem = (service, anyone(&volume.reason), anyone(&volume.next));
        shared.entry(problem).or_default().push(volume);
    }
    let mut problems: Vec<VolumeProblem> = (shared.into_iter())
        .filter_map(|((_, reason, next), volumes)| {
            let first = *volumes.first()?;
            let is_alone = volumes.len() == 1;
            Some(VolumeProblem {
                volumes: count(volumes.len()),
                names: (volumes.iter().take(NAMES_MAX))
                    .map(|volume| volume.name.clone())
                    .collect(),
                service: first.service,
                reason: if is_alone {
                    first.reason.clone()
                } else {
                    reason
                },
                next: if is_alone { first.next.clone() } else { next },
            })
        })
        .collect();
    problems.sort_by_key(|problem| std::cmp::Reverse(problem.volumes));
    problems.truncate(LINES_MAX);
    problems
}

/// The text with `volume NAME` for this volume's name.
fn for_any_volume(text: &str, name: &str) -> String {
    let mut parts = text.split("volume ");
    let mut anyone = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let after = part.strip_prefix(name);
        let after =
            after.filter(|after| after.is_empty() || after.starts_with([' ', ';', ',', ':']));
        anyone.push_str("volume ");
        match after {
            Some(after) => anyone.push_str(&format!("NAME{after}")),
            None => anyone.push_str(part),
        }
    }
    anyone
}

fn bad_blocks(volume: &Volume) -> impl Iterator<Item = BadBlocks> {
    let found = volume.replicas.iter();
    let found = found.filter(|replica| replica.disk.checksum_errors + replica.disk.bad_blocks > 0);
    found.map(|replica| BadBlocks {
        volume: volume.name.clone(),
        node: replica.node.clone(),
        found: replica.disk.checksum_errors,
        repaired: replica.disk.repaired_blocks,
        still_bad: replica.disk.bad_blocks,
        ranges: replica.disk.bad_ranges.clone(),
    })
}

fn resyncs(volume: &Volume) -> impl Iterator<Item = Resync> {
    volume
        .replicas
        .iter()
        .filter_map(|replica| match replica.state {
            ReplicaState::Resyncing {
                done_bytes,
                total_bytes,
                bytes_per_second,
                seconds_left,
            } => Some(Resync {
                volume: volume.name.clone(),
                node: replica.node.clone(),
                done_bytes,
                total_bytes,
                bytes_per_second,
                seconds_left,
            }),
            ReplicaState::InSync | ReplicaState::NotInSync { .. } | ReplicaState::Unknown => None,
        })
}
