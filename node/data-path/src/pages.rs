//! What a node says of its replicas comes in pages, so that no answer, and no pause of its data thread, grows with their number.
//!
//! ```text
//! first volume u64 | count u32 | optionally 1 u8: without the links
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
    /// Whether the answer has the node's links. Across a cluster, those grow with the square of its nodes.
    pub has_links: bool,
}

impl Span {
    /// As many as a node can hold.
    pub const ALL: Span = Span {
        first: VolumeId(0),
        count: 1 << 16,
        has_links: true,
    };
    /// Only what the node says of itself.
    pub const NONE: Span = Span {
        first: VolumeId(0),
        count: 0,
        has_links: true,
    };

    /// That of one volume, if the node holds it.
    pub fn of(volume: VolumeId) -> Span {
        Span {
            first: volume,
            count: 1,
            has_links: true,
        }
    }

    /// As a question to a peer.
    pub fn encode(self) -> Bytes {
        let count = u32::try_from(self.count).unwrap_or(u32::MAX);
        let flag: &[u8] = if self.has_links { &[] } else { &[1] };
        [&self.first.0.to_le_bytes()[..], &count.to_le_bytes(), flag]
            .concat()
            .into()
    }

    /// What a peer asks for.
    pub fn decode(question: &[u8]) -> Span {
        let span = question.split_first_chunk().and_then(|(first, rest)| {
            Some(Span {
                first: VolumeId(u64::from_le_bytes(*first)),
                count: u32::from_le_bytes(*rest.first_chunk()?) as usize,
                has_links: rest.get(4) != Some(&1),
            })
        });
        span.unwrap_or(Span::ALL)
    }
}
