//! Backups and their repositories.
//!
//! Reading order: [`view`] (what the catalog knows), [`jobs`] (their jobs in words), `origin` (which volume a name means),
//! [`choice`] (which backup is meant), `groups`, [`restore`], [`planner`].

pub mod choice;
mod groups;
pub mod jobs;
mod origin;
pub mod planner;
pub mod restore;
pub mod view;
