//! Difference streams.

use crate::random::Random;
use crate::target::{Expect, Target, Verdict};
use isthmus_transfer::stream::{Decoder, Encoder, Header, Item, Record, StreamError};

const BLOCK: u64 = 4096;
const HEAD_BYTES: usize = 40;

/// [`Decoder`].
pub struct Streams;

impl Target for Streams {
    fn name(&self) -> &'static str {
        "difference-stream"
    }

    fn seed(&mut self, random: &mut Random) -> Vec<u8> {
        let mut header = Header::default();
        (header.volume.name, header.volume.bytes) =
            (random.name(), BLOCK << (10 + random.below(26)));
        let (mut encoder, mut bytes) = (
            Encoder::new(&header, !random.once_in(4)),
            header.encode().to_vec(),
        );
        for _ in 0..random.below(5) {
            let offset = encoder.position() + random.below(3) * BLOCK;
            let record = match random.below(4) {
                0 => Record::Mark(offset),
                1 => Record::Zero {
                    offset,
                    length: (1 + random.below(200)) * BLOCK,
                },
                _ => Record::Data {
                    offset,
                    data: random.bytes(64).repeat(64).into(),
                },
            };
            encoder.record(&record, &mut bytes);
        }
        encoder.trailer(&mut bytes);
        bytes
    }

    /// The seeds' snapshot ids are all zero, and the frames' checksums start from those.
    fn reseal(&self, bytes: &mut Vec<u8>, _: &mut Random) {
        let length = |bytes: &[u8], at: usize| {
            Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?) as usize)
        };
        let Some(mut at) = length(bytes, 12)
            .map(|it| 16 + it)
            .filter(|end| end + 4 <= bytes.len())
        else {
            return;
        };
        let checksum = crc32fast::hash(&bytes[..at]);
        bytes[at..at + 4].copy_from_slice(&checksum.to_le_bytes());
        at += 4;
        while let Some(stored) = length(bytes, at + 4).filter(|_| at + HEAD_BYTES <= bytes.len()) {
            let (head, rest) = bytes[at..].split_at_mut(HEAD_BYTES);
            head[32..36]
                .copy_from_slice(&crc32fast::hash(&rest[..stored.min(rest.len())]).to_le_bytes());
            let mut hasher = crc32fast::Hasher::new_with_initial(crc32fast::hash(&[0; 24]));
            hasher.update(&head[..36]);
            head[36..].copy_from_slice(&hasher.finalize().to_le_bytes());
            at += HEAD_BYTES + stored;
        }
    }

    fn input_bytes_max(&self) -> usize {
        32 << 10
    }

    fn memory_bytes_max(&self, input_bytes: usize) -> usize {
        // One frame's data, and the header's maps.
        (2 << 20) + 64 * input_bytes
    }

    fn is_sealed(&self) -> bool {
        true
    }

    fn refuses_prefixes(&self) -> bool {
        true
    }

    fn run(&mut self, input: &[u8], _: Expect) -> Verdict {
        let whole = decode(input, input.len().max(1));
        assert_eq!(whole, decode(input, 97), "the size of the pieces matters");
        Verdict::of(&whole.ok())
    }
}

/// Returns where the last record ends.
fn decode(input: &[u8], piece_bytes: usize) -> Result<u64, StreamError> {
    let (mut decoder, mut end, mut volume_bytes) = (Decoder::default(), 0, 0);
    for piece in input.chunks(piece_bytes) {
        decoder.push(piece);
        while let Some(item) = decoder.next_item()? {
            match item {
                Item::Header(header, _) => {
                    (end, volume_bytes) = (header.offset, header.volume.bytes)
                }
                Item::Frame(frame) => {
                    let (offset, length) = frame.record()?.range();
                    assert!(
                        offset >= end && offset + length <= volume_bytes,
                        "{length} bytes at {offset}"
                    );
                    assert!(
                        (offset | length).is_multiple_of(BLOCK),
                        "{length} bytes at {offset}"
                    );
                    end = offset + length;
                }
                Item::Trailer(_) => {}
            }
        }
    }
    decoder.finish().map(|()| end)
}
