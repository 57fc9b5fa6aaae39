//! Moving replicas off a node: an evacuation (decision 47), a rebuild or a rebalancing (decision 79).
//!
//! ```text
//! Waiting ──Begin──▶ Copying ──in sync──▶ Switching ──HandOver, Finish──▶ moved
//!                    ▲     │
//!                    └─────┘ Withdraw, Begin: its target failed, and another node takes it
//! ```
//!
//! The old replica goes only in a commit that finds its successor in the in-sync set. A clone reads its origin on the same node, so it
//! follows it there once that is in sync, and leaves the old node before it.
//!
//! Reading order: [`moves`] (what a plan consists of), `targets`, `case` (one replica), [`plan`], [`withdrawal`] (a cancelled job), [`switches`], [`balance`].

pub mod balance;
mod case;
pub mod moves;
pub mod plan;
pub mod switches;
mod targets;
pub mod withdrawal;

use super::survey::Survey;
use crate::report::{Progress, Reports, replica};
use isthmus_catalog::{Catalog, EvacuationJob, JobCommand, JobId, JobRecord, Level, Purpose};
use isthmus_engine::NodeId;
use moves::{Move, Obstacle, State};
use std::collections::BTreeSet;

/// The moves that a running job has left: forwards, or back if it was cancelled.
pub fn moves_left(
    catalog: &Catalog,
    reports: &Reports,
    job: &JobRecord,
    evacuation: &EvacuationJob,
) -> Vec<Move> {
    let (node, purpose) = (evacuation.node, &evacuation.purpose);
    let mut moves = match job.cancelled_by {
        None => plan::moves_for(catalog, reports, node, purpose),
        Some(_) => withdrawal::moves(catalog, reports, node),
    };
    block_refused(catalog, node, &mut moves);
    if job.blocked_since_ms.is_some() && is_dispensable(catalog, purpose, &moves) {
        moves = withdrawal::moves(catalog, reports, node);
        block_refused(catalog, node, &mut moves);
    }
    if let (Purpose::Rebalance(plan), None) = (purpose, &job.cancelled_by) {
        moves.extend(balance::waiting(catalog, reports, plan).filter(|it| it.from > node));
    }
    moves
}

fn block_refused(catalog: &Catalog, node: NodeId, moves: &mut [Move]) {
    for one in moves {
        if let Some(refusal) = catalog.refusal_of_move(node, one.volume, &one.steps) {
            one.state = State::Blocked(Obstacle::Refused(refusal.to_string()));
            one.steps.clear();
        }
    }
}

/// Whether all moves that are left are stuck, and no volume's redundancy depends on them.
fn is_dispensable(catalog: &Catalog, purpose: &Purpose, moves: &[Move]) -> bool {
    let family = |one: &Move| catalog.root_of(one.volume);
    let stuck = BTreeSet::from_iter(
        moves
            .iter()
            .filter(|it| matches!(it.state, State::Blocked(_)))
            .map(family),
    );
    let is_optional = match purpose {
        Purpose::Rebalance(_) => catalog.level >= Level::FOURTH,
        Purpose::Repair(volumes) => volumes.is_disjoint(&stuck),
        Purpose::Evacuate | Purpose::Rebuild => false,
    };
    is_optional && moves.iter().all(|it| stuck.contains(&family(it)))
}

pub(super) fn survey(
    catalog: &Catalog,
    reports: &Reports,
    (id, job): (JobId, &JobRecord),
    evacuation: &EvacuationJob,
) -> Survey {
    let left = moves_left(catalog, reports, job, evacuation);
    let moved = (evacuation.moved.iter()).fold(0, |sum, it| it.bytes.saturating_add(sum));
    let sum = |of: &dyn Fn(&Move) -> u64| left.iter().fold(0, |sum, it| of(it).saturating_add(sum));
    let resynced = |one: &Move| {
        let primary = catalog.volumes.get(&one.volume)?.primary?;
        Some(replica(reports, primary.node, one.volume)?.resynced_bytes)
    };
    let steps = left.iter().flat_map(|one| {
        one.steps.iter().map(|step| JobCommand::Move {
            job: id,
            fence: job.fence,
            volume: one.volume,
            bytes: one.bytes,
            step: *step,
        })
    });
    Survey {
        progress: job.cancelled_by.is_none().then(|| Progress {
            done_bytes: moved.saturating_add(sum(&|it| it.copied_bytes)),
            total_bytes: moved.saturating_add(sum(&|it| it.bytes)),
        }),
        // Empty volumes move without a byte, and a restarted copy first compares.
        activity: sum(&|it| resynced(it).unwrap_or(0))
            .saturating_add(Catalog::VOLUMES_MAX.saturating_sub(left.len()) as u64),
        is_obstructed: left.iter().any(|it| matches!(it.state, State::Blocked(_))),
        steps: steps.collect(),
        is_finished: left.iter().all(|it| it.from != evacuation.node),
        ..Survey::unchanged(job)
    }
}
