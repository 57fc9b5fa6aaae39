//! Volume data that leaves or enters a cluster.
//!
//! Reading order: [`volume`] (how a transfer reads and writes volumes), [`description`].

pub mod description;
pub mod volume;

pub use description::{SnapshotIdentity, VolumeDescription};
pub use volume::{Change, Changes, Image, Target, VolumeError};
