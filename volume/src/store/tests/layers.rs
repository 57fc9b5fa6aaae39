//! Images against a model: through merges, crashes and a full disk.

use super::faults::overwrite;
use super::length::short_or_long;
use super::rig::{FOLDER, Rig, block_of, payload};
use crate::store::{Layers, Measure, StoreError, StoreEvent, StoreOp, VolumeStore, ballast_for};
use isthmus_engine::{BLOCK_BYTES, BlockRange};
use isthmus_journal::Disk;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug)]
enum Step {
    Write(BlockRange, u64),
    Clear(BlockRange),
    Cut,
}

/// A store with what its owner knows.
struct Stack {
    rig: Rig,
    /// The stamp of each block, by the image's highest layer. The last is the volume as it is now.
    images: BTreeMap<u32, Vec<u64>>,
    top: u32,
    log: Vec<Step>,
    /// Where the last checkpoint is in the log, and its top layer.
    durable: (usize, u32),
    reads: BTreeMap<u64, Vec<u64>>,
    answers: BTreeMap<u64, StoreEvent>,
    ops: u64,
}

impl Stack {
    fn new(seed: u64, blocks: u64) -> Stack {
        Stack {
            rig: Rig::new(seed, blocks),
            images: BTreeMap::from([(0, vec![0; blocks as usize])]),
            top: 0,
            log: Vec::new(),
            durable: (0, 0),
            reads: BTreeMap::new(),
            answers: BTreeMap::new(),
            ops: 0,
        }
    }

    fn op(&mut self) -> StoreOp {
        self.ops += 1;
        StoreOp(self.ops)
    }

    fn layers_of(&self, top: u32) -> Layers {
        let below = self.images.range(..top).next_back();
        Layers::new(below.map_or(0, |(layer, _)| layer + 1), top)
    }

    fn submit(&mut self, step: Step) {
        let (op, live) = (self.op(), self.layers_of(self.top));
        self.rig.store.set_layers(0, live);
        match step {
            Step::Write(range, stamp) => {
                let (data, checksums) = payload(range, stamp);
                self.rig.store.write(op, range, data, checksums);
            }
            Step::Clear(range) => self.rig.store.clear(op, range),
            Step::Cut => {
                self.top += 1;
                self.rig.store.become_layered();
            }
        }
    }

    fn take(&mut self, step: Step) {
        let mut live = self.images[&self.top].clone();
        let (range, stamp) = match step {
            Step::Write(range, stamp) => (range, stamp),
            Step::Clear(range) => (range, 0),
            Step::Cut => (BlockRange::new(0, 0), 0),
        };
        live[range.start as usize..range.end() as usize].fill(stamp);
        self.log.push(step);
        self.submit(step);
        self.images.insert(self.top, live);
    }

    fn read(&mut self, top: u32, range: BlockRange) {
        let op = self.op();
        let stamps = &self.images[&top][range.start as usize..range.end() as usize];
        self.reads.insert(op.0, stamps.to_vec());
        self.rig.store.read_in(op, Layers::new(0, top), range);
    }

    /// Lets one operation of the disk complete. False when none is in flight.
    fn tick(&mut self) -> bool {
        let Rig { disk, store, .. } = &mut self.rig;
        let (mut events, mut done) = (Vec::new(), Vec::new());
        store.step(disk, &mut events);
        let next = disk.next_event().inspect(|at| disk.advance(*at));
        disk.completed(&mut done);
        done.into_iter()
            .for_each(|(id, result)| store.on_completed(id, result));
        for event in events {
            match event {
                StoreEvent::Read { op, data, bad, .. } => {
                    let stamps = self.reads.remove(&op.0).unwrap();
                    assert_eq!(bad, []);
                    for (block, stamp) in data.chunks(BLOCK_BYTES as usize).zip(stamps) {
                        assert!(block == block_of(stamp), "{:?}, not {stamp}", &block[..8]);
                    }
                }
                StoreEvent::Failed { error, .. } => panic!("{error}"),
                StoreEvent::Status { op, .. } | StoreEvent::Measured { op, .. } => {
                    self.answers.insert(op.0, event);
                }
                StoreEvent::Applied { .. } | StoreEvent::Checkpointed { .. } => {}
            }
        }
        next.is_some()
    }

    fn settle(&mut self) {
        while self.tick() {}
        assert!(self.reads.is_empty() && self.rig.store.is_idle());
    }

    fn checkpoint(&mut self) {
        let state = [self.log.len() as u64, self.top.into()].map(u64::to_le_bytes);
        let op = self.op();
        self.rig.store.checkpoint(op, state.concat());
    }

    fn crash(&mut self) {
        self.rig.disk.crash();
        self.reads.clear();
        if let [at, top] = self.rig.open().as_chunks::<8>().0 {
            let (at, top) = (u64::from_le_bytes(*at), u64::from_le_bytes(*top));
            self.durable = (at as usize, top as u32);
        }
        self.top = self.durable.1;
        for at in self.durable.0..self.log.len() {
            self.submit(self.log[at]);
        }
    }

    /// As the host does: the image's end stays a boundary until a checkpoint is behind it.
    fn drop_image(&mut self, top: u32) {
        self.checkpoint();
        self.settle();
        self.images.remove(&top);
    }

    /// Returns whether something was left to merge.
    fn merge_some(&mut self) -> bool {
        let mut spans = self.images.keys().map(|top| self.layers_of(*top));
        let Some(layers) = spans.find(|it| self.rig.store.left_to_merge(*it).is_some()) else {
            return false;
        };
        let mut block = Some(0);
        while let Some(at) = block {
            let op = self.op();
            block = self.rig.store.merge(op, layers, at);
        }
        true
    }

    fn merge_all(&mut self) {
        for _ in 0..self.images.len() + 1 {
            self.merge_some();
            self.settle();
        }
        assert!(!self.merge_some(), "merging comes to an end");
    }

    fn check_all(&mut self) {
        for top in self.images.keys().copied().collect::<Vec<_>>() {
            self.read(top, BlockRange::new(0, self.rig.blocks.min(10_240)));
        }
        self.settle();
    }

    fn work(&mut self) {
        let count_max = if self.rig.random.chance(1, 6) {
            700
        } else {
            12
        };
        let range = self.rig.range(count_max);
        let nth = self.rig.random.below(self.images.len() as u64) as usize;
        let image = *self.images.keys().nth(nth).unwrap();
        match self.rig.random.below(40) {
            0..=15 => self.take(Step::Write(range, self.log.len() as u64 + 1)),
            16..=21 => self.take(Step::Clear(range)),
            22..=24 => self.take(Step::Cut),
            25 | 26 if image != self.top => self.drop_image(image),
            27..=29 => drop(self.merge_some()),
            30 | 31 => self.checkpoint(),
            32 => self.crash(),
            _ => self.read(image, range),
        }
        while self.rig.random.chance(2, 3) && self.tick() {}
    }

    /// Each block as these layers have it: data, cleared, or inherited (`None`).
    fn status(&mut self, layers: Layers) -> Vec<Option<bool>> {
        let (op, all) = (self.op(), BlockRange::new(0, self.rig.blocks));
        self.rig.store.status_in(op, layers, all);
        self.settle();
        let Some(StoreEvent::Status {
            runs, inherited, ..
        }) = self.answers.remove(&op.0)
        else {
            panic!("no status")
        };
        let runs = runs.iter();
        let mut blocks: Vec<_> = (runs.flat_map(|run| vec![Some(run.1); run.0 as usize])).collect();
        for range in inherited {
            blocks[range.start as usize..range.end() as usize].fill(None);
        }
        blocks
    }

    fn check_differences_and_sizes(&mut self) {
        let images = self.images.clone();
        let mut before = &vec![0; self.rig.blocks as usize];
        for (top, stamps) in &images {
            let status = self.status(self.layers_of(*top));
            for (block, stamp) in stamps.iter().enumerate() {
                match status[block] {
                    Some(is_data) => assert_eq!(is_data, *stamp != 0),
                    None => assert_eq!(*stamp, before[block], "block {block} has changed"),
                }
            }
            before = stamps;
        }
        let op = self.op();
        let tops = Measure::of(images.keys().copied().collect());
        assert_eq!(self.rig.store.measure(op, tops, 0), None);
        self.settle();
        let Some(StoreEvent::Measured { measure, .. }) = self.answers.remove(&op.0) else {
            panic!("no measure")
        };
        let held = images.values().map(|stamps| {
            let blocks = stamps.iter().copied().enumerate();
            blocks.filter(|(_, stamp)| *stamp != 0).collect()
        });
        let held: Vec<BTreeSet<(usize, u64)>> = held.collect();
        for (at, blocks) in held.iter().enumerate() {
            let holders = |block| held.iter().filter(|it| it.contains(block)).count();
            let alone = blocks.iter().filter(|block| holders(*block) == 1);
            assert_eq!(measure.exclusive[at], alone.count() as u64);
            let used: i64 = measure.growth[..=at].iter().sum();
            assert_eq!(used, blocks.len() as i64);
        }
        let all: BTreeSet<_> = held.iter().flatten().collect();
        assert_eq!(measure.kept, all.len() as u64);
    }
}

#[test]
fn images_stay_as_they_were_cut_through_writes_trims_merges_and_crashes() {
    for seed in 0..short_or_long(12, 600) {
        let mut stack = Stack::new(seed, 256 * 3 + 40);
        (0..250).for_each(|_| stack.work());
        stack.check_all();
        stack.merge_all();
        stack.check_all();
        stack.check_differences_and_sizes();
    }
}

/// A store of many extents with a block in each, and an image of that.
fn scattered(extents: u64) -> Stack {
    let mut stack = Stack::new(1, extents * 256);
    for extent in 0..extents {
        stack.take(Step::Write(BlockRange::new(extent * 256, 1), 1));
    }
    stack.take(Step::Cut);
    stack.settle();
    stack
}

#[test]
fn writes_after_a_cut_take_their_blocks_and_a_header_and_give_them_back_with_the_image() {
    const EXTENTS: u64 = 256;
    let mut stack = scattered(EXTENTS);
    let empty = stack.rig.disk.allocated_bytes();
    for (blocks, bytes_max) in [(1, 16 << 10), (8, 8 * BLOCK_BYTES * 13 / 10)] {
        let before = stack.rig.disk.allocated_bytes();
        for extent in 0..EXTENTS {
            stack.take(Step::Write(BlockRange::new(extent * 256, blocks), 2));
        }
        stack.take(Step::Cut);
        stack.checkpoint();
        stack.settle();
        let each = (stack.rig.disk.allocated_bytes() - before) / EXTENTS;
        assert!(each <= bytes_max, "{blocks} blocks take {each} bytes");
    }
    stack.take(Step::Clear(BlockRange::new(0, EXTENTS * 256)));
    (0..3).for_each(|top| stack.drop_image(top));
    stack.merge_all();
    stack.checkpoint();
    stack.check_all();
    assert_eq!(stack.rig.store.slots_used(), 0);
    let left = stack.rig.disk.allocated_bytes();
    assert!(left * 10 < empty, "{left} of {empty}");
}

#[test]
fn writes_that_the_ballast_outweighs_find_their_space_on_a_full_disk_also_in_a_replay() {
    for crashes in [false, true] {
        let mut stack = scattered(40);
        let Rig { disk, store, .. } = &mut stack.rig;
        store.reserve(ballast_for(40 * 30, 40), disk).unwrap();
        stack.checkpoint();
        stack.settle();
        let full = stack.rig.disk.allocated_bytes();
        stack.rig.disk.set_capacity_bytes(Some(full));
        for extent in 0..40 {
            stack.take(Step::Write(BlockRange::new(extent * 256 + 7, 30), 2));
        }
        if crashes {
            (0..30).for_each(|_| _ = stack.tick());
            stack.crash();
        }
        stack.checkpoint();
        stack.check_all();
        let Rig { disk, store, .. } = &mut stack.rig;
        assert!(store.reserve(ballast_for(40 * 30, 40), disk).is_err());
        assert!(store.overwrites(BlockRange::new(7, 30)));
        assert!(!store.overwrites(BlockRange::new(0, 1)));
    }
}

#[test]
fn a_store_keeps_the_first_format_until_it_has_layers() {
    let version = |stack: &mut Stack| {
        stack.checkpoint();
        stack.settle();
        let root = stack.rig.store.checkpoint_generation() % 2;
        let path = format!("{FOLDER}/root.{root}");
        stack.rig.disk.peek(&path, 4, 1).unwrap()[0]
    };
    let mut stack = Stack::new(1, 512);
    stack.take(Step::Write(BlockRange::new(0, 9), 1));
    assert_eq!(version(&mut stack), 1);
    stack.take(Step::Cut);
    assert_eq!(version(&mut stack), 2);
    let (store, ..) = VolumeStore::open(&mut stack.rig.disk, FOLDER, 9).unwrap();
    assert!(store.is_layered());
}

#[test]
fn a_rebuilt_map_page_of_a_layer_is_used_only_if_its_checksum_confirms_it() {
    // The page's checksum is behind its first 16 bytes.
    for (destroyed_bytes, is_confirmed) in [(16, true), (4096, false)] {
        for pair in 0..2 {
            let mut stack = Stack::new(1, 700);
            stack.take(Step::Write(BlockRange::new(0, 700), 1));
            stack.take(Step::Cut);
            stack.take(Step::Write(BlockRange::new(3, 7), 2));
            stack.take(Step::Clear(BlockRange::new(256, 256)));
            stack.checkpoint();
            stack.settle();
            stack.rig.disk.reopen();
            for page in [2 * pair, 2 * pair + 1] {
                let garbage = vec![0xa5; destroyed_bytes];
                overwrite(&mut stack.rig, "map", page * 4096, &garbage);
            }
            let opened = VolumeStore::open(&mut stack.rig.disk, FOLDER, 9);
            if is_confirmed {
                stack.rig.store = opened.unwrap().0;
                assert_eq!(stack.rig.store.recovered_metadata(), ["map"]);
                stack.check_all();
            } else {
                assert!(matches!(opened, Err(StoreError::Damaged("map"))));
            }
        }
    }
}
