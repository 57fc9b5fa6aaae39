//! The limits of the machine. Near one, a node refuses what is new and goes on with what is there (decision 39).
//!
//! No limit is remembered: each can be changed while the process runs.
//!
//! Reading order: [`open_files`], [`threads`], [`crate::memory`] (what the kernel says), [`needs`] (what a node needs of each), [`clients`] (what
//! NBD clients get), [`crate::cluster::placing`] (what a node is asked about a new replica).

pub mod clients;
pub mod needs;
pub mod open_files;
pub mod threads;
