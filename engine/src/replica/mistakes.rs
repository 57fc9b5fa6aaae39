//! Deliberate mistakes in serving, which the simulator has to find. With none turned on, nothing here changes anything.

use super::serving::Progress;
use super::{Member, Replica};
use crate::effect::{Effect, Effects, ProposalKind};
use isthmus_mutation::Mutation;

impl Replica {
    /// By mistake, what is durable here counts as if every member had it.
    #[inline]
    pub(super) fn unless_mistaken(&self, mut progress: Progress) -> Progress {
        let own = self.log.durable();
        if Mutation::AcknowledgeBeforePeers.is_on() {
            (progress.committed, progress.applied, progress.flushed) = (own, own, own);
        }
        if Mutation::ReadUncommitted.is_on() {
            progress.applied = own;
        }
        if Mutation::FlushWithoutPeers.is_on() {
            progress.flushed = own;
        }
        progress
    }

    /// Whether acknowledgements and the right to serve do without this member.
    #[inline]
    pub(super) fn overlooks_by_mistake(&self, member: &Member) -> bool {
        let is_asked_out = matches!(self.asked, Some((ProposalKind::Shrink, _)));
        Mutation::AcknowledgeDuringShrink.is_on() && is_asked_out && member.lost.is_some()
            || Mutation::AcknowledgeWithoutSlowMembers.is_on()
                && self.slow.contains(&member.replica.node)
    }
}

/// By mistake, a flush syncs this journal only, and the members are asked at the next tick. Returns whether it did.
#[inline]
pub(super) fn syncs_alone(effects: &mut Effects) -> bool {
    let is_mistaken = Mutation::FlushWithoutPeers.is_on();
    if is_mistaken {
        effects.push(Effect::Sync);
    }
    is_mistaken
}

/// Whether a read is answered though the right to serve ended while it was fetched.
#[inline]
pub(super) fn delivers_without_right() -> bool {
    Mutation::DeliverWithoutRight.is_on()
}
