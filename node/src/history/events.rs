//! The events that this node has seen.

use isthmus_advice::timeline::NodeEvent;
use isthmus_api::HISTORY_SECONDS;
use std::collections::BTreeMap;

/// About 1 MiB.
const EVENTS_MAX: usize = 4096;

/// The time of an event in ms, and a checksum that tells events of one time apart.
pub type EventId = (u64, u32);

/// Oldest first.
#[derive(Debug, Default)]
pub struct Events(pub BTreeMap<EventId, NodeEvent>);

impl Events {
    /// Adds the events that are new.
    pub fn add(&mut self, events: impl IntoIterator<Item = NodeEvent>) {
        for event in events {
            let digest = crc32fast::hash(format!("{:?}", event.identity()).as_bytes());
            self.0.entry((event.at_ms(), digest)).or_insert(event);
        }
    }

    /// Drops those that are too old or too many.
    pub fn prune(&mut self, now_ms: u64) {
        let oldest_ms = now_ms.saturating_sub(HISTORY_SECONDS * 1000);
        self.0 = self.0.split_off(&(oldest_ms, 0));
        while self.0.len() > EVENTS_MAX {
            self.0.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_api::{SeenEvent, SeenKind};

    fn back(at_ms: u64, since_ms: u64) -> NodeEvent {
        NodeEvent::Seen(SeenEvent {
            at_ms,
            from: "a1".into(),
            kind: SeenKind::NodeBack,
            subject: "b1".into(),
            since_ms,
            reason: String::new(),
        })
    }

    #[test]
    fn an_event_is_kept_once_and_for_a_week_unless_there_are_too_many() {
        let mut events = Events::default();
        // The second is the same event, after the link has forgotten when the node went down.
        events.add([back(10, 5), back(10, 0)]);
        events.prune(HISTORY_SECONDS * 1000 + 10);
        assert_eq!(Vec::from_iter(events.0.values()), [&back(10, 5)]);
        events.prune(HISTORY_SECONDS * 1000 + 11);
        assert!(events.0.is_empty());

        events.add((0..5000).map(|at_ms| back(at_ms, 0)));
        events.prune(5000);
        assert_eq!(events.0.values().next(), Some(&back(904, 0)));
    }
}
