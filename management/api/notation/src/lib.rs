//! The one parser each for the [`cron`] expressions, [`duration`]s and label [`selector`]s that people type.

pub mod cron;
pub mod duration;
pub mod selector;

pub use selector::Selector;
