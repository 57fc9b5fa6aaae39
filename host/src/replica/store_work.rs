//! What the store is asked for, and who gets each result.

use super::health::{ComparisonRead, MendingRead, kind_of};
use super::images::ImageWork;
use super::resync::SourceRead;
use super::{Context, Replica};
use crate::event::{DiskWork, Event};
use isthmus_engine::{ClientOp, NodeId};
use isthmus_journal::{Disk, OpId};
use isthmus_volume::{StoreEvent, StoreOp};
use std::collections::BTreeMap;

/// What a store operation is for.
#[derive(Debug)]
pub(super) enum StoreWork {
    /// A client's read; `again` after bad blocks in it were mended, or could not be.
    ClientRead {
        op: ClientOp,
        again: bool,
    },
    MergeRead {
        id: u64,
        again: bool,
    },
    Source(SourceRead),
    /// Of all layers up to an image, or of its own only.
    TargetRead {
        id: u64,
        all_layers: bool,
    },
    TargetWrite(u64),
    /// A read for a member whose blocks are bad.
    Mending(MendingRead),
    /// A good copy of a block, for a question.
    Mend(u64, u64),
    Scrub,
    Comparison(ComparisonRead),
    /// A block that a comparison has found wrong here.
    Repair,
    Checkpoint,
    Image(ImageWork),
    /// A step of copying a clone's origin.
    Flatten,
}

impl StoreWork {
    /// Whether a clone has to fetch inherited blocks for it.
    pub fn is_about_all_layers(&self) -> bool {
        match self {
            StoreWork::ClientRead { .. }
            | StoreWork::MergeRead { .. }
            | StoreWork::Mending(_)
            | StoreWork::Comparison(_) => true,
            StoreWork::Source(read) => read.is_about_all_layers(),
            StoreWork::TargetRead { all_layers, .. } => *all_layers,
            StoreWork::Image(work) => work.is_about_all_layers(),
            StoreWork::TargetWrite(_)
            | StoreWork::Mend(..)
            | StoreWork::Scrub
            | StoreWork::Repair
            | StoreWork::Flatten
            | StoreWork::Checkpoint => false,
        }
    }
}

/// What the store works on, besides records.
#[derive(Debug)]
pub(super) struct StoreWorks {
    open: BTreeMap<StoreOp, StoreWork>,
    next_number: u64,
    /// Whether the store has something to go on with.
    is_busy: bool,
}

impl StoreWorks {
    pub fn new() -> StoreWorks {
        StoreWorks {
            open: BTreeMap::new(),
            next_number: 0,
            is_busy: true,
        }
    }

    /// Names something within this process: an operation of the store or of the engine, a request, a merge.
    pub fn number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number
    }

    /// Names an operation that the store gets next.
    #[inline]
    pub fn begin(&mut self, work: StoreWork) -> StoreOp {
        let op = StoreOp(self.number());
        self.open.insert(op, work);
        self.wake();
        op
    }

    #[inline]
    fn end(&mut self, op: StoreOp) -> Option<StoreWork> {
        self.open.remove(&op)
    }

    #[inline]
    pub fn get(&self, op: StoreOp) -> Option<&StoreWork> {
        self.open.get(&op)
    }

    pub fn oldest(&self) -> Option<StoreOp> {
        self.open.keys().next().copied()
    }

    pub fn under_way(&self) -> impl Iterator<Item = &StoreWork> {
        self.open.values()
    }

    /// What is being read for these peers goes nowhere.
    pub fn forget_askers(&mut self, are_gone: impl Fn(NodeId) -> bool) {
        for work in self.open.values_mut() {
            let asker = match work {
                StoreWork::Source(read) => &mut read.asker,
                StoreWork::Mending(read) => &mut read.asker,
                StoreWork::Comparison(read) => &mut read.asker,
                _ => continue,
            };
            *asker = asker.filter(|asker| !are_gone(asker.node));
        }
    }

    /// The store is to go on in the next round.
    pub fn wake(&mut self) {
        self.is_busy = true;
    }

    pub fn wake_if(&mut self, has_work: bool) {
        self.is_busy |= has_work;
    }

    pub fn is_busy(&self) -> bool {
        self.is_busy
    }

    fn take_busy(&mut self) -> bool {
        std::mem::take(&mut self.is_busy)
    }
}

impl<R> Replica<R> {
    /// Lets the store go on, and takes what it finished. Returns whether there was something.
    pub fn step_store<D: Disk>(&mut self, context: &mut Context<'_, R>, disk: &mut D) -> bool {
        self.look_at_fault(context, disk);
        self.shortfall.look_at_mark(self.volume, disk);
        self.look_at_space(context, disk);
        if !self.works.take_busy() {
            return false;
        }
        let has_journalled = self.step_streams(context, disk);
        let mut events = Vec::new();
        self.step_store_in_its_space(disk, &mut events);
        let any = !events.is_empty();
        for event in events {
            if let Some(event) = self.unless_inherited(event) {
                self.on_store(context, event);
            }
        }
        self.look_at_survey(context);
        self.look_at_trimmed_space(context.now);
        any || has_journalled || self.works.is_busy()
    }

    /// One of the store's disk operations has completed.
    pub fn on_disk(&mut self, id: OpId, result: std::io::Result<isthmus_journal::Done>) {
        self.works.wake();
        self.store.on_completed(id, result);
    }

    /// The disk has completed something, and so may take what it refused before.
    pub fn disk_may_take_more(&mut self) {
        self.works.wake_if(self.store.is_waiting_for_disk());
    }

    pub(super) fn on_store(&mut self, context: &mut Context<'_, R>, event: StoreEvent) {
        if self.store.is_layered() {
            match self.works.get(event.op()) {
                Some(&StoreWork::Image(work)) => {
                    self.works.end(event.op());
                    return self.image_work_done(context, work, event);
                }
                Some(StoreWork::Flatten) => {
                    self.works.end(event.op());
                    return self.flatten_work_done(context, event);
                }
                _ => {}
            }
        }
        match event {
            StoreEvent::Applied { op } => match self.works.end(op) {
                Some(StoreWork::TargetWrite(id)) => self.copy_written(context, id),
                Some(StoreWork::Mend(id, block)) => self.mend_written(context, id, block),
                _ => self.window.note_applied(op),
            },
            StoreEvent::Read {
                op,
                data,
                checksums,
                bad,
                inherited,
                ..
            } => match self.works.end(op) {
                Some(StoreWork::ClientRead { op, again }) => {
                    self.client_read_done(context, op, data, &bad, again)
                }
                Some(StoreWork::MergeRead { id, again }) => {
                    self.merge_read_done(context, id, &data, &bad, again)
                }
                Some(StoreWork::Mending(read)) => {
                    self.mending_read_done(context, &read, &data, &checksums, &bad)
                }
                Some(StoreWork::Scrub) => self.scrub_done(context, &bad),
                Some(StoreWork::Comparison(read)) => {
                    self.piece_read_done(context, &read, &data, &bad)
                }
                Some(StoreWork::Source(source)) => {
                    self.source_read_done(context, &source, &data, &checksums, (&bad, &inherited))
                }
                Some(StoreWork::TargetRead { id, .. }) => {
                    self.target_read_done(context, id, &data, checksums, (&bad, &inherited))
                }
                _ => {}
            },
            StoreEvent::Measured { .. } => unreachable!("only images are measured"),
            StoreEvent::Status { op, runs, .. } => {
                if let Some(StoreWork::ClientRead { op, .. }) = self.works.end(op) {
                    self.status_done(context, op, &runs);
                }
            }
            StoreEvent::Checkpointed { op } => {
                self.works.end(op);
                self.checkpointed(context);
            }
            StoreEvent::Failed { op, error } => {
                if self.window.note_failed(op) {
                    self.disk_failed(context, DiskWork::Apply, &error);
                } else {
                    let work = self.works.end(op);
                    self.store_failed(context, work, &error);
                }
            }
        }
    }

    /// A store operation that is no record has failed.
    fn store_failed(
        &mut self,
        context: &mut Context<'_, R>,
        work: Option<StoreWork>,
        error: &std::io::Error,
    ) {
        match work {
            Some(StoreWork::ClientRead { op: client, .. }) => {
                let error = format!("the disk of this node can't be read: {error}");
                self.fail_operation(
                    context,
                    client,
                    &crate::output::ClientError::Unreadable(error),
                );
            }
            Some(StoreWork::Checkpoint) => {
                self.checkpoint.failed(context.now);
                self.tell(
                    context,
                    Event::CheckpointFailed {
                        error: error.to_string(),
                    },
                );
                // A lack of space passes; after anything else no later checkpoint can be relied on.
                match kind_of(error) {
                    crate::status::FaultKind::Full => self.checkpoint.note_full(),
                    _ => self.disk_failed(context, DiskWork::Checkpoint, error),
                }
            }
            Some(
                StoreWork::Source(_)
                | StoreWork::Mending(_)
                | StoreWork::Scrub
                | StoreWork::Comparison(_)
                | StoreWork::TargetRead { .. }
                | StoreWork::Image(_)
                | StoreWork::Flatten,
            )
            | None => {}
            Some(StoreWork::MergeRead { .. }) => {
                self.disk_failed(context, DiskWork::Read, error);
            }
            Some(StoreWork::TargetWrite(_)) => {
                self.disk_failed(context, DiskWork::Copy, error);
            }
            Some(StoreWork::Mend(..) | StoreWork::Repair) => {
                self.disk_failed(context, DiskWork::Mend, error);
            }
        }
    }
}
