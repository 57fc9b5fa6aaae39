//! Copying an application's objects from one cluster to the other.
//!
//! ```text
//! survey > groundwork > volumes and claims > the rest, rank by rank > node ports > owners of claims > purge > receipts
//! ```
//!
//! Invariants:
//! - Nothing is written before both clusters were read completely.
//! - Every change and deletion names the version that it was decided on. A started copy is never written.
//! - No step lets Kubernetes delete a volume's data, or give a volume to another claim.
//! - On the way back, only namespaced objects, missing namespaces and volumes of our driver are written.
//!
//! Reading order: `change` (the terms), `survey`, `merge` and `arrival` (what an object becomes; no requests), `write`,
//! `removal`, `groundwork`, `quantity`, `volumes`, `receipts`, `ports`, `purge`, `omissions`, `order`.
//! For a copy that is made later or elsewhere: `capture`, `relocation`.
//! For backups: `hub`, [`archive`], then `mapping`, `ownership` and [`restore`].

pub mod archive;
mod arrival;
mod capture;
mod change;
mod groundwork;
mod hub;
mod mapping;
mod merge;
mod omissions;
mod order;
mod ownership;
mod ports;
mod purge;
mod quantity;
mod receipts;
mod relocation;
mod removal;
pub mod restore;
mod survey;
mod volumes;
mod write;

pub use capture::Capture;
pub use change::{Change, Direction, Route, Stamp, Verb};
pub use order::{mark_as_copies, plan, run, selected};
pub use receipts::is_replaced_by_failback;
