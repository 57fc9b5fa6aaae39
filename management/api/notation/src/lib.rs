//! The one parser each for the [`duration`]s and label [`selector`]s that people type.

pub mod duration;
pub mod selector;

pub use selector::Selector;
