//! What is asked of kvdb: one thing at a time, and again if nothing comes of it.

use super::Replica;
use crate::effect::{Effect, Effects, Proposal, ProposalKind};
use crate::ids::ReplicaId;
use crate::time::Time;
use std::collections::BTreeSet;
use std::time::Duration;

/// After how long a proposal without an answer, or whose answer changed nothing, is made again.
const PROPOSAL_PATIENCE: Duration = Duration::from_secs(1);

impl Replica {
    /// Asks kvdb, unless something was asked just now. Returns whether it did.
    pub(super) fn propose(
        &mut self,
        now: Time,
        kind: ProposalKind,
        replicas: BTreeSet<ReplicaId>,
        effects: &mut Effects,
    ) -> bool {
        if self
            .asked
            .is_some_and(|(_, at)| now.since(at) < PROPOSAL_PATIENCE)
        {
            return false;
        }
        let epoch = match (kind, &self.view) {
            (ProposalKind::Promote, Some(view)) => view.configuration.epoch,
            // A change that was asked for before may have given it a newer epoch, which it does not take any more.
            (ProposalKind::Release, Some(view)) if self.takes_no_part() => view.configuration.epoch,
            _ => self.configuration.epoch,
        };
        self.asked = Some((kind, now));
        effects.push(Effect::Propose(Proposal {
            kind,
            epoch,
            replicas,
        }));
        true
    }

    /// kvdb has answered the last proposal. A refusal or a failure is asked again later, if it still is wanted then.
    pub fn on_answer(&mut self, now: Time, done: bool) {
        if done {
            return;
        }
        if let Some((_, at)) = &mut self.asked {
            // Asked again after a pause, not at once: kvdb may be without a leader.
            *at = now - (PROPOSAL_PATIENCE - PROPOSAL_PATIENCE / 5);
        }
    }
}
