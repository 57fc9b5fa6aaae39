//! Volume data that leaves or enters a cluster.
//!
//! Reading order: [`volume`] (how a transfer reads and writes volumes), [`description`], [`stream`], [`digests`].

pub mod description;
pub mod digests;
pub mod stream;
pub mod volume;

pub use description::{SnapshotIdentity, VolumeDescription};
pub use volume::{Change, Changes, Image, Target, VolumeError};
