//! Where each replica of a node goes, how far it is, and what to commit next.

pub use super::case::is_served_by;

use super::case::Case;
use super::moves::{Move, Obstacle, State};
use super::targets::Targets;
use crate::report::{Reports, is_gone};
use isthmus_catalog::{Catalog, MoveStep, OnPeerLoss, Purpose};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeMap;

/// Moves under way at once. They share the targets' pace of resync, so more would only make each take longer.
pub const UNDER_WAY_MAX: usize = 8;
/// The same for all rebuilds of a site together, but each may have one. With fewer, the least protected volumes are done sooner.
pub const REBUILDS_UNDER_WAY_MAX: usize = 4;

/// Where a replica goes, as its clones need to know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lead {
    /// It can't go anywhere now.
    Nowhere,
    /// To this node, which does not have it yet.
    Towards(NodeId),
    /// This node has it in sync.
    At(NodeId),
    /// Away from a target that has failed.
    Back,
}

type Planned = (Move, Lead);

/// The moves of all replicas on `old`, the largest families first: those are the hardest to place. A clone comes after its origin.
pub fn moves(catalog: &Catalog, reports: &Reports, old: NodeId) -> Vec<Move> {
    moves_for(catalog, reports, old, &Purpose::Evacuate)
}

/// The same for any purpose. A rebuild takes the least protected families first, and a rebalancing only those of its plan.
pub fn moves_for(
    catalog: &Catalog,
    reports: &Reports,
    old: NodeId,
    purpose: &Purpose,
) -> Vec<Move> {
    let mut targets = Targets::of(catalog, reports, old, purpose);
    let root = |case: &Case<'_>| catalog.root_of(case.id);
    let is_moving = |id| {
        catalog
            .volumes
            .get(&id)
            .is_some_and(|it| it.successors.contains_key(&old))
    };
    let mut cases = Vec::from_iter(
        Case::all(catalog, reports, old).filter(|case| match purpose {
            // The node stays, so every move that has begun must end, a deleted volume's too.
            _ if purpose.is_partial() && (is_moving(case.id) || is_moving(root(case))) => true,
            Purpose::Repair(volumes) if !volumes.contains(&root(case)) => false,
            Purpose::Rebalance(_) if !targets.planned.contains_key(&root(case)) => false,
            _ => catalog.is_worth_moving(case.id),
        }),
    );
    let mut protection = BTreeMap::new();
    for case in cases.iter().filter(|_| purpose.is_rebuild()) {
        let least = protection.entry(root(case)).or_insert((usize::MAX, 0));
        *least = case.protection().min(*least);
    }
    let mut family_bytes: BTreeMap<VolumeId, u64> = BTreeMap::new();
    for case in &cases {
        let sum = family_bytes.entry(root(case)).or_default();
        *sum = sum.saturating_add(case.bytes);
    }
    cases.sort_by_cached_key(|case| {
        (
            protection.get(&root(case)),
            std::cmp::Reverse(family_bytes[&root(case)]),
            root(case),
        )
    });
    let (mut moves, mut leads) = (Vec::<Move>::new(), BTreeMap::new());
    for case in &cases {
        let (planned, lead) = match case.record.origin.and_then(|it| leads.get(&it.volume)) {
            _ if !catalog.is_worth_moving(case.id) => case.abandon(),
            Some(lead) => case.follow(*lead),
            None => case.plan(&mut targets, family_bytes[&root(case)]),
        };
        leads.insert(case.id, lead);
        moves.push(planned);
    }

    let is_dead = is_gone(reports, old);
    // An origin that only waits for its clones must not take their turns.
    let under_way = cases.iter().zip(&moves).filter(|(case, one)| {
        let is_stuck =
            (*purpose != Purpose::Evacuate || is_dead) && matches!(one.state, State::Blocked(_));
        let is_waiting = matches!(leads[&case.id], Lead::At(_)) && case.has_clones_on(old);
        let is_safe = purpose.is_rebuild()
            && matches!(one.state, State::Switching { .. })
            && one.steps.is_empty();
        case.successor().is_some() && !is_waiting && !is_stuck && !is_safe
    });
    let mut may_begin = under_way_max(catalog, old, purpose).saturating_sub(under_way.count());
    let is_blocked = moves.iter().any(|it| matches!(it.state, State::Blocked(_)));
    for (one, case) in moves.iter_mut().zip(&cases) {
        // A clone follows its origin even then: another evacuation may be waiting for that family.
        let is_held = case.record.origin.is_none()
            && match purpose {
                // No rebuild can begin beside an evacuation, so that of a dead node must save what it can.
                Purpose::Evacuate => is_blocked && !is_dead,
                Purpose::Rebuild => !case.is_lost,
                Purpose::Rebalance(_) | Purpose::Repair(_) => false,
            };
        match one.steps[..] {
            [MoveStep::Begin(_)] if is_held || may_begin == 0 => one.steps.clear(),
            [MoveStep::Begin(_)] => may_begin -= 1,
            _ => {}
        }
    }
    moves
}

fn under_way_max(catalog: &Catalog, old: NodeId, purpose: &Purpose) -> usize {
    if !purpose.is_rebuild() {
        return UNDER_WAY_MAX;
    }
    let jobs = catalog.jobs.running().filter_map(|(_, it)| it.evacuation());
    let rebuilds = jobs.filter(|it| {
        it.purpose.is_rebuild() && catalog.domain_of(it.node) == catalog.domain_of(old)
    });
    (REBUILDS_UNDER_WAY_MAX / rebuilds.count().max(1)).max(1)
}

impl Case<'_> {
    /// For a volume whose family was deleted during its move.
    fn abandon(&self) -> Planned {
        match self.successor() {
            Some(new) => (self.withdraw(new), Lead::Back),
            None => self.waiting(None, None),
        }
    }

    /// For a volume that is no clone. Its target must have room for `family_bytes`.
    fn plan(&self, targets: &mut Targets<'_>, family_bytes: u64) -> Planned {
        if let Some(obstacle) = self.obstacle() {
            return self.blocked(obstacle);
        }
        let Some(new) = self.successor() else {
            return match targets.take((self.id, self.record), family_bytes) {
                Ok(new) => self.waiting(Some(new), Some(MoveStep::Begin(new))),
                Err(unfit) => {
                    let has_mate = self.mate(self.old).is_some();
                    self.blocked(Obstacle::NoTarget { unfit, has_mate })
                }
            };
        };
        if !self.can_serve(new) || is_gone(self.reports, new) {
            return self.failing(new, targets, family_bytes);
        }
        self.under_way(new)
    }

    /// For a clone, which goes where its origin does.
    fn follow(&self, lead: Lead) -> Planned {
        if let Some(obstacle) = self.obstacle() {
            return self.blocked(obstacle);
        }
        match (self.successor(), lead) {
            (None, Lead::Nowhere | Lead::Back) => self.waiting(None, None),
            (None, Lead::Towards(target) | Lead::At(target))
                if self.record.replicas.contains(&target) =>
            {
                let has_mate = self.mate(self.old).is_some();
                self.blocked(Obstacle::TargetHasClone { target, has_mate })
            }
            (None, Lead::Towards(new)) => self.waiting(Some(new), None),
            (None, Lead::At(new)) => self.waiting(Some(new), Some(MoveStep::Begin(new))),
            (Some(target), Lead::Back) => self.retreat(target, None),
            (Some(new), Lead::Nowhere | Lead::Towards(_)) => self.copying(new),
            (Some(new), Lead::At(_)) => match self.said(new).filter(|it| !it.can_serve()) {
                // That passes as soon as the clone finds its origin.
                Some(said) if said.lacks_origin => self.copying(new),
                Some(_) => self.blocked(Obstacle::FailingTarget(new)),
                None => self.under_way(new),
            },
        }
    }

    fn under_way(&self, new: NodeId) -> Planned {
        if Mutation::DemandFlawlessSuccessor.is_on() && !self.is_sound(new) {
            return self.copying(new);
        }
        if !self.replaces_old(new) && !Mutation::FinishMoveEarly.is_on() && !self.skips_copy() {
            return match self.is_in_sync(new) {
                true => self.blocked(Obstacle::BadBlocks(new)),
                false => self.copying(new),
            };
        }
        let waits_for_clones = self.has_clones_on(self.old);
        let step = match (self.record.primary, self.record.relocation) {
            _ if waits_for_clones => None,
            // The successor is about to be stopped.
            _ if self.catalog.is_in_maintenance(new) => None,
            (_, Some(relocation)) if !is_served_by(self.record, relocation.to) => None,
            (Some(primary), _) if primary.node == self.old => self.handover(new),
            (Some(_) | None, _) => Some(MoveStep::Finish(new)),
        };
        let mut planned = self.at(State::Switching { waits_for_clones }, Some(new), step);
        planned.copied_bytes = self.bytes;
        (planned, Lead::At(new))
    }

    /// Whether the policy `suspend` keeps the lost replica in the set.
    fn is_suspended(&self) -> bool {
        self.is_lost
            && self.record.policy.on_peer_loss == OnPeerLoss::Suspend
            && self.record.in_sync.iter().any(|it| it.node == self.old)
            && self.mate(self.old).is_none()
    }

    fn skips_copy(&self) -> bool {
        Mutation::RebuildWithoutSource.is_on() && self.is_lost && self.protection() == (0, 0)
    }

    /// What keeps the replica where it is, wherever it would go.
    fn obstacle(&self) -> Option<Obstacle> {
        let Case {
            catalog, record, ..
        } = self;
        let silent = record
            .primary
            .filter(|it| !self.reports.contains_key(&it.node))
            .filter(|it| !(it.node == self.old && self.is_urgent && self.is_suspended()));
        let mut members = record.in_sync.iter();
        Some(if !catalog.in_active_domain(self.old) {
            Obstacle::InactiveSite
        } else if catalog.is_unproven(self.id) {
            Obstacle::Unproven
        } else if self.do_replicas_differ() {
            Obstacle::ReplicasDiffer
        } else if self.is_published_to(self.old) && !self.is_urgent {
            Obstacle::Published
        } else if let Some(other) = catalog.move_in_the_way(record, self.old) {
            Obstacle::OtherMove(other)
        } else if let Some(primary) = silent {
            Obstacle::SilentPrimary(primary.node)
        } else if !members.any(|it| self.can_serve(it.node)) && !self.skips_copy() {
            Obstacle::NoSource
        } else if self.is_suspended() && !self.is_urgent {
            Obstacle::Suspended
        } else {
            return None;
        })
    }

    /// The successor does not answer, or can't use its replica. The old replica stays, whatever comes of it.
    fn failing(&self, new: NodeId, targets: &mut Targets<'_>, family_bytes: u64) -> Planned {
        // One late answer is no death: a silent target has failed once no node has a session with it.
        let mut sessions = self.reports.values().map(|it| it.sessions.as_ref());
        let has_failed = self.reports.contains_key(&new)
            || sessions.all(|peers| peers.is_some_and(|it| !it.contains(&new)));
        // A clone that has left the old node needs its origin on this one.
        if has_failed && (self.clones_on(new)).any(|it| !it.replicas.contains(&self.old)) {
            return self.blocked(Obstacle::FailingTarget(new));
        }
        match targets.take((self.id, self.record), family_bytes) {
            Ok(other) if has_failed => self.retreat(new, Some(other)),
            Ok(_) => self.copying(new),
            Err(_) => self.blocked(Obstacle::FailingTarget(new)),
        }
    }

    /// Leaves a target that has failed, after its clones. The other target is taken at once: a later plan might choose the failed one again.
    fn retreat(&self, target: NodeId, other: Option<NodeId>) -> Planned {
        let mut planned = self.at(State::Waiting, other, None);
        if !self.has_clones_on(target) {
            let stays = self.mate(target);
            planned.steps.push(MoveStep::Withdraw { target, stays });
            planned.steps.extend(other.map(MoveStep::Begin));
        }
        (planned, Lead::Back)
    }

    fn copying(&self, new: NodeId) -> Planned {
        let mut planned = self.at(
            State::Copying,
            Some(new),
            self.is_suspended().then_some(MoveStep::Evict),
        );
        // Not by the resync's own figures: those count the empty space that it skips, too.
        let has = self.said(new).and_then(|it| it.used_bytes);
        planned.copied_bytes = has.unwrap_or(0).min(self.bytes);
        (planned, Lead::Towards(new))
    }

    /// None where the old node is primary only because it brought its successor in sync: it steps down unasked.
    fn handover(&self, to: NodeId) -> Option<MoveStep> {
        let said = self.said(self.old)?;
        let has_clients = said.has_clients;
        // A restore keeps its primary, too.
        (has_clients || said.has_absent || self.record.restore.is_some())
            .then_some(MoveStep::HandOver { to, has_clients })
    }

    fn waiting(&self, to: Option<NodeId>, step: Option<MoveStep>) -> Planned {
        (
            self.at(State::Waiting, to, step),
            to.map_or(Lead::Nowhere, Lead::Towards),
        )
    }

    fn blocked(&self, obstacle: Obstacle) -> Planned {
        let to = self.successor();
        (
            self.at(State::Blocked(obstacle), to, None),
            to.map_or(Lead::Nowhere, Lead::Towards),
        )
    }
}
