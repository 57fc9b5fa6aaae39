//! Deliberate mistakes in the order of records, which the simulator must find. None is on in `isthmusd`.

use crate::mirror::Mirror;
use isthmus_engine::Seq;
use isthmus_mutation::Mutation;

impl<R> Mirror<R> {
    /// Where in the window the next record is that becomes committed: in front, unless a member is made to carry records out in another
    /// order, where that changes no content.
    pub(super) fn next_to_apply(&self, through: Seq) -> usize {
        let swaps = Mutation::CommitOutOfOrder.is_on() && !self.engine.is_serving();
        let (Some(first), Some(second)) = (self.window.front(), self.window.get(1)) else {
            return 0;
        };
        let is_next = second.entry.position.seq <= through;
        usize::from(swaps && is_next && !first.entry.range.overlaps(second.entry.range))
    }
}
