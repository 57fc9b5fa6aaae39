//! Jobs (decision 62). Each kind has one pure function, which makes a [`Survey`] of a job from the catalog and the reports.
//!
//! The leader's [`Runner`] proposes what the surveys ask for. Any node can make the same survey to show a job, so progress needs no
//! commit. To add a kind, add its survey to [`Runner::survey`].
//!
//! Reading order: [`survey`], [`runner`], then the kinds: [`restore`], [`intake`], [`streams`], [`evacuation`], [`flatten`], [`repository`], [`drill`].

pub mod drill;
pub mod evacuation;
pub mod flatten;
pub mod intake;
pub mod repository;
pub mod restore;
pub mod runner;
pub mod streams;
pub mod survey;

pub use runner::Runner;
pub use survey::Survey;
