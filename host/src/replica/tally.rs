//! What a replica's events add up to since the process started, for its status and the metrics.

use super::{Context, Replica};
use crate::event::Event;

/// Blocks that events have told of.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// Found bad.
    pub bad_blocks: u64,
    /// Found to differ from another member's.
    pub different_blocks: u64,
    /// Replaced here because they differed.
    pub mended_blocks: u64,
}

impl Tally {
    fn count(&mut self, event: &Event) {
        match event {
            Event::BadBlocks { count, .. } => self.bad_blocks += count,
            Event::Different { place, .. } => self.different_blocks += u64::from(place.blocks),
            Event::DifferentFromSource { place, .. } => {
                self.different_blocks += u64::from(place.blocks);
                self.mended_blocks += u64::from(place.blocks);
            }
            Event::MendedByRuling { place, .. } => self.mended_blocks += u64::from(place.blocks),
            _ => {}
        }
    }
}

impl<R> Replica<R> {
    /// Counts an event, and hands it out.
    pub(super) fn tell(&mut self, context: &mut Context<'_, R>, event: Event) {
        self.tally.count(&event);
        context.outputs.events.push((self.volume, event));
    }
}
