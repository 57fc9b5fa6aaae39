//! What the benches are made of: servers whose CPU time is counted, fio's jobs and figures, the floor, many volumes, and tables.
//!
//! Reading order: [`fio`], [`server`], [`floor`], [`bare`], [`slow_disk`], [`table`], [`picture`], [`http`], [`volumes`], [`growth`], [`foreground`], [`kvdb_member`],
//! [`kvdb_rivals`], [`snapshots`], [`qcow2`], [`drbd`].

pub mod bare;
mod ceph;
pub mod drbd;
pub mod fio;
pub mod floor;
pub mod foreground;
pub mod growth;
pub mod http;
pub mod kvdb_member;
pub mod kvdb_rivals;
pub mod picture;
pub mod qcow2;
pub mod server;
pub mod slow_disk;
pub mod snapshots;
pub mod table;
pub mod volumes;
