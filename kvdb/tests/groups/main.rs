//! Groups of kvdb in one process, over disks that survive them and a network that can be cut.

#![allow(clippy::unwrap_used)]

mod cluster;
mod generations;
mod group;
