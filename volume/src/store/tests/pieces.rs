//! Scattered writes against the model: through failed checkpoints, crashes and a full disk.

use super::crashes::redo;
use super::length::short_or_long;
use super::rig::{Change, Expected, FOLDER, Rig, payload};
use crate::store::{Pattern, Place, Progress, Staged};
use isthmus_engine::BlockRange;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// A write that is staged and not committed.
struct InDoubt {
    range: BlockRange,
    stamp: u64,
    checksums: Arc<[u32]>,
    staged: Staged,
}

/// A store with what its owner knows.
struct Owner {
    rig: Rig,
    in_doubt: VecDeque<InDoubt>,
    /// By position in the log: where the journal says that the blocks are.
    places: BTreeMap<usize, Place>,
    stamps: u64,
}

impl Owner {
    fn stage(&mut self) {
        let random = &mut self.rig.random;
        let (count, pattern) = match random.below(12) {
            0 => (256, Pattern::Stream),
            1 | 2 => (96, Pattern::Scattered),
            _ => (32, Pattern::Scattered),
        };
        let unit = if count == 256 { 256 } else { 32 };
        let first = random.below((self.rig.blocks - count) / unit + 1) * unit;
        let range = BlockRange::new(first, count);
        self.stamps += 1;
        let (data, checksums) = payload(range, self.stamps);
        let checksums: Arc<[u32]> = checksums.into();
        let Rig { store, disk, .. } = &mut self.rig;
        if let Some(staged) = store.stage(range, (&data, &checksums), pattern, disk) {
            store.want_durable(staged);
            self.in_doubt.push_back(InDoubt {
                range,
                stamp: self.stamps,
                checksums,
                staged,
            });
        }
    }

    fn commit(&mut self) {
        let store = &self.rig.store;
        let is_durable = |it: &InDoubt| store.progress_of(it.staged) == Progress::Durable;
        if !self.in_doubt.front().is_some_and(is_durable) {
            return;
        }
        let write = self.in_doubt.pop_front().unwrap();
        let InDoubt { range, stamp, .. } = write;
        let rig = &mut self.rig;
        (self.places).extend(write.staged.place().map(|it| (rig.log.len(), it)));
        rig.log.push(Change::Write(range, stamp));
        rig.model[range.start as usize..range.end() as usize].fill(stamp);
        let (op, data) = (rig.expect(Expected::Applied), payload(range, stamp).0);
        (rig.store).write_in(op, rig.store.live(), range, data, write.checksums);
    }

    fn checkpoint(&mut self) {
        let mut expected = self.rig.expected.values();
        if !expected.any(|it| matches!(it, Expected::Checkpointed(_))) {
            let named = self.in_doubt.iter().map(|it| it.staged);
            self.rig.store.end_successors_but(named);
            self.rig.checkpoint();
        }
    }

    fn work(&mut self, steps: u64) {
        for _ in 0..steps {
            let range = self.rig.range(300);
            match self.rig.random.below(32) {
                0 => self.rig.write(BlockRange::new(range.start, 1)),
                1 => self.rig.read(range),
                2 => self
                    .rig
                    .clear(BlockRange::new(range.start / 256 * 256, 256)),
                3 | 4 => self.checkpoint(),
                5..=14 if self.in_doubt.len() < 6 => self.stage(),
                _ => self.commit(),
            }
            self.rig.step();
            while self.rig.random.chance(2, 3) && self.rig.tick() {}
        }
    }

    /// Ends all successors, and waits until nothing is under way.
    fn rest(&mut self) {
        self.in_doubt.clear();
        while self.rig.tick() {}
        self.checkpoint();
        self.rig.store.give_successors_up();
        self.rig.settle();
    }

    /// Every record that is replayed finds its blocks where it names them.
    fn crash(&mut self) {
        self.in_doubt.clear();
        self.rig.disk.crash();
        let state = self.rig.open();
        let from = (state.first_chunk()).map_or(0, |at| u64::from_le_bytes(*at) as usize);
        for (at, place) in self.places.range(from..) {
            let Change::Write(range, stamp) = self.rig.log[*at] else {
                panic!("only writes are staged")
            };
            let (Rig { store, disk, .. }, mut found) = (&mut self.rig, Vec::new());
            store.read_staged(*place, range, disk, &mut found).unwrap();
            assert!(found == payload(range, stamp).0, "record {at}");
        }
        redo(&mut self.rig, &state);
    }

    /// Space that was reserved is there when the disk is full.
    fn write_on_a_full_disk(&mut self) {
        self.rest();
        let rig = &mut self.rig;
        let range = rig.range(256);
        rig.store.reserve(2, &mut rig.disk).unwrap();
        rig.store.reserve_steps_for(range, &mut rig.disk).unwrap();
        (rig.disk).set_capacity_bytes(Some(rig.disk.allocated_bytes()));
        rig.failed.clear();
        rig.write(range);
        rig.settle();
        assert_eq!(rig.failed, []);
        rig.disk.set_capacity_bytes(None);
    }
}

#[test]
fn exchanged_pieces_keep_all_data_through_failed_checkpoints_and_crashes() {
    let mut swaps = 0;
    for seed in 0..short_or_long(16, 400) {
        // The larger volume needs two pages of the piece table.
        let extents = if seed % 8 == 0 { 130 } else { 20 };
        let mut owner = Owner {
            rig: Rig::new(seed, 256 * extents),
            in_doubt: VecDeque::new(),
            places: BTreeMap::new(),
            stamps: 1 << 32,
        };
        owner.rig.state_bytes_max = 100;
        (0..extents).for_each(|it| owner.rig.write(BlockRange::new(256 * it, 1)));
        for _ in 0..6 {
            owner.work(80);
            if owner.rig.random.chance(1, 2) {
                (0..2).for_each(|it| owner.rig.disk.fail_writes(&format!("{FOLDER}/root.{it}")));
                owner.work(40);
                owner.rig.disk.heal();
            }
            match owner.rig.random.below(3) {
                0 => owner.write_on_a_full_disk(),
                1 => owner.rest(),
                _ => owner.work(30),
            }
            swaps += owner.rig.store.successors_swapped();
            owner.crash();
        }
        owner.rig.check_all();
    }
    assert!(swaps > 500, "{swaps}");
}
