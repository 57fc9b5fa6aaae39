//! Schedules: the leader begins what is due, counts what was missed, and deletes what the keep rules do not name (decision 53).
//!
//! ```text
//! a time is due ──▶ Settle: a run, its failure, or a miss ──▶ (the run ends in the catalog) ──▶ Prune
//! ```
//!
//! * A time yields at most one snapshot, whoever leads: `Settle` compares and sets how far time is settled.
//! * Time is what most clocks have passed, and the keep rules never ask what time it is.
//!
//! Reading order: [`calendar`] (when), [`subjects`] (which volumes), [`retention`] (what stays), [`budget`] (their space), `readers`, [`scheduler`].

pub mod budget;
pub mod calendar;
pub(crate) mod readers;
pub mod retention;
pub mod scheduler;
pub mod subjects;

pub use calendar::Calendar;
pub use scheduler::Scheduler;
