//! The latencies and rates of the last week, for charts (decision 48). [`crate::sampling`] fills them, and [`crate::history`] saves them.
//!
//! Reading order: `point` (one interval of one series), `sample` (one interval of all series), `ledger` (all of a node's samples).

mod ledger;
mod point;
mod sample;

pub use ledger::{Ledger, Totals};
pub use sample::{SampleId, Tier};
