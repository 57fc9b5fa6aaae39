//! Snapshots, and what is made of them. The catalog says which there are; each node says which images it holds.
//!
//! Reading order: [`names`], [`held`], [`holds`], [`shown`], [`of_volume`], [`restoring`], [`restore_space`], [`flattening`].

pub mod flattening;
pub mod held;
pub mod holds;
pub mod names;
pub mod of_volume;
pub mod restore_space;
pub mod restoring;
pub mod shown;
