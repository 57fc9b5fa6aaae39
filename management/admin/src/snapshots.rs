//! Handlers of snapshots, clones and restores.
//!
//! Reading order: [`holdings`] (asks the nodes for their images), [`taking`], [`listing`], [`holds`], [`deleting`], [`clones`], [`flattening`], [`restores`],
//! [`changed_blocks`], [`origins`] (of replicas that come and go).

pub mod changed_blocks;
pub mod clones;
pub mod deleting;
pub mod flattening;
mod holdings;
pub mod holds;
pub mod listing;
pub mod origins;
pub mod restores;
pub mod taking;
