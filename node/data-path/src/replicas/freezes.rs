//! The last times that I/O froze and thawed on this node.

use isthmus_api::{SeenEvent, SeenKind};
use isthmus_catalog::Catalog;
use isthmus_engine::NodeId;
use isthmus_host::Event;
use std::collections::VecDeque;
use std::time::Duration;

/// Events that are kept. They travel with everything that the node says of itself.
const KEPT_MAX: usize = 64;

/// Newest first.
#[derive(Debug, Default)]
pub struct Freezes(VecDeque<SeenEvent>);

impl Freezes {
    /// Keeps an event of the volume with this name, if it begins or ends a freeze.
    pub fn note(&mut self, at_ms: u64, me: NodeId, volume: &str, event: &Event, catalog: &Catalog) {
        let ago = |waited: &Duration| {
            at_ms.saturating_sub(u64::try_from(waited.as_millis()).unwrap_or(u64::MAX))
        };
        let last = self.0.iter().find(|seen| seen.subject == volume);
        let frozen = last.filter(|seen| seen.kind == SeenKind::IoFrozen);
        let (kind, since_ms, reason) = match (event, frozen.map(|seen| seen.since_ms)) {
            (Event::Frozen { waited, why }, _) => {
                let why = why.words(|node| catalog.node_name(node));
                (SeenKind::IoFrozen, ago(waited), why)
            }
            (Event::Thawed { waited }, since_ms) => {
                let since_ms = since_ms.unwrap_or(ago(waited));
                (SeenKind::IoThawed, since_ms, String::new())
            }
            (Event::Demoted, Some(since_ms)) => {
                (SeenKind::IoGivenUp, since_ms, "primary no more".into())
            }
            _ => return,
        };
        self.0.push_front(SeenEvent {
            at_ms,
            from: catalog.node_name(me),
            kind,
            subject: volume.to_owned(),
            since_ms,
            reason,
        });
        self.0.truncate(KEPT_MAX);
    }

    /// Oldest first.
    pub fn list(&self) -> Vec<SeenEvent> {
        self.0.iter().rev().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_engine::Wait;

    #[test]
    fn a_demotion_ends_a_freeze_once_and_only_the_last_events_are_kept() {
        let (mut freezes, catalog) = (Freezes::default(), Catalog::default());
        let (waited, why) = (Duration::from_millis(300), Wait::Majority);
        let frozen = Event::Frozen { waited, why };
        for at_ms in 900..=1000 {
            for event in [&frozen, &Event::Demoted, &Event::Demoted] {
                freezes.note(at_ms, NodeId(1), "db", event, &catalog);
            }
        }
        let kept: Vec<_> = freezes
            .list()
            .iter()
            .map(|it| (it.kind, it.since_ms))
            .collect();
        assert_eq!(
            kept[KEPT_MAX - 2..],
            [(SeenKind::IoFrozen, 700), (SeenKind::IoGivenUp, 700)]
        );
    }
}
