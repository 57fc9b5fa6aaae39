//! Backups and their repositories.
//!
//! Reading order: [`view`] (what the catalog knows), [`jobs`] (their jobs in words), [`choice`] (which backup is meant), [`restore`].

pub mod choice;
pub mod jobs;
pub mod restore;
pub mod view;
