//! Resync: a replica that returns, the target, compares what is on its to-do map with its primary, the source, and copies what differs.
//!
//! ```text
//! rebased (`maps`) ──▶ survey ──▶ questions and answers ──▶ all copied ──▶ checkpoint ──▶ whole
//! ```
//!
//! Invariants:
//! * A copy never lands on what a newer record has brought.
//! * A range leaves the to-do map when it is right in every image, too.
//! * An answer leaves only when the target holds the records that it shows.
//! * Only a checkpoint that was begun after everything was copied makes the target whole.
//!
//! Modules in reading order: `divergence` (what the target had alone), `survey` (of empty space), `target`, `inflow` (when it asks again), `source`.

mod divergence;
mod inflow;
mod source;
mod survey;
mod target;

pub(crate) use inflow::Inflow;
pub(super) use source::{Asker, Question, SourceRead};
pub(super) use target::Answer;

use crate::status::Overwritten;
use source::Source;
use survey::Survey;
use target::Target;

/// Both sides of a replica's resyncs.
#[derive(Debug, Default)]
pub(super) struct Resync {
    target: Option<Target>,
    /// While there is one, the target asks for no blocks.
    survey: Option<Survey>,
    source: Source,
    moved_bytes: u64,
    overwritten: Option<Overwritten>,
}

impl Resync {
    /// Bytes of blocks that were sent or received, in all.
    pub fn moved_bytes(&self) -> u64 {
        self.moved_bytes
    }

    /// What this replica had alone, the last time that there was something.
    pub fn overwritten(&self) -> Option<Overwritten> {
        self.overwritten
    }
}
