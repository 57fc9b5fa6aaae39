//! Failover and failback. Both operators work on one `Action`, and its status says whose turn it is.
//!
//! ```text
//! failover  ""  ScaleDownSource  WaitAfterScaleDown  LastMileMigration  DeactivateSource  ScaleUpDestination  PostFailover
//!               └───────────────── the source's operator ────────────┘  └────────── the destination's operator ──────────┘
//!   undone      ScaleDownDestination  ActivateSource  ScaleUpSource
//!
//! failback  ""  ActivateSource  ScaleDownDestination  WaitAfterScaleDown  LastMileMigration  ScaleUpSource  PostFailover
//!               └──────────────────────────────────────── the source's operator ────────────────────────────────────────┘
//!   undone      ScaleDownSource  ScaleUpDestination
//! ```
//!
//! * A failover starts nothing before the storage has proven that the source's domain serves no more.
//! * A failback, or an undo, starts nothing while a pod or a client at the other site has one of the volumes.
//! * Every stage can be repeated, and is recorded by compare-and-set before it begins.
//! * If the source's operator falls silent, the destination's goes on without it, or ends the action.
//!
//! [`isthmus_applications::moves`] has the plan, and which stage follows which.
//!
//! Reading order: `record` (the status), `worker` (whose turn it is), `validation`,
//! `job` (what a stage works with), `stages` (how one is run), and their steps: `stopping`, `last_mile`, `switching`, `starting`.
//! `readiness` follows a successful action. With two storage clusters, `far` takes the place of `switching`, and `trial` runs a test failover.

mod far;
mod job;
mod last_mile;
mod readiness;
mod record;
mod stages;
mod starting;
mod stopping;
mod switching;
mod trial;
mod validation;
mod worker;

use isthmus_applications::moves::course;
pub use worker::Worker;
