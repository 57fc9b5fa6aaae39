//! The controllers by which a cluster looks after itself (decision 79). The jobs that move the replicas are in [`crate::jobs::evacuation`].
//!
//! Reading order: [`rebuilds`], [`maintenance`], [`usage`].

pub mod evictions;
pub mod maintenance;
pub mod rebuilds;
mod repairs;
pub mod usage;
