//! A returning replica keeps what it held until its resync is over, as an image without a name. If its primary is lost half way, an operator
//! who accepts the loss has an older copy to go on from, not a mixture. It is the first thing to go when the disk is full.

use super::table::{Fallback, Image, Standing};
use crate::event::Event;
use crate::replica::store_work::StoreWork;
use crate::replica::{Context, Replica};
use crate::status::OlderCopy;
use isthmus_catalog::Level;
use isthmus_engine::{BLOCK_BYTES, History, Position, Seq, SnapshotId};
use isthmus_volume::Layers;

/// From this level on no node goes back to a version without layers.
const LEVEL: Level = Level(2);

impl<R> Replica<R> {
    /// Whether what this replica holds, with the records in doubt, is to be kept through the resync that begins now.
    pub(in crate::replica) fn wants_fallback(&self, context: &Context<'_, R>) -> bool {
        context.keeps_older_copies
            && context.catalog.level >= LEVEL
            && self.maps.todo().is_none()
            && !self.health.was_unable_lately(context.now)
            // They go into the extents now, so no crash may forget them.
            && self.streams.waiting() == 0
            && self.outbox.is_all_durable()
    }

    /// Ends the top layer as the older copy. Its log ended at `end`, and all of that is with the store.
    pub(super) fn keep_fallback(&mut self, history: History, end: Seq) {
        let epoch = history.epoch_of(end).unwrap_or_default();
        let (blocks, lacks_bytes) = (self.blocks(), self.maps.todo_bytes());
        self.change_images(|table| {
            table.images.push(Image {
                snapshot: SnapshotId(0),
                cut: Position { epoch, seq: end },
                blocks,
                layer: table.top,
                standing: Standing::Fallback,
            });
            table.top += 1;
            table.fallback = Some(Fallback {
                history,
                lacks_bytes,
            });
        });
    }

    /// Another record is applied that the older copy lacks.
    #[inline]
    pub(in crate::replica) fn note_lacking(&mut self, blocks: u64) {
        if let Some(fallback) = &mut self.images.table.fallback {
            fallback.lacks_bytes = fallback.lacks_bytes.saturating_add(blocks * BLOCK_BYTES);
        }
    }

    /// Whether this replica has found the disk full since the last call.
    #[inline]
    pub(crate) fn take_found_full(&mut self) -> bool {
        std::mem::take(&mut self.images.has_found_full)
    }

    /// Some replica on this node has. Returns whether this one gives space up.
    pub(crate) fn give_fallback_up(&mut self, context: &mut Context<'_, R>) -> bool {
        let gives = self.images.table.fallback.is_some() && !self.is_named(context);
        if gives {
            self.change_images(super::Table::drop_fallback);
            self.images.has_given_fallback_up = true;
            self.tell(context, Event::OlderCopyGivenUp);
        }
        gives
    }

    pub(super) fn older_copy(&self) -> Option<OlderCopy> {
        let table = &self.images.table;
        let Some((image, fallback)) = table.fallback_image().zip(table.fallback.as_ref()) else {
            let says_so = self.images.has_given_fallback_up && !self.engine.is_whole();
            return says_so.then_some(OlderCopy::GivenUp);
        };
        Some(OlderCopy::Kept {
            last: image.cut,
            lacks_bytes: fallback.lacks_bytes.min(self.bytes),
        })
    }

    /// Whether an operator has made this replica the set. Only that drops a volume's mark.
    fn is_named(&self, context: &Context<'_, R>) -> bool {
        (context.catalog.volumes.get(&self.volume)).is_some_and(|record| {
            record.epoch > self.engine.configuration().epoch
                && record.in_sync.iter().eq([&self.engine.me()])
                && record.mark.is_none()
                && !record.is_set_void
        })
    }

    /// If so, and it is not whole, it goes back to its older copy. To be called before it takes the epoch.
    pub(in crate::replica) fn fall_back_if_named(&mut self, context: &mut Context<'_, R>) {
        let table = &self.images.table;
        if let Some((image, fallback)) = table.fallback_image().zip(table.fallback.as_ref())
            && !self.engine.is_whole()
            && !self.window.has_failed()
            && self.is_named(context)
        {
            let (history, end) = (fallback.history.clone(), image.cut.seq);
            let lacks_bytes = fallback.lacks_bytes.min(self.bytes);
            self.tell(context, Event::FellBack { lacks_bytes });
            self.with_engine(context, |engine, _, effects| {
                engine.fall_back(history, end, effects);
            });
        }
    }

    /// Everything above the older copy goes. The same at run time and in recovery.
    pub(in crate::replica) fn fall_back(&mut self, history: &History, end: Seq) {
        let Some(layer) = self.images.table.fallback_image().map(|it| it.layer) else {
            return;
        };
        let op = self.works.begin(StoreWork::Repair);
        self.store.discard(op, Layers::new(layer + 1, u32::MAX));
        self.change_images(|table| {
            table.images.retain(|image| image.layer <= layer);
            table.drop_fallback();
            table.whole_below = 0;
            for image in table.images.iter_mut().filter(|image| image.is_kept()) {
                let Position { epoch, seq } = image.cut;
                if seq <= end && history.epoch_of(seq) == Some(epoch) {
                    image.standing = Standing::Shared;
                }
            }
        });
        self.comparison.note_fallback();
    }
}
