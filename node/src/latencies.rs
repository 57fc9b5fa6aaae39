//! The latencies of the last hours, for charts (decision 48). [`crate::sampling`] fills them.
//!
//! Reading order: `series` (one bounded series), `ledger` (all of a node's).

mod ledger;
mod series;

pub use ledger::{Ledger, Totals};
pub use series::FINE_SECONDS;
