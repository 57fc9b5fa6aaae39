//! What the benches are made of: servers whose CPU time is counted, fio's jobs and figures, the floor, many volumes, and tables.
//!
//! Reading order: [`server`], [`floor`], [`bare`], [`slow_disk`], [`table`], [`picture`], [`volumes`], [`growth`], [`foreground`], [`kvdb_member`],
//! [`kvdb_rivals`], [`snapshots`], [`qcow2`], [`drbd`], [`device`], [`postgres`].

pub mod bare;
mod ceph;
pub mod device;
pub mod drbd;
pub mod floor;
pub mod foreground;
pub mod growth;
pub mod kvdb_member;
pub mod kvdb_rivals;
pub mod picture;
pub mod postgres;
pub mod process;
pub mod qcow2;
pub mod server;
pub mod slow_disk;
pub mod snapshots;
pub mod table;
pub mod volumes;
