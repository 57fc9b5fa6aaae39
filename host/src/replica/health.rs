//! Disks that are not what they should be: full, failing, or with bad blocks.
//!
//! Invariants:
//! * A write is let in only when its space is reserved.
//! * No checkpoint is made while the disk has refused a committed record.
//! * A good copy of a bad block never lands on a newer write.
//!
//! Modules in reading order: `fault` (the states, and the ways back), `shortfall` (records that are gone), `space` (reserved before it is needed),
//! `mending` (bad blocks), `scrub`, `comparison` (of what the members hold).

mod comparison;
mod fault;
mod mending;
mod scrub;
mod shortfall;
mod space;

pub(super) use comparison::{Comparison, ComparisonRead, Findings, Gaps, StoredFindings};
pub(super) use fault::{Health, kind_of};
pub(super) use mending::{Mending, MendingRead, Reader};
pub(super) use scrub::Scrub;
pub(super) use shortfall::Shortfall;
pub(super) use space::Space;
