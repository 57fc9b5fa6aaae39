//! Ends the role of a primary whose node is lost while its site is not (I19, decision 84).
//!
//! ```text
//! misses kvdb's heartbeats ──▶ fails for a lease, while its site answers ──▶ still so when asked afresh ──▶ Evict
//! ```
//!
//! A healthy cluster is asked nothing: the first step needs only the leader's roster.

use crate::controller::{Controller, Detail, Findings, View};
use crate::report::{can_serve, is_gone};
use isthmus_catalog::members::Roster;
use isthmus_catalog::{Catalog, Level, OnPeerLoss, UpkeepCommand, VolumeRecord};
use isthmus_engine::{NodeId, Time, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const PERIOD: Duration = Duration::from_millis(200);
/// How much longer than the others a node may be silent. All get their heartbeats together, at any configured interval.
const SUSPECTED_AFTER: Duration = Duration::from_millis(500);
/// Keeps a command below kvdb's limit for a request.
const VOLUMES_PER_COMMAND: usize = 4096;

/// Watches the nodes of primaries.
#[derive(Debug)]
pub struct Evictions {
    lease: Duration,
    detail: Detail,
    failing_since: BTreeMap<NodeId, Time>,
    /// The nodes that were lost at the last look.
    due: BTreeSet<NodeId>,
}

impl Evictions {
    /// For a leader whose grants last this long.
    pub fn new(lease: Duration) -> Evictions {
        Evictions {
            lease,
            detail: Detail::Roster,
            failing_since: BTreeMap::new(),
            due: BTreeSet::new(),
        }
    }
}

impl Controller for Evictions {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        (catalog.level >= Level::FOURTH && !Mutation::KeepLostPrimary.is_on())
            .then_some(self.detail)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let (catalog, mut findings) = (view.catalog, Findings::again_after(PERIOD));
        if let Some(roster) = view.roster {
            if !primaries_among(catalog, |node| misses_heartbeats(roster, node)).is_empty() {
                (self.detail, findings.again_after) = (Detail::Nodes, Duration::ZERO);
            }
            return findings;
        }
        let failing = primaries_among(catalog, |node| {
            view.reports
                .get(&node)
                .is_none_or(|it| !it.process.has_kvdb)
        });
        let lease = catalog.lease_max().unwrap_or(self.lease);
        let (before, due) = (
            std::mem::take(&mut self.failing_since),
            std::mem::take(&mut self.due),
        );
        for &node in failing.iter().filter(|it| is_site_up(view, **it)) {
            let is_gone = is_gone(view.reports, node);
            if is_gone && due.contains(&node) {
                evict(view, node, &mut findings);
                continue;
            }
            let since = before.get(&node).copied().unwrap_or(view.now);
            self.failing_since.insert(node, since);
            self.due
                .extend((is_gone && view.now.since(since) >= lease).then_some(node));
        }
        self.detail = match (failing.is_empty(), self.due.is_empty()) {
            (true, _) => Detail::Roster,
            (false, true) => Detail::Nodes,
            (false, false) => Detail::Replicas,
        };
        findings
    }
}

fn misses_heartbeats(roster: &Roster, node: NodeId) -> bool {
    let others = || {
        roster
            .silence
            .iter()
            .filter(|(it, _)| **it != roster.leader)
    };
    let least = others().map(|(_, ago)| *ago).min().unwrap_or_default();
    let limit = roster.reachable_within.min(least + SUSPECTED_AFTER);
    node != roster.leader.node && !others().any(|(it, ago)| it.node == node && *ago < limit)
}

/// The suspected nodes that are the primary of a `degrade` volume. Goes through the volumes only if there is a suspect.
fn primaries_among(catalog: &Catalog, is_suspect: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
    let holders = catalog
        .nodes
        .keys()
        .copied()
        .filter(|it| catalog.volumes.replicas_on(*it) > 0 && catalog.in_active_domain(*it));
    holders
        .filter(|it| is_suspect(*it) && led_by(catalog, *it).next().is_some())
        .collect()
}

fn led_by(catalog: &Catalog, node: NodeId) -> impl Iterator<Item = (&VolumeId, &VolumeRecord)> {
    catalog.volumes.iter().filter(move |(_, it)| {
        it.primary.is_some_and(|primary| primary.node == node)
            && it.policy.on_peer_loss == OnPeerLoss::Degrade
    })
}

/// Any node of the site counts: a diskless one, or the node itself if only its disk has failed.
fn is_site_up(view: &View<'_>, node: NodeId) -> bool {
    let site = view.catalog.domain_of(node);
    view.reports
        .keys()
        .any(|it| view.catalog.domain_of(*it) == site)
        || Mutation::EvictLostSite.is_on()
}

/// Leaves out the volumes that no other replica could serve, and those that a member at the same site takes over by itself.
fn evict(view: &View<'_>, node: NodeId, findings: &mut Findings) {
    let (catalog, answering) = (view.catalog, view.answering());
    let volumes = led_by(catalog, node).filter(|(id, record)| {
        let members = record
            .opened_set
            .difference(&record.rebooted)
            .map(|it| it.node);
        let able =
            members.filter(|it| answering.contains(it) && can_serve(view.reports, *it, **id));
        let sites = BTreeSet::from_iter(able.map(|it| catalog.domain_of(it)));
        !can_serve(view.reports, node, **id)
            && !sites.is_empty()
            && !sites.contains(&catalog.domain_of(node))
    });
    let volumes = Vec::from_iter(volumes.map(|(id, record)| (*id, record.epoch)));
    for chunk in volumes.chunks(VOLUMES_PER_COMMAND) {
        let volumes = chunk.iter().copied().collect();
        let why = "it has failed, and its site has not".to_owned();
        findings
            .commands
            .push((UpkeepCommand::Evict { node, volumes }.into(), why));
    }
}
