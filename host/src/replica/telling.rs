//! What a primary says in its node's log when its volume's state changes: who left the in-sync set and who is back, and since when requests
//! wait, and why. What it becomes itself is said where that happens.

use super::{Context, Replica};
use crate::event::Event;
use isthmus_engine::{NodeId, ReplicaId, Standing, Time, View};
use std::collections::BTreeSet;
use std::time::Duration;

/// A shorter wait is no news: each change of the set is one.
const FROZEN_FOR_LONG: Duration = Duration::from_millis(300);

/// What the log has been told, so that it is said once.
#[derive(Debug, Default)]
pub(super) struct Told {
    /// Since when its requests wait, once that was said.
    frozen: Option<Time>,
    /// Whose replicas were said to be too slow.
    slow: BTreeSet<NodeId>,
}

impl<R> Replica<R> {
    /// kvdb has another view of the volume.
    pub(super) fn tell_of_set(&mut self, context: &mut Context<'_, R>, view: &View) {
        let Some(old) = self.engine.view().map(|old| &old.configuration) else {
            return;
        };
        let new = &view.configuration;
        // One of them tells it: who is primary, or was until now.
        if new.primary.or(old.primary) != Some(self.engine.me()) || old.in_sync == new.in_sync {
            return;
        }
        let node = |replica: &ReplicaId| replica.node;
        let left = old.in_sync.difference(&new.in_sync).map(node).collect();
        let came = new.in_sync.difference(&old.in_sync).map(node).collect();
        let domains: BTreeSet<_> = new
            .in_sync
            .iter()
            .map(|replica| view.domains.get(&replica.node))
            .collect();
        let protected = view.domains.values().all(|it| domains.contains(&Some(it)));
        let said = Event::SetChanged {
            left,
            came,
            protected,
        };
        self.tell(context, said);
    }

    /// Time has passed: who is left outside of the set because it is too slow? Said when it begins; that it is back, the set says.
    pub(super) fn tell_of_slow_replicas(&mut self, context: &mut Context<'_, R>) {
        let slow = self.engine.slow_replicas(context.now);
        for replica in &slow {
            if self.told.slow.contains(&replica.node) {
                continue;
            }
            let said = Event::TooSlow {
                node: replica.node,
                probation: replica.probation,
            };
            self.tell(context, said);
        }
        self.told.slow = slow.iter().map(|replica| replica.node).collect();
    }

    /// Time has passed: do requests wait?
    pub(super) fn tell_of_freeze(&mut self, context: &mut Context<'_, R>) {
        let frozen_for = self.frozen_for(context.now);
        let said = match (frozen_for, self.told.frozen) {
            (Some(since), None) if since >= FROZEN_FOR_LONG => {
                let Standing::Serving { frozen: Some(why) } = self.engine.standing(context.now)
                else {
                    return;
                };
                self.told.frozen = Some(context.now - since);
                Event::Frozen { waited: since, why }
            }
            (None, Some(since)) => {
                self.told.frozen = None;
                let waited = context.now.since(since);
                match self.engine.is_serving() {
                    true => Event::Thawed { waited },
                    false => return,
                }
            }
            _ => return,
        };
        self.tell(context, said);
    }
}
