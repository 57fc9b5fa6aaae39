//! The findings about far copies: protections, peers, and volumes that only one site has.

use super::groups::{Ailment, Groups};
use crate::facts::Facts;
use isthmus_api::VerdictLevel::{Down, Warning};
use isthmus_api::{Finding, Peer, Protection, ProtectionProblem, Volume};
use isthmus_catalog::DomainRole;

/// Protections, or volumes, that one finding names.
const NAMES_MAX: usize = 5;

/// A finding for each problem. Protections with the same problem, such as an unreachable peer, share one.
pub fn findings(protections: &[Protection], peers: &[Peer]) -> Vec<Finding> {
    let mut shared: Vec<(&ProtectionProblem, Vec<&Protection>)> = Vec::new();
    for protection in protections {
        for problem in &protection.problems {
            match shared.iter_mut().find(|(known, _)| *known == problem) {
                Some((_, all)) => all.push(protection),
                None => shared.push((problem, vec![protection])),
            }
        }
    }
    let shared = (shared.iter()).map(|(problem, all)| of_protections(problem, all));
    shared.chain(peers.iter().flat_map(of_peer)).collect()
}

/// For a paired cluster that was built with one site, and so relies on its peers: the volumes that no peer has a copy of.
/// None for any other cluster.
pub fn of_single_site(facts: &Facts, volumes: &[Volume]) -> Option<Vec<Finding>> {
    let catalog = &facts.catalog;
    let sites = (catalog.domains.values()).filter(|it| it.role == DomainRole::Data);
    if sites.count() != 1 || catalog.far.peers.is_empty() {
        return None;
    }
    let mut groups = Groups::default();
    for volume in volumes.iter().filter(|it| it.protection.is_none()) {
        let text = "[is|are] at one site only, and not in any protection";
        let next = "add far copies: domain-ctl create protection --help";
        groups.add(volume, Some(Ailment::new(Warning, text, next)));
    }
    Some(groups.findings(facts).collect())
}

fn of_protections(problem: &ProtectionProblem, all: &[&Protection]) -> Finding {
    let names = Vec::from_iter(all.iter().take(NAMES_MAX).map(|it| it.name.as_str())).join(", ");
    let subject = match all.len() {
        1 => format!("protection {names}"),
        ..=NAMES_MAX => format!("protections {names}"),
        count => format!("{count} protections ({names}, …)"),
    };
    let level = if problem.critical { Down } else { Warning };
    let volumes = all.iter().flat_map(|it| &it.volumes);
    Finding {
        volumes: volumes.take(NAMES_MAX).cloned().collect(),
        ..Finding::new(
            level,
            format!("{subject}: {}", problem.reason),
            &problem.next,
        )
    }
}

/// If a peer is unreachable, that is its first problem, and its protections say so already.
fn of_peer(peer: &Peer) -> impl Iterator<Item = Finding> {
    let is_said = !peer.protections.is_empty() && peer.unreachable_since_ms.is_some();
    let problems = peer.problems.iter().skip(is_said.into());
    problems.map(|problem| Finding::new(Warning, problem, "see domain-ctl get peers at both ends"))
}
