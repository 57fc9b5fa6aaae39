//! The proof that no node of a deactivated domain can serve any more.
//!
//! Either every node of the domain says so itself, having acted on the deactivation. Or time proves it, volume by volume:
//! a primary serves only while it holds a grant of *every* other member of its set (and of kvdb, when the set lies in one
//! domain). So once one giver outside the domain has acted on the deactivation, it renews no more, and a lease later (plus
//! drift) the primary's right is over, whatever the domain's nodes still believe. A new primary that has opened went through
//! the same wait (I3). What a node says counts only where kvdb knows its process: the word of another one, or the silence of one that nobody here knows,
//! proves nothing. Diskless nodes hold no right of their own: all that they serve passes through a primary. Of a node that an operator
//! has declared off, that word is taken: it serves nothing, and renews nothing.
//!
//! The proof is shown with what the survivors hold: the newer epochs by which whatever the domain's nodes still send is refused (I4).

use crate::controller::View;
use crate::report::Report;
use isthmus_catalog::{Catalog, DomainRole, Handover, VolumeRecord};
use isthmus_engine::{DomainId, Epoch, NodeId, Time, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a proof waits for the survivors' replicas to have the new epochs on their disks: it is true without them, and shown with them.
const EPOCHS_PATIENCE: Duration = Duration::from_secs(2);

/// Only [`Fence::prove`] makes one.
#[derive(Debug)]
pub struct FenceProof {
    text: String,
}

impl FenceProof {
    /// The proof in words, for the audit trail.
    pub fn into_text(self) -> String {
        self.text
    }
}

/// What is known of a domain's fence so far, on the node that leads kvdb.
#[derive(Debug)]
pub struct Fence {
    /// The catalog's revision when this leader saw the deactivation: at least that of its commit.
    revision: u64,
    /// For how long this leader's own grants last.
    lease: Duration,
    /// Volumes for which only the lease has to run out.
    ending: BTreeSet<VolumeId>,
    /// Since when that is so for all volumes.
    ending_since: Option<Time>,
    /// Since when it is proven.
    proven_since: Option<Time>,
}

impl Fence {
    /// Begins to prove the fence of a deactivation that was seen at this revision.
    pub fn new(revision: u64, lease: Duration) -> Fence {
        Fence {
            revision,
            lease,
            ending: BTreeSet::new(),
            ending_since: None,
            proven_since: None,
        }
    }

    /// Looks again.
    ///
    /// # Errors
    /// What the proof waits for, in words.
    pub fn prove(&mut self, view: &View<'_>, domain: DomainId) -> Result<FenceProof, String> {
        let catalog = view.catalog;
        let Some(record) = catalog.domains.get(&domain) else {
            return Err("the domain is unknown".to_owned());
        };
        if record.role == DomainRole::Witness {
            return Ok(FenceProof {
                text: "a witness serves nothing".to_owned(),
            });
        }
        self.check_forwarders(view, domain)?;
        let nodes: BTreeSet<NodeId> = catalog.nodes_with_store(domain).map(|(id, _)| id).collect();
        let (mut ends, mut silent) = (Vec::new(), Vec::new());
        for node in &nodes {
            match self.end_of(view, *node) {
                Some(end) => ends.push(end),
                None => silent.push(*node),
            }
        }
        if !silent.is_empty() {
            ends.push(self.end_by_time(view, &nodes, &silent)?);
        }
        let epochs = self.epochs_held(view, &nodes)?;
        let text: Vec<String> = epochs.into_iter().chain(ends).collect();
        Ok(FenceProof {
            text: text.join("; "),
        })
    }

    /// How it is known that a node of the domain serves nothing, if it is without waiting.
    fn end_of(&self, view: &View<'_>, node: NodeId) -> Option<String> {
        let name = view.catalog.node_name(node);
        if view.catalog.is_declared_off(node) {
            return Some(format!("an operator marked {name} as off"));
        }
        let report = view.registered(node)?;
        let serves_nothing = report.process.acted_on_revision >= self.revision
            && report.replicas.values().all(|replica| !replica.may_serve);
        serves_nothing.then(|| {
            let at = clock_time_ms(report.heard_at_ms);
            format!("{name} confirmed at {at} that it serves nothing")
        })
    }

    /// How time ends the rights of those that say nothing of themselves.
    fn end_by_time(
        &mut self,
        view: &View<'_>,
        nodes: &BTreeSet<NodeId>,
        silent: &[NodeId],
    ) -> Result<String, String> {
        let catalog = view.catalog;
        check_known(catalog, silent)?;
        for (id, volume) in catalog.volumes.live() {
            if self.ending.contains(id) {
                continue;
            }
            self.check_givers(view, volume, nodes)?;
            self.ending.insert(*id);
        }
        let since = *self.ending_since.get_or_insert(view.now);
        // Whoever serves in the domain may have a longer one than this node.
        let lease = self.lease.max(catalog.lease_max().unwrap_or_default());
        // The giver's clock may be 1 % slower than the holder's: the bound on drift that the design states.
        let wait = match Mutation::FenceWithoutLease.is_on() {
            true => Duration::ZERO,
            false => lease + lease / 100,
        };
        let waited = view.now.since(since);
        if waited < wait {
            return Err(format!(
                "the leases of its nodes run out in {} ms",
                (wait - waited).as_millis() + 1
            ));
        }
        let over = u64::try_from((waited - wait).as_millis()).unwrap_or(u64::MAX);
        let names: Vec<String> = silent.iter().map(|node| catalog.node_name(*node)).collect();
        Ok(format!(
            "{}'s last lease ended {}",
            names.join("'s and "),
            clock_time_ms(view.now_ms.saturating_sub(over))
        ))
    }

    /// Which epochs the nodes outside of the domain hold, of how many volumes.
    fn epochs_held(
        &mut self,
        view: &View<'_>,
        nodes: &BTreeSet<NodeId>,
    ) -> Result<Vec<String>, String> {
        let since = *self.proven_since.get_or_insert(view.now);
        let is_over = view.now.since(since) >= EPOCHS_PATIENCE;
        let mut held = Vec::new();
        let outside = view
            .catalog
            .nodes
            .iter()
            .filter(|(id, _)| !nodes.contains(id) && view.catalog.in_active_domain(**id));
        for (id, node) in outside {
            let Some(report) = view.registered(*id) else {
                continue;
            };
            let (epochs, is_late) = epochs_of(view.catalog, report);
            if is_late && !is_over {
                return Err(format!("{} has yet to apply the deactivation", node.name));
            }
            if !epochs.is_empty() {
                held.push(format!(
                    "{} has applied the deactivation to {}",
                    node.name,
                    listed(&epochs)
                ));
            }
        }
        Ok(held)
    }

    /// Whether nobody outside of the domain takes requests any more that its nodes forward. What they forward to a primary in the domain ends
    /// with that one's right; a primary outside sends their clients away when it acts on the deactivation.
    fn check_forwarders(&self, view: &View<'_>, domain: DomainId) -> Result<(), String> {
        let catalog = view.catalog;
        // A node with a replica forwards too, while its disk hangs.
        let primaries = catalog.volumes.live().filter_map(|(_, it)| it.primary);
        let mut outside = primaries.filter(|it| catalog.domain_of(it.node) != Some(domain));
        let is_behind = |node| {
            (view.registered(node)).is_some_and(|it| it.process.acted_on_revision < self.revision)
        };
        if let Some(primary) = outside.find(|it| is_behind(it.node)) {
            return Err(format!(
                "{} has yet to learn of the deactivation",
                catalog.node_name(primary.node)
            ));
        }
        let is_forwarded = |volume: &VolumeRecord| {
            if catalog.level >= isthmus_catalog::Level::FOURTH {
                return true;
            }
            let mut nodes = catalog.nodes.iter();
            // What such a node says of itself does not count: what it sent before may be on its way.
            let is_shared = |id| volume.attachments.get(id).is_some_and(|it| it.shared);
            nodes.any(|(id, node)| {
                node.domain == domain && (catalog.forwards(volume, *id) || is_shared(id))
            })
        };
        let forwarded: Vec<&VolumeRecord> = (catalog.volumes.live())
            .map(|(_, volume)| volume)
            .filter(|volume| is_forwarded(volume))
            .collect();
        if forwarded.is_empty() {
            return Ok(());
        }
        // Only these can be primaries.
        let data_domains = catalog
            .domains
            .iter()
            .filter(|(id, record)| **id != domain && record.role == DomainRole::Data);
        let mut outside = data_domains.flat_map(|(id, _)| catalog.nodes_with_store(*id));
        let may_take_them = |node: NodeId| {
            match view.registered(node) {
                Some(report) => report.process.acted_on_revision < self.revision,
                // Who says nothing may serve on what it is the primary of.
                None => {
                    let serves = |volume: &&VolumeRecord| {
                        volume.primary.is_some_and(|primary| primary.node == node)
                    };
                    !catalog.is_declared_off(node) && forwarded.iter().any(serves)
                }
            }
        };
        match outside.find(|(id, _)| may_take_them(*id)) {
            None => Ok(()),
            Some((_, node)) => Err(format!(
                "{} has yet to learn of the deactivation",
                node.name
            )),
        }
    }

    /// Whether no grant for a primary in the domain is renewed any more.
    fn check_givers(
        &self,
        view: &View<'_>,
        volume: &VolumeRecord,
        nodes: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let catalog = view.catalog;
        let opened_elsewhere = volume.opened
            && volume
                .primary
                .is_some_and(|primary| !nodes.contains(&primary.node));
        if opened_elsewhere || volume.handover == Handover::Released {
            return Ok(());
        }
        let mut givers = volume
            .granted_set
            .iter()
            .filter(|replica| !nodes.contains(&replica.node))
            .peekable();
        if givers.peek().is_none() {
            return Ok(()); // The set lay in the domain: its primary needed kvdb's grant, which ended with the commit.
        }
        let acted = |node: NodeId| {
            let report = view.registered(node);
            catalog.is_declared_off(node)
                || report.is_some_and(|report| report.process.acted_on_revision >= self.revision)
        };
        if givers.clone().any(|replica| acted(replica.node)) {
            return Ok(());
        }
        let names: Vec<&str> = givers
            .filter_map(|replica| catalog.nodes.get(&replica.node))
            .map(|node| node.name.as_str())
            .collect();
        Err(format!(
            "volume {}: {} has yet to learn of the deactivation",
            volume.name,
            names.join(" or ")
        ))
    }
}

/// Time ends only what this cluster has granted. A node that never registered with it may serve by the rights of another one, of which nobody here
/// knows anything.
fn check_known(catalog: &Catalog, silent: &[NodeId]) -> Result<(), String> {
    let is_known = |node: &NodeId| {
        let record = catalog.nodes.get(node);
        record.is_some_and(|record| record.incarnation.is_some())
    };
    let unknown = silent.iter().filter(|node| !is_known(node));
    let names: Vec<String> = unknown.map(|node| catalog.node_name(*node)).collect();
    if names.is_empty() {
        return Ok(());
    }
    let all = names.join(" and ");
    Err(format!(
        "{all} has never registered with this cluster, so what it serves is unknown: start it, \
         or if it is off, run domain-ctl fence node {} --i-know-it-is-off",
        names[0]
    ))
}

/// The epochs that a node's replicas hold, with how many volumes are at each; and whether one that takes part is not at the newest yet.
fn epochs_of(catalog: &Catalog, report: &Report) -> (BTreeMap<Epoch, usize>, bool) {
    let (mut epochs, mut is_late) = (BTreeMap::new(), false);
    for (volume, replica) in &report.replicas {
        let Some(record) = catalog.volumes.get(volume) else {
            continue;
        };
        if replica.epoch >= record.epoch {
            *epochs.entry(replica.epoch).or_default() += 1;
        } else {
            is_late |= !replica.is_broken;
        }
    }
    (epochs, is_late)
}

/// `40 volumes`.
fn listed(epochs: &BTreeMap<Epoch, usize>) -> String {
    match epochs.values().sum::<usize>() {
        1 => "1 volume".to_owned(),
        volumes => format!("{volumes} volumes"),
    }
}

/// `14:02:11.093 UTC`.
fn clock_time_ms(ms: u64) -> String {
    let (hours, minutes, seconds) = (ms / 3_600_000 % 24, ms / 60_000 % 60, ms / 1000 % 60);
    format!("{hours:02}:{minutes:02}:{seconds:02}.{:03} UTC", ms % 1000)
}
