//! Writes a backup's objects to a cluster, with the same code as a migration.
//!
//! ```text
//! plan > rehearse > (the caller fills the volumes) > stop what is replaced > rehearse > groundwork > claims > the rest > clean-up > start
//! ```
//!
//! Invariants:
//! - Workloads arrive stopped.
//! - A replaced claim's volume is kept, unless the same restore has created it.
//! - Outside the admin namespace, only that namespace's objects and the restore's own volumes are written, and none that grants rights.
//!
//! Reading order: `plan`, `limits`, `rehearsal`, `cleanup`, `writing`, `workloads`.

mod cleanup;
mod limits;
mod plan;
mod rehearsal;
mod workloads;
mod writing;

pub use super::ownership::Owner;
pub use plan::{NewVolume, Plan, Request};
pub use workloads::{release_volumes, undo_stop};
