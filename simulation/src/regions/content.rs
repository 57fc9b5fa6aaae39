//! The byte-exact model of a volume: each block is zeroes, or follows from its place and the number of the write that made it.

use super::world::{Handle, Place};
use crate::cluster::port::HostRequest;
use bytes::Bytes;
use isthmus_engine::{BLOCK_BYTES, SnapshotId, VolumeId};
use isthmus_host::{ClientRequest, ImageRequest, Outcome};
use isthmus_simulated_disk::Random;

/// The number of a block of zeroes.
pub const ZEROES: u64 = 0;
/// The number of a block that no write has made.
pub const GARBAGE: u64 = u64::MAX;
const READ_BYTES: u64 = 1 << 20;

/// The number of each block's write.
pub type Content = Vec<u64>;

/// The data of a write. It does not compress, so transfers take time.
pub fn blocks(write: u64, first: u64, count: u64) -> Bytes {
    let mut data = Vec::with_capacity((count * BLOCK_BYTES) as usize);
    for block in first..first + count {
        let mut random = Random::new(write << 32 | block);
        data.extend(write.to_le_bytes());
        (1..BLOCK_BYTES / 8).for_each(|_| data.extend(random.next_u64().to_le_bytes()));
    }
    data.into()
}

/// The content of a whole volume's bytes.
pub fn decode(data: &[u8]) -> Content {
    let decode = |(block, place): (&[u8], u64)| {
        let write = block
            .first_chunk()
            .copied()
            .map_or(GARBAGE, u64::from_le_bytes);
        match write {
            ZEROES if block.iter().all(|it| *it == 0) => ZEROES,
            1..=0xffff_ffff if blocks(write, place, 1) == block => write,
            _ => GARBAGE,
        }
    };
    data.chunks(BLOCK_BYTES as usize)
        .zip(0..)
        .map(decode)
        .collect()
}

/// Describes the first difference. A volume reads as zeroes beyond its end.
pub fn difference(wanted: &[u64], found: &[u64]) -> Option<String> {
    let at = |content: &[u64], block: usize| content.get(block).copied().unwrap_or(ZEROES);
    let block = (0..wanted.len().max(found.len())).find(|it| at(wanted, *it) != at(found, *it))?;
    Some(format!(
        "block {block} has write {} instead of {}",
        at(found, block),
        at(wanted, block)
    ))
}

/// Reads a snapshot, or else the attached volume, at a node's host. It shares no code with the workers.
pub async fn read(
    world: &Handle,
    place: Place,
    (volume, snapshot): (VolumeId, Option<SnapshotId>),
    bytes: u64,
) -> Option<Content> {
    let mut data = Vec::new();
    for offset in (0..bytes).step_by(READ_BYTES as usize) {
        let length = READ_BYTES.min(bytes - offset);
        let request = match snapshot {
            Some(snapshot) => HostRequest::Image(snapshot, ImageRequest::Read { offset, length }),
            None => HostRequest::Submit(ClientRequest::Read { offset, length }),
        };
        let Outcome::Data(parts) = world.ask_host(place, volume, request).await else {
            return None;
        };
        parts.iter().for_each(|it| data.extend_from_slice(it));
    }
    Some(decode(&data))
}
