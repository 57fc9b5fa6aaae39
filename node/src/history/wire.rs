//! The messages between a node and its history process: each is its length (u32, little-endian), and then bincode.
//!
//! The process first sends a [`Reply`] with all entries, and then an empty one for each [`Batch`]. It ends after a failure.

use anyhow::ensure;
use bincode::{Decode, Encode};

const MESSAGE_BYTES_MAX: usize = 64 << 20;

pub type Key = Vec<u8>;
pub type Entries = Vec<(Key, Vec<u8>)>;
pub type Reply = Result<Entries, Failure>;

/// Changes that are saved together or not at all.
#[derive(Debug, Default, Encode, Decode)]
pub struct Batch {
    pub added: Entries,
    pub removed: Vec<Key>,
}

#[derive(Debug, Encode, Decode, thiserror::Error)]
pub enum Failure {
    /// The files may be intact.
    #[error("its disk is nearly full")]
    NoRoom,
    /// The process of the node's previous run may still wait for the disk.
    #[error("another process uses its files")]
    InUse,
    #[error("{0}")]
    Other(String),
}

pub fn encode(message: &impl Encode) -> anyhow::Result<Vec<u8>> {
    let body = bincode::encode_to_vec(message, bincode::config::standard())?;
    Ok([&u32::try_from(body.len())?.to_le_bytes()[..], &body].concat())
}

/// A buffer for the message whose length this is.
pub fn buffer(length: [u8; 4]) -> anyhow::Result<Vec<u8>> {
    let bytes = u32::from_le_bytes(length) as usize;
    ensure!(bytes <= MESSAGE_BYTES_MAX, "a message has {bytes} bytes");
    Ok(vec![0; bytes])
}

pub fn decode<T: Decode<()>>(body: &[u8]) -> anyhow::Result<T> {
    let config = bincode::config::standard().with_limit::<MESSAGE_BYTES_MAX>();
    Ok(bincode::decode_from_slice(body, config)?.0)
}
