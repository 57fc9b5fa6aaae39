//! The store over a simulated disk.

mod crashes;
mod faults;
mod header_log;
mod layers;
#[path = "../../../tests/src/length.rs"]
mod length;
mod ordering;
mod pieces;
mod rig;
mod space;
