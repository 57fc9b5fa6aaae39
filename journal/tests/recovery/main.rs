//! The journal over the simulated disk: crashes, damage, bounds and decoders.

mod crash;
mod damage;
mod decoder;
mod doubling;
mod failed_sync;
#[path = "../../../tests/src/length.rs"]
mod length;
mod world;
