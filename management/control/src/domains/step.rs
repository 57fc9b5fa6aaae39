//! The next step of a domain update.

use crate::controller::View;
use crate::domains::fence::Fence;
use isthmus_catalog::{Catalog, DomainUpdate, UpdateAction, UpdateEnd};
use isthmus_engine::Time;
use std::time::Duration;

/// How long one leader tries before it gives an update up: long enough for a node to be started by hand.
pub const UPDATE_TIME_MAX: Duration = Duration::from_secs(600);

/// An update that this leader works on.
#[derive(Debug)]
pub struct Update {
    revision: u64,
    since: Time,
    fence: Fence,
}

/// What to do now.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing yet: what it waits for, in words.
    Wait(String),
    /// It ends.
    End(UpdateEnd),
}

impl Update {
    /// An update that this leader sees for the first time. Its own grants last for `lease`.
    pub fn new(catalog: &Catalog, now: Time, lease: Duration) -> Update {
        Update {
            revision: catalog.revision,
            since: now,
            fence: Fence::new(catalog.revision, lease),
        }
    }

    /// What to do now.
    pub fn step(&mut self, view: &View<'_>, record: &DomainUpdate) -> Step {
        let next = match record.action {
            UpdateAction::Deactivate => self.deactivation(view, record),
            UpdateAction::Activate => self.activation(view, record),
        };
        match next {
            Ok(end) => Step::End(end),
            Err(waits) if view.now.since(self.since) >= UPDATE_TIME_MAX => {
                let reason = format!(
                    "given up after {} minutes: {waits}",
                    UPDATE_TIME_MAX.as_secs() / 60
                );
                Step::End(UpdateEnd::Failed { reason })
            }
            Err(waits) => Step::Wait(waits),
        }
    }

    fn deactivation(
        &mut self,
        view: &View<'_>,
        record: &DomainUpdate,
    ) -> Result<UpdateEnd, String> {
        // Both run at the same time; what is missing in both is said.
        let votes = votes_moved(view);
        let fence = self.fence.prove(view, record.domain);
        match (votes, fence) {
            (Ok(()), Ok(proof)) => Ok(UpdateEnd::Deactivated {
                proof: proof.into_text(),
            }),
            (Err(votes), Err(fence)) => Err(format!("{fence}; {votes}")),
            (Err(waits), Ok(_)) | (Ok(()), Err(waits)) => Err(waits),
        }
    }

    fn activation(&mut self, view: &View<'_>, record: &DomainUpdate) -> Result<UpdateEnd, String> {
        let mut nodes = view.catalog.nodes_with_store(record.domain).peekable();
        // Where all nodes are diskless there is nothing that has to catch up.
        let (mut answers, mut silent) = (nodes.peek().is_none(), Vec::new());
        for (id, node) in nodes {
            let Some(report) = view.registered(id) else {
                silent.push(node.name.as_str());
                continue;
            };
            if report.process.acted_on_revision < self.revision {
                return Err(format!("{} catches up with kvdb", node.name));
            }
            answers = true;
        }
        if !answers {
            return Err(format!(
                "none of its nodes is both reachable and registered: start {}",
                silent.join(" or ")
            ));
        }
        votes_moved(view)?;
        Ok(UpdateEnd::Activated)
    }
}

/// Whether nobody votes who should not, and everybody does who should and answers: who does not can't be waited for, and gets its vote when it is back.
fn votes_moved(view: &View<'_>) -> Result<(), String> {
    let answering = view.answering();
    let wanted = view.catalog.voters(&answering, view.voters);
    let mut missing = wanted.difference(view.voters);
    if view.voters.is_subset(&wanted) && !missing.any(|node| answering.contains(node)) {
        return Ok(());
    }
    let names: Vec<&str> = wanted
        .iter()
        .filter_map(|id| view.catalog.nodes.get(id))
        .map(|node| node.name.as_str())
        .collect();
    Err(format!("kvdb's votes move to {}", names.join(", ")))
}
