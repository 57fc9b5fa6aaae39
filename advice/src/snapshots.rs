//! Snapshots, and what is made of them. The catalog says which there are; each node says which images it holds.
//!
//! Reading order: [`names`], [`held`], [`shown`], [`of_volume`], [`restoring`], [`flattening`].

pub mod flattening;
pub mod held;
pub mod names;
pub mod of_volume;
pub mod restoring;
pub mod shown;
