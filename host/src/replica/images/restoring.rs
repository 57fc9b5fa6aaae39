//! A restore: the primary writes back what differs from the image, as ordinary records. So replicas, absent ones too, and later images need
//! to know nothing of it. The catalog keeps clients out until it is over, and any primary can begin it again.
//!
//! It goes through the volume twice: first for data, then for zeroes. So as long as it waits for space, it has hidden no old data behind
//! zeroes, and the way back only overwrites the restore's own blocks, which works on a full disk. The way back begins with the zeroes.

use super::origin::shared_with;
use super::reading::{ImageWork, Recipient, decided};
use crate::output::{ClientError, ClientRequest, ImageRequest};
use crate::replica::{Context, Replica};
use crate::status::CopyProgress;
use crate::wire::RECORD_BLOCKS_MAX;
use isthmus_catalog::{Level, Restore, SnapshotCommand, SnapshotState};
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
/// How often a failed read is tried again: a peer with a good copy may only have been slow.
const RETRIES_MAX: u8 = 2;
/// The share of the progress that the first pass stands for, in sixteenths.
const FIRST_PASS_SHARE: u64 = 15;

/// What the catalog wants, and how far this primary is with it.
#[derive(Debug, Default)]
pub(super) struct Restoring {
    wanted: Option<Restore>,
    /// Whether a job's worker writes the content, and this primary only keeps clients out.
    is_receiving: bool,
    /// Whether a protection keeps clients out.
    is_standby: bool,
    run: Option<Run>,
    not_before: Time,
    /// All before this place is restored.
    done: Place,
    /// After a refused write, one piece goes at a time: that needs the least spare space.
    is_short_of_space: bool,
    /// Failed reads since `done` last moved.
    retries: u8,
    /// Why the way back has left some blocks out.
    skipped: Option<String>,
    /// Whether a failover has written zeroes for a bad block.
    has_zeroed: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Place {
    is_second_pass: bool,
    block: u64,
}

#[derive(Debug)]
struct Run {
    /// Tells its reads from those of an earlier one.
    number: u64,
    stage: Stage,
    /// What lies before this place is restored, or among the pieces.
    cursor: Place,
    /// Whether this pass writes data, or zeroes.
    writes_data: bool,
    /// What is to be written.
    pieces: VecDeque<BlockRange>,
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

impl Run {
    /// The first place that has not been begun.
    fn place(&self) -> Place {
        let block = self.pieces.front().map_or(self.cursor.block, |it| it.start);
        Place {
            block,
            ..self.cursor
        }
    }
}

impl Restoring {
    pub fn stop(&mut self) {
        *self = Restoring {
            wanted: self.wanted,
            is_receiving: self.is_receiving,
            is_standby: self.is_standby,
            is_short_of_space: self.is_short_of_space && self.wanted.is_some(),
            ..Restoring::default()
        };
    }

    pub fn is_wanted(&self) -> bool {
        self.wanted.is_some()
    }

    pub fn progress(&self, bytes: u64) -> Option<CopyProgress> {
        let place = self.run.as_ref()?.place();
        let at = place.block * BLOCK_BYTES;
        let sixteenths = match place.is_second_pass {
            false => at * FIRST_PASS_SHARE,
            true => bytes * FIRST_PASS_SHARE + at * (16 - FIRST_PASS_SHARE),
        };
        Some(CopyProgress {
            total_bytes: bytes,
            left_bytes: bytes.saturating_sub(sixteenths / 16),
            bytes_per_second: 0,
        })
    }

    fn run(&mut self, number: u64) -> Option<&mut Run> {
        self.run.as_mut().filter(|run| run.number == number)
    }
}

impl<R> Replica<R> {
    pub(super) fn on_restore(
        &mut self,
        context: &mut Context<'_, R>,
        restore: Option<Restore>,
        is_receiving: bool,
    ) {
        let restoring = &mut self.images.restoring;
        if (restoring.wanted, restoring.is_receiving) != (restore, is_receiving) {
            (restoring.wanted, restoring.is_receiving) = (restore, is_receiving);
            self.images.restoring.stop();
            if restore.is_some() && self.attachment.clients() > 0 {
                context.outputs.demoted.push(self.volume);
            }
        }
    }

    /// Sends the clients away when the volume's protection stops serving here (decision 74).
    pub(super) fn on_standby(&mut self, context: &mut Context<'_, R>, is_standby: bool) {
        let was_standby = std::mem::replace(&mut self.images.restoring.is_standby, is_standby);
        if is_standby && !was_standby && self.attachment.clients() > 0 {
            context.outputs.demoted.push(self.volume);
        }
    }

    /// Whether a client may still write: that belongs into the snapshot before the restore, or into a relocation's last point.
    pub(super) fn restore_waits_for_clients(&self) -> bool {
        (self.images.restoring.wanted.is_some() || self.images.restoring.is_standby)
            && (self.attachment.clients() > 0
                || self.requests.count() > 0
                || !self.barrier.is_empty())
    }

    /// One of the restore's writes was refused.
    pub(in crate::replica) fn restore_was_refused(&mut self, now: Time) {
        let restoring = &mut self.images.restoring;
        (restoring.run, restoring.not_before) = (None, now + PAUSE);
        restoring.is_short_of_space = true;
    }

    pub(super) fn look_at_restoring(&mut self, context: &mut Context<'_, R>) {
        let restore = self.images.restoring.wanted;
        let Some(restore) =
            restore.filter(|_| self.engine.is_serving() && !self.images.restoring.is_receiving)
        else {
            return;
        };
        if self.images.restoring.run.is_none() {
            self.begin_restoring(context, restore);
        }
        self.write_pieces(context, restore);
        let layer = self.readable(restore.to).map(|image| image.layer);
        let (top, blocks) = (self.images.table.top, self.blocks());
        let restoring = &mut self.images.restoring;
        let Some(run) = &mut restoring.run else {
            return;
        };
        let is_idle = self.requests.count() == 0;
        let is_written = is_idle && run.pieces.is_empty() && run.reads == 0;
        match (&run.stage, layer) {
            (Stage::Failed(_), _) if is_idle && restoring.retries < RETRIES_MAX => {
                restoring.retries += 1;
                (restoring.run, restoring.not_before) = (None, context.now + PAUSE);
            }
            (Stage::Failed(why), _) if is_idle => {
                let failure = Some(why.clone());
                self.end_restoring(context, restore, failure);
            }
            (Stage::Flushing, _) if is_idle => {
                let failure = restoring.skipped.clone();
                self.end_restoring(context, restore, failure);
            }
            (Stage::Writing, Err(why)) => {
                run.stage = Stage::Failed(format!("the primary can't read the snapshot: {why}"));
            }
            (Stage::Writing, Ok(layer)) if is_written && run.cursor.block < blocks => {
                run.stage = Stage::Listing;
                let (number, start) = (run.number, run.cursor.block);
                let range = BlockRange::new(start, blocks - start);
                let op = self.begin_image_work(ImageWork::Difference(number));
                self.store.status_in(op, Layers::new(layer + 1, top), range);
            }
            (Stage::Writing, Ok(_)) if is_written && !run.cursor.is_second_pass => {
                run.cursor = Place {
                    is_second_pass: true,
                    block: 0,
                };
                run.writes_data = !run.writes_data;
                self.works.wake();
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
            let cursor = self.images.restoring.done;
            self.images.restoring.run = Some(Run {
                number: self.works.number(),
                stage: Stage::Writing,
                cursor,
                writes_data: cursor.is_second_pass == (restore.to == restore.before),
                pieces: VecDeque::new(),
                reads: 0,
            });
        }
    }

    fn write_pieces(&mut self, context: &mut Context<'_, R>, restore: Restore) {
        let restoring = &mut self.images.restoring;
        if let Some(run) = &restoring.run
            && run.stage == Stage::Writing
            && run.reads + self.requests.count() == 0
            && restoring.done != run.place()
        {
            (restoring.done, restoring.retries) = (run.place(), 0);
        }
        // An overwrite needs no space only if no clear can come between.
        let pieces_max = match restoring.is_short_of_space {
            false => PIECES_MAX,
            true => usize::from(!(self.window).clears_are_under_way(self.engine.log().committed())),
        };
        while let Some(run) = &mut self.images.restoring.run
            && run.reads + self.requests.count() < pieces_max
            && let Some(range) = run.pieces.pop_front()
        {
            let offset = range.start * BLOCK_BYTES;
            if run.writes_data {
                let count = range.count.min(RECORD_BLOCKS_MAX);
                if count < range.count {
                    let rest = BlockRange::new(range.start + count, range.count - count);
                    run.pieces.push_front(rest);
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
        // What reads as zeroes already needs none.
        let changed = decided(range, &runs, &inherited).into_iter();
        let changed = changed.filter(|(_, is_data)| *is_data || run.writes_data);
        let changed = Vec::from_iter(changed.map(|(range, _)| range));
        let first = changed.first().map_or(range.end(), |it| it.start);
        match BlockRange::new(first, range.end() - first).intersection(BlockRange::new(0, blocks)) {
            Some(within) => {
                let (offset, length, end) =
                    (within.start * BLOCK_BYTES, within.bytes(), within.end());
                run.stage = Stage::Sorting { changed, end };
                let request = ImageRequest::Status { offset, length };
                self.ask_image(context, to, Recipient::Restore(number), request);
            }
            // Nothing has changed here, or the volume has grown since.
            None => {
                run.pieces = changed.into_iter().filter(|_| !run.writes_data).collect();
                run.cursor.block = range.end();
            }
        }
    }

    pub(super) fn restore_read_done(
        &mut self,
        context: &mut Context<'_, R>,
        number: u64,
        result: Result<StoreEvent, ClientError>,
    ) {
        let bad_block = match &result {
            Ok(StoreEvent::Read { bad, .. }) => {
                bad.first().map(|it| self.bad_image_block(context, *it))
            }
            _ => None,
        };
        let restoring = &mut self.images.restoring;
        let is_going_back = restoring.wanted.is_some_and(|it| it.to == it.before);
        let is_beyond_retries =
            restoring.retries == RETRIES_MAX || restoring.skipped.is_some() || restoring.has_zeroed;
        let may_skip =
            is_beyond_retries && (is_going_back || context.catalog.accepts_damage(self.volume));
        let Some(run) = restoring.run.as_mut().filter(|run| run.number == number) else {
            return;
        };
        let failure = match (result, &run.stage) {
            (_, Stage::Failed(_)) => return,
            (Ok(StoreEvent::Status { range, runs, .. }), Stage::Sorting { changed, end }) => {
                let pieces = shared_with(&decided(range, &runs, &[]), changed).into_iter();
                let pieces = pieces.filter(|(_, is_data)| *is_data == run.writes_data);
                run.pieces = pieces.map(|(range, _)| range).collect();
                run.cursor.block = range.end().min(*end);
                run.stage = Stage::Writing;
                return;
            }
            // On the way back, or if the operator has accepted it, a bad block costs only that block (I18).
            (Ok(StoreEvent::Read { range, bad, .. }), _) if !bad.is_empty() && may_skip => {
                run.reads -= 1;
                let good = (range.start..range.end()).filter(|block| !bad.contains(block));
                run.pieces
                    .extend(good.map(|block| BlockRange::new(block, 1)));
                run.pieces.make_contiguous().sort_by_key(|it| it.start);
                if is_going_back {
                    restoring.skipped =
                        bad_block.map(|why| format!("all but its bad blocks went back; {why}"));
                } else {
                    restoring.has_zeroed = true;
                    // As data, because the way back must find no cleared block in this pass.
                    for block in bad {
                        let (offset, data) =
                            (block * BLOCK_BYTES, vec![0; BLOCK_BYTES as usize].into());
                        self.submit_own(context, ClientRequest::Write { offset, data });
                    }
                }
                return self.works.wake();
            }
            (Ok(StoreEvent::Read { bad, .. }), _) if !bad.is_empty() => {
                bad_block.unwrap_or_default()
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

    /// Says of the other replicas only what is known.
    fn bad_image_block(&self, context: &Context<'_, R>, block: u64) -> String {
        let (catalog, me) = (context.catalog, self.engine.me().node);
        let mut text = format!(
            "block {block} of the snapshot is bad on {}",
            catalog.node_name(me)
        );
        let nodes = catalog
            .volumes
            .get(&self.volume)
            .into_iter()
            .flat_map(|it| &it.replicas);
        for node in nodes.filter(|it| **it != me) {
            let name = catalog.node_name(*node);
            text += &match self.comparison.has_session(*node) {
                true => format!("; {name} sent no good copy"),
                false => format!(
                    "; {name} can't be reached and may have a good copy, so try again when it is back"
                ),
            };
        }
        text
    }

    fn end_restoring(
        &mut self,
        context: &mut Context<'_, R>,
        restore: Restore,
        failure: Option<String>,
    ) {
        // Below level 3 the catalog would let clients in. The empty name keeps a late copy of this from beginning a restore.
        if failure.is_some() && context.catalog.level < Level::THIRD && restore.to != restore.before
        {
            let back = SnapshotCommand::Restore {
                volume: self.volume,
                snapshot: restore.before,
                before: String::new(),
                force: false,
            };
            return self.tell_kvdb(context, back);
        }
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
