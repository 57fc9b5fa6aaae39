//! What a returning replica wrote that its new primary never had (fault table row 16): it is overwritten, and said to be.

use crate::event::Event;
use crate::replica::{Context, Replica};
use crate::status::Overwritten;
use isthmus_engine::{BLOCK_BYTES, Change, Seq, Time};

impl<R> Replica<R> {
    /// To be called before the change is made: then its records are still here.
    pub(in crate::replica) fn tell_what_is_overwritten(
        &mut self,
        context: &mut Context<'_, R>,
        change: &Change,
    ) {
        let Change::Rebase {
            primary,
            common: Some(common),
            committed,
            ..
        } = change
        else {
            return;
        };
        let Some(overwritten) = self.held_alone(*common, *committed, context.now) else {
            return;
        };
        let Overwritten {
            acknowledged,
            in_doubt,
            ..
        } = overwritten;
        let event = Event::Overwritten {
            primary: primary.node,
            acknowledged,
            in_doubt,
        };
        self.tell(context, event);
        context.outputs.overwritten.push((self.volume, overwritten));
        self.resync.overwritten = Some(overwritten);
    }

    /// The records behind `common`; none when there are none.
    fn held_alone(&self, common: Seq, committed: Seq, at: Time) -> Option<Overwritten> {
        let acknowledged = committed.0.saturating_sub(common.0);
        let entries = self.window.in_doubt().map(|doubtful| &doubtful.entry);
        let (mut in_doubt, mut bytes) = (0, 0);
        for entry in entries.filter(|entry| entry.position.seq > common) {
            in_doubt += 1;
            bytes += entry.range.count * BLOCK_BYTES;
        }
        (acknowledged + in_doubt > 0).then_some(Overwritten {
            acknowledged,
            in_doubt,
            // What was committed is in the extents, and its records may be gone.
            bytes: (acknowledged == 0).then_some(bytes),
            at,
        })
    }
}
