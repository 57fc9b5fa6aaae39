//! What kvdb's leader decides by itself (decision 40). Pure: the catalog, what the nodes report and the time come in; commands for kvdb, and
//! when to look again, go out. `isthmusd` and the simulator run the same.
//!
//! Reading order: [`controller`] (the one shape), [`report`] (what nodes say), [`agenda`] (whose turn it is); then the controllers:
//! [`domains`] (updates and fences), [`policy`] (lost sites), [`moves`], [`returns`], [`positions`] (of failovers), [`level`], [`members`] (of kvdb),
//! [`time`] (by which certificates expire), [`rotation`] (of their authority), [`deletions`] (of volumes that are kept), [`cuts`] (snapshots that take too long),
//! [`schedules`], [`far`] (the points of protections), [`jobs`], [`upkeep`], [`clones`] (that need flattening).
//! [`bare`] runs [`members`] without a node. [`places`] makes an operator's command from the reports.

pub mod agenda;
pub mod bare;
pub mod bases;
pub mod clones;
pub mod controller;
pub mod cuts;
pub mod deletions;
pub mod domains;
pub mod far;
pub mod jobs;
pub mod level;
pub mod members;
pub mod moves;
pub mod places;
pub mod policy;
pub mod positions;
pub mod report;
pub mod repository_checks;
pub mod returns;
pub mod rotation;
pub mod schedules;
pub mod time;
pub mod upkeep;

pub use agenda::{Agenda, Settings, Topic, Turn};
pub use bare::BareAgenda;
pub use controller::{Controller, Detail, Findings, View};
pub use policy::Policy;
pub use report::{
    Process, Progress, ReplicaReport, Report, Reports, RotationReport, Space, TransferReport,
};
