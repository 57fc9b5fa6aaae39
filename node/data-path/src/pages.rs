//! What a node says of its replicas comes in pages, so that no answer, and no pause of its data thread, grows with their number.
//!
//! ```text
//! first volume u64 | count u32
//! ```
//! An empty question asks for all. The first release asks so, and answers any question with all.

use bytes::Bytes;
use isthmus_engine::VolumeId;

/// Which of a node's replicas are asked for, in the order of their volumes' ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// None before this volume's.
    pub first: VolumeId,
    /// So many at most.
    pub count: usize,
}

impl Span {
    /// As many as a node can hold.
    pub const ALL: Span = Span {
        first: VolumeId(0),
        count: 1 << 16,
    };
    /// Only what the node says of itself.
    pub const NONE: Span = Span {
        first: VolumeId(0),
        count: 0,
    };

    /// That of one volume, if the node holds it.
    pub fn of(volume: VolumeId) -> Span {
        Span {
            first: volume,
            count: 1,
        }
    }

    /// As a question to a peer.
    pub fn encode(self) -> Bytes {
        let count = u32::try_from(self.count).unwrap_or(u32::MAX);
        [&self.first.0.to_le_bytes()[..], &count.to_le_bytes()]
            .concat()
            .into()
    }

    /// What a peer asks for.
    pub fn decode(question: &[u8]) -> Span {
        let span = question.split_first_chunk().and_then(|(first, rest)| {
            Some(Span {
                first: VolumeId(u64::from_le_bytes(*first)),
                count: u32::from_le_bytes(*rest.first_chunk()?) as usize,
            })
        });
        span.unwrap_or(Span::ALL)
    }
}
