//! Where each replica of a node goes, how far it is, and what to commit next.

use super::families::{self, Lead};
use super::targets::{Targets, bytes_of};
use crate::facts::Facts;
use crate::{causes, differences, replicas};
use isthmus_api::{FaultKind, LinkState, MoveState, ReplicaMove, ReplicaState};
use isthmus_catalog::VolumeRecord;
use isthmus_engine::{NodeId, VolumeId};
use std::collections::BTreeMap;

/// Moves under way at once. They share the targets' pace of resync, so more would only make each take longer.
pub const UNDER_WAY_MAX: usize = 8;

/// What to commit for one volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Add the successor on this node.
    Begin(NodeId),
    /// Remove a successor that has failed, and add one on another node.
    Abandon {
        /// Its node.
        target: NodeId,
        /// An in-sync replica of the same site, if one can serve.
        stays: Option<NodeId>,
        /// The other node. A later request might choose the failed one again.
        other: NodeId,
    },
    /// Remove a clone's successor, so that its origin can leave that node.
    Withdraw {
        /// Its node.
        target: NodeId,
        /// An in-sync replica of the same site, if one can serve.
        stays: Option<NodeId>,
    },
    /// Move the primary to the successor, then finish.
    HandOver {
        /// Its node.
        to: NodeId,
        /// Whether clients will follow. If not, the move is ended at once, so that the volume can be opened anywhere again.
        has_clients: bool,
    },
    /// Remove the old replica, which this successor replaces.
    Finish(NodeId),
}

/// The move of one replica.
pub struct Planned {
    /// The volume.
    pub volume: VolumeId,
    /// The move as the API shows it.
    pub shown: ReplicaMove,
    /// The next step, if one can be taken now.
    pub step: Option<Step>,
    lead: Lead,
}

/// The moves of all replicas on `old`, the largest families first: those are the hardest to place. A clone comes after its origin.
pub fn moves(facts: &Facts, old: NodeId) -> Vec<Planned> {
    let held = facts.catalog.volumes.iter();
    let held = held.filter(|(_, record)| record.replicas.contains(&old));
    let mut cases: Vec<Case<'_>> = held
        .map(|(id, record)| Case {
            facts,
            id: *id,
            record,
            old,
            bytes: bytes_of(facts, *id, record),
        })
        .collect();
    let root = |case: &Case<'_>| families::root(&facts.catalog, case.id);
    let mut family_bytes: BTreeMap<VolumeId, u64> = BTreeMap::new();
    for case in &cases {
        let sum = family_bytes.entry(root(case)).or_default();
        *sum = sum.saturating_add(case.bytes);
    }
    cases.sort_by_cached_key(|case| (std::cmp::Reverse(family_bytes[&root(case)]), root(case)));
    let mut targets = Targets::of(facts, old);
    let (mut moves, mut leads) = (Vec::<Planned>::new(), BTreeMap::new());
    for case in &cases {
        let planned = match case.record.origin.and_then(|it| leads.get(&it.volume)) {
            Some(lead) => case.follow(*lead),
            None => case.plan(&mut targets, family_bytes[&root(case)]),
        };
        leads.insert(case.id, planned.lead);
        moves.push(planned);
    }

    // An origin that only waits for its clones must not take their turns.
    let under_way = cases.iter().zip(&moves).filter(|(case, planned)| {
        let is_waiting = matches!(planned.lead, Lead::At(_)) && case.has_clones_on(old);
        case.successor().is_some() && !is_waiting
    });
    let may_begin = match moves.iter().any(|it| it.shown.state == MoveState::Blocked) {
        true => 0,
        false => UNDER_WAY_MAX.saturating_sub(under_way.count()),
    };
    let beginning = (moves.iter_mut()).filter(|it| matches!(it.step, Some(Step::Begin(_))));
    beginning
        .skip(may_begin)
        .for_each(|later| later.step = None);
    moves
}

/// Whether the node is the volume's primary, and has opened it.
pub fn is_served_by(record: &VolumeRecord, node: NodeId) -> bool {
    record.opened && record.primary.is_some_and(|primary| primary.node == node)
}

struct Case<'a> {
    facts: &'a Facts,
    id: VolumeId,
    record: &'a VolumeRecord,
    old: NodeId,
    bytes: u64,
}

impl Case<'_> {
    /// For a volume that is no clone. Its target must have room for `family_bytes`.
    fn plan(&self, targets: &mut Targets<'_>, family_bytes: u64) -> Planned {
        if let Some((reason, next)) = self.obstacle() {
            return self.blocked(reason, next);
        }
        let Some(new) = self.successor() else {
            return match targets.take(self.record, family_bytes) {
                Ok(new) => self.at(MoveState::Waiting, Some(new), Some(Step::Begin(new))),
                Err(reason) => self.blocked(reason, self.without_target()),
            };
        };
        if !self.facts.can_serve(new, self.id) {
            return self.failing(new, targets, family_bytes);
        }
        self.under_way(new)
    }

    /// For a clone, which goes where its origin does.
    fn follow(&self, lead: Lead) -> Planned {
        if let Some((reason, next)) = self.obstacle() {
            return self.blocked(reason, next);
        }
        match (self.successor(), lead) {
            (None, Lead::Nowhere | Lead::Back) => self.at(MoveState::Waiting, None, None),
            (None, Lead::Towards(new) | Lead::At(new)) if self.record.replicas.contains(&new) => {
                let name = self.facts.node_name(new);
                let reason =
                    format!("its origin moves to {name}, which has a replica of it already");
                self.blocked(reason, self.without_target())
            }
            (None, Lead::Towards(new)) => self.at(MoveState::Waiting, Some(new), None),
            (None, Lead::At(new)) => self.at(MoveState::Waiting, Some(new), Some(Step::Begin(new))),
            (Some(target), Lead::Back) => {
                let stays = self.mate(target);
                self.retreat(target, None, Step::Withdraw { target, stays })
            }
            (Some(new), Lead::Nowhere | Lead::Towards(_)) => self.copying(new),
            (Some(new), Lead::At(_)) => {
                let fault = self
                    .facts
                    .runtime(new, self.id)
                    .and_then(|it| it.disk.fault.as_ref());
                match causes::of_replica(self.facts, new, self.id) {
                    // That passes as soon as the clone finds its origin.
                    Some(_) if fault.is_some_and(|it| it.kind == FaultKind::Origin) => {
                        self.copying(new)
                    }
                    Some((reason, next)) => self.blocked(reason, next),
                    None => self.under_way(new),
                }
            }
        }
    }

    fn under_way(&self, new: NodeId) -> Planned {
        if !self.is_sound(new) {
            return self.copying(new);
        }
        let has_clones = self.has_clones_on(self.old);
        let step = match (self.record.primary, self.record.relocation) {
            _ if has_clones => None,
            (_, Some(relocation)) if !is_served_by(self.record, relocation.to) => None,
            (Some(primary), _) if primary.node == self.old => self.handover(new),
            (Some(_) | None, _) => Some(Step::Finish(new)),
        };
        let mut planned = self.at(MoveState::Switching, Some(new), step);
        planned.shown.copied_bytes = self.bytes;
        planned.lead = Lead::At(new);
        if has_clones {
            planned.shown.reason = "its clones leave first".to_owned();
        }
        planned
    }

    /// What keeps the replica where it is, wherever it would go; and what to do.
    fn obstacle(&self) -> Option<(String, String)> {
        let Case { facts, record, .. } = self;
        let (name, old) = (&record.name, facts.node_name(self.old));
        let domain = facts.catalog.domain_of(self.old)?;
        let mut others = record.successors.keys().filter(|it| **it != self.old);
        let silent = record.primary.filter(|it| !facts.answers(it.node));
        let mut members = record.in_sync.iter();
        let (reason, next) = if !facts.in_active_domain(self.old) {
            let site = facts.domain_name(domain);
            let next = format!("domain-ctl activate clusterdomain {site} --wait");
            (format!("{site} is not active"), next)
        } else if facts.catalog.is_unproven(self.id) {
            let next = format!("domain-ctl recover volume {name}");
            ("no replica has been chosen yet".to_owned(), next)
        } else if differences::are_known(facts, self.id, record) {
            let next = format!("domain-ctl explain volume {name}");
            (
                "its replicas differ, and this may be the right one".to_owned(),
                next,
            )
        } else if record.published.is_some_and(|it| it.node == self.old) {
            let next = format!(
                "drain {old}, or stop its client and run: domain-ctl unpublish volume {name} --node {old}"
            );
            (format!("it is in use on {old} (published)"), next)
        } else if let Some(other) = others.find(|it| facts.catalog.domain_of(**it) == Some(domain))
        {
            let other = facts.node_name(*other);
            let next = format!("finish that first: domain-ctl evacuate node {other}");
            (format!("its replica on {other} is being moved"), next)
        } else if let Some(primary) = silent {
            let reason = format!(
                "its primary {} does not answer",
                facts.node_name(primary.node)
            );
            (reason, format!("domain-ctl explain volume {name}"))
        } else if !members.any(|it| facts.can_serve(it.node, self.id)) {
            let next = format!("domain-ctl explain volume {name}");
            ("no in-sync replica is available to copy".to_owned(), next)
        } else {
            return None;
        };
        Some((reason, next))
    }

    fn without_target(&self) -> String {
        let (name, old) = (&self.record.name, self.facts.node_name(self.old));
        let next = "start or add a data node with enough room at that site";
        match self.mate(self.old) {
            Some(_) => format!(
                "{next}, or accept one replica fewer: domain-ctl remove replica volume {name} --node {old}"
            ),
            None => next.to_owned(),
        }
    }

    /// The successor does not answer, or can't use its replica. The old replica stays, whatever comes of it.
    fn failing(&self, new: NodeId, targets: &mut Targets<'_>, family_bytes: u64) -> Planned {
        let (facts, name) = (self.facts, self.facts.node_name(new));
        let (reason, next) = causes::of_replica(facts, new, self.id).unwrap_or_else(|| {
            let next = causes::cure_or_start(facts, new);
            (format!("its target {name} does not answer"), next)
        });
        // One late answer is no death.
        let own = facts
            .observations
            .get(&facts.this_node)
            .and_then(|it| it.said());
        let mut links = own.iter().flat_map(|said| &said.links);
        let has_failed = facts.answers(new)
            || links.any(|link| link.peer == new.0 && link.state == LinkState::Down);
        // A clone that has left the old node needs its origin on this one.
        let staying = families::clones_on(&facts.catalog, self.id, self.old);
        let arrived = families::clones_on(&facts.catalog, self.id, new);
        if has_failed && arrived.iter().any(|clone| !staying.contains(clone)) {
            return self.blocked(reason, next);
        }
        match targets.take(self.record, family_bytes) {
            Ok(other) if has_failed => {
                let stays = self.mate(new);
                let step = Step::Abandon {
                    target: new,
                    stays,
                    other,
                };
                self.retreat(new, Some(other), step)
            }
            Ok(_) => self.copying(new),
            Err(_) => self.blocked(reason, next),
        }
    }

    /// Leaves a target that has failed, after its clones.
    fn retreat(&self, target: NodeId, to: Option<NodeId>, step: Step) -> Planned {
        let step = (!self.has_clones_on(target)).then_some(step);
        Planned {
            lead: Lead::Back,
            ..self.at(MoveState::Waiting, to, step)
        }
    }

    fn has_clones_on(&self, node: NodeId) -> bool {
        !families::clones_on(&self.facts.catalog, self.id, node).is_empty()
    }

    fn copying(&self, new: NodeId) -> Planned {
        let mut planned = self.at(MoveState::Copying, Some(new), None);
        let replica = replicas::replica(self.facts, self.id, self.record, new);
        // Not by the resync's own figures: those count the empty space that it skips, too.
        let has = self
            .facts
            .runtime(new, self.id)
            .and_then(|it| it.used_bytes);
        planned.shown.copied_bytes = has.unwrap_or(0).min(self.bytes);
        planned.shown.reason = replica.reason;
        planned
    }

    /// None where the old node is primary only because it brought its successor in sync: it steps down unasked.
    fn handover(&self, to: NodeId) -> Option<Step> {
        let said = self.facts.runtime(self.old, self.id)?;
        let has_clients = said.clients > 0;
        (has_clients || !said.absent.is_empty()).then_some(Step::HandOver { to, has_clients })
    }

    /// Whether the node's replica is in the set, whole, and able to serve now.
    fn is_sound(&self, node: NodeId) -> bool {
        let Case { facts, id, .. } = self;
        let member = self.record.in_sync.iter().find(|it| it.node == node);
        member.is_some_and(|it| !facts.catalog.is_rebooted(*id, *it))
            && replicas::state(facts, *id, self.record, node) == ReplicaState::InSync
            && facts.can_serve(node, *id)
            && (facts.runtime(node, *id))
                .is_some_and(|said| said.whole && said.disk.bad_blocks == 0)
    }

    /// A sound replica on another node of the same site.
    fn mate(&self, node: NodeId) -> Option<NodeId> {
        let domain = |node| self.facts.catalog.domain_of(node);
        let mut holders = self.record.replicas.iter().copied();
        holders.find(|it| *it != node && domain(*it) == domain(node) && self.is_sound(*it))
    }

    fn successor(&self) -> Option<NodeId> {
        self.record.successors.get(&self.old).copied()
    }

    fn blocked(&self, reason: String, next: String) -> Planned {
        let mut planned = self.at(MoveState::Blocked, self.successor(), None);
        (planned.shown.reason, planned.shown.next) = (reason, next);
        planned
    }

    fn at(&self, state: MoveState, to: Option<NodeId>, step: Option<Step>) -> Planned {
        let shown = ReplicaMove {
            volume: self.record.name.clone(),
            to: to.map(|node| self.facts.node_name(node)),
            state,
            bytes: self.bytes,
            copied_bytes: 0,
            reason: String::new(),
            next: String::new(),
        };
        Planned {
            volume: self.id,
            shown,
            step,
            lead: to.map_or(Lead::Nowhere, Lead::Towards),
        }
    }
}
