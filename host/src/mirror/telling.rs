//! What a primary says in its node's log when its volume's state changes: who left the in-sync set and who is back, and since when requests
//! wait, and why. What it becomes itself is said where that happens.

use super::{Context, Mirror};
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

impl<R> Mirror<R> {
    /// kvdb has another view of the volume.
    pub(super) fn tell_of_set(&self, context: &mut Context<'_, R>, view: &View) {
        let Some(old) = self.engine.view().map(|old| &old.configuration) else {
            return;
        };
        let new = &view.configuration;
        // One of them tells it: who is primary, or was until now.
        if new.primary.or(old.primary) != Some(self.engine.me()) || old.in_sync == new.in_sync {
            return;
        }
        let names = |replicas: &mut dyn Iterator<Item = &ReplicaId>| {
            let names: Vec<String> = replicas
                .map(|replica| context.catalog.node_name(replica.node))
                .collect();
            names.join(", ")
        };
        let left = names(&mut old.in_sync.difference(&new.in_sync));
        let came = names(&mut new.in_sync.difference(&old.in_sync));
        let domains: BTreeSet<_> = new
            .in_sync
            .iter()
            .map(|replica| view.domains.get(&replica.node))
            .collect();
        let is_protected = view.domains.values().all(|it| domains.contains(&Some(it)));
        let protected = match is_protected {
            true => "each site holds every acknowledged write",
            false => "UNPROTECTED: not each site holds every acknowledged write now",
        };
        let said = match (left.as_str(), came.as_str()) {
            (left, "") => format!("left the in-sync set: {left}; {protected}"),
            ("", came) => format!("in sync again: {came}; {protected}"),
            (left, came) => format!("in sync now: {came}, not any more: {left}; {protected}"),
        };
        context.outputs.events.push((self.volume, said));
    }

    /// Time has passed: who is left outside of the set because it is too slow? Said when it begins; that it is back, the set says.
    pub(super) fn tell_of_slow_replicas(&mut self, context: &mut Context<'_, R>) {
        let slow = self.engine.slow_replicas(context.now);
        for replica in &slow {
            if self.told.slow.contains(&replica.node) {
                continue;
            }
            let said = format!(
                "too slow: nobody waits for the replica on {} (its disk, its process or the link to it takes too long); it is in the set again once it has kept \
                 pace for {} s",
                context.catalog.node_name(replica.node),
                replica.probation.as_secs().max(1)
            );
            context.outputs.events.push((self.volume, said));
        }
        self.told.slow = slow.iter().map(|replica| replica.node).collect();
    }

    /// Time has passed: do requests wait?
    pub(super) fn tell_of_freeze(&mut self, context: &mut Context<'_, R>) {
        let frozen_for = self.frozen_for(context.now);
        let said = match (frozen_for, self.told.frozen) {
            (Some(since), None) if since >= FROZEN_FOR_LONG => {
                let Standing::Serving {
                    frozen: Some(reason),
                } = self.engine.standing(context.now)
                else {
                    return;
                };
                self.told.frozen = Some(context.now - since);
                format!("FROZEN: requests wait: {reason}")
            }
            (None, Some(since)) => {
                self.told.frozen = None;
                let waited = context.now.since(since).as_millis();
                match self.engine.is_serving() {
                    true => format!("answers again, after {waited} ms"),
                    false => return,
                }
            }
            _ => return,
        };
        context.outputs.events.push((self.volume, said));
    }
}
