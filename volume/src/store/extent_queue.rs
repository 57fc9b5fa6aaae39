//! [`ExtentQueue`]: the operations on one extent, in the order of their submission. A part waits for every earlier part
//! that it conflicts with; others overtake it.

use super::block_set::BlockSet;
use super::layers::Layers;
use smallvec::SmallVec;
use std::collections::VecDeque;

/// How many waiting parts are looked at for one that may start. Later ones wait, which is always right.
const WINDOW: usize = 64;

/// What a part does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PartKind {
    Read,
    Status,
    Measure,
    Write,
    Clear,
    Discard,
    Merge,
}

impl PartKind {
    fn changes(self) -> bool {
        match self {
            PartKind::Read | PartKind::Status | PartKind::Measure => false,
            PartKind::Write | PartKind::Clear | PartKind::Discard | PartKind::Merge => true,
        }
    }
}

/// What a request does within one extent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Part {
    /// The request.
    pub(super) ticket: u64,
    pub(super) kind: PartKind,
    pub(super) layers: Layers,
    /// Position in the extent.
    pub(super) first: u64,
    pub(super) count: u64,
}

impl Part {
    pub(super) fn blocks(&self) -> BlockSet {
        BlockSet::range(self.first, self.count)
    }

    /// The blocks for which it waits, and others for it.
    fn claim(&self) -> BlockSet {
        match self.kind {
            // The volume may grow under it.
            PartKind::Merge | PartKind::Discard => BlockSet::ALL,
            // It needs no order.
            PartKind::Measure => BlockSet::EMPTY,
            _ => self.blocks(),
        }
    }
}

/// The parts on one extent.
#[derive(Debug, Default)]
pub(super) struct ExtentQueue {
    /// In the order of submission.
    waiting: VecDeque<Part>,
    /// Started, not completed; and for how many reads each waits.
    running: SmallVec<[(Part, u32); 1]>,
    /// Running ones that start again, once no header is being read.
    paused: Vec<Part>,
    /// How many of the extent's headers are being read.
    pub(super) loading: u32,
    /// The extent is on the list of those to look at.
    pub(super) listed: bool,
}

impl ExtentQueue {
    pub(super) fn push(&mut self, part: Part) {
        self.waiting.push_back(part);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.running.is_empty() && self.loading == 0
    }

    fn running(&self) -> impl Iterator<Item = &Part> {
        self.running.iter().map(|(part, _)| part)
    }

    pub(super) fn runs_one(&self) -> bool {
        self.running.len() == 1
    }

    /// Whether so many parts run, and nothing else goes on.
    pub(super) fn runs_only(&self, parts: usize) -> bool {
        self.running.len() == parts && self.loading == 0
    }

    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Whether a part waits for a change that runs. Writes count too: those to one block run one at a time, so each one's delay adds up.
    pub(super) fn holds_up_others(&self) -> bool {
        self.has_waiting()
            && self.paused.is_empty()
            && self.running().any(|part| part.kind.changes())
    }

    /// Whether a write is on its way to one of the extent's slots.
    pub(super) fn is_writing(&self) -> bool {
        self.running().any(|part| part.kind == PartKind::Write)
    }

    /// The lowest layer from `low` on that a part may still change.
    pub(super) fn lowest_changed(&self, low: u32) -> Option<u32> {
        (self.running().chain(&self.waiting))
            .filter(|part| part.kind.changes() && part.layers.high >= low)
            .map(|part| part.layers.low.max(low))
            .min()
    }

    /// The parts that go on now: paused ones, and then those that become running ones.
    pub(super) fn start(&mut self) -> SmallVec<[Part; 2]> {
        if self.loading > 0 {
            return SmallVec::new();
        }
        let mut started = SmallVec::from_vec(std::mem::take(&mut self.paused));
        if self.waiting.is_empty() {
            return started;
        }
        let mut read = BlockSet::EMPTY;
        let mut changed = BlockSet::EMPTY;
        for part in self.running() {
            let busy = if part.kind.changes() {
                &mut changed
            } else {
                &mut read
            };
            *busy = busy.or(part.claim());
        }
        let mut at = 0;
        while at < self.waiting.len().min(WINDOW) {
            let part = self.waiting[at];
            let blocks = part.claim();
            let conflicts =
                blocks.intersects(changed) || part.kind.changes() && blocks.intersects(read);
            let busy = if part.kind.changes() {
                &mut changed
            } else {
                &mut read
            };
            *busy = busy.or(blocks);
            if conflicts {
                at += 1;
            } else {
                self.waiting.remove(at);
                self.running.push((part, 0));
                started.push(part);
            }
        }
        started
    }

    /// A running part has to start again; it keeps its place.
    pub(super) fn pause(&mut self, part: Part) {
        self.paused.push(part);
    }

    fn place_of(&self, ticket: u64) -> usize {
        let at = self.running().position(|part| part.ticket == ticket);
        at.expect("a part completes once, after it started")
    }

    /// A running part waits for so many reads.
    pub(super) fn wait_for(&mut self, ticket: u64, reads: u32) {
        let at = self.place_of(ticket);
        self.running[at].1 = reads;
    }

    /// One of these is over. Returns whether it was the last.
    pub(super) fn end_job(&mut self, ticket: u64) -> bool {
        let at = self.place_of(ticket);
        self.running[at].1 -= 1;
        self.running[at].1 == 0
    }

    /// A running part is over.
    pub(super) fn complete(&mut self, ticket: u64) -> Part {
        self.running.swap_remove(self.place_of(ticket)).0
    }

    /// Takes all paused and waiting parts away: a header can't be read.
    pub(super) fn give_up_waiting(&mut self) -> Vec<Part> {
        let mut parts = std::mem::take(&mut self.paused);
        for part in &parts {
            self.complete(part.ticket);
        }
        parts.extend(self.waiting.drain(..));
        parts
    }
}
