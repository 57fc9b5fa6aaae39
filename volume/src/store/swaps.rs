//! A checkpoint swaps the complete `successors` in: a whole one takes its extent's place in the map, and pieces are exchanged in the piece table.

use super::VolumeStore;
use super::format::{Entry, Header, ROOT_PIECES_BYTES, Stamp};
use super::pieces::page_of;
use super::successors::{Course, Id, Successor};
use isthmus_journal::Disk;
use smallvec::SmallVec;
use std::collections::BTreeSet;

fn is_due(successor: &Successor) -> bool {
    successor.course == Course::Ended && !successor.held.is_empty()
}

impl VolumeStore {
    /// Whether nothing is under way in the ended successors, and nothing but what they hold in the extents of the whole ones.
    pub(super) fn are_successors_at_rest(&self) -> bool {
        let all = self.successors.all.values();
        all.filter(|it| it.course == Course::Ended).all(|it| {
            let is_alone = || self.active[&it.extent].runs_only(it.held.len());
            it.writes == 0 && (it.held.is_empty() || it.partner.is_some() || is_alone())
        })
    }

    /// Makes room for the pages that the swaps need. Returns whether there is enough; if not, there is more to write first.
    pub(super) fn make_pages_for_successors<D: Disk>(&mut self, disk: &mut D) -> bool {
        let (mut are_made, mut piece_pages) = (true, BTreeSet::new());
        for id in self.successors.ids_where(is_due) {
            let successor = &self.successors.all[&id];
            if let Some(partner) = successor.partner {
                piece_pages.extend([id.slot, partner].map(page_of));
                continue;
            }
            let extent = successor.extent;
            let layer = self.target(extent, successor.held[0].layers).0;
            if self.make_page(layer, extent, disk).is_err() {
                self.spill(id);
                are_made = false;
            }
        }
        let pages = piece_pages.len();
        if pages > 0
            && (self.make_room_to_list(pages * ROOT_PIECES_BYTES, disk))
                .and_then(|()| self.make_room_for_log(pages as u32, disk))
                .is_err()
        {
            self.spill_where(|it| is_due(it) && it.partner.is_some());
            are_made = false;
        }
        are_made
    }

    /// A checkpoint is being cut: the complete ones take over. Their parts go on running, so nothing writes there yet.
    pub(super) fn swap_successors(&mut self) {
        for id in self.successors.ids_where(|it| it.course == Course::Ended) {
            let successor = &self.successors.all[&id];
            let is_held = !successor.held.is_empty();
            assert!(!is_held || successor.is_complete(), "{id:?}");
            let course = match successor.partner {
                Some(partner) => self.swap_pieces(id, partner),
                None if is_held => self.swap_slots(id),
                None => Course::Leaving,
            };
            self.successor(id).course = course;
        }
    }

    fn swap_slots(&mut self, id: Id) -> Course {
        let Successor { extent, held, .. } = &self.successors.all[&id];
        let (extent, slot, mut header) = (*extent, id.slot, Header::empty());
        for part in held {
            header.set_written(part.first, self.written(extent, part).1);
        }
        let (layer, before) = self.target(extent, held[0].layers);
        if let Some(before) = before {
            self.headers.remove(before.slot);
        }
        let stamp = Stamp::NEVER;
        self.map.set(layer, extent, Some(Entry { slot, stamp }));
        self.headers.insert_dirty(extent, slot, header);
        Course::Replacing(layer, before)
    }

    fn swap_pieces(&mut self, id: Id, partner: u32) -> Course {
        let Successor { extent, held, .. } = &self.successors.all[&id];
        let (extent, part) = (*extent, held[0]);
        assert!(
            self.map.find(extent, partner).is_some(),
            "extent {extent} keeps slot {partner} while a write to it runs"
        );
        let checksums = SmallVec::<[u32; 32]>::from_slice(self.written(extent, &part).1);
        self.headers.set_written(partner, part.first, &checksums);
        self.pieces.exchange([id.slot, partner], part.blocks());
        Course::Exchanging(partner)
    }

    /// That checkpoint is durable.
    pub(super) fn retire_successors(&mut self) {
        let is_over = |it: &Successor| !matches!(it.course, Course::Named | Course::Ended);
        for id in self.successors.ids_where(is_over) {
            let (successor, was_last) = self.successors.remove(id);
            self.successors.spares.extend(match successor.course {
                Course::Replacing(_, before) => before.map(|entry| entry.slot),
                _ => was_last.then_some(id.slot),
            });
            if successor.course == Course::Leaving {
                continue;
            }
            self.successors.swapped += 1;
            for part in successor.held {
                *self.parts_held(part.ticket) -= 1;
                self.end_part(successor.extent, part.ticket, None);
            }
            self.list(successor.extent);
        }
        if self.successors.are_given_up {
            self.punch_spares();
        }
    }

    /// It has failed: the extents get their slots and pieces back, and what is held is written there.
    pub(super) fn take_swaps_back(&mut self) {
        for id in self.successors.ids_where(|it| it.course != Course::Named) {
            let successor = self.successor(id);
            let (extent, span) = (successor.extent, successor.span);
            match std::mem::replace(&mut successor.course, Course::Ended) {
                Course::Replacing(layer, before) => {
                    self.headers.remove(id.slot);
                    self.map.set(layer, extent, before);
                    if let Some(before) = before {
                        // Every block is about to be written.
                        (self.headers).insert_dirty(extent, before.slot, Header::all_lost());
                    }
                }
                Course::Exchanging(partner) => self.pieces.exchange([id.slot, partner], span),
                Course::Named | Course::Ended | Course::Leaving => continue,
            }
            self.spill(id);
        }
    }
}
