//! The difference stream: a snapshot's data, or its changes since an older snapshot, as a sequence of bytes (decision 71).
//!
//! ```text
//!   header ──▶ frames of data, zeroes or progress, by ascending offset ──▶ trailer
//! ```
//! Each frame names the end of the one before it. So a missing frame is noticed, and a broken stream can be continued at its last frame.
//!
//! Reading order: [`header`], [`frame`] (the encoder), [`decoder`], [`send`] (from an image), [`receive`] (into a volume).

pub mod decoder;
pub mod error;
pub mod frame;
pub mod header;
pub mod receive;
pub mod send;

#[cfg(test)]
mod tests;

pub use decoder::{Decoder, Frame, Item};
pub use error::StreamError;
pub use frame::{Encoder, Record};
pub use header::{Header, Point};
