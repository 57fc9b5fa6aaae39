//! Bad blocks in images (fault row 12). The scrub reads each image's own layers; a good copy comes from any replica that has the same cut whole.
//! An image never changes, so no epoch and no order with records is needed.

use super::reading::ImageWork;
use crate::event::{DiskWork, Event};
use crate::replica::{Context, Replica};
use crate::wire::{BLOCKS_MENDED_MAX, Copying, Malformed, Payload};
use bytes::{Bytes, BytesMut};
use isthmus_engine::{BLOCK_BYTES, BlockRange, NodeId, Position, Seq, SnapshotId, Time};
use isthmus_mutation::Mutation;
use isthmus_volume::{EXTENT_BLOCKS, StoreEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Questions out at once, and answers being read. More bad blocks are repaired when they are met again.
const QUESTIONS_MAX: usize = 256;
/// After how long the next replica is asked.
const PATIENCE: Duration = Duration::from_secs(1);
/// Places that wait to be checked out of turn, at most.
const SUSPECTS_MAX: usize = 4096;
/// Bad blocks that are remembered for resyncs. Beyond that all are forgotten, and found again.
const BAD_MAX: usize = 65_536;
/// What a check costs at least, in bytes of the scrub's pace.
const CHECK_BYTES_MIN: u64 = 16 << 10;

/// What is being checked and repaired.
#[derive(Debug, Default)]
pub(super) struct Repairs {
    /// The scrub is in the first image with this layer or a higher one, at this block.
    cursor: Option<(u32, u64)>,
    /// Extents of images in which a bad block of the volume may lie, the oldest image first.
    suspects: BTreeSet<(SnapshotId, u64)>,
    is_checking: bool,
    /// What the last check has read.
    checked_bytes: u64,
    questions: BTreeMap<u64, Question>,
    /// Bad blocks that a resync has met, each with the peers that have no good copy either.
    bad: BTreeMap<(SnapshotId, u64), BTreeSet<NodeId>>,
    /// See [`crate::ImageStatus::bad_block`].
    pub last_bad: BTreeMap<SnapshotId, u64>,
}

#[derive(Debug)]
struct Question {
    snapshot: SnapshotId,
    range: BlockRange,
    /// Which blocks of it (bit i: the i-th).
    blocks: u64,
    /// Who is still to answer; the last one is asked.
    peers: Vec<NodeId>,
    due: Time,
    reader: Option<u64>,
}

/// A read for a peer.
#[derive(Clone, Copy, Debug)]
pub(in crate::replica) struct Donation {
    to: NodeId,
    id: u64,
    snapshot: SnapshotId,
    blocks: u64,
}

impl Repairs {
    pub fn next_look(&self) -> Option<Time> {
        let check = (!self.is_checking && !self.suspects.is_empty()).then_some(Time::default());
        check.or(self.questions.values().map(|it| it.due).min())
    }
}

impl<R> Replica<R> {
    /// The scrub has been through the volume: the images follow.
    pub(in crate::replica) fn begin_scrubbing_images(&mut self) {
        self.images.repairs.cursor = self.images.table.kept().next().map(|_| (0, 0));
    }

    /// Whether the scrub is in the images, and if so, whether it may go on.
    pub(in crate::replica) fn scrubs_images(&self) -> Option<bool> {
        let repairs = &self.images.repairs;
        repairs.cursor.map(|_| !repairs.is_checking)
    }

    /// Checks the next extent. Returns the bytes to count for it: those of the one before, since these are not known yet.
    pub(in crate::replica) fn scrub_images_on(&mut self) -> u64 {
        let (layer, block) = self.images.repairs.cursor.take().unwrap_or_default();
        let table = &self.images.table;
        let images = table
            .kept()
            .filter(|it| it.layer >= layer && self.is_whole(it));
        let next = images.into_iter().find_map(|image| {
            let from = if image.layer == layer { block } else { 0 };
            let range = self.store.extent_in_use_in(table.own_layers(image), from)?;
            Some((*image, range))
        });
        let Some((image, range)) = next else { return 0 };
        self.images.repairs.cursor = Some((image.layer, range.end()));
        self.check_image(image.snapshot, range.start);
        self.images.repairs.checked_bytes.max(CHECK_BYTES_MIN)
    }

    /// A bad block of the volume may be an image's, too.
    pub(in crate::replica) fn suspect_images(&mut self, blocks: &[u64]) {
        let extents: BTreeSet<u64> = blocks.iter().map(|it| it / EXTENT_BLOCKS).collect();
        let suspects = &mut self.images.repairs.suspects;
        let images = self.images.table.kept();
        let places = images.flat_map(|it| extents.iter().map(|extent| (it.snapshot, *extent)));
        suspects.extend(places.take(SUSPECTS_MAX.saturating_sub(suspects.len())));
    }

    fn check_image(&mut self, snapshot: SnapshotId, block: u64) {
        let Ok(image) = self.readable(snapshot) else {
            return;
        };
        let layers = self.images.table.own_layers(image);
        let range = self.store.extent_in_use_in(layers, block);
        if let Some(range) = range.filter(|range| range.start == block) {
            self.images.repairs.is_checking = true;
            let op = self.begin_image_work(ImageWork::Check(snapshot));
            self.store.read_in(op, layers, range);
        }
    }

    pub(super) fn image_checked(
        &mut self,
        context: &mut Context<'_, R>,
        snapshot: SnapshotId,
        event: &StoreEvent,
    ) {
        self.images.repairs.is_checking = false;
        if let StoreEvent::Read {
            range,
            bad,
            inherited,
            ..
        } = event
        {
            let unread: u64 = inherited.iter().map(|range| range.bytes()).sum();
            self.images.repairs.checked_bytes = range.bytes() - unread;
            if !bad.is_empty() && self.readable(snapshot).is_ok() {
                self.repair_image(context, snapshot, bad, None);
            }
        }
    }

    pub(super) fn look_at_repairs(&mut self, context: &mut Context<'_, R>) {
        while !self.images.repairs.is_checking
            && let Some((snapshot, extent)) = self.images.repairs.suspects.pop_first()
        {
            self.check_image(snapshot, extent * EXTENT_BLOCKS);
        }
        let questions = &mut self.images.repairs.questions;
        if questions.values().any(|it| context.now >= it.due) {
            let overdue;
            (overdue, *questions) =
                (std::mem::take(questions).into_iter()).partition(|(_, it)| context.now >= it.due);
            for mut question in overdue.into_values() {
                question.peers.pop();
                self.ask_for_image(context, question);
            }
        }
    }

    /// Blocks (ascending) of an image are bad. Returns whether anybody is asked for them; then the reader reads again afterwards.
    pub(super) fn repair_image(
        &mut self,
        context: &mut Context<'_, R>,
        snapshot: SnapshotId,
        bad: &[u64],
        reader: Option<u64>,
    ) -> bool {
        let (count, first) = (bad.len() as u64, bad[0]);
        self.tell(context, Event::BadBlocks { count, first });
        let images = &mut self.images;
        if images.repairs.last_bad.insert(snapshot, first).is_none() {
            let kept = BTreeSet::from_iter(images.table.kept().map(|it| it.snapshot));
            images.repairs.last_bad.retain(|id, _| kept.contains(id));
        }
        let record = context.catalog.volumes.get(&self.volume);
        let nodes = record
            .into_iter()
            .flat_map(|it| it.replicas.iter().copied());
        let peers: Vec<NodeId> = nodes
            .filter(|it| self.comparison.has_session(*it))
            .collect();
        if peers.is_empty() || self.images.repairs.questions.len() >= QUESTIONS_MAX {
            return false;
        }
        for near in bad.chunk_by(|one, next| one / BLOCKS_MENDED_MAX == next / BLOCKS_MENDED_MAX) {
            let question = Question {
                snapshot,
                range: BlockRange::new(near[0], near[near.len() - 1] + 1 - near[0]),
                blocks: near.iter().fold(0, |mask, it| mask | 1 << (it - near[0])),
                peers: peers.clone(),
                due: context.now,
                reader,
            };
            self.ask_for_image(context, question);
        }
        true
    }

    /// A resync has met bad blocks (ascending) in the image with this cut. Returns whether it has met them before, and no member has a good copy.
    /// The volume's own list of bad blocks can't tell: the volume may have overwritten them.
    pub(in crate::replica) fn are_lost_in_image(
        &mut self,
        context: &mut Context<'_, R>,
        cut: Seq,
        blocks: &[u64],
    ) -> bool {
        let Some(snapshot) = self.images.table.first_with(cut).map(|it| it.snapshot) else {
            return false;
        };
        let bad = &mut self.images.repairs.bad;
        if !blocks.iter().all(|it| bad.contains_key(&(snapshot, *it))) {
            if bad.len() >= BAD_MAX {
                bad.clear();
            }
            for block in blocks {
                bad.entry((snapshot, *block)).or_default();
            }
            return false;
        }
        let members = &self.engine.configuration().in_sync;
        let mut peers = members.iter().filter(|it| **it != self.engine.me());
        let are_lost = peers.all(|peer| {
            let lacks = |block: &u64| bad[&(snapshot, *block)].contains(&peer.node);
            blocks.iter().all(lacks) && !Mutation::WaitForLostBlocks.is_on()
        });
        if !are_lost {
            self.repair_image(context, snapshot, blocks, None);
        }
        are_lost
    }

    /// Asks the next peer, if anything is left to ask and anybody to be asked.
    fn ask_for_image(&mut self, context: &mut Context<'_, R>, mut question: Question) {
        let cut = self.readable(question.snapshot).map(|image| image.cut);
        if let (Ok(cut), Some(to), 1..) = (cut, question.peers.last(), question.blocks) {
            let (id, range, blocks) = (
                self.question_number(context),
                question.range,
                question.blocks,
            );
            let ask = Copying::MendImage {
                id,
                cut,
                range,
                blocks,
            };
            (context.outputs.frames).push(self.copying_frame(*to, &ask, Bytes::new()));
            question.due = context.now + PATIENCE;
            self.images.repairs.questions.insert(id, question);
        } else if let Some(reader) = question.reader
            && !(self.images.repairs.questions.values()).any(|it| it.reader == Some(reader))
        {
            self.read_image(context, reader);
        }
    }

    /// A peer asks for blocks of an image.
    pub(in crate::replica) fn image_blocks_asked(
        &mut self,
        context: &mut Context<'_, R>,
        (to, id): (NodeId, u64),
        cut: Position,
        (range, blocks): (BlockRange, u64),
    ) -> Result<(), Malformed> {
        if !(1..=BLOCKS_MENDED_MAX).contains(&range.count) || blocks >> (range.count - 1) > 1 {
            return Err(Malformed(format!("a question about an image's {range:?}")));
        }
        let image = self.images.table.kept().find(|image| image.cut == cut);
        let is_member = (self.engine.configuration().in_sync).contains(&self.engine.me());
        let may_have_them = is_member && image.is_some_and(|image| range.fits(image.blocks));
        let image = image.and_then(|image| self.readable(image.snapshot).ok());
        let has_time = self.works.under_way().count() < 4 * QUESTIONS_MAX;
        match image
            .filter(|it| range.fits(it.blocks) && has_time)
            .copied()
        {
            Some(image) => {
                let op = self.begin_image_work(ImageWork::Donation(Donation {
                    to,
                    id,
                    snapshot: image.snapshot,
                    blocks,
                }));
                (self.store).read_in(op, self.images.table.view(image.layer), range);
            }
            // An empty answer would count as proof that the blocks are lost.
            None if may_have_them => {}
            None => self.send_image_blocks(context, (to, id), (0, Vec::new()), Bytes::new()),
        }
        Ok(())
    }

    pub(super) fn donate(
        &mut self,
        context: &mut Context<'_, R>,
        donation: Donation,
        event: StoreEvent,
    ) {
        let (mut good, mut sums, mut body) = (0, Vec::new(), BytesMut::new());
        if let StoreEvent::Read {
            range,
            data,
            checksums,
            bad,
            ..
        } = event
            && self.readable(donation.snapshot).is_ok()
        {
            for (index, block) in data.chunks(BLOCK_BYTES as usize).enumerate() {
                if donation.blocks & 1 << index != 0 && !bad.contains(&(range.start + index as u64))
                {
                    good |= 1 << index;
                    sums.push(checksums[index]);
                    body.extend_from_slice(block);
                }
            }
        }
        self.send_image_blocks(
            context,
            (donation.to, donation.id),
            (good, sums),
            body.freeze(),
        );
    }

    fn send_image_blocks(
        &self,
        context: &mut Context<'_, R>,
        (to, id): (NodeId, u64),
        (blocks, checksums): (u64, Vec<u32>),
        body: Bytes,
    ) {
        let answer = Copying::MendedImage {
            id,
            blocks,
            checksums,
        };
        (context.outputs.frames).push(self.copying_frame(to, &answer, body));
    }

    /// Good copies of these blocks have come; perhaps of none.
    pub(in crate::replica) fn on_image_blocks(
        &mut self,
        context: &mut Context<'_, R>,
        (from, id): (NodeId, u64),
        (blocks, checksums): (u64, &[u32]),
        body: &Bytes,
    ) -> Result<(), Malformed> {
        let question = self.images.repairs.questions.get(&id);
        let Some(question) = question.filter(|it| it.peers.last() == Some(&from)) else {
            return Ok(());
        };
        let places = (0..question.range.count).filter(|index| blocks & 1 << index != 0);
        let places = places.map(|index| BlockRange::new(question.range.start + index, 1));
        let payloads =
            (body.chunks_exact(BLOCK_BYTES as usize).zip(checksums)).map(|(block, sum)| {
                let (data, checksums) = (body.slice_ref(block), [*sum].into());
                Payload { data, checksums }
            });
        let copies: Vec<(BlockRange, Payload)> = places.zip(payloads).collect();
        if blocks & !question.blocks != 0
            || copies.len() != blocks.count_ones() as usize
            || !(copies.iter()).all(|(block, payload)| payload.is_sound(self.volume, *block))
        {
            return Err(Malformed(
                "blocks of an image that were not asked for, or are bad".into(),
            ));
        }
        let image = self.readable(question.snapshot).ok();
        if let Some(layers) = image.map(|image| self.images.table.own_layers(image))
            && let Some(first) = copies.first().map(|(block, _)| block.start)
        {
            let (count, source) = (copies.len() as u64, from);
            for (block, Payload { data, checksums }) in copies {
                let op = self.begin_image_work(ImageWork::Repair);
                match data.iter().all(|byte| *byte == 0) {
                    true => self.store.clear_in(op, layers, block),
                    false => self.store.write_in(op, layers, block, data, checksums),
                }
            }
            self.mending.note_mended(count);
            self.tell(
                context,
                Event::Repaired {
                    count,
                    first,
                    source,
                },
            );
            // No journal holds them.
            self.want_checkpoint();
        }
        if let Some(mut question) = self.images.repairs.questions.remove(&id) {
            for index in (0..question.range.count).filter(|it| question.blocks & 1 << it != 0) {
                let block = (question.snapshot, question.range.start + index);
                if blocks & 1 << index != 0 {
                    self.images.repairs.bad.remove(&block);
                } else if let Some(peers) = self.images.repairs.bad.get_mut(&block) {
                    peers.insert(from);
                }
            }
            question.blocks &= !blocks;
            question.peers.pop();
            self.ask_for_image(context, question);
        }
        Ok(())
    }

    pub(super) fn repair_written(&mut self, context: &mut Context<'_, R>, event: StoreEvent) {
        if let StoreEvent::Failed { error, .. } = event {
            self.disk_failed(context, DiskWork::Mend, &error);
        }
    }
}
