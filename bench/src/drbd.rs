//! Isthmus against DRBD, in emulated guests: what a write costs in instructions, disk requests and packets. Emulated time says nothing, so
//! none is reported.
//!
//! ```text
//! a1: the load, primary ───── counted link ───── b1: secondary
//!              └──────────── w1: witness ────────────┘
//! ```
//!
//! Both servers get the same kernel, disks, link and load. `tests/guest/drbd` holds what runs in the guests and in QEMU.
//!
//! Reading order: [`job`], [`server`], [`sites`], [`guest`], [`counts`], [`profile`], [`report`].

pub mod counts;
pub mod guest;
pub mod job;
pub mod profile;
pub mod report;
pub mod server;
pub mod sites;
