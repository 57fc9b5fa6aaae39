//! The workers of backups, restores, far copies, exports and imports (decision 86).
//!
//! They reach the world only through [`seams`] and [`isthmus_runtime`], so `isthmusd` and the simulator run the same code.
//!
//! Reading order: [`seams`], [`node`] (what the workers of one node share), `commit`, [`supervisor`], [`transfers`] (reading snapshots and
//! writing volumes), [`repositories`], `backups`, `drills`, `mailbox`, [`far`].

#![allow(rustdoc::private_intra_doc_links)]

mod backups;
mod commit;
mod drills;
pub mod far;
mod housekeeping;
pub mod images;
mod left_locks;
mod mailbox;
pub mod node;
mod open_backups;
pub mod repositories;
pub mod seams;
pub mod secrets;
pub mod services;
pub mod supervisor;
pub mod transfer_reports;
pub mod transfers;

pub use node::Node;
