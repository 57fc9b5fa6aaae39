//! Resync: a replica that returns, the target, compares what is on its to-do map with its primary, the source, and copies what differs.
//!
//! ```text
//! rebased (`maps`) ──▶ survey ──▶ questions and answers ──▶ all copied ──▶ checkpoint ──▶ whole
//! ```
//!
//! Invariants:
//! * A copy never lands on what a newer record has brought.
//! * An answer leaves only when the target holds the records that it shows.
//! * Only a checkpoint that was begun after everything was copied makes the target whole.
//!
//! Modules in reading order: `divergence` (what the target had alone), `survey` (of empty space), `target`, `source`.

mod divergence;
mod source;
mod survey;
mod target;

pub(super) use source::{Answering, Asker, Joining, SourceRead};
pub(super) use survey::Survey;
pub(super) use target::Target;
