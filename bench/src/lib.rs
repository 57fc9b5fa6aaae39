//! What the benches are made of: servers whose CPU time is counted, disks, many volumes, and tables.
//!
//! Reading order: [`server`], [`slow_disk`], [`free_flushes`], [`table`], [`picture`], [`volumes`], [`growth`], [`foreground`],
//! [`snapshots`], [`qcow2`], [`drbd`], [`device`], [`postgres`].

mod ceph;
pub mod device;
pub mod drbd;
pub mod foreground;
pub mod free_flushes;
pub mod growth;
pub mod picture;
pub mod postgres;
pub mod process;
pub mod qcow2;
pub mod server;
pub mod slow_disk;
pub mod snapshots;
pub mod table;
pub mod volumes;
