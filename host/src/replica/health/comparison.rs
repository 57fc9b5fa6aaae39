//! The comparison: the scrub of a member of the set compares what it reads with what all other members hold (decision 35).
//!
//! ```text
//!  the next piece ──▶ all members read and hash it ──▶ equal ───────────────────────────────▶ done
//!                        ▲    ▲                        written meanwhile ──┐
//!                        │    └────────────────────────────────────────────┘
//!                        └──── taken from the other ◀─ different, and another is proven right
//!                                                      different, no proof ──▶ on the map, until an operator answers
//! ```
//!
//! Invariants:
//! * A block is judged only if it is as of the same record on all members: no record between their positions, and none in doubt, touches it.
//! * A replica changes its own extents only, and only blocks that were judged in the same instant.
//! * What an operator was asked about is not decided by a later resync.
//! * It needs no primary, and asks nothing of kvdb.
//!
//! Modules in reading order: `pass` (which piece, and when), `round` (question and answer), `verdict` (who is right), `repair` (what follows from
//! that), `findings` (what outlasts the process), `gaps` (data that a resync never brought).

mod findings;
mod gaps;
mod pass;
mod repair;
mod round;
mod verdict;

pub(in crate::replica) use findings::{Findings, StoredFindings};
pub(in crate::replica) use gaps::Gaps;
pub(in crate::replica) use pass::Comparison;
pub(in crate::replica) use round::ComparisonRead;
