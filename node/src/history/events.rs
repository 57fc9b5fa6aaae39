//! The events that this node has seen.

use isthmus_advice::timeline::NodeEvent;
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

    /// Drops the oldest if there are too many. None goes for its age, because the clock may be wrong.
    pub fn prune(&mut self) {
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
    fn an_event_is_kept_once_until_there_are_too_many() {
        let mut events = Events::default();
        // The second is the same event, after the link has forgotten when the node went down.
        events.add([back(10, 5), back(10, 0)]);
        assert_eq!(Vec::from_iter(events.0.values()), [&back(10, 5)]);

        events.add((0..5000).map(|at_ms| back(at_ms, 0)));
        events.prune();
        assert_eq!(events.0.values().next(), Some(&back(904, 0)));
    }
}
