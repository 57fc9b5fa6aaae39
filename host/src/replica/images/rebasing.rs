//! A joiner takes its primary's images. Those that it lacks get empty layers, and the resync fills them.
//!
//! Such an image was cut after the last record that the two have in common, so it differs from what the joiner holds only where the to-do
//! map says: one map does for all of them.

use super::table::{Image, Standing};
use crate::replica::{Context, Replica};
use crate::wire::Offered;
use isthmus_engine::Seq;

impl<R> Replica<R> {
    /// The images of the log up to `start`, for a joiner.
    pub(in crate::replica) fn images_to_offer(&self, start: Seq) -> Vec<Offered> {
        let images = self.images.table.shared();
        let offered = images.filter(|it| it.cut.seq <= start).map(|it| Offered {
            snapshot: it.snapshot,
            cut: it.cut,
            blocks: it.blocks,
        });
        offered.collect()
    }

    /// The log was taken over. `applied`: the last record in common that was in the extents. `was_sound`: nothing was to be compared before.
    pub(in crate::replica) fn rebase_images(
        &mut self,
        context: &Context<'_, R>,
        mut offered: Vec<Offered>,
        applied: Option<Seq>,
        was_sound: bool,
    ) {
        if let Some((history, end)) = self.images.ending.take()
            && self.maps.todo_bytes() > 0
        {
            self.apply(end);
            self.keep_fallback(history, end);
        }
        if offered.is_empty() && !self.store.is_layered() {
            return;
        }
        offered.retain(|it| !context.catalog.is_image_dropped(it.snapshot, self.volume));
        self.grow_to(offered.iter().map(|it| it.blocks).max().unwrap_or(0));
        let highest = self.store.highest_layer();
        let lacking = self.change_images(|table| {
            let whole_below = if was_sound {
                table.top
            } else {
                table.whole_below
            };
            let is_offered = |image: &Image| offered.iter().any(|it| it.cut == image.cut);
            let mut next = offered.iter().peekable();
            for image in table.images.iter_mut().filter(|image| image.is_kept()) {
                image.standing = if next.next_if(|it| it.cut == image.cut).is_some() {
                    Standing::Shared
                } else if image.layer < whole_below && !is_offered(image) {
                    Standing::Alone
                } else {
                    Standing::Dropped
                };
            }
            // Records that were in doubt at a crash may have reached higher layers. They are on the to-do map.
            table.top = table.top.max(highest);
            let lacking = next.peek().map(|it| it.cut.seq);
            next.for_each(|it| table.push(it.snapshot, it.cut, it.blocks));
            let mut images = table.images.iter();
            let whole = images.rfind(|it| !it.is_dropped() && it.layer < whole_below);
            table.whole_below = whole.map_or(0, |image| image.layer + 1);
            lacking
        });
        if lacking.is_some_and(|cut| applied.is_none_or(|applied| cut <= applied)) {
            self.maps.mark_all_todo();
        }
        self.images.merging.wait_for_checkpoint();
    }
}
