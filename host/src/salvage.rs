//! Reads the replicas in a stopped node's data directory, without a cluster (I18).
//!
//! It runs the ordinary recovery, which writes. So the caller passes a disk that keeps writes in memory, and completes each operation
//! when it is submitted.

pub use crate::replica::{Contents, Image};

use crate::lives::owner_of;
use crate::paths::{DAMAGED_JOURNAL_FOLDER, JOURNAL_FOLDER, folder};
use crate::replica::{Offline, ReplicaError};
use crate::rescue::rescue;
use isthmus_catalog::{Catalog, Origin};
use isthmus_engine::{BLOCK_BYTES, BlockRange, SnapshotId, VolumeId};
use isthmus_journal::{Disk, Journal, JournalError};
use isthmus_volume::{EXTENT_BLOCKS, Layers, StoreError, StoreEvent};
use std::collections::BTreeMap;
use std::io;

/// Only one component has operations in flight at a time.
const TAG: u16 = 1;

/// A volume or snapshot, then the images that it inherits from.
#[derive(Clone, Debug)]
pub struct Source {
    chain: Vec<(VolumeId, Layers, u64)>,
    /// Why its content may not be what was acknowledged.
    pub doubts: Vec<String>,
}

/// Part of a source.
#[derive(Debug)]
pub struct Extent {
    /// Its blocks.
    pub range: BlockRange,
    /// Their data. Bad blocks are zeroes.
    pub data: Vec<u8>,
    /// The bad blocks, ascending.
    pub bad: Vec<u64>,
}

/// The replicas of a data directory.
#[derive(Debug)]
pub struct Salvage<D> {
    disk: D,
    replicas: BTreeMap<VolumeId, Result<Offline, String>>,
}

impl<D: Disk> Salvage<D> {
    /// Opens every replica, and replays the journal.
    ///
    /// # Errors
    /// The replicas can't be listed.
    pub fn open(mut disk: D) -> io::Result<Salvage<D>> {
        let mut replicas = BTreeMap::new();
        for name in disk.list("volumes")? {
            let Ok(volume) = name.parse().map(VolumeId) else {
                continue;
            };
            match Offline::open(&mut disk, &folder(volume), TAG) {
                Err(ReplicaError::Store(StoreError::NotFormatted)) => {}
                opened => _ = replicas.insert(volume, opened.map_err(|error| error.to_string())),
            }
        }
        let mut salvage = Salvage { disk, replicas };
        // A node that replaces a damaged journal marks all replicas as lost, and keeps a copy of it.
        let has_copy = !salvage.disk.list(DAMAGED_JOURNAL_FOLDER)?.is_empty();
        salvage.read_journal(JOURNAL_FOLDER, |it| !(has_copy && it.is_lost()));
        salvage.read_journal(DAMAGED_JOURNAL_FOLDER, |it| has_copy && it.is_lost());
        for replica in salvage.replicas.values_mut().flatten() {
            replica.replay(&mut salvage.disk);
        }
        Ok(salvage)
    }

    fn read_journal(&mut self, folder: &str, is_for: impl Fn(&Offline) -> bool) {
        let replicas = &mut self.replicas;
        let mut each = |lsn, stream, record| {
            let (volume, life) = owner_of(stream);
            match replicas.get_mut(&volume) {
                Some(Ok(replica)) if is_for(replica) => replica.take(life, lsn, record),
                _ => {}
            }
        };
        let why = match Journal::open_with(&mut self.disk, folder, TAG, &rescue, &mut each) {
            Ok(_) => return,
            Err(JournalError::Damaged { .. } | JournalError::BadDescription { .. }) => {
                "is damaged".to_owned()
            }
            Err(JournalError::NotFormatted { .. }) => "is missing".to_owned(),
            Err(error) => format!("can't be read ({error})"),
        };
        for replica in replicas.values_mut().flatten().filter(|it| is_for(it)) {
            (replica.doubts).push(format!("the last writes may be missing: the journal {why}"));
        }
    }

    /// What each replica holds, or why it can't be opened.
    pub fn list(&self) -> impl Iterator<Item = (VolumeId, Result<Contents, String>)> {
        let all = self.replicas.iter();
        all.map(|(id, it)| {
            (
                *id,
                it.as_ref().map(Offline::contents).map_err(Clone::clone),
            )
        })
    }

    /// A volume as it is, or one of its snapshots.
    ///
    /// # Errors
    /// Why it can't be read at all.
    pub fn source(&self, volume: VolumeId, snapshot: Option<SnapshotId>) -> Result<Source, String> {
        let mut source = Source {
            chain: Vec::new(),
            doubts: Vec::new(),
        };
        let mut next = self.add_to(&mut source, volume, snapshot)?;
        while let Some(origin) = next {
            let added = match source.chain.len() > Catalog::CLONE_DEPTH_MAX {
                true => Err("the chain of clones is too long".to_owned()),
                false => self.add_to(&mut source, origin.volume, Some(origin.snapshot)),
            };
            next = added.unwrap_or_else(|why| {
                let what = "blocks that this clone has not written itself are missing";
                (source.doubts).push(format!("{what}: volume {}: {why}", origin.volume.0));
                None
            });
        }
        Ok(source)
    }

    fn add_to(
        &self,
        source: &mut Source,
        volume: VolumeId,
        snapshot: Option<SnapshotId>,
    ) -> Result<Option<Origin>, String> {
        let replica = self.replicas.get(&volume);
        let replica = replica
            .ok_or("this node holds no replica of it")?
            .as_ref()?;
        let view = replica.view(snapshot);
        let (layers, blocks) = view.ok_or("this node does not hold the snapshot")?;
        let contents = replica.contents();
        let image = (contents.images.iter()).find(|it| Some(it.snapshot) == snapshot);
        if !image.map_or(contents.is_whole, |it| it.is_whole) {
            let doubt = "a resync had not finished, so old and new blocks are mixed";
            source.doubts.push(doubt.to_owned());
        }
        source.doubts.extend(contents.doubts);
        source.chain.push((volume, layers, blocks));
        Ok(replica.origin())
    }

    /// The next extent that may hold data, from `block` on, which is the start of an extent or the source's end.
    pub fn read_from(&mut self, source: &Source, block: u64) -> Option<Extent> {
        let starts = source.chain.iter().filter_map(|(volume, layers, blocks)| {
            let replica = self.replicas.get(volume)?.as_ref().ok()?;
            replica.next_extent(*layers, block).filter(|it| it < blocks)
        });
        let blocks = source.blocks();
        let start = starts.min().filter(|it| block < blocks && *it < blocks)?;
        let range = BlockRange::new(start, EXTENT_BLOCKS.min(blocks - start));
        let mut extent = Extent {
            range,
            data: vec![0; range.bytes() as usize],
            bad: Vec::new(),
        };
        let mut open: Vec<u64> = (start..range.end()).collect();
        for (volume, layers, blocks) in &source.chain {
            open.retain(|block| block < blocks);
            let (Some(last), Some(Ok(replica))) = (open.last(), self.replicas.get_mut(volume))
            else {
                break;
            };
            let range = BlockRange::new(start, last + 1 - start);
            let Some(StoreEvent::Read {
                data,
                bad,
                inherited,
                ..
            }) = replica.read(*layers, range, &mut self.disk)
            else {
                extent.bad.append(&mut open);
                break;
            };
            open.retain(|block| {
                let at = ((block - start) * BLOCK_BYTES) as usize;
                let bytes = at..at + BLOCK_BYTES as usize;
                extent.data[bytes.clone()].copy_from_slice(&data[bytes]);
                (extent.bad).extend(bad.binary_search(block).is_ok().then_some(block));
                (inherited.iter()).any(|it| (it.start..it.end()).contains(block))
            });
        }
        extent.bad.sort_unstable();
        Some(extent)
    }
}

impl Source {
    /// Its size.
    #[must_use]
    pub fn blocks(&self) -> u64 {
        self.chain.first().map_or(0, |(_, _, blocks)| *blocks)
    }
}
