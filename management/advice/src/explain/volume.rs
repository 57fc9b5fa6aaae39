//! A volume explained.

use super::wording::{activate, all_of, deactivate, remedy};
use super::{far, restores};
use crate::facts::Facts;
use crate::replicas;
use crate::{
    causes, differences, last_copy, majority, network, older_copies, overdue, relocation,
    rollbacks, volumes,
};
use isthmus_api::timestamp::to_the_second;
use isthmus_api::{
    Explanation, FaultKind, OnPeerLoss, Overwritten, PathFault, Remedy, Replica, ReplicaState,
    ServiceState, Volume, size, timestamp,
};
use isthmus_catalog::VolumeRecord;
use isthmus_engine::{DomainId, NodeId, VolumeId};
use std::collections::BTreeSet;

/// Explains the state of a volume.
pub fn volume(facts: &Facts, id: VolumeId, record: &VolumeRecord) -> Explanation {
    let shown = volumes::volume(facts, id, record);
    let story = Story {
        facts,
        id,
        record,
        shown: &shown,
    };
    let members = record.in_sync.iter();
    let mut remedies =
        Vec::from_iter(members.flat_map(|it| last_copy::remedies(facts, it.node, id)));
    remedies.extend(story.path_faults().map(|it| {
        remedy(
            it.next,
            "its replicas reach each other again; nothing is lost",
        )
    }));
    remedies.extend(last_copy::delete_clone(facts, id));
    remedies.extend(story.service_remedies());
    remedies.extend(last_copy::degrade(facts, id));
    remedies.extend(story.sync_remedies());
    if facts.is_restore_stranded(record) {
        remedies.push(restores::give_up(record));
    } else if story.shows_restores() {
        remedies.extend(restores::remedies(&facts.whole_catalog, record));
    }
    remedies.extend(differences::remedies(facts, id, record));
    if remedies.is_empty() {
        remedies = overdue::remedies(facts, id);
    }
    remedies.extend(last_copy::rewrite(facts, id));
    remedies.extend(last_copy::delete_snapshot(facts, id));
    remedies.extend(far::remedies(&facts.whole_catalog, id));
    remedies.extend(story.distant_primary().map(|(_, remedy)| remedy));
    let mut said = BTreeSet::new();
    remedies.retain(|remedy| said.insert(remedy.command.clone()));
    Explanation {
        subject: format!("volume {}", shown.name),
        state: format!("{:?}, {}", shown.service, shown.sync_status.as_str()),
        since_ms: story.frozen_since_ms().or(record.unprotected_since_ms),
        facts: story.facts(),
        rule: story.rule(),
        remedies,
        observed: facts.observed(),
    }
}

struct Story<'a> {
    facts: &'a Facts,
    id: VolumeId,
    record: &'a VolumeRecord,
    shown: &'a Volume,
}

impl Story<'_> {
    fn facts(&self) -> Vec<String> {
        let Story { shown, .. } = self;
        let mut facts = vec![self.service()];
        facts.extend(self.frozen_since_ms().map(|since_ms| {
            format!(
                "frozen since {}, {} s ago",
                to_the_second(since_ms),
                self.facts.now_ms.saturating_sub(since_ms) / 1000
            )
        }));
        facts.extend(overdue::fact(self.facts, self.id));
        facts.extend(self.path_faults().map(|it| it.reason));
        let catalog = &self.facts.whole_catalog;
        facts.extend(far::facts(catalog, self.id));
        if self.shows_restores() {
            facts.extend(restores::facts(catalog, self.record, shown));
        }
        facts.extend(shown.origin.as_ref().map(|origin| format!("it is a clone of volume {}: each replica reads what it has not written from that volume's snapshot on the same node", origin.volume)));
        facts.extend(self.distant_primary().map(|(fact, _)| fact));
        facts.extend(self.grants());
        facts.extend(rollbacks::lines(
            self.facts,
            self.record.replicas.iter().copied(),
        ));
        if !self.is_unproven() {
            facts.push(format!(
                "its in-sync set in kvdb: {}",
                all_of(&shown.in_sync)
            ));
        }
        for replica in &shown.replicas {
            if replica.state != ReplicaState::InSync || !replica.reason.is_empty() {
                facts.push(lacking(replica));
            }
            facts.extend(bad_blocks(replica));
            facts.extend(last_copy::bad_ranges(replica));
            facts.extend((replica.disk.overwritten).map(|what| overwritten(&replica.node, what)));
        }
        let nodes = self.record.replicas.iter();
        facts.extend(nodes.filter_map(|node| older_copies::fact(self.facts, *node, self.id)));
        facts.extend(differences::findings(self.facts, self.id, self.record));
        if !self.facts.confirmed {
            facts.push(format!(
                "no majority of kvdb's voters answers ({}): this may be stale, and nothing can \
                 be committed",
                self.votes()
            ));
        }
        facts
    }

    /// The only restores of a far copy that concern an operator are those of a failover or a reverse.
    fn shows_restores(&self) -> bool {
        self.shown.standby.is_none() || self.shown.restore.is_some()
    }

    /// The faults of the links between its replicas.
    fn path_faults(&self) -> impl Iterator<Item = PathFault> {
        let holds = |node| self.record.replicas.contains(&node);
        let faults = network::faults(self.facts).into_iter();
        faults.filter_map(move |(one, other, fault)| (holds(one) && holds(other)).then_some(fault))
    }

    fn distant_primary(&self) -> Option<(String, Remedy)> {
        let is_served = self.shown.service == ServiceState::Serving;
        relocation::distant_primary(self.facts, self.record).filter(|_| is_served)
    }

    /// Since when its I/O waits, as its primary says.
    fn frozen_since_ms(&self) -> Option<u64> {
        let primary = self.record.primary?;
        self.facts.runtime(primary.node, self.id)?.frozen_since_ms
    }

    /// The grants that something waits for, as the nodes that answer say.
    fn grants(&self) -> Vec<String> {
        let said = self.record.replicas.iter();
        let said = said.filter_map(|node| self.facts.runtime(*node, self.id));
        said.flat_map(|runtime| &runtime.grants)
            .map(|grant| {
                let from = match grant.from {
                    Some(node) => format!("the lease from {}", self.facts.node_name(NodeId(node))),
                    None => "the lease from kvdb".to_owned(),
                };
                let to = self.facts.node_name(NodeId(grant.to));
                match grant.ends_in_ms {
                    0 => format!(
                        "{from} to {to} has expired: {to} pauses all I/O \
                        until it gets a new lease, or an in-sync set that does not need it"
                    ),
                    left => format!(
                        "{from} to {to} runs out in {:.1} s: until then no other primary serves",
                        left as f64 / 1e3
                    ),
                }
            })
            .collect()
    }

    fn service(&self) -> String {
        let shown = self.shown;
        let primary = shown.primary.as_deref().unwrap_or("its primary");
        match shown.service {
            ServiceState::Idle => "no client has it open, so it has no primary".to_owned(),
            ServiceState::Serving => format!("{primary} is its primary, and serves its I/O"),
            ServiceState::Opening if shown.reason.is_empty() => format!("{primary} is opening it"),
            ServiceState::Opening => {
                format!("{primary} is about to serve it: {}", shown.reason)
            }
            ServiceState::Frozen => format!("its I/O waits at {primary}: {}", shown.reason),
            ServiceState::Stopped if self.is_unproven() => shown.reason.clone(),
            ServiceState::Stopped => format!("{primary} does not serve it: {}", shown.reason),
            ServiceState::Unknown => shown.reason.clone(),
        }
    }

    fn rule(&self) -> String {
        let suspend = self.shown.on_peer_loss == OnPeerLoss::Suspend;
        match self.shown.service {
            ServiceState::Idle | ServiceState::Serving if self.shown.standby.is_some() => far::RULE.to_owned(),
            ServiceState::Idle | ServiceState::Serving if self.record.is_closed_by_restore() => {
                "a volume takes no clients until a restore is finished or undone: they would see a mixture of two points in time".to_owned()
            }
            ServiceState::Idle => {
                "a replica becomes primary when a client opens the volume at its node, and only if it is in sync".to_owned()
            }
            ServiceState::Serving => String::new(),
            ServiceState::Opening => {
                "a new primary serves once the previous primary's leases have expired \
                 and all in-sync replicas hold the same blocks".to_owned()
            }
            ServiceState::Frozen if suspend => {
                "a write is acknowledged once every in-sync replica holds it; \
                 under the policy `suspend`, a lost replica stays in the in-sync set until it returns or \
                 its domain is deactivated"
                    .to_owned()
            }
            ServiceState::Frozen => {
                "a write is acknowledged once every in-sync replica holds it; \
                 only a kvdb commit removes a replica from the in-sync set"
                    .to_owned()
            }
            ServiceState::Stopped if self.is_unproven() => {
                "an operator must choose which replica to keep when the in-sync set can't be \
                 trusted. After a forced recovery, the survivor may have missed the set's last \
                 changes. If all in-sync replicas were marked as off or rolled back, \
                 none is known to be current"
                    .to_owned()
            }
            ServiceState::Stopped => {
                "a replica that can't prove its data is current serves nothing".to_owned()
            }
            ServiceState::Unknown => {
                "a replica never takes over from a primary at another site on its own: that \
                 primary may be cut off but still serving".to_owned()
            }
        }
    }

    fn is_unproven(&self) -> bool {
        self.facts.catalog.is_unproven(self.id)
    }

    fn name_one(&self) -> Vec<Remedy> {
        let name = &self.shown.name;
        let show = remedy(
            format!("domain-ctl recover volume {name}"),
            "shows what each replica holds; changes nothing",
        );
        let holders = self.shown.replicas.iter().map(|replica| {
            remedy(
                format!("domain-ctl recover volume {name} --from {}", replica.node),
                "keeps this replica and overwrites the others: writes that only they hold are \
                 lost",
            )
        });
        std::iter::once(show).chain(holders).collect()
    }

    fn service_remedies(&self) -> Vec<Remedy> {
        match self.shown.service {
            ServiceState::Idle if !self.facts.confirmed => Vec::new(),
            ServiceState::Idle => self.open(),
            ServiceState::Serving | ServiceState::Opening => Vec::new(),
            ServiceState::Stopped if self.is_unproven() && self.facts.confirmed => self.name_one(),
            ServiceState::Frozen | ServiceState::Unknown | ServiceState::Stopped => self.unfreeze(),
        }
    }

    /// Where it can be opened now, and what lets it be opened at the other places.
    fn open(&self) -> Vec<Remedy> {
        let places = volumes::places(self.facts, self.id, self.record).into_iter();
        let (able, unable): (Vec<_>, Vec<_>) =
            places.partition(|(node, _)| self.facts.can_serve(*node, self.id));
        let open = able.into_iter().map(|(node, plain)| {
            let address = volumes::over_tls(self.facts, node, self.record).unwrap_or(plain);
            remedy(
                format!("open {address}"),
                "that node's replica becomes primary",
            )
        });
        let silent = unable
            .into_iter()
            .filter(|(node, _)| !self.facts.answers(*node));
        let start = silent.map(|(node, _)| {
            remedy(
                causes::cure_or_start(self.facts, node),
                "the volume can be opened there once it answers",
            )
        });
        open.chain(start).collect()
    }

    /// What lets I/O go on.
    fn unfreeze(&self) -> Vec<Remedy> {
        let mut remedies = Vec::new();
        let silent = self.silent_members();
        if !silent.is_empty() {
            let names: Vec<String> = silent
                .iter()
                .map(|node| self.facts.node_name(*node))
                .collect();
            remedies.push(remedy(
                causes::cure(self.facts, silent.iter().copied())
                    .unwrap_or_else(|| format!("start {}", all_of(&names))),
                "I/O resumes automatically once it answers; nothing is lost",
            ));
        }
        if !self.facts.confirmed {
            // Neither can a domain be deactivated then nor a node fenced.
            remedies.extend(majority::remedies(self.facts));
            return remedies;
        }
        let domains: BTreeSet<DomainId> = silent
            .iter()
            .filter_map(|node| self.facts.catalog.nodes.get(node))
            .map(|node| node.domain)
            .collect();
        remedies.extend(domains.into_iter().map(|domain| self.without(domain)));
        remedies.extend(silent.iter().map(|node| self.without_node(*node)));
        remedies
    }

    /// What an operator's word that a node is off would mean for this volume.
    fn without_node(&self, node: NodeId) -> Remedy {
        let name = self.facts.node_name(node);
        let mut others = self.record.in_sync.iter().map(|replica| replica.node);
        let goes_on = others.any(|other| {
            other != node && self.facts.answers(other) && self.facts.in_active_domain(other)
        });
        let consequence = match goes_on {
            true => {
                "its replica leaves the set and the others continue; the rest of its domain \
                 keeps serving"
            }
            false => {
                "no other replica is in sync, so you can then choose an older one, losing the \
                 writes that only this one holds"
            }
        };
        remedy(
            format!("domain-ctl fence node {name} --i-know-it-is-off"),
            format!("only if you are sure that it is off: {consequence}"),
        )
    }

    /// What deactivating a domain would mean for this volume.
    fn without(&self, domain: DomainId) -> Remedy {
        let name = self.facts.domain_name(domain);
        let elsewhere: Vec<String> = self
            .record
            .in_sync
            .iter()
            .filter(|replica| {
                let node = self.facts.catalog.nodes.get(&replica.node);
                node.is_some_and(|node| node.domain != domain)
                    && self.facts.in_active_domain(replica.node)
                    && self.facts.answers(replica.node)
            })
            .map(|replica| self.facts.node_name(replica.node))
            .collect();
        let consequence = if elsewhere.is_empty() {
            format!(
                "is refused for this volume: no in-sync replica outside {name} answers, so its \
                 latest writes would be lost"
            )
        } else {
            format!(
                "{name} is fenced (within one lease), then {} serves every acknowledged write; \
                 {name} serves nothing until it is activated",
                all_of(&elsewhere)
            )
        };
        remedy(deactivate(&name), consequence)
    }

    fn sync_remedies(&self) -> Vec<Remedy> {
        if !self.facts.confirmed {
            return majority::remedies(self.facts);
        }
        if self.is_unproven() {
            return Vec::new(); // First somebody has to say which replica counts.
        }
        let mut remedies = Vec::new();
        for (replica, node) in self.shown.replicas.iter().zip(&self.record.replicas) {
            match replica.state {
                ReplicaState::InSync | ReplicaState::Resyncing { .. } => continue,
                ReplicaState::NotInSync { .. } | ReplicaState::Unknown => {}
            }
            if !self.facts.in_active_domain(*node) {
                remedies.push(remedy(
                    activate(&replica.domain),
                    format!("{} resyncs: only what changed is copied", replica.node),
                ));
            } else if !self.facts.answers(*node) {
                remedies.push(remedy(
                    causes::cure_or_start(self.facts, *node),
                    "it resyncs automatically: only what changed is copied",
                ));
            } else if let Some(fault) = &replica.disk.fault {
                let cure = causes::of_replica(self.facts, *node, self.id)
                    .filter(|_| fault.kind == FaultKind::Origin);
                remedies.push(remedy( cure.map_or_else(|| format!("check the disk of {}", replica.node), |(_, next)| next), match fault.kind {
FaultKind::Origin => "its replica resyncs once its node has the snapshot that it was cloned from",
                        FaultKind::Full => "its replica resyncs automatically once there is space",
                        FaultKind::Failing => {
                            "its replica resyncs once its node restarts with \
                            a working disk"
                        }
                        FaultKind::Lost => {
                            "its replica is compared in full and resyncs \
                            automatically"
                        }
                    },
                ));
            } else if let Some((reason, next)) = causes::of_replica(self.facts, *node, self.id) {
                remedies.push(remedy(next, reason));
            } else if replicas::kept_out(self.facts, self.record, *node).is_some() {
                remedies.push(remedy(
                    "domain-ctl get links",
                    format!(
                        "shows the link that keeps the replica on {} out; it resyncs \
                         automatically once the link has been healthy for long enough",
                        replica.node
                    ),
                ));
            }
        }
        remedies
    }

    fn silent_members(&self) -> Vec<NodeId> {
        let members = self.record.in_sync.iter().chain(&self.record.primary);
        let silent = members
            .map(|replica| replica.node)
            .filter(|node| !self.facts.answers(*node));
        Vec::from_iter(silent.collect::<BTreeSet<_>>())
    }

    fn votes(&self) -> String {
        let voters = &self.facts.kvdb.voters;
        let answering = voters
            .iter()
            .filter(|id| self.facts.answers(NodeId(**id)))
            .count();
        format!("{answering} of {} answer", voters.len())
    }
}

/// Blocks whose checksums were wrong.
fn bad_blocks(replica: &Replica) -> Option<String> {
    let disk = &replica.disk;
    (disk.checksum_errors + disk.bad_blocks > 0).then(|| {
        format!(
            "{} found {} bad blocks since it started: {} were repaired from a peer, {} are \
             still bad and are never returned to clients",
            replica.node, disk.checksum_errors, disk.repaired_blocks, disk.bad_blocks
        )
    })
}

/// What a returning replica lost: nobody has to do anything about it.
fn overwritten(node: &str, what: Overwritten) -> String {
    let alone = match what.acknowledged_writes {
        0 => String::new(),
        some => format!(
            "it had acknowledged {some} of them alone, and an operator accepted their loss; "
        ),
    };
    let bytes =
        (what.bytes).map_or_else(String::new, |bytes| format!(" ({})", size::format(bytes)));
    format!(
        "{node} came back at {} with {} writes{bytes} that no other replica had: they were overwritten from the in-sync side; {alone}nothing needs to be done",
        timestamp::to_the_second(what.at_ms),
        what.writes
    )
}

fn lacking(replica: &Replica) -> String {
    let lack = match &replica.state {
        ReplicaState::InSync => "is in sync".to_owned(),
        ReplicaState::Resyncing {
            done_bytes,
            total_bytes,
            ..
        } => format!(
            "is resyncing, {} of {} done",
            size::format(*done_bytes),
            size::format(*total_bytes)
        ),
        ReplicaState::NotInSync {
            dirty_bytes: Some(bytes),
            ..
        } => format!("lacks up to {}", size::format(*bytes)),
        ReplicaState::NotInSync { .. } => "lacks acknowledged writes".to_owned(),
        ReplicaState::Unknown => "is in an unknown state".to_owned(),
    };
    let reason = if replica.reason.is_empty() {
        String::new()
    } else {
        format!(": {}", replica.reason)
    };
    format!(
        "the replica at {} ({}) {lack}{reason}",
        replica.node, replica.domain
    )
}
