//! Writes a backup's objects to a cluster, with the same code as a migration.
//!
//! ```text
//! plan > (the caller fills the volumes) > stop what is replaced > groundwork > claims > the rest > clean-up > start
//! ```
//!
//! Invariants:
//! - Workloads arrive stopped.
//! - A replaced claim's volume is kept, unless the same restore has created it.
//! - Outside the admin namespace, only that namespace's objects and the restore's own volumes are written.
//!
//! Reading order: `plan`, `cleanup`, `writing`, `workloads`.

mod cleanup;
mod plan;
mod workloads;
mod writing;

pub use super::ownership::Owner;
pub use plan::{NewVolume, Plan, Request};
pub use workloads::{release_volumes, undo_stop};
