//! Deliberate mistakes in the order of records, which the simulator must find. None is on in `isthmusd`.

use crate::replica::Replica;
use isthmus_engine::{Entry, RecordKind, Seq};
use isthmus_mutation::Mutation;
use isthmus_volume::StoreOp;

impl<R> Replica<R> {
    /// Where in the window the next record is that becomes committed: in front, unless a member is made to carry records out in another
    /// order, where that changes no content.
    pub(super) fn next_to_apply(&self, through: Seq) -> usize {
        let swaps = Mutation::CommitOutOfOrder.is_on() && !self.engine.is_serving();
        let mut records = self.window.in_doubt();
        let (Some(first), Some(second)) = (records.next(), records.next()) else {
            return 0;
        };
        let is_next = second.entry.position.seq <= through;
        usize::from(swaps && is_next && !first.entry.range.overlaps(second.entry.range))
    }

    /// A member clears blocks as soon as the record comes, ahead of those before it.
    pub(super) fn perhaps_trim_on_arrival(&mut self, entry: Entry) {
        if Mutation::TrimOutOfOrder.is_on() && entry.kind == RecordKind::Clear {
            let op = StoreOp(self.works.number());
            self.works.wake();
            self.store.clear(op, entry.range);
        }
    }

    /// Then it does not clear them when their turn has come.
    pub(super) fn was_trimmed_on_arrival(&self, entry: Entry) -> bool {
        Mutation::TrimOutOfOrder.is_on()
            && entry.kind == RecordKind::Clear
            && !self.engine.is_serving()
    }
}
