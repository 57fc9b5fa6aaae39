//! Two whole clusters on one clock, a link between them, and an object store. Each data node runs the real workers
//! ([`isthmusd_workers`]), so far copies, backups, restores, keep rules and prunes move real bytes.
//!
//! Each cluster is a [`crate::Simulation`] with the faults and commands of a drawn scenario, but without that scenario's volumes and clients.
//! The operator, the applications and the checkers are tasks. Like the workers, they reach the clusters through `world::Handle`.
//!
//! A broken rule of this module does not end a run, so one fault does not hide others.
//!
//! Replaced: HTTP, TLS, the S3 protocol, and the admin API's handlers, whose planners the operator calls. Not drawn: clusters below
//! level 3, diskless nodes, clients' files in backups, and imports that seed a far copy.
//!
//! Reading order: [`plan`] (what a seed decides), `world` (the loop), `process` and `seams` (a node's workers), `link`, `bucket`,
//! `operator`, `application`, `content`, `checkers`, `settling`.

mod application;
mod bucket;
mod checkers;
mod content;
mod link;
mod operator;
pub mod plan;
mod process;
mod seams;
mod settling;
mod world;

pub use checkers::{Findings, Rule, Sight, Violation};

use crate::timeline::Recording;
use plan::Plan;

/// How a run has ended.
#[derive(Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The checkers' results.
    pub findings: Findings,
    /// The hash of everything that happened.
    pub hash: u64,
    /// Simulated nanoseconds.
    pub nanoseconds: u64,
}

/// Runs a plan to its end, or until the rule `ends_at` breaks.
///
/// `recording` is for the two clusters together, and `of_clusters` for the events inside each.
#[must_use]
pub fn run(
    plan: Plan,
    ends_at: Option<Rule>,
    recording: Recording,
    of_clusters: Recording,
) -> Outcome {
    let world = world::World::new(plan, recording, of_clusters);
    world.spawn(operator::run);
    world.spawn(application::run);
    world.spawn(checkers::watch);
    world.run(ends_at)
}
