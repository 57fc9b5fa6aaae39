//! A replica that is recovered only to be read, for `salvage`. It applies every record that can be used, committed or not: an
//! acknowledged write's commit may not be in the journal.

use super::{Recovering, Stored};
use crate::replica::ReplicaError;
use crate::wire::decode_record;
use bytes::Bytes;
use isthmus_catalog::Origin;
use isthmus_engine::{
    BlockRange, Incarnation, NodeId, RecordKind, ReplicaId, Settings, SnapshotId,
};
use isthmus_journal::{Disk, Lsn};
use isthmus_volume::{Layers, StoreEvent, StoreOp};

/// The store's number for a read: no record's is so high.
const READ: StoreOp = StoreOp(u64::MAX);

/// What a replica holds.
#[derive(Clone, Debug)]
pub struct Contents {
    /// Its size. The volume may have grown since the last checkpoint, by blocks that were never written.
    pub blocks: u64,
    /// Slots of 1 MiB that hold its data and that of its snapshots.
    pub slots_used: u32,
    /// False in the middle of a resync.
    pub is_whole: bool,
    /// Set for a clone.
    pub origin: Option<Origin>,
    /// Its snapshots, oldest first.
    pub images: Vec<Image>,
    /// Why acknowledged writes may be missing.
    pub doubts: Vec<String>,
}

/// A snapshot that a replica holds.
#[derive(Clone, Copy, Debug)]
pub struct Image {
    /// Which one.
    pub snapshot: SnapshotId,
    /// Its size.
    pub blocks: u64,
    /// False if a resync was still bringing it.
    pub is_whole: bool,
}

#[derive(Debug)]
pub(crate) struct Offline {
    recovering: Recovering<()>,
    records: Vec<Bytes>,
    /// Why the content may not be what was acknowledged.
    pub doubts: Vec<String>,
}

impl Offline {
    pub fn open<D: Disk>(disk: &mut D, folder: &str, tag: u16) -> Result<Offline, ReplicaError> {
        let nobody = ReplicaId {
            node: NodeId(0),
            incarnation: Incarnation(0),
        };
        let stored = Stored::open(disk, folder, tag)?;
        let recovering = Recovering::of(stored, nobody, Settings::default())?;
        let lacks_records = recovering.lost || recovering.short;
        let doubt = "the node found earlier that acknowledged writes of this replica were lost";
        Ok(Offline {
            recovering,
            records: Vec::new(),
            doubts: Vec::from_iter(lacks_records.then(|| doubt.to_owned())),
        })
    }

    pub fn is_lost(&self) -> bool {
        self.recovering.lost
    }

    /// Takes a record of this volume's replica in the given life, in the journal's order.
    pub fn take(&mut self, life: u16, lsn: Lsn, record: Bytes) {
        if life == self.recovering.life() && lsn >= self.recovering.replay_from {
            self.records.push(record);
        }
    }

    /// Applies the records. Behind one that is missing or unreadable, the others are applied as they come.
    pub fn replay<D: Disk>(&mut self, disk: &mut D) {
        let mut gap = None;
        let replay = &mut self.recovering;
        for record in std::mem::take(&mut self.records) {
            let record = replay.with_blocks(record, disk);
            if gap.is_none() {
                gap = match &record {
                    Ok(record) => {
                        replay.replay_whole(record);
                        replay.broken.take()
                    }
                    Err(error) => Some(error.to_string()),
                };
                if gap.is_none() {
                    continue;
                }
                replay.commit_all();
            }
            let volume = replay.replica.volume;
            if let Some(record) = record.ok().and_then(|it| decode_record(&it, volume).ok())
                && record.entry.position.seq > replay.durable.committed
            {
                replay.replica.grow_to(record.entry.range.end());
                replay.replica.apply_one(record.entry, record.payload);
            }
        }
        replay.commit_all();
        (self.doubts).extend(gap.map(|why| format!("some writes are missing: {why}")));
        for event in self.run_store(disk) {
            if let StoreEvent::Failed { error, .. } = event {
                (self.doubts).push(format!(
                    "a write from the journal can't be applied: {error}"
                ));
                break;
            }
        }
    }

    pub fn contents(&self) -> Contents {
        let (replica, is_whole) = (&self.recovering.replica, self.recovering.durable.whole);
        let table = replica.images.table();
        let images = table.kept().map(|image| Image {
            snapshot: image.snapshot,
            blocks: image.blocks,
            is_whole: is_whole || table.is_below_resync(image.layer),
        });
        Contents {
            blocks: replica.store.spec().blocks,
            slots_used: replica.store.slots_used(),
            // A replica that never had a record is empty, which is all that it can be.
            is_whole: is_whole || self.recovering.durable.end().0 == 0,
            origin: table.origin,
            images: images.collect(),
            doubts: self.doubts.clone(),
        }
    }

    /// The layers and the size in blocks of a snapshot, or of the volume as it is.
    pub fn view(&self, snapshot: Option<SnapshotId>) -> Option<(Layers, u64)> {
        let replica = &self.recovering.replica;
        let Some(snapshot) = snapshot else {
            return Some((replica.store.view(), replica.store.spec().blocks));
        };
        let table = replica.images.table();
        let image = table.kept().find(|image| image.snapshot == snapshot)?;
        Some((table.view(image.layer), image.blocks))
    }

    pub fn origin(&self) -> Option<Origin> {
        self.recovering.replica.origin()
    }

    /// The first block of the first extent at or after `block` that has data in these layers.
    pub fn next_extent(&self, layers: Layers, block: u64) -> Option<u64> {
        let extent = (self.recovering.replica.store).extent_in_use_in(layers, block);
        extent.map(|extent| extent.start)
    }

    /// The store's answer to a read.
    pub fn read<D: Disk>(
        &mut self,
        layers: Layers,
        range: BlockRange,
        disk: &mut D,
    ) -> Option<StoreEvent> {
        self.recovering.replica.store.read_in(READ, layers, range);
        self.run_store(disk).into_iter().find(|it| it.op() == READ)
    }

    /// Steps the store until it asks nothing more of a disk that completes at once.
    fn run_store<D: Disk>(&mut self, disk: &mut D) -> Vec<StoreEvent> {
        let store = &mut self.recovering.replica.store;
        let (mut events, mut completed) = (Vec::new(), Vec::new());
        loop {
            store.step(disk, &mut events);
            disk.completed(&mut completed);
            if completed.is_empty() {
                return events;
            }
            (completed.drain(..)).for_each(|(id, result)| store.on_completed(id, result));
        }
    }
}

impl Recovering<()> {
    fn commit_all(&mut self) {
        let is_cut = |kind| matches!(kind, RecordKind::Cut { .. });
        if self.durable.tail.iter().any(|entry| is_cut(entry.kind)) {
            self.replica.store.become_layered();
        }
        self.replay_committed(self.durable.end())
            .expect("window and log go together");
    }
}
