//! The real disk: the files of one data directory behind [`isthmus_journal::Disk`], and the lock that keeps a second
//! process out of that directory.
//!
//! The thread that calls [`FileDisk`] does not wait for the device while it has anything else to do: what the page cache can answer
//! is answered at once, all else goes to worker threads or to a ring; the one exception is in `lone`. Reads, buffered writes, syncs and durable writes have threads of
//! their own, so that a long sync holds up neither a read nor the journal.
//!
//! Reading order: [`file_disk`] (the seam), `open_file` (what is done to one file), `workers` (who does it),
//! `file_table` (which files are open), `descriptors` (how many may be), `errands` (threads for what is rare), [`modes`],
//! `ring` (durable writes without a thread), `lone` (those that are waited for), `bypass` (long writes without the page cache),
//! `folders` (names, and how they are made durable), `aligned`, [`lock`], [`platform`].

mod aligned;
mod bypass;
mod calls;
mod descriptors;
mod errands;
pub mod file_disk;
mod file_table;
mod folders;
pub mod lock;
mod lone;
pub mod modes;
mod open_file;
pub mod platform;
mod ring;
mod shared_counter;
mod workers;

pub use file_disk::FileDisk;
pub use lock::DirectoryLock;
pub use shared_counter::SharedCounter;
