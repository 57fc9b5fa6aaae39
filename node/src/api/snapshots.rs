//! Snapshots, and what is made of them. The catalog says which there are; each node says which images it holds.
//!
//! Modules in reading order: [`names`] (what a request means), [`holdings`] (what the nodes have), [`taking`], [`listing`] with [`shown`],
//! [`deleting`], [`clones`], [`restores`], [`changed_blocks`] (handlers), [`origins`] (of replicas that come and go), and [`of_volume`] (what a volume shows of all this).

pub mod changed_blocks;
pub mod clones;
pub mod deleting;
pub mod held;
mod holdings;
pub mod listing;
pub mod names;
pub mod of_volume;
pub mod origins;
pub mod restores;
mod restoring;
mod shown;
pub mod taking;
