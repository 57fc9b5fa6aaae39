//! The history in memory, and its form as keys and values.
//!
//! ```text
//! key:   kind u8 (0 to 2: a sample's tier; 3: an event) | time u64 | checksum u32 (0 for a sample); big-endian
//! value: a sample in bincode, or an event in JSON
//! ```

use super::events::Events;
use super::wire::Key;
use crate::latencies::{Ledger, SampleId, Tier};
use isthmus_advice::timeline::NodeEvent;
use parking_lot::Mutex;
use std::collections::BTreeSet;

const EVENT: u8 = 3;

/// A node's latencies and events of the last week.
#[derive(Debug, Default)]
pub struct History {
    pub latencies: Mutex<Ledger>,
    events: Mutex<Events>,
}

impl History {
    /// Adds the events that are new, and drops old ones.
    pub fn note_events(&self, seen: Vec<NodeEvent>) {
        let mut events = self.events.lock();
        events.add(seen);
        events.prune();
    }

    /// Oldest first.
    pub fn events(&self) -> Vec<NodeEvent> {
        self.events.lock().0.values().cloned().collect()
    }

    pub(super) fn keys(&self) -> BTreeSet<Key> {
        let of_sample = |id: SampleId| key(id.tier as u8, id.at_seconds, 0);
        let mut keys = BTreeSet::from_iter(self.latencies.lock().ids().map(of_sample));
        let events = self.events.lock();
        keys.extend((events.0.keys()).map(|(at_ms, digest)| key(EVENT, *at_ms, *digest)));
        keys
    }

    /// None if the entry is gone.
    pub(super) fn value(&self, key: &Key) -> Option<Vec<u8>> {
        let (kind, time, digest) = parts(key)?;
        match kind {
            EVENT => serde_json::to_vec(self.events.lock().0.get(&(time, digest))?).ok(),
            _ => self.latencies.lock().encode(sample_id(kind, time)?),
        }
    }

    /// Adds a saved entry, unless it can't be read.
    pub(super) fn restore(&self, key: &Key, value: &[u8]) {
        match parts(key) {
            Some((EVENT, ..)) => self.events.lock().add(serde_json::from_slice(value).ok()),
            Some((kind, time, _)) => {
                if let Some(id) = sample_id(kind, time) {
                    self.latencies.lock().restore(id, value);
                }
            }
            None => {}
        }
    }
}

fn key(kind: u8, time: u64, digest: u32) -> Key {
    [&[kind][..], &time.to_be_bytes(), &digest.to_be_bytes()].concat()
}

fn parts(key: &[u8]) -> Option<(u8, u64, u32)> {
    let (kind, rest) = key.split_first()?;
    let (time, digest) = rest.split_first_chunk()?;
    let digest = u32::from_be_bytes(digest.try_into().ok()?);
    Some((*kind, u64::from_be_bytes(*time), digest))
}

fn sample_id(kind: u8, at_seconds: u64) -> Option<SampleId> {
    let tier = *Tier::ALL.get(usize::from(kind))?;
    Some(SampleId { at_seconds, tier })
}
