//! A node's certificates: renewed, replaced and rotated while it runs (decision 46).
//!
//! Invariants:
//! * The files are the only state. What is in force was read from them, and what the node changes is durable before it is in force.
//! * Each change replaces one file at once, and the files fit each other before and after it.
//! * Files that do not fit are neither put in force nor overwritten.
//! * An authority's key is in files and in calls between nodes, and nowhere else.
//!
//! Reading order: [`term`], [`time`] and [`warnings`] (pure), [`files`] and [`keyring`] (the disk), [`keeper`] (what is in force), [`report`]
//! (what the node says of it), [`call`] and [`signing`] (what it does for others), [`upkeep`] (its loop), [`rotation`], [`removed`].

pub mod call;
pub mod files;
pub mod keeper;
pub mod keyring;
pub mod removed;
pub mod report;
mod rotation;
pub mod signing;
pub mod term;
mod time;
pub mod upkeep;
