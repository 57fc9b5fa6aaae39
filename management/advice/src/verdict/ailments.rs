//! What is wrong with each volume: whether it is served, and whether it is safe.

use super::groups::{Ailment, Groups};
use super::silence::{self, Silences};
use crate::facts::Facts;
use crate::{causes, differences, last_copy, majority, overdue, replicas, volumes};
use isthmus_api::VerdictLevel::{Down, Warning};
use isthmus_api::{
    Finding, NodeProblemKind, OlderCopy, OnPeerLoss, Replica, ReplicaState, ServiceState, Volume,
};
use isthmus_catalog::{Level, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_mutation::Mutation;

/// A live migration rarely takes an hour.
const HAND_OVER_MS_MAX: u64 = 3_600_000;

/// The findings about all volumes: first whether they are served, then whether they are safe.
pub fn findings(facts: &Facts, silences: &Silences, volumes: &[Volume]) -> Vec<Finding> {
    let (mut service, mut safety) = (Groups::default(), Groups::default());
    for shown in volumes {
        let id = VolumeId(shown.id);
        let Some(record) = facts.catalog.volumes.get(&id) else {
            continue;
        };
        let case = Case {
            facts,
            silences,
            id,
            record,
            shown,
        };
        let outage = case.service().or_else(|| case.out_of_space());
        let is_explained = outage.as_ref().is_some_and(|it| it.level == Down);
        service.add(shown, outage);
        let is_explained = is_explained || Mutation::IgnoreOverdueRequests.is_on();
        service.add(shown, case.overdue().filter(|_| !is_explained));
        service.add(shown, case.restore());
        safety.add(shown, case.difference());
        safety.add(shown, case.loss());
        safety.add(shown, case.hand_over());
        for (replica, node) in shown.replicas.iter().zip(&record.replicas) {
            safety.add(shown, case.bad_blocks(replica, *node));
            safety.add(shown, case.lack(replica, *node));
            safety.add(shown, case.missing_snapshot(replica, *node));
            safety.add(shown, case.no_older_copy(replica, *node));
        }
    }
    let all = service.findings(facts).chain(safety.findings(facts));
    all.collect()
}

struct Case<'a> {
    facts: &'a Facts,
    silences: &'a Silences,
    id: VolumeId,
    record: &'a VolumeRecord,
    shown: &'a Volume,
}

impl Case<'_> {
    fn service(&self) -> Option<Ailment> {
        let Case { facts, shown, .. } = self;
        if facts.catalog.is_unproven(self.id) {
            let text = "[is|are] not served until you choose which replica to keep";
            let next = match facts.confirmed {
                true => format!("domain-ctl recover volume {}", shown.name),
                false => majority::next(facts),
            };
            return Some(Ailment::new(Down, text, next));
        }
        if let Some(node) = self.record.suspended_for.filter(|_| {
            self.record.awaits_rebuild() && self.members().any(|it| facts.can_serve(it, self.id))
        }) {
            let name = facts.node_name(node);
            let text = format!("[is|are] suspended until the replica of {name} is rebuilt");
            let next = format!(
                "wait: domain-ctl get jobs; to go on at one site: domain-ctl set volume {} --on-peer-loss degrade",
                shown.name
            );
            return Some(Ailment::new(Down, text, next).at(node, self.record.unprotected_since_ms));
        }
        let Some(primary) = self.record.primary.map(|primary| primary.node) else {
            return self.unopenable();
        };
        let name = facts.node_name(primary);
        let since_ms = (facts.runtime(primary, self.id)).and_then(|said| said.frozen_since_ms);
        let missed = self
            .members()
            .find_map(|node| self.silences.get_key_value(&node));
        let is_stuck =
            missed.is_some() || !facts.confirmed || volumes::is_opening_late(facts, since_ms);
        let ailment = match shown.service {
            ServiceState::Idle | ServiceState::Serving => return None,
            ServiceState::Unknown if !facts.answers(primary) => return self.headless(primary),
            // An idle volume is opened for each point.
            ServiceState::Opening if !is_stuck && shown.protection.is_some() => return None,
            ServiceState::Unknown | ServiceState::Opening if !is_stuck => {
                let text = format!("[is|are] being opened on {name}");
                Ailment::new(Warning, text, self.explain())
            }
            ServiceState::Unknown | ServiceState::Opening | ServiceState::Frozen => {
                let (waits_for, next) = match missed {
                    Some((node, _)) => (
                        format!(" for {}", facts.node_name(*node)),
                        self.without(*node),
                    ),
                    None if !facts.confirmed => (" for kvdb".to_owned(), majority::next(facts)),
                    None => (String::new(), self.explain()),
                };
                let text = format!("[is|are] frozen, [its|their] I/O waits{waits_for}");
                let cause = missed.map_or(primary, |(node, _)| *node);
                return Some(Ailment::new(Down, text, next).at(cause, since_ms));
            }
            ServiceState::Stopped => {
                let text = format!("[is|are] not served: the primary on {name} has stopped");
                Ailment::new(Down, text, self.repair(primary))
            }
        };
        Some(ailment.at(primary, since_ms))
    }

    /// A request that a replica has seen waiting, for whatever cause.
    fn overdue(&self) -> Option<Ailment> {
        let (node, overdue) = overdue::oldest(self.facts, self.id)?;
        let (level, text) = match overdue.stalled {
            true => (Down, "[is|are] stalled"),
            false => (Warning, "[is|are] slow"),
        };
        let text = format!("{text}, [its|their] I/O waits for {}", overdue.waits_for);
        Some(Ailment::new(level, text, self.explain()).at(node, Some(overdue.since_ms)))
    }

    /// Its primary does not answer.
    fn headless(&self, primary: NodeId) -> Option<Ailment> {
        let (facts, silence) = (self.facts, self.silences.get(&primary)?);
        let (name, here) = (facts.node_name(primary), facts.node_name(facts.this_node));
        let mut others = self.members().filter(|node| facts.answers(*node));
        let is_cut = others.any(|node| !silence::hears(facts, node, primary));
        // In a view that may be old, a member that is cut off may have left the set since, unless the policy keeps it there.
        let waits = is_cut && (facts.confirmed || self.shown.on_peer_loss == OnPeerLoss::Suspend);
        let (level, text) = match (&silence.heard_by, facts.confirmed) {
            (None, true) => (Down, "[has|have] no primary, [its|their] I/O waits".into()),
            (None, false) => (
                Down,
                format!(
                    "may not be served: {here} reaches no majority, and can't reach the primary {name}"
                ),
            ),
            (Some(_), _) if waits => (
                Down,
                format!("[is|are] frozen, [its|their] I/O waits for a link to {name}"),
            ),
            (Some(_), _) => (
                Warning,
                format!("[has its|have their] primary on {name}, which {here} can't reach"),
            ),
        };
        Some(Ailment::new(level, text, self.without(primary)).at(primary, silence.since_ms))
    }

    /// Nobody uses it: could somebody? Without a majority nobody could, which the finding about kvdb says.
    fn unopenable(&self) -> Option<Ailment> {
        let facts = self.facts;
        let kept = self.record.in_sync.iter();
        let kept = kept.filter(|replica| !facts.catalog.is_rebooted(self.id, **replica));
        let kept: Vec<NodeId> = kept.map(|replica| replica.node).collect();
        let is_able = |node: &NodeId| {
            let is_heard = (self.silences.get(node)).is_some_and(|it| it.heard_by.is_some());
            facts.in_active_domain(*node) && (facts.can_serve(*node, self.id) || is_heard)
        };
        if !facts.confirmed || kept.iter().any(is_able) {
            return None;
        }
        let node = kept.first().copied().or(self.members().next())?;
        let since_ms = self.silences.get(&node).and_then(|it| it.since_ms);
        let text = "can't be opened, no in-sync replica is available";
        Some(Ailment::new(Down, text, self.repair(node)).at(node, since_ms))
    }

    /// A primary says that it is short only around a refused write, so full disks under all members count, too.
    fn out_of_space(&self) -> Option<Ailment> {
        let (facts, primary) = (self.facts, self.record.primary?.node);
        let since_ms = facts
            .runtime(primary, self.id)?
            .disk
            .short_of_space_since_ms;
        let is_full = |node| {
            let problems = causes::of_node(facts, node);
            problems.iter().any(|it| it.kind == NodeProblemKind::Space)
        };
        (since_ms.is_some() || self.members().all(is_full)).then(|| {
            let mut text = "[has|have] run out of space, writes that need more fail".to_owned();
            if self.shown.snapshots > 0 || self.shown.origin.is_some() {
                text += ", and so does overwriting data that a snapshot shares";
            }
            let next = format!("make room on the disk of {}", facts.node_name(primary));
            Ailment::new(Down, text, next).at(primary, since_ms)
        })
    }

    fn restore(&self) -> Option<Ailment> {
        if self.shown.half_restored {
            let text = "may be half restored, and [takes|take] no clients until you decide";
            return Some(Ailment::new(Down, text, self.explain()));
        }
        let restore = self.shown.restore.as_ref()?;
        let how = restore.receiving.as_ref().map_or("restored", |it| &it.how);
        let text = format!("[is|are] being {how}, and [takes|take] no clients");
        let next = match self.facts.is_restore_stranded(self.record) {
            true => self.explain(),
            false => format!("wait: domain-ctl describe volume {}", self.shown.name),
        };
        Some(Ailment {
            since_ms: Some(restore.since_ms),
            ..Ailment::new(Warning, text, next)
        })
    }

    fn no_older_copy(&self, replica: &Replica, node: NodeId) -> Option<Ailment> {
        (replica.disk.older_copy == Some(OlderCopy::GivenUp)).then(|| {
let name = &replica.node;
let text = format!("[has|have] no usable copy on {name} until the resync is over: its disk could not keep the older one");
Ailment::new(Warning, text, format!("make room on the disk of {name}")).at(node, None)
})
    }

    fn missing_snapshot(&self, replica: &Replica, node: NodeId) -> Option<Ailment> {
        let name = last_copy::missing_snapshot(self.facts, node, self.id)?;
        let text = format!("[lacks|lack] snapshot {name} on {}", replica.node);
        Some(Ailment::new(Warning, text, self.explain()).at(node, None))
    }

    fn loss(&self) -> Option<Ailment> {
        let loss = crate::losses::unacknowledged(self.facts, self.record)?;
        let next = format!(
            "restart the plain NBD clients, then run: domain-ctl acknowledge loss {}",
            self.shown.name
        );
        Some(Ailment {
            since_ms: Some(loss.at_ms),
            ..Ailment::new(Warning, "may be missing acknowledged writes", next)
        })
    }

    /// A migration whose machine has crashed leaves two holders.
    fn hand_over(&self) -> Option<Ailment> {
        let since_ms = self
            .record
            .attachments
            .values()
            .map(|it| it.id.since_ms)
            .max();
        let since_ms = since_ms.filter(|it| {
            self.record.is_in_hand_over()
                && self.facts.now_ms.saturating_sub(*it) > HAND_OVER_MS_MAX
        })?;
        let next = format!(
            "if no migration is running, run isthmusd detach {0} on the machine that does not use it, or domain-ctl detach volume {0} --node NODE --force",
            self.shown.name
        );
        Some(Ailment {
            since_ms: Some(since_ms),
            ..Ailment::new(
                Warning,
                "[is|are] still attached at both machines of a hand-over",
                next,
            )
        })
    }

    fn difference(&self) -> Option<Ailment> {
        differences::are_known(self.facts, self.id, self.record).then(|| {
            let text = "[has|have] in-sync replicas that hold different data";
            Ailment::new(Warning, text, self.explain())
        })
    }

    fn bad_blocks(&self, replica: &Replica, node: NodeId) -> Option<Ailment> {
        (replica.disk.bad_blocks > 0).then(|| {
            let text = format!("[has|have] unrepaired bad blocks on {}", replica.node);
            Ailment::new(Warning, text, self.explain()).at(node, None)
        })
    }

    /// Why a replica does not protect it.
    fn lack(&self, replica: &Replica, node: NodeId) -> Option<Ailment> {
        let (facts, name) = (self.facts, &replica.node);
        if !facts.confirmed || facts.catalog.is_unproven(self.id) {
            return None;
        }
        let is_unable = facts.answers(node) && !facts.can_serve(node, self.id);
        let ailment = match replica.state {
            _ if is_unable && facts.in_active_domain(node) => {
                let text = format!("can't use [its replica|their replicas] on {name}");
                let since_ms = replica.disk.fault.as_ref().map(|fault| fault.since_ms);
                Ailment::new(Warning, text, self.repair(node)).at(node, since_ms)
            }
            ReplicaState::InSync => return None,
            // The finding about its node says enough.
            ReplicaState::Unknown if !facts.answers(node) && self.record.primary.is_none() => {
                return None;
            }
            ReplicaState::Resyncing {
                done_bytes,
                total_bytes,
                bytes_per_second,
                ..
            } => {
                let text = format!("[is|are] resyncing to {name}");
                let next = match last_copy::rewrite(facts, self.id) {
                    Some(_) => self.explain(),
                    None => "wait, and take no node down: domain-ctl status --watch".to_owned(),
                };
                Ailment {
                    progress: [done_bytes, total_bytes, bytes_per_second],
                    ..Ailment::new(Warning, text, next).at(node, None)
                }
            }
            ReplicaState::NotInSync { since_ms, .. } => {
                let text = match self.is_at_two_sites() {
                    true => format!("[is|are] out of sync on {name}"),
                    false => format!("[is|are] at one site only, out of sync on {name}"),
                };
                Ailment::new(Warning, text, self.repair(node)).at(node, since_ms)
            }
            ReplicaState::Unknown => {
                let text = format!("[is|are] not known to be in sync on {name}");
                Ailment::new(Warning, text, self.explain()).at(node, None)
            }
        };
        Some(ailment)
    }

    /// What lets I/O go on that waits for a silent member.
    fn without(&self, node: NodeId) -> String {
        let (facts, name) = (self.facts, self.facts.node_name(node));
        let Some(silence) = self.silences.get(&node) else {
            return self.explain();
        };
        let is_lone_death = facts.confirmed
            && !silence.is_whole_site
            && silence.heard_by.is_none()
            && causes::cure(facts, [node]).is_none();
        let domain = facts.catalog.domain_of(node);
        let able: Vec<NodeId> = (self.members())
            .filter(|other| facts.can_serve(*other, self.id))
            .collect();
        let mate = able
            .iter()
            .find(|it| facts.catalog.domain_of(**it) == domain);
        let may_change_site =
            facts.catalog.level >= Level::FOURTH && self.shown.on_peer_loss == OnPeerLoss::Degrade;
        match (
            is_lone_death,
            mate.or(able.first().filter(|_| may_change_site)),
        ) {
            (false, _) => silence.next.clone(),
            (true, Some(mate)) => format!(
                "{} takes its place within seconds; if not: {}",
                facts.node_name(*mate),
                self.explain()
            ),
            (true, None) if able.is_empty() => {
                format!("start {name}: no other in-sync replica answers")
            }
            (true, None) => format!(
                "start {name}, or cut its power and run: domain-ctl fence node {name} --i-know-it-is-off"
            ),
        }
    }

    /// What brings a node's replica back.
    fn repair(&self, node: NodeId) -> String {
        let facts = self.facts;
        let domain = facts.catalog.domain_of(node);
        if let Some(domain) = domain.filter(|_| !facts.in_active_domain(node)) {
            return silence::activation(facts, domain);
        }
        if let Some(silence) = self.silences.get(&node) {
            return silence.next.clone();
        }
        if replicas::kept_out(facts, self.record, node).is_some() {
            return "a slow link keeps it out: domain-ctl get links".to_owned();
        }
        let cure = causes::of_replica(facts, node, self.id).map(|(_, next)| next);
        (cure.filter(|next| !next.is_empty())).unwrap_or_else(|| self.explain())
    }

    fn explain(&self) -> String {
        format!("domain-ctl explain volume {}", self.shown.name)
    }

    fn members(&self) -> impl Iterator<Item = NodeId> {
        self.record.in_sync.iter().map(|replica| replica.node)
    }

    fn is_at_two_sites(&self) -> bool {
        let mut domains = self.members().map(|it| self.facts.catalog.domain_of(it));
        let first = domains.next();
        domains.any(|other| Some(other) != first)
    }
}
