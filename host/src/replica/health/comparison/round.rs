//! One round: every member reads the piece and says what it holds. Both sides.
//!
//! Nobody waits for a common position. The asker reads as of record `a`, another member as of `b`, and each checks that the other's record is in
//! its own log. If `b < a`, the records between are in doubt at the other, which names their blocks. If `a < b`, the asker has applied them since, or
//! has them in doubt. Every other block is the same at `a`, at `b` and now.

use super::findings::Origin;
use super::pass::{Comparison, Occasion};
use super::verdict::{indexes, mask_of};
use crate::replica::resync::Asker;
use crate::replica::store_work::StoreWork;
use crate::replica::{Context, Replica};
use crate::wire::{
    Content, Copying, HOLE, Inquiry, Malformed, PIECE_BLOCKS, TAG_IMAGES, block_hash, decode_value,
    encode_value,
};
use bytes::{Bytes, BytesMut};
use isthmus_engine::{BLOCK_BYTES, BlockRange, Epoch, NodeId, Position, Seq};
use isthmus_volume::BLOCKS_MAX;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a round may take: its frames may queue behind another volume's resync.
const PATIENCE: Duration = Duration::from_secs(5);
/// Reads for one volume at once. Each member asks for one, so more pile up only on a disk that hangs.
const READS_MAX: usize = 16;

static ZERO_BLOCK: [u8; BLOCK_BYTES as usize] = [0; BLOCK_BYTES as usize];

/// A round under way.
#[derive(Debug)]
pub(super) struct Round {
    id: u64,
    epoch: Epoch,
    /// Blocks (bit i: the i-th) that records have touched here since it began.
    pub written: u64,
    /// What each member holds, this one too.
    pub contents: BTreeMap<NodeId, Content>,
    /// The blocks that were wanted, by who sent them and their place in the piece.
    pub blocks: BTreeMap<(NodeId, usize), Bytes>,
}

/// A read of a piece, for this replica or another.
#[derive(Debug)]
pub(in crate::replica) struct ComparisonRead {
    /// None once nobody waits for it any more.
    pub asker: Option<Asker>,
    range: BlockRange,
    wanted: u64,
    /// The cut of the image that is read, if it is not the volume.
    image: Option<Position>,
    as_of: Position,
    in_doubt: u64,
}

impl Comparison {
    /// A record goes into the extents.
    pub(in crate::replica) fn touch(&mut self, range: BlockRange) {
        if let Some(piece) = &mut self.piece
            && let Some(round) = &mut piece.round
        {
            round.written |= mask_of(piece.range, range);
        }
    }
}

impl<R> Replica<R> {
    pub(super) fn begin_round(&mut self, context: &mut Context<'_, R>) {
        let Some(mut piece) = self.comparison.piece.take() else {
            return;
        };
        let mut inquiry = Inquiry {
            id: self.question_number(context),
            epoch: self.engine.configuration().epoch,
            as_of: self.position_of(self.engine.log().committed()),
            range: piece.range,
            wanted: 0,
        };
        let image = piece.occasion.image();
        if !self.read_piece(self.engine.me().node, &inquiry, image) {
            self.comparison.piece = Some(piece);
            return self.comparison.put_off(context.now);
        }
        for to in self.other_members() {
            inquiry.wanted = piece.wanted.get(&to).copied().unwrap_or(0);
            let body = image.map_or_else(Bytes::new, |cut| encode_value(TAG_IMAGES, &cut));
            let frame = self.copying_frame(to, &Copying::Compare(inquiry), body);
            context.outputs.frames.push(frame);
        }
        if piece.occasion == Occasion::Hint {
            self.take_hint(piece.range.start);
        }
        piece.rounds += 1;
        piece.due = context.now + PATIENCE;
        piece.round = Some(Round {
            id: inquiry.id,
            epoch: inquiry.epoch,
            written: 0,
            contents: BTreeMap::new(),
            blocks: BTreeMap::new(),
        });
        self.comparison.piece = Some(piece);
    }

    /// Another member asks what a piece holds here. A body names an image by its cut.
    pub(in crate::replica) fn on_inquiry(
        &mut self,
        context: &mut Context<'_, R>,
        from: NodeId,
        inquiry: &Inquiry,
        body: &[u8],
    ) -> Result<(), Malformed> {
        let image = match body.first() {
            Some(&TAG_IMAGES) => Some(decode_value::<Position>(TAG_IMAGES, body)?.0),
            _ => None,
        };
        let Inquiry { id, range, .. } = *inquiry;
        if !(1..=PIECE_BLOCKS).contains(&range.count)
            || !range.fits(BLOCKS_MAX)
            || inquiry.wanted & !mask_of(range, range) != 0
        {
            return Err(Malformed(format!("a comparison of {range:?}")));
        }
        // A replica that is late in flattening has no slots for its inherited data, so the asker would skip that.
        let record = context.catalog.volumes.get(&self.volume);
        let is_late = self.origin().is_some() && record.is_some_and(|it| it.origin.is_none());
        let may = self.is_comparable()
            && !is_late
            && inquiry.epoch == self.engine.configuration().epoch
            && self.other_members().any(|node| node == from)
            && self.has_in_log(inquiry.as_of)
            && range.fits(self.maps.blocks());
        if !(may && self.read_piece(from, inquiry, image)) {
            let declined = Copying::Compared { id, content: None };
            (context.outputs.frames).push(self.copying_frame(from, &declined, Bytes::new()));
        }
        Ok(())
    }

    /// Returns whether the read was begun.
    fn read_piece(&mut self, node: NodeId, inquiry: &Inquiry, image: Option<Position>) -> bool {
        let Some(layers) = self.layers_of(image) else {
            return false;
        };
        let Inquiry {
            id, range, wanted, ..
        } = *inquiry;
        let is_read = |work: &&StoreWork| matches!(work, StoreWork::Comparison(_));
        if self.works.under_way().filter(is_read).count() >= READS_MAX {
            return false;
        }
        let op = self.works.begin(StoreWork::Comparison(ComparisonRead {
            asker: Some(Asker { node, id }),
            range,
            wanted,
            image,
            as_of: image.unwrap_or_else(|| self.position_of(self.engine.log().committed())),
            in_doubt: self.in_doubt_within(range),
        }));
        self.store.read_in(op, layers, range);
        true
    }

    pub(in crate::replica) fn piece_read_done(
        &mut self,
        context: &mut Context<'_, R>,
        read: &ComparisonRead,
        data: &Bytes,
        bad: &[u64],
    ) {
        let Some(Asker { node, id }) = read.asker.filter(|_| self.is_comparable()) else {
            return;
        };
        // An image that was dropped during the read may show anything.
        let Some(layers) = self.layers_of(read.image) else {
            return;
        };
        let bit = |block: &u64| 1u64 << (block - read.range.start);
        let blocks: Vec<&[u8]> = data.chunks_exact(BLOCK_BYTES as usize).collect();
        let hashes = blocks.iter().map(|block| match **block == ZERO_BLOCK {
            true => HOLE,
            false => block_hash(block),
        });
        let content = Content {
            as_of: read.as_of,
            hashes: hashes.collect(),
            bad: bad.iter().map(bit).fold(0, |mask, bit| mask | bit),
            in_doubt: read.in_doubt,
            is_proven: self.comparison.findings.origin == Origin::Proven
                && !self.comparison.gaps.is_pending(),
            next: (self.store.extent_in_use_in(layers, read.range.end()))
                .map(|extent| extent.start),
        };
        if node == self.engine.me().node {
            return self.note_content(context, node, id, content);
        }
        let mut body = BytesMut::new();
        sent(&content, read.wanted).for_each(|index| body.extend_from_slice(blocks[index]));
        let content = Some(content);
        let frame = self.copying_frame(node, &Copying::Compared { id, content }, body.freeze());
        context.outputs.frames.push(frame);
    }

    /// Another member says what the piece holds there, or that it can't.
    pub(in crate::replica) fn on_compared(
        &mut self,
        context: &mut Context<'_, R>,
        from: NodeId,
        id: u64,
        content: Option<Content>,
        body: &Bytes,
    ) -> Result<(), Malformed> {
        let is_member = self.other_members().any(|node| node == from);
        let Some(piece) = self.comparison.piece.as_mut().filter(|_| is_member) else {
            return Ok(());
        };
        let Some(round) = piece.round.as_mut().filter(|round| round.id == id) else {
            return Ok(());
        };
        let Some(content) = content else {
            self.comparison.put_off(context.now);
            return Ok(());
        };
        let wanted = piece.wanted.get(&from).copied().unwrap_or(0);
        let blocks = || sent(&content, wanted).zip(body.chunks_exact(BLOCK_BYTES as usize));
        if content.hashes.len() as u64 != piece.range.count
            || body.len() != sent(&content, wanted).count() * BLOCK_BYTES as usize
            || blocks().any(|(index, block)| block_hash(block) != content.hashes[index])
        {
            return Err(Malformed(format!(
                "blocks and hashes that don't fit {:?}, or each other",
                piece.range
            )));
        }
        (round.blocks)
            .extend(blocks().map(|(index, block)| ((from, index), body.slice_ref(block))));
        self.note_content(context, from, id, content);
        Ok(())
    }

    fn note_content(
        &mut self,
        context: &mut Context<'_, R>,
        of: NodeId,
        id: u64,
        content: Content,
    ) {
        let Some(piece) = &mut self.comparison.piece else {
            return;
        };
        let Some(round) = piece.round.as_mut().filter(|round| round.id == id) else {
            return;
        };
        round.contents.insert(of, content);
        let configuration = self.engine.configuration();
        if round.epoch != configuration.epoch {
            return self.comparison.put_off(context.now);
        }
        let is_complete = |round: &mut Round| round.contents.len() == configuration.in_sync.len();
        let Some(mut round) = piece.round.take_if(is_complete) else {
            return;
        };
        let image = piece.occasion.image();
        let is_of_one_log = round.contents.values().all(|content| match image {
            // Older versions ignore the image, and answer about the volume.
            Some(cut) => content.as_of == cut,
            None => self.has_in_log(content.as_of),
        });
        let may_judge = is_of_one_log && self.is_comparable() && self.layers_of(image).is_some();
        let Some(piece) = self.comparison.piece.take_if(|_| may_judge) else {
            return self.comparison.put_off(context.now);
        };
        round.written |= self.in_doubt_within(piece.range);
        match piece.occasion {
            Occasion::Gap(_) => self.end_gap_round(context, &piece, &round),
            Occasion::Pass(_) | Occasion::Review | Occasion::Hint => {
                self.end_round(context, piece, &round)
            }
        }
    }

    fn in_doubt_within(&self, piece: BlockRange) -> u64 {
        let ranges = self.window.in_doubt().map(|doubtful| doubtful.entry.range);
        ranges.fold(0, |mask, range| mask | mask_of(piece, range))
    }

    fn position_of(&self, seq: Seq) -> Position {
        let epoch = self.engine.log().history().epoch_of(seq);
        let epoch = epoch.unwrap_or(Epoch::ZERO);
        Position { epoch, seq }
    }

    fn has_in_log(&self, position: Position) -> bool {
        position.seq <= self.engine.log().end() && self.position_of(position.seq) == position
    }
}

/// Which of the wanted blocks travel.
fn sent(content: &Content, wanted: u64) -> impl Iterator<Item = usize> + '_ {
    indexes(wanted).filter(|index| content.hashes[*index] != HOLE)
}
