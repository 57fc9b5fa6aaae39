//! The catalog: what the cluster has agreed on, as a pure, deterministic state machine.
//!
//! A command that breaks a rule is *refused*, the same way on every node; it never panics (invariant I10), and nothing has
//! changed then. Reading order: [`record`] says what is kept, [`command`] what may be asked, [`answer`] what comes back, [`apply`] what
//! a command does, [`plan`] what a deactivation would do, [`voters`] who votes in kvdb, [`level`] what all nodes know, [`check`] what holds of
//! every catalog, [`codec`] its bytes, [`lookup`] what is known of a node or volume, [`difference`] whom a commit concerns.

pub mod answer;
pub mod apply;
pub mod check;
pub mod codec;
pub mod command;
pub mod difference;
mod job_id;
pub mod level;
pub mod lookup;
mod machines;
pub mod members;
mod persistent;
pub mod placement;
pub mod plan;
pub mod record;
pub mod voters;

pub use answer::{Answer, Refusal, RequestId};
pub use codec::CodecError;
pub use command::*;
pub use difference::Concerned;
pub use level::{Level, LevelPlan, NodeReport, NodeTerms, Obstacle};
pub use machines::Misfit;
pub use placement::{DiskLoad, Placement};
pub use plan::DeactivationPlan;
pub use record::*;

#[cfg(test)]
mod tests;
