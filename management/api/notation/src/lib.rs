//! The one parser each for the [`cron`] expressions, [`duration`]s and label [`selector`]s that people type, and [`size`]s in words.

pub mod cron;
pub mod duration;
pub mod selector;
pub mod size;

pub use selector::Selector;
