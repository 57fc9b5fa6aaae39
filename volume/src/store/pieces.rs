//! [`PieceTable`]: where the pieces of each slot are in the data file (decision 28).
//!
//! A *piece* is an eighth of a slot. It lies in its own slot's part of the file until it is exchanged with the same eighth of another slot.
//!
//! Invariants:
//! * Each place of the file belongs to exactly one piece.
//! * The table changes only when a checkpoint is cut, and changes back if that checkpoint fails.

use super::block_set::BlockSet;
use super::format::{
    EXTENT_BLOCKS, PAGE_SLOTS, PIECE_BLOCKS, PIECES, PiecePage, Places, SLOT_BYTES,
};
use isthmus_engine::BLOCK_BYTES;
use std::collections::{BTreeMap, BTreeSet};

const PIECE_BYTES: u64 = PIECE_BLOCKS * BLOCK_BYTES;
/// Slots with exchanged pieces that are reserved or punched in one go. Each takes up to eight calls.
const SCATTERED_SLOTS_MAX: usize = 4;

/// Has only the pages in which a piece was ever exchanged.
#[derive(Debug, Default)]
pub(super) struct PieceTable {
    pages: BTreeMap<u32, Page>,
    /// The pages that differ from the last durable checkpoint's.
    changed: BTreeSet<u32>,
}

#[derive(Debug)]
struct Page {
    places: Box<Places>,
    /// Where the last durable checkpoint has it, and where the running one writes it.
    stored: Option<PiecePage>,
    written: Option<PiecePage>,
}

/// The page of the table that has this slot.
pub(super) fn page_of(slot: u32) -> u32 {
    slot / PAGE_SLOTS
}

/// The numbers of the pieces that begin among these blocks.
fn pieces_in(blocks: BlockSet) -> impl Iterator<Item = usize> {
    (0..PIECES).filter(move |piece| blocks.contains(*piece as u64 * PIECE_BLOCKS))
}

/// Whether blocks of a volume or of an extent are whole pieces.
#[must_use]
pub fn are_pieces(first: u64, count: u64) -> bool {
    first.is_multiple_of(PIECE_BLOCKS) && count.is_multiple_of(PIECE_BLOCKS)
}

const _: () = assert!(PIECES as u64 * PIECE_BLOCKS == EXTENT_BLOCKS);

impl PieceTable {
    /// Adds a page read from disk.
    pub(super) fn add_stored(&mut self, stored: PiecePage, places: Box<Places>) {
        let page = Page {
            places,
            stored: Some(stored),
            written: None,
        };
        self.pages.insert(stored.index, page);
    }

    /// Whether each place of a file with so many slots has exactly one piece.
    pub(super) fn fits(&self, capacity: u32) -> bool {
        if self.pages.is_empty() {
            return true;
        }
        let mut taken = vec![0u8; capacity as usize];
        self.pages.iter().all(|(index, page)| {
            let slots = u64::from(*index) * u64::from(PAGE_SLOTS)..;
            slots.zip(page.places.iter()).all(|(slot, places)| {
                places.iter().enumerate().all(|(piece, place)| {
                    let Some(bits) = taken.get_mut(*place as usize) else {
                        return u64::from(*place) == slot;
                    };
                    *bits ^= 1 << piece;
                    *bits & (1 << piece) != 0
                        && slot < u64::from(capacity)
                        && self.pages.contains_key(&page_of(*place))
                })
            })
        })
    }

    /// For each piece of the slot, the slot in whose part of the file it lies.
    fn places(&self, slot: u32) -> [u32; PIECES] {
        let page = self.pages.get(&page_of(slot));
        page.map_or([slot; PIECES], |it| it.places[(slot % PAGE_SLOTS) as usize])
    }

    fn places_mut(&mut self, slot: u32) -> &mut [u32; PIECES] {
        let index = page_of(slot);
        self.changed.insert(index);
        let page = self.pages.entry(index).or_insert_with(|| Page {
            places: Box::new(std::array::from_fn(|at| {
                [index * PAGE_SLOTS + at as u32; PIECES]
            })),
            stored: None,
            written: None,
        });
        &mut page.places[(slot % PAGE_SLOTS) as usize]
    }

    /// Two slots exchange the pieces that have these blocks.
    pub(super) fn exchange(&mut self, [one, other]: [u32; 2], blocks: BlockSet) {
        let (ones, others) = (self.places(one), self.places(other));
        for piece in pieces_in(blocks) {
            self.places_mut(one)[piece] = others[piece];
            self.places_mut(other)[piece] = ones[piece];
        }
    }

    /// Where in the file the byte lies that would be at `offset` if no piece were exchanged.
    pub(super) fn locate(&self, offset: u64) -> u64 {
        let (slot, within) = ((offset / SLOT_BYTES) as u32, offset % SLOT_BYTES);
        u64::from(self.places(slot)[(within / PIECE_BYTES) as usize]) * SLOT_BYTES + within
    }

    /// The same for a range, as offsets and lengths in the range's order.
    pub(super) fn runs(&self, offset: u64, length: u64) -> impl Iterator<Item = (u64, u64)> + '_ {
        let (mut at, end) = (offset, offset + length);
        std::iter::from_fn(move || {
            let first = (at < end).then_some(at)?;
            if self.pages.is_empty() {
                at = end;
                return Some((offset, length));
            }
            let place = self.locate(first);
            loop {
                at = end.min((at + 1).next_multiple_of(PIECE_BYTES));
                if at == end || self.locate(at) != place + (at - first) {
                    return Some((place, at - first));
                }
            }
        })
    }

    /// How many of these slots to reserve or punch in one go; at least one.
    pub(super) fn batch_of(&self, first: u32, count: u32) -> u32 {
        let slots = first..first + count;
        let mut scattered = slots.filter(|slot| self.places(*slot) != [*slot; PIECES]);
        (scattered.nth(SCATTERED_SLOTS_MAX)).map_or(count, |slot| slot - first)
    }

    /// The changed pages, each at a new location, for checkpoint `generation` to write.
    pub(super) fn cut(
        &mut self,
        generation: u64,
        mut take_location: impl FnMut() -> u32,
    ) -> impl Iterator<Item = (PiecePage, &Places)> {
        for index in &self.changed {
            let page = self.pages.get_mut(index).expect("a changed page exists");
            page.written = Some(PiecePage {
                index: *index,
                location: take_location(),
                generation,
            });
        }
        let changed = self.changed.iter().map(|index| &self.pages[index]);
        changed.filter_map(|page| Some((page.written?, &*page.places)))
    }

    /// Where all pages are once the running checkpoint is durable.
    pub(super) fn listing(&self) -> Vec<PiecePage> {
        let pages = self.pages.values();
        pages.filter_map(|it| it.written.or(it.stored)).collect()
    }

    /// The running checkpoint is durable, or its exchanges are undone. Returns the locations that are not needed any more.
    pub(super) fn end_checkpoint(&mut self, is_durable: bool) -> Vec<u32> {
        let mut unneeded = Vec::new();
        for index in std::mem::take(&mut self.changed) {
            let page = self.pages.get_mut(&index).expect("a changed page exists");
            if is_durable {
                std::mem::swap(&mut page.stored, &mut page.written);
            }
            unneeded.extend(page.written.take().map(|it| it.location));
            if page.stored.is_none() {
                self.pages.remove(&index);
            }
        }
        unneeded
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.pages.len() * (size_of::<Places>() + size_of::<Page>())
    }
}
