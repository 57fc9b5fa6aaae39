//! Reads of bytes and of allocation: fetched from the extents, delivered when the engine allows it.

use super::overlay::{Over, with_written};
use crate::output::{ClientError, Outcome, Run};
use crate::replica::health::Reader;
use crate::replica::store_work::StoreWork;
use crate::replica::{Context, Replica};
use bytes::Bytes;
use isthmus_engine::{BLOCK_BYTES, BlockRange, ClientOp};

#[derive(Debug)]
pub(super) struct ReadOperation {
    range: BlockRange,
    about: About,
    /// What was answered when it was fetched, and is not in the extents.
    over: Over,
    fetched: Option<Outcome>,
}

/// What a client reads of some blocks. That nothing is there is a statement about them as much as their bytes are: it needs the same right (I11).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum About {
    /// Their bytes: where the client's begin in the blocks, and how many they are.
    Bytes { skip: usize, length: usize },
    /// Which of them are allocated.
    Allocation,
}

impl ReadOperation {
    pub fn into_fetched(self) -> Option<Outcome> {
        self.fetched
    }
}

impl<R> Replica<R> {
    pub(super) fn begin_read(
        &mut self,
        context: &mut Context<'_, R>,
        number: u64,
        offset: u64,
        length: u64,
        about: About,
    ) {
        let start = offset / BLOCK_BYTES;
        let read = ReadOperation {
            range: BlockRange::new(start, (offset + length).div_ceil(BLOCK_BYTES) - start),
            about,
            over: Over::default(),
            fetched: None,
        };
        let op = self.operation(number, Some(read));
        let mut effects = std::mem::take(context.spare_effects);
        let taken = self.engine.on_read(context.now, op, &mut effects);
        self.taken_or_failed(context, op, taken, effects);
    }

    pub(in crate::replica) fn fetch(&mut self, op: ClientOp) {
        self.read_for_client(op, false);
    }

    /// What the read sees is settled now: the extents behind all that is on its way into them, and over them what else was answered.
    fn read_for_client(&mut self, op: ClientOp, again: bool) {
        let Some(read) = self.requests.read_mut(op) else {
            return;
        };
        let (range, about) = (read.range, read.about);
        read.over = Over::of(&self.window, self.engine.answered(), range);
        let store_op = self.works.begin(StoreWork::ClientRead { op, again });
        match about {
            About::Bytes { .. } => self.store.read(store_op, range),
            About::Allocation => self.store.status(store_op, range),
        }
    }

    /// What was bad in a read is mended, or can't be.
    pub(in crate::replica) fn fetch_again(&mut self, op: ClientOp) {
        self.read_for_client(op, true);
    }

    pub(in crate::replica) fn client_read_done(
        &mut self,
        context: &mut Context<'_, R>,
        op: ClientOp,
        data: Bytes,
        bad: &[u64],
        again: bool,
    ) {
        if let Some(block) = bad.first() {
            if !again {
                self.found_bad(context, bad);
                if self.mending.wait_for(Reader::Client(op), bad) {
                    return;
                }
            }
            let error = self.bad_block(*block);
            self.fail_operation(context, op, &error);
            return;
        }
        if let Some(read) = self.requests.read_mut(op)
            && let About::Bytes { skip, length } = read.about
        {
            let data = read.over.lay_over(read.range, data);
            read.fetched = Some(Outcome::Data(vec![data.slice(skip..skip + length)]));
        }
        self.with_engine(context, |engine, now, effects| {
            engine.on_fetched(now, op, effects)
        });
    }

    /// As `client_read_done`, for an allocation: runs of blocks, and whether they are allocated.
    pub(in crate::replica) fn status_done(
        &mut self,
        context: &mut Context<'_, R>,
        op: ClientOp,
        runs: &[(u64, bool)],
    ) {
        if let Some(read) = self.requests.read_mut(op) {
            let written = read.over.written(read.range);
            let runs = with_written(runs, &written);
            let run = |(blocks, allocated): &(u64, bool)| Run {
                length: blocks * BLOCK_BYTES,
                allocated: *allocated,
            };
            read.fetched = Some(Outcome::Status(runs.iter().map(run).collect()));
        }
        self.with_engine(context, |engine, now, effects| {
            engine.on_fetched(now, op, effects)
        });
    }

    pub(in crate::replica) fn bad_block(&self, block: u64) -> ClientError {
        ClientError::Unreadable(format!(
            "block {block} of this node's replica does not match its checksum, and no other in-sync replica has answered with a good copy"
        ))
    }
}
