//! A volume as a block device of this machine.
//!
//! A process of its own ([`process`]) takes the volume's requests to an NBD server ([`requests`], [`nbd`]). It gets them from the kernel's
//! NBD client ([`device::kernel`], [`transmission`]) where there is one; else it serves the volume as one file by FUSE ([`export`]), and a loop device
//! ([`device::loop_device`]) makes a block device of that. The process outlives the one that started it ([`attachments`]), and waits through restarts of
//! `isthmusd`: I/O pauses meanwhile.
//!
//! The CSI driver stays with the local node. `isthmusd attach` follows the primary ([`route`]), to other machines over TLS ([`link`], [`tls`]).
//!
//! What is attached is asked of the kernel: [`mounts`], [`device`]s, their [`users`], and a lock that only a living process holds.
//!
//! An encrypted volume has a [`luks`] mapping on top. It gets its header only if it is [`blank`].
//!
//! The rest fits a device into its host: [`partitions`] and `udev`, the [`guard`] for a killed process, and [`shutdown`]. The last two
//! run in a `companion` process.
//!
//! [`browse`] mounts a snapshot or a backup read-only, without an attachment.

pub mod attachments;
pub mod blank;
pub mod browse;
mod companion;
pub mod device;
pub mod export;
pub mod guard;
pub mod link;
pub mod luks;
mod mark;
pub mod mounts;
pub mod nbd;
pub mod partitions;
pub mod process;
pub mod requests;
pub mod route;
pub mod shutdown;
pub mod tls;
pub mod transmission;
mod udev;
pub mod users;

pub use attachments::{AttachError, Attachments, Launch};
