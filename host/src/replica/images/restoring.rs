//! A restore: the primary writes back what differs from the image, as ordinary records. So replicas, absent ones too, and later images need
//! to know nothing of it. The catalog keeps clients out until it is over, and any primary can begin it again.

use super::origin::shared_with;
use super::reading::{ImageWork, Recipient, decided};
use crate::output::{ClientError, ClientRequest, ImageRequest};
use crate::replica::{Context, Replica};
use crate::status::CopyProgress;
use crate::wire::RECORD_BLOCKS_MAX;
use isthmus_catalog::{Restore, SnapshotCommand, SnapshotState};
use isthmus_engine::{BLOCK_BYTES, BlockRange, Time};
use isthmus_mutation::Mutation;
use isthmus_volume::{Layers, StoreEvent};
use std::collections::VecDeque;
use std::time::Duration;

/// Pieces that are being read or written at once, of 1 MiB at most.
const PIECES_MAX: usize = 32;
/// After a write was refused, for lack of space above all, the restore goes on so much later. It does not give up: the volume is a
/// mixture, and clients stay out.
const PAUSE: Duration = Duration::from_secs(2);

/// What the catalog wants, and how far this primary is with it.
#[derive(Debug, Default)]
pub(super) struct Restoring {
    wanted: Option<Restore>,
    run: Option<Run>,
    not_before: Time,
    /// All before this block is restored.
    done: u64,
}

#[derive(Debug)]
struct Run {
    /// Tells its reads from those of an earlier one.
    number: u64,
    stage: Stage,
    /// What lies before this block is restored, or among the pieces.
    cursor: u64,
    /// What is to be written, and whether the image has data there.
    pieces: VecDeque<(BlockRange, bool)>,
    reads: usize,
}

#[derive(Debug, PartialEq, Eq)]
enum Stage {
    Writing,
    /// What has changed behind the cursor is being found.
    Listing,
    /// And where the image has data in that.
    Sorting {
        changed: Vec<BlockRange>,
        end: u64,
    },
    Flushing,
    Failed(String),
}

impl Restoring {
    pub fn stop(&mut self) {
        (self.run, self.done) = (None, 0);
    }

    pub fn progress(&self, bytes: u64) -> Option<CopyProgress> {
        let run = self.run.as_ref()?;
        let at = run.pieces.front().map_or(run.cursor, |(it, _)| it.start);
        Some(CopyProgress {
            total_bytes: bytes,
            left_bytes: bytes.saturating_sub(at * BLOCK_BYTES),
            bytes_per_second: 0,
        })
    }

    fn run(&mut self, number: u64) -> Option<&mut Run> {
        self.run.as_mut().filter(|run| run.number == number)
    }
}

impl<R> Replica<R> {
    pub(super) fn on_restore(&mut self, context: &mut Context<'_, R>, restore: Option<Restore>) {
        if std::mem::replace(&mut self.images.restoring.wanted, restore) != restore {
            self.images.restoring.stop();
            if restore.is_some() && self.attachment.clients() > 0 {
                context.outputs.demoted.push(self.volume);
            }
        }
    }

    /// Whether a client may still write: that belongs into the snapshot before the restore, and not on top of it.
    pub(super) fn restore_waits_for_clients(&self) -> bool {
        self.images.restoring.wanted.is_some()
            && (self.attachment.clients() > 0
                || self.requests.count() > 0
                || !self.barrier.is_empty())
    }

    /// One of the restore's writes was refused.
    pub(in crate::replica) fn restore_was_refused(&mut self, now: Time) {
        self.images.restoring.run = None;
        self.images.restoring.not_before = now + PAUSE;
    }

    pub(super) fn look_at_restoring(&mut self, context: &mut Context<'_, R>) {
        let restore = self.images.restoring.wanted;
        let Some(restore) = restore.filter(|_| self.engine.is_serving()) else {
            return;
        };
        if self.images.restoring.run.is_none() {
            self.begin_restoring(context, restore);
        }
        self.write_pieces(context, restore);
        let layer = self.readable(restore.to).map(|image| image.layer);
        let (top, blocks) = (self.images.table.top, self.blocks());
        let Some(run) = &mut self.images.restoring.run else {
            return;
        };
        let is_idle = self.requests.count() == 0;
        let is_written = is_idle && run.pieces.is_empty() && run.reads == 0;
        match (&run.stage, layer) {
            (Stage::Failed(why), _) if is_idle => {
                let failure = Some(why.clone());
                self.end_restoring(context, restore, failure);
            }
            (Stage::Flushing, _) if is_idle => self.end_restoring(context, restore, None),
            (Stage::Writing, Err(why)) => {
                run.stage = Stage::Failed(format!("the primary can't read the snapshot: {why}"));
            }
            (Stage::Writing, Ok(layer)) if is_written && run.cursor < blocks => {
                self.images.restoring.done = run.cursor;
                run.stage = Stage::Listing;
                let (number, range) =
                    (run.number, BlockRange::new(run.cursor, blocks - run.cursor));
                let op = self.begin_image_work(ImageWork::Difference(number));
                self.store.status_in(op, Layers::new(layer + 1, top), range);
            }
            (Stage::Writing, Ok(_)) if is_written => {
                run.stage = Stage::Flushing;
                self.submit_own(context, ClientRequest::Flush);
                self.works.wake();
            }
            _ => {}
        }
    }

    fn begin_restoring(&mut self, context: &Context<'_, R>, restore: Restore) {
        let before = context.catalog.snapshots.get(&restore.before);
        // The store has to show all that was written.
        if before.is_some_and(|before| before.state == SnapshotState::Ready)
            && !self.restore_waits_for_clients()
            && self.window.first_in_doubt().is_none()
            && context.now >= self.images.restoring.not_before
        {
            self.images.restoring.run = Some(Run {
                number: self.works.number(),
                stage: Stage::Writing,
                cursor: self.images.restoring.done,
                pieces: VecDeque::new(),
                reads: 0,
            });
        }
    }

    fn write_pieces(&mut self, context: &mut Context<'_, R>, restore: Restore) {
        while let Some(run) = &mut self.images.restoring.run
            && run.reads + self.requests.count() < PIECES_MAX
            && let Some((range, is_data)) = run.pieces.pop_front()
        {
            let offset = range.start * BLOCK_BYTES;
            if is_data {
                let count = range.count.min(RECORD_BLOCKS_MAX);
                if count < range.count {
                    let rest = BlockRange::new(range.start + count, range.count - count);
                    run.pieces.push_front((rest, true));
                }
                run.reads += 1;
                let (recipient, length) = (Recipient::Restore(run.number), count * BLOCK_BYTES);
                let request = ImageRequest::Read { offset, length };
                self.ask_image(context, restore.to, recipient, request);
            } else if !Mutation::RestoreSkipsZeroes.is_on() {
                let length = range.bytes();
                self.submit_own(context, ClientRequest::Zero { offset, length });
            }
        }
    }

    pub(super) fn difference_found(
        &mut self,
        context: &mut Context<'_, R>,
        number: u64,
        event: StoreEvent,
    ) {
        let to = self.images.restoring.wanted.map(|restore| restore.to);
        let blocks = to.and_then(|to| self.image_blocks(to));
        let (
            Some(run),
            StoreEvent::Status {
                range,
                runs,
                inherited,
                ..
            },
        ) = (self.images.restoring.run(number), event)
        else {
            return;
        };
        run.stage = Stage::Writing;
        let (Some(to), Some(blocks)) = (to, blocks) else {
            return;
        };
        let changed = decided(range, &runs, &inherited);
        let first = changed.first().map_or(range.end(), |(it, _)| it.start);
        match BlockRange::new(first, range.end() - first).intersection(BlockRange::new(0, blocks)) {
            Some(within) => {
                let changed = changed.into_iter().map(|(range, _)| range).collect();
                let (offset, length, end) =
                    (within.start * BLOCK_BYTES, within.bytes(), within.end());
                run.stage = Stage::Sorting { changed, end };
                let request = ImageRequest::Status { offset, length };
                self.ask_image(context, to, Recipient::Restore(number), request);
            }
            // Nothing has changed here, or the volume has grown since.
            None => {
                run.pieces = changed
                    .into_iter()
                    .map(|(range, _)| (range, false))
                    .collect();
                run.cursor = range.end();
            }
        }
    }

    pub(super) fn restore_read_done(
        &mut self,
        context: &mut Context<'_, R>,
        number: u64,
        result: Result<StoreEvent, ClientError>,
    ) {
        let Some(run) = self.images.restoring.run(number) else {
            return;
        };
        let failure = match (result, &run.stage) {
            (_, Stage::Failed(_)) => return,
            (Ok(StoreEvent::Status { range, runs, .. }), Stage::Sorting { changed, end }) => {
                run.pieces = shared_with(&decided(range, &runs, &[]), changed).into();
                run.cursor = range.end().min(*end);
                run.stage = Stage::Writing;
                return;
            }
            (Ok(StoreEvent::Read { bad, .. }), _) if !bad.is_empty() => {
                format!("block {} of the snapshot is bad on every replica", bad[0])
            }
            (Ok(StoreEvent::Read { range, data, .. }), _) => {
                run.reads -= 1;
                let offset = range.start * BLOCK_BYTES;
                return self.submit_own(context, ClientRequest::Write { offset, data });
            }
            (Ok(event), stage) => unreachable!("a restore at {stage:?} got {event:?}"),
            (Err(error), _) => error.to_string(),
        };
        run.pieces.clear();
        run.stage = Stage::Failed(failure);
    }

    fn end_restoring(
        &mut self,
        context: &mut Context<'_, R>,
        restore: Restore,
        failure: Option<String>,
    ) {
        let command = SnapshotCommand::EndRestore {
            volume: self.volume,
            primary: self.engine.me(),
            epoch: self.engine.configuration().epoch,
            to: restore.to,
            since_ms: restore.since_ms,
            failure,
        };
        self.tell_kvdb(context, command);
    }
}
