//! A range goes through the images that are not whole, the oldest first, and last through the volume's own layers.
//!
//! The first is compared like a volume without images. Of each later one only what it has changed is read, hashed and sent; one that has changed
//! nothing there on either side is passed over. Layers above those of the join hold only records, so they are right as they are.

use super::{Answer, Question, Resync};
use crate::replica::images::Step;
use crate::wire::{About, Payload, TAG_IMAGES, TAKES_LOST, block_hash, encode_value};
use bytes::Bytes;
use isthmus_engine::{BLOCK_BYTES, BlockRange, RecordKind, VolumeId};
use isthmus_volume::{Layers, VolumeStore};

impl Resync {
    /// The layers at which this replica's steps end. They have to stay apart.
    pub fn layers_being_filled(&self) -> Vec<u32> {
        let steps = self.target.iter().flat_map(|target| &target.steps);
        steps.map(|step| step.layers.high).collect()
    }

    /// The layers of all steps.
    pub(in crate::replica::resync) fn all_being_filled(&self) -> Option<Layers> {
        let steps = &self.target.as_ref()?.steps;
        Some(Layers::new(
            steps.first()?.layers.low,
            steps.last()?.layers.high,
        ))
    }
}

impl Question {
    /// What stands behind its `Want`.
    pub(super) fn behind_want(&self, steps: &[Step]) -> Bytes {
        let about = About {
            cut: steps[self.step].cut,
            since: self.unchanged.and_then(|_| steps[self.step - 1].cut),
        };
        match about == About::default() {
            true => Bytes::from_static(&[TAKES_LOST]),
            false => [&[TAKES_LOST], &encode_value(TAG_IMAGES, &about)[..]]
                .concat()
                .into(),
        }
    }

    /// Whether changes are enough to go by. Not if the primary has dropped the image before, or this replica has changes that it has not.
    pub(super) fn is_answered_by(&self, answer: &Answer) -> bool {
        let Some(ours) = self.unchanged else {
            return true;
        };
        let Some(theirs) = answer.sequel.and_then(|sequel| sequel.unchanged) else {
            return false;
        };
        let mut blocks = self.newer.iter().enumerate();
        blocks.all(|(index, newer)| theirs & !ours & 1 << index == 0 || *newer > answer.as_of)
    }

    /// An anchor has come, and in layers only what is written has its space: writes of the range's other zeroes.
    pub(super) fn zeroes(
        &self,
        volume: VolumeId,
        answer: &Answer,
    ) -> Vec<(RecordKind, BlockRange, Payload)> {
        let zeroes = Bytes::from(vec![0; self.range.bytes() as usize]);
        let zero_hash = block_hash(&zeroes[..BLOCK_BYTES as usize]);
        let is_zero = |index: &usize| {
            let is_same = answer.same & 1 << index != 0 && self.hashes[*index] == zero_hash;
            (is_same || answer.holes & 1 << index != 0) && self.newer[*index] <= answer.as_of
        };
        let indexes: Vec<usize> = (0..self.hashes.len()).filter(is_zero).collect();
        let runs = indexes.chunk_by(|one, next| one + 1 == *next).map(|run| {
            let range = BlockRange::new(self.range.start + run[0] as u64, run.len() as u64);
            let payload = Payload::new(volume, range, zeroes.slice(..range.bytes() as usize));
            (RecordKind::Write, range, payload)
        });
        runs.collect()
    }

    /// The next step in which either side has something in this range.
    pub(super) fn next_step(&self, steps: &[Step], store: &VolumeStore) -> Option<usize> {
        let ours = store.first_layer_with(self.range, steps[self.step].layers.high + 1);
        (self.step + 1..steps.len()).find(|step| {
            let Step { layers, cut } = steps[*step];
            ours.is_some_and(|layer| layer <= layers.high)
                || (self.next).is_some_and(|next| cut.is_none_or(|cut| cut >= next))
        })
    }
}

/// The blocks of `range` (bit i: the i-th) that lie in these parts of it.
pub(in crate::replica::resync) fn mask_of_all(range: BlockRange, parts: &[BlockRange]) -> u64 {
    let mask = |it: &BlockRange| (u64::MAX >> (64 - it.count)) << (it.start - range.start);
    parts.iter().map(mask).fold(0, |all, mask| all | mask)
}
