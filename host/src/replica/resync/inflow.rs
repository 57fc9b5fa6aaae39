//! Tells a lost resync question from one whose answer still waits for a narrow link.
//!
//! A question that is asked again is answered again. If answers queue for longer than the target's patience, most of the link would carry
//! duplicates. All volumes share that queue, so the evidence is counted for each source node.

use isthmus_engine::{NodeId, Time};
use std::collections::BTreeMap;
use std::time::Duration;

/// An answer that this much has overtaken is taken for lost. It is four times what a source queues for one peer.
const OVERTAKEN_BYTES_MAX: u64 = 64 << 20;

/// The blocks that this node's resyncs have received: for each source, how many bytes in all, and when last.
#[derive(Debug, Default)]
pub(crate) struct Inflow(BTreeMap<NodeId, (u64, Time)>);

impl Inflow {
    /// An answer with `bytes` of blocks has arrived.
    pub(super) fn note(&mut self, now: Time, source: NodeId, bytes: u64) {
        if bytes > 0 {
            self.0.insert(source, (self.bytes(source) + bytes, now));
        }
    }

    pub(super) fn bytes(&self, source: NodeId) -> u64 {
        self.0.get(&source).map_or(0, |(bytes, _)| *bytes)
    }

    /// Whether an answer may be queued behind others: blocks have arrived within `patience`, and not too many since [`Inflow::bytes`] was
    /// `bytes_then`.
    pub(super) fn is_busy(
        &self,
        now: Time,
        source: NodeId,
        bytes_then: u64,
        patience: Duration,
    ) -> bool {
        self.0.get(&source).is_some_and(|(bytes, at)| {
            now.since(*at) < patience && bytes - bytes_then < OVERTAKEN_BYTES_MAX
        })
    }
}
