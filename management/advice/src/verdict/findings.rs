//! The verdict: all that is wrong, causes before their effects.

use super::silence::{self, Silences};
use super::{ailments, far};
use crate::facts::{Facts, node_named};
use crate::{causes, domains, jobs, majority, network, schedules, space};
use isthmus_api::VerdictLevel::{Down, Warning};
use isthmus_api::{
    DiskNoticeKind, Finding, LinkState, NodeProblem, NodeProblemKind, ServiceState, Status,
    Verdict, Volume, size,
};
use isthmus_catalog::{DomainRole, DomainState};
use isthmus_engine::NodeId;

/// A disk gets a first warning when it is this full, and a second one at the next.
const FILLING_PERCENT: u128 = 80;
const NEARLY_FULL_PERCENT: u128 = 90;
/// A node that has run for less may not have answered a probe yet.
const FRESH_SECONDS: u64 = 5;

/// Judges the cluster. `status` and `volumes` are made from the same facts.
pub fn verdict(facts: &Facts, status: &Status, volumes: &[Volume]) -> Verdict {
    if let Some(text) = majority::unformed(facts) {
        let next = "start all nodes, and check their files with isthmusd config check";
        let mut findings = Vec::from_iter(path_faults(facts));
        let next = findings.first().map_or(next, |fault| &fault.next);
        findings.insert(0, Finding::new(Down, text, next));
        findings.extend(status.node_problems.iter().map(|it| of_problem(facts, it)));
        return Verdict::of(findings);
    }
    if facts.confirmed && facts.catalog.nodes.is_empty() {
        // kvdb runs, and has yet to apply its first command.
        let text = "there is no cluster yet: it is being formed";
        return Verdict::of(vec![Finding::new(
            Down,
            text,
            "check again in a few seconds",
        )]);
    }
    let silences = silence::all(facts);
    let (outages, risks): (Vec<_>, Vec<_>) = ailments::findings(facts, &silences, volumes)
        .into_iter()
        .partition(|finding| finding.level == Down);
    let (notices, problems): (Vec<_>, Vec<_>) = (status.node_problems.iter())
        .partition(|problem| problem.kind == NodeProblemKind::CertificateExpiring);
    let mut findings = outages;
    findings.extend(without_majority(facts, &silences, status, volumes));
    findings.extend(strangers(status));
    findings.extend(problems.into_iter().map(|it| of_problem(facts, it)));
    findings.extend(path_faults(facts));
    findings.extend(silent_nodes(facts, &silences));
    findings.extend(inactive_domains(facts));
    findings.extend(marked_off(facts));
    findings.extend(doubted_disks(facts, status));
    findings.extend(broken_links(facts));
    findings.extend(slow_links(facts, status));
    findings.extend(joining_nodes(facts));
    findings.extend(empty_domains(facts));
    findings.extend(risks);
    if findings.is_empty() {
        findings =
            far::of_single_site(facts, volumes).unwrap_or_else(|| unsafe_sites(status).collect());
    }
    findings.extend(unsafe_maintenance(facts, status));
    findings.extend(full_disks(facts, status));
    findings.extend(
        status
            .capacity
            .iter()
            .filter_map(crate::upkeep::capacity::finding),
    );
    findings.extend(jobs::findings(facts));
    let peers = crate::far::view::peers(&facts.catalog, facts.now_ms);
    findings.extend(far::findings(&status.protections, &peers));
    findings.extend(crate::machines::doubled_replicas(&facts.catalog));
    findings.extend(crate::machines::shared_address(&facts.catalog));
    findings.extend(crate::backups::view::findings(facts));
    findings.extend(crate::drills::findings(volumes));
    findings.extend(schedules::view::findings(facts));
    findings.extend(notices.into_iter().map(|it| of_problem(facts, it)));
    Verdict::of(findings)
}

/// Volumes that are served go on without kvdb. If none is, and no election is about to end it, the cluster is of no use.
fn without_majority(
    facts: &Facts,
    silences: &Silences,
    status: &Status,
    volumes: &[Volume],
) -> Option<Finding> {
    if facts.confirmed {
        return None;
    }
    let leader = facts
        .observations
        .values()
        .filter_map(|seen| seen.said()?.kvdb.leader);
    let mut cut_off = leader.filter_map(|leader| Some((leader, silences.get(&NodeId(leader))?)));
    if let Some((leader, silence)) = cut_off.find(|(_, it)| it.heard_by.is_some()) {
        let (here, leader) = (
            facts.node_name(facts.this_node),
            facts.node_name(NodeId(leader)),
        );
        let text = format!("{here} is cut off from kvdb's leader {leader}, so its view may be old");
        return Some(Finding::new(Warning, text, &silence.next));
    }
    let is_electing = status.kvdb.quorum_margin.is_some()
        && !facts.kvdb.outvoted
        && (causes::against_majority(facts).iter()).all(|it| it.kind == NodeProblemKind::Network);
    let is_serving = volumes.iter().any(|it| it.service == ServiceState::Serving);
    let level = if is_electing || is_serving {
        Warning
    } else {
        Down
    };
    let own = facts
        .observations
        .get(&facts.this_node)
        .and_then(|it| it.said());
    let here = own.map_or_else(|| facts.node_name(facts.this_node), |it| it.name.clone());
    let served = match is_serving {
        true => "open volumes keep running, but no other",
        false => "as far as it knows, no volume",
    };
    let text = format!(
        "{here} reaches no majority of kvdb's voters: {served} can be opened, and nothing can be changed"
    );
    Some(Finding::new(level, text, majority::next(facts)))
}

fn strangers(status: &Status) -> Option<Finding> {
    let strangers = &status.kvdb.strangers;
    (!strangers.is_empty()).then(|| {
        let text = format!("two clusters share one id: {}", strangers.join(", "));
        Finding::new(
            Warning,
            text,
            "decide which one to keep: domain-ctl kvdb status",
        )
    })
}

fn of_problem(facts: &Facts, problem: &NodeProblem) -> Finding {
    let (text, next) = (
        format!("node {}: {}", problem.node, problem.reason),
        problem.next.clone(),
    );
    let (text, next) = match node_named(&facts.catalog, &problem.node) {
        Ok(node) if problem.kind == NodeProblemKind::Space => {
            space::explained(facts, node, text, next)
        }
        _ => (text, next),
    };
    about(facts, &problem.node, Finding::new(Warning, text, next))
}

/// A site that is silent as a whole has one finding. That of an inactive site says enough about its nodes.
fn silent_nodes(facts: &Facts, silences: &Silences) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    for (node, silence) in silences {
        let domain = facts.catalog.domain_of(*node);
        let Some(domain) = domain.and_then(|it| facts.catalog.domains.get(&it)) else {
            continue;
        };
        let is_said = |it: &Finding| it.node.is_none() && it.domain.as_ref() == Some(&domain.name);
        if domain.state != DomainState::Active || findings.iter().any(is_said) {
            continue;
        }
        let name = facts.node_name(*node);
        let is_planned = facts.catalog.is_in_maintenance(*node);
        let is_site = silence.is_whole_site && !is_planned && domain.role == DomainRole::Data;
        let text = match (&silence.heard_by, domain.role) {
            (Some(other), _) => {
                let here = facts.node_name(facts.this_node);
                format!("{name} answers {other}, but is cut off from {here}")
            }
            (None, _) if is_planned => format!("node {name} is down for maintenance"),
            (None, DomainRole::Witness) => format!("the witness {name} does not answer"),
            (None, DomainRole::Data) if is_site => format!("{} does not answer", domain.name),
            (None, DomainRole::Data) if silence.is_whole_machine => format!(
                "machine {} does not answer",
                facts.catalog.machine_of(*node)
            ),
            (None, DomainRole::Data) => format!("node {name} does not answer"),
        };
        if findings.iter().any(|it| it.text == text) {
            continue;
        }
        findings.push(Finding {
            since_ms: silence.since_ms,
            domain: Some(domain.name.clone()),
            node: (!is_site).then_some(name),
            ..Finding::new(Warning, text, &silence.next)
        });
    }
    // The loss of data nodes matters more than that of a witness or of a worker.
    findings.sort_by_key(|finding| finding.node.is_some());
    findings
}

/// A node answers before the catalog knows its store. Until then, no volume can be placed on it.
fn joining_nodes(facts: &Facts) -> impl Iterator<Item = Finding> {
    let nodes = facts.catalog.nodes.iter();
    let joining = nodes.filter(|(id, node)| {
        node.incarnation.is_none() && !node.is_diskless && facts.answers(**id)
    });
    joining.map(|(_, node)| {
        let text = format!("node {} is still joining the cluster", node.name);
        let next = "check again in a few seconds; if it stays so, the node's log says why";
        about(facts, &node.name, Finding::new(Warning, text, next))
    })
}

/// `isthmusd init` names all sites before they have nodes. A cluster with one data site can do without its witness.
fn empty_domains(facts: &Facts) -> impl Iterator<Item = Finding> {
    let domains = &facts.catalog.domains;
    let data_sites = domains
        .values()
        .filter(|it| it.role == DomainRole::Data)
        .count();
    domains.iter().filter_map(move |(id, domain)| {
        let (name, role) = match domain.role {
            DomainRole::Data => (&domain.name, "data"),
            DomainRole::Witness if data_sites > 1 => (&domain.name, "witness"),
            DomainRole::Witness => return None,
        };
        let is_empty = domain.state == DomainState::Active
            && facts.catalog.nodes_with_store(*id).next().is_none();
        let next = format!(
            "add one with a token: domain-ctl create join-token --site {name} --role {role}"
        );
        is_empty.then(|| Finding {
            domain: Some(name.clone()),
            ..Finding::new(
                Warning,
                format!("the site {name} has no {role} node yet"),
                next,
            )
        })
    })
}

fn inactive_domains(facts: &Facts) -> impl Iterator<Item = Finding> {
    facts.catalog.domains.iter().filter_map(|(id, domain)| {
        let name = &domain.name;
        let follow = || "wait: domain-ctl get clusterdomainupdate".to_owned();
        let (state, next) = match domain.state {
            DomainState::Active => return None,
            DomainState::Inactive => ("inactive", silence::activation(facts, *id)),
            DomainState::Deactivating if domains::has_failed(facts, *id) => (
                "stuck in a failed deactivation",
                format!("domain-ctl deactivate clusterdomain {name} --wait"),
            ),
            DomainState::Deactivating => ("being deactivated", follow()),
            DomainState::Activating => ("being activated", follow()),
        };
        Some(Finding {
            since_ms: Some(domain.since_ms),
            domain: Some(name.clone()),
            ..Finding::new(Warning, format!("{name} is {state}"), next)
        })
    })
}

fn marked_off(facts: &Facts) -> impl Iterator<Item = Finding> {
    let nodes = facts.catalog.nodes.iter();
    let off = nodes.filter(|(id, _)| facts.answers(**id) && facts.catalog.is_declared_off(**id));
    off.map(|(_, node)| {
        let text = format!("node {} was marked as off, but is running", node.name);
        let next = format!("restart {}", node.name);
        about(facts, &node.name, Finding::new(Warning, text, next))
    })
}

/// A disk that went back and was caught needs nothing: its resync is a finding of its own.
fn doubted_disks(facts: &Facts, status: &Status) -> impl Iterator<Item = Finding> {
    status.disks.iter().filter_map(|disk| {
        let node = &disk.node;
        let (text, next) = match disk.kind {
            DiskNoticeKind::WentBack => return None,
            DiskNoticeKind::Unconfirmed => (
                format!("kvdb's state on {node} is unconfirmed: it resumed voting while other voters were unreachable"),
                "start the nodes that do not answer: domain-ctl get nodes",
            ),
            DiskNoticeKind::Outvoted => (
                format!("{node} has committed changes that a majority of voters lack"),
                "choose which side to keep: see \"A disk went back in time\" in docs/operate/procedures.md",
            ),
            DiskNoticeKind::Clone => (
                format!("a clone of {node} was started, and refused"),
                "make sure that the clone stays off",
            ),
        };
        Some(about(facts, node, Finding::new(Warning, text, next)))
    })
}

fn path_faults(facts: &Facts) -> impl Iterator<Item = Finding> {
    network::faults(facts)
        .into_iter()
        .map(|(.., fault)| Finding {
            since_ms: Some(fault.since_ms),
            ..Finding::new(Warning, fault.reason, fault.next)
        })
}

/// Between nodes that both answer, the witness included. Each link once, whichever end misses the other.
fn broken_links(facts: &Facts) -> Vec<Finding> {
    let counts = |node: NodeId| {
        facts.answers(node) && facts.in_active_domain(node) && !facts.catalog.is_diskless(node)
    };
    let is_fresh = |node: NodeId| {
        let said = facts.observations.get(&node).and_then(|seen| seen.said());
        said.is_some_and(|said| said.uptime_seconds < FRESH_SECONDS)
    };
    let mut findings: Vec<Finding> = Vec::new();
    for (from, seen) in facts.observations.iter().filter(|(id, _)| counts(**id)) {
        for link in seen.said().iter().flat_map(|said| &said.links) {
            let to = NodeId(link.peer);
            let is_named = || network::fault(facts, *from, to).is_some();
            if link.state != LinkState::Down || !counts(to) || is_named() {
                continue;
            }
            let (one, other) = (
                facts.node_name(to.min(*from)),
                facts.node_name(to.max(*from)),
            );
            // Probes take a second to notice what this node's own question, or a start, has just shown.
            let is_back = [*from, to]
                .into_iter()
                .any(|end| end == facts.this_node || is_fresh(end));
            let finding = if is_back {
                let text = format!("the link between {one} and {other} was down until just now");
                Finding::new(Warning, text, "check again in a few seconds")
            } else {
                let text = format!("the link between {one} and {other} is down");
                let next =
                    format!("repair the network between {one} and {other}: domain-ctl get links");
                Finding {
                    since_ms: Some(link.since_ms).filter(|since| *since > 0),
                    ..Finding::new(Warning, text, next)
                }
            };
            if findings.iter().all(|said| said.text != finding.text) {
                findings.push(finding);
            }
        }
    }
    findings
}

fn slow_links(facts: &Facts, status: &Status) -> impl Iterator<Item = Finding> {
    let answers = |name: &String| !status.nodes_silent.contains(name);
    let links = status.links.iter();
    let links = links.filter(move |link| answers(&link.from) && answers(&link.to));
    links.filter_map(|link| {
        let state = match link.state {
            LinkState::LatencyExceeded => "is too slow",
            LinkState::Unknown if facts.confirmed => "has not been measured yet",
            LinkState::Unknown | LinkState::Good | LinkState::Down => return None,
        };
        let text = format!("the link between {} and {} {state}", link.from, link.to);
        Some(Finding {
            since_ms: link.since_ms.filter(|_| link.state != LinkState::Unknown),
            ..Finding::new(Warning, text, "domain-ctl get links")
        })
    })
}

/// Whatever else would make the loss of a site costly: the verdict is never better than these answers.
fn unsafe_sites(status: &Status) -> impl Iterator<Item = Finding> {
    let sites = status.site_loss.iter();
    let sites = sites.filter(|site| !site.zero_data_loss || !site.kvdb_goes_on);
    sites.map(|site| {
        let (name, why) = (&site.domain, site.reasons.join("; "));
        let text = format!("the cluster might not survive the loss of {name} ({why})");
        let next = format!("domain-ctl explain clusterdomain {name}");
        Finding {
            domain: Some(name.clone()),
            ..Finding::new(Warning, text, next)
        }
    })
}

/// An operator is about to stop the node. Once it is down, other findings tell the consequences.
fn unsafe_maintenance(facts: &Facts, status: &Status) -> impl Iterator<Item = Finding> {
    let running = (status.maintenance.iter()).filter(|it| !status.nodes_silent.contains(&it.node));
    running.filter_map(|it| {
        let (node, obstacle) = (&it.node, it.obstacles.first()?);
        let text =
            format!("node {node} is in maintenance, but can't be stopped safely: {obstacle}");
        let next = format!("remove that obstacle, or run domain-ctl maintenance node {node} --end");
        Some(about(facts, node, Finding::new(Warning, text, next)))
    })
}

fn full_disks(facts: &Facts, status: &Status) -> impl Iterator<Item = Finding> {
    let answering = (facts.observations.iter()).filter_map(|(id, seen)| Some((*id, seen.said()?)));
    answering.filter_map(|(node, said)| {
        let free = said.store_bytes_free?;
        let name = &said.name;
        let is_said = |it: &NodeProblem| it.node == *name && it.kind == NodeProblemKind::Space;
        let how = match said.disk_percent() {
            _ if said.is_disk_nearly_full() => "nearly full".to_owned(),
            Some(NEARLY_FULL_PERCENT..) => "nearly full".to_owned(),
            Some(percent @ FILLING_PERCENT..) => format!("{percent} % full"),
            _ if space::is_filled_by_snapshots(facts, node, free) => {
                "too full for its volumes to be overwritten".to_owned()
            }
            _ => return None,
        };
        (!status.node_problems.iter().any(is_said)).then(|| {
            let text = format!("the disk of {name} is {how} ({} free)", size::format(free));
            let next = format!("make room on the disk of {name}, or grow it");
            let (text, next) = space::explained(facts, node, text, next);
            about(facts, name, Finding::new(Warning, text, next))
        })
    })
}

/// The finding, with this node and its domain as the place of its cause.
fn about(facts: &Facts, node: &str, finding: Finding) -> Finding {
    let record = facts.catalog.nodes.values().find(|it| it.name == node);
    Finding {
        domain: record.map(|record| facts.domain_name(record.domain)),
        node: Some(node.to_owned()),
        ..finding
    }
}
