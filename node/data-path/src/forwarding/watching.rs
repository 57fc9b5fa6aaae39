//! Whether a forwarded client lives: its end is at the node that forwards it, which the primary asks.
//!
//! ```text
//! question: the client's number u64
//! answer:   1 | bytes acknowledged u64 | milliseconds since it was heard u64 | how often it was asked in vain u8
//!           0: there is no such client (any more)
//! ```
//!
//! Integers are little-endian. Only nodes whose tunnel tells of clients ask, and are asked.

use crate::peers::{Outlet, SERVICE_CLIENT};
use bytes::Bytes;
use isthmus_engine::NodeId;
use isthmus_nbd::{BoxFuture, ClientEnd, Seen};
use std::time::{Duration, Instant};

/// How long the other node may take for its answer. When it is gone, the session's end ends its clients.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
const ANSWER_BYTES: usize = 18;

/// The end of a client that another node forwards.
pub struct ForwardedEnd {
    outlet: Outlet,
    by: NodeId,
    number: u64,
}

impl ForwardedEnd {
    /// Of the client that `by` knows by this number.
    pub fn new(outlet: Outlet, by: NodeId, number: u64) -> ForwardedEnd {
        ForwardedEnd { outlet, by, number }
    }
}

impl ClientEnd for ForwardedEnd {
    fn look(&self) -> BoxFuture<'_, Option<Seen>> {
        Box::pin(async {
            let question = Bytes::copy_from_slice(&self.number.to_le_bytes());
            let asked = Instant::now();
            let answer = self
                .outlet
                .call(self.by, SERVICE_CLIENT, question, ANSWER_WITHIN);
            match answer.await.ok().as_deref().and_then(decode) {
                Some(seen) => seen.map(|seen| Seen {
                    silent: seen.silent.saturating_add(asked.elapsed()),
                    ..seen
                }),
                None => Some(Seen::UNKNOWN),
            }
        })
    }

    fn reset(&self) {
        // Its node does, when the tunnel ends.
    }
}

/// The answer about a client of which this is known.
pub fn encode(seen: Option<Seen>) -> Bytes {
    let Some(seen) = seen else {
        return Bytes::from_static(&[0]);
    };
    let silent_ms = u64::try_from(seen.silent.as_millis()).unwrap_or(u64::MAX);
    let mut answer = vec![1];
    answer.extend(seen.acknowledged.to_le_bytes());
    answer.extend(silent_ms.to_le_bytes());
    answer.push(seen.unanswered);
    answer.into()
}

/// What such an answer says; none when it is no such answer.
fn decode(answer: &[u8]) -> Option<Option<Seen>> {
    if answer == [0] {
        return Some(None);
    }
    let answer: &[u8; ANSWER_BYTES] = answer.try_into().ok()?;
    let number = |at: usize| answer[at..].first_chunk().copied().map(u64::from_le_bytes);
    (answer[0] == 1).then_some(Some(Seen {
        acknowledged: number(1)?,
        // Rounded up: it was heard then, or later.
        silent: Duration::from_millis(number(9)?.saturating_add(1)),
        unanswered: answer[17],
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_known_of_a_client_arrives_and_nothing_else_does() {
        let seen = Seen {
            acknowledged: u64::MAX - 7,
            silent: Duration::from_millis(70_000),
            unanswered: 9,
        };
        let answer = encode(Some(seen));
        let silent = seen.silent + Duration::from_millis(1);
        assert_eq!(decode(&answer), Some(Some(Seen { silent, ..seen })));
        assert_eq!(decode(&encode(None)), Some(None));
        for length in 0..answer.len() {
            assert_eq!(decode(&answer[..length]), None);
        }
        // What an older node answers to any question that it does not know.
        assert_eq!(decode(b""), None);
    }
}
