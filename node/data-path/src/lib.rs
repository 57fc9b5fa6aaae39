//! The part of `isthmusd` that requests pass: it joins NBD, the host, the disk and the transport. It is a crate so that a build can
//! optimize it without the rest of the node (decision 41).
//!
//! Reading order: [`serve`] (what the node sees of it), [`process`] (what it gets from the node), [`replicas`] (of a node with a store),
//! [`forwarding`] (of one without), [`data_thread`], [`peers`], [`detour`], [`pages`].

pub mod alarm;
pub mod clock;
pub mod counters;
pub mod data_thread;
pub mod detour;
mod export_name;
pub mod forwarding;
mod image_name;
pub mod pages;
pub mod peers;
pub mod process;
pub mod random;
pub mod replicas;
pub mod serve;

pub use export_name::{is_attachment, is_shared, snapshot_of, volume_of};
