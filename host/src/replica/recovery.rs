//! Coming back: the last checkpoint, then the journal behind it.

mod offline;

pub(crate) use offline::Offline;
pub use offline::{Contents, Image};

use super::Replica;
use super::checkpoint::{Behind, Checkpoint, STATE_VERSION, State, first_state};
use super::clients::{Attachment, Merges, Requests};
use super::health::{Comparison, Findings, Health, Mending, Scrub, Shortfall, Space};
use super::images::{Images, Table};
use super::maps::Maps;
use super::measuring::Measures;
use super::records::{Doubtful, Inbox, JournalledChange, Outbox, Streams, Window};
use super::resync::Resync;
use super::store_work::StoreWorks;
use super::tally::Tally;
use super::telling::Told;
use crate::digest::Digest;
use crate::event::Event;
use crate::paths::{folder, mark_of, short_mark_of};
use crate::rescue::UNREADABLE;
use crate::wire::{self, TAG_CHANGE, TAG_IMAGES, decode_placed, decode_record, decode_value};
use bytes::Bytes;
use isthmus_catalog::Origin;
use isthmus_engine::{
    BLOCK_BYTES, Change, Damage, Durable, Effects, RecordKind, Replica as Engine, ReplicaId, Seq,
    Settings, Time, VolumeId,
};
use isthmus_journal::{Disk, Lsn};
use isthmus_mutation::Mutation;
use isthmus_volume::{BLOCKS_MAX, RegionMap, StoreError, VolumeSpec, VolumeStore};
use std::io;

/// Why a replica can't be opened. It stays closed then; others are not affected.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaError {
    /// Its extents.
    #[error("the extents can't be opened: {0}")]
    Store(#[from] StoreError),
    /// Its checkpoint's state.
    #[error(
        "{0}; this version of isthmusd can't read it: start the version that wrote it, or empty the data directory and let the replica resync"
    )]
    State(String),
}

/// What a replica's folder holds.
pub(crate) struct Stored {
    store: VolumeStore,
    state: Vec<u8>,
    spec: VolumeSpec,
    lost: bool,
    short: bool,
}

impl Stored {
    pub(crate) fn open<D: Disk>(
        disk: &mut D,
        folder: &str,
        tag: u16,
    ) -> Result<Stored, ReplicaError> {
        let files = disk.list(folder).map_err(StoreError::listing(folder))?;
        let has = |mark: String| (files.iter()).any(|name| mark.ends_with(&format!("/{name}")));
        let (lost, short) = (has(mark_of(folder)), has(short_mark_of(folder)));
        let (store, state, spec) = VolumeStore::open(disk, folder, tag)?;
        for what in store.recovered_metadata() {
            tracing::warn!(volume = %spec.volume, "the replica's {what} was damaged, and was recovered; check the disk");
        }
        Ok(Stored {
            store,
            state,
            spec,
            lost,
            short,
        })
    }
}

/// A replica between opening its extents and the end of the journal.
#[derive(Debug)]
pub struct Recovering<R> {
    replica: Replica<R>,
    durable: Durable,
    replay_from: Lsn,
    /// The records from the first one on whose blocks are in the store.
    postponed: Vec<Bytes>,
    /// A record that makes no sense: the volume stops, with this as its reason.
    broken: Option<String>,
    /// Records of it were lost: it is not what its checkpoint says.
    lost: bool,
    /// It lacks records that it had confirmed, as an earlier process found.
    short: bool,
}

impl<R> Recovering<R> {
    /// Opens the extents in `folder`.
    ///
    /// # Errors
    /// When they or the checkpoint's state can't be read.
    pub fn open<D: Disk>(
        disk: &mut D,
        folder: &str,
        tag: u16,
        me: ReplicaId,
        settings: Settings,
    ) -> Result<Recovering<R>, ReplicaError> {
        Recovering::of(Stored::open(disk, folder, tag)?, me, settings)
    }

    /// The replica as its last checkpoint has it.
    pub(crate) fn of(
        stored: Stored,
        me: ReplicaId,
        settings: Settings,
    ) -> Result<Recovering<R>, ReplicaError> {
        let Stored {
            store,
            state,
            spec,
            lost,
            short,
        } = stored;
        let mut maps = Maps::new(spec.blocks);
        let mut durable = Durable::default();
        let mut replay_from = Lsn(0);
        // A new one of the first life has no state.
        let mut behind = Behind {
            digest: Some(Digest::default()),
            ..Behind::default()
        };
        if !state.is_empty() {
            let (state, rest): (State, _) =
                wire::decode_state(&state).map_err(|error| ReplicaError::State(error.0))?;
            behind = Behind::decode(rest);
            if state.version != STATE_VERSION {
                return Err(ReplicaError::State(format!(
                    "the state has version {}",
                    state.version
                )));
            }
            maps = Maps::recovered(spec.blocks, state.absent, state.todo.as_deref())
                .map_err(ReplicaError::State)?;
            durable = state.durable;
            replay_from = Lsn(state.replay_from);
        }
        if !behind.images.is_sound(spec.blocks) {
            return Err(ReplicaError::State(
                "the table of images makes no sense".into(),
            ));
        }
        let engine = Engine::new(me, settings, Durable::default(), Time::default());
        let mut replica = Replica {
            volume: spec.volume,
            life: behind.life,
            bytes: spec.blocks * BLOCK_BYTES,
            engine,
            store,
            works: StoreWorks::new(),
            attachment: Attachment::new(),
            barrier: super::clients::Barrier::new(),
            requests: Requests::new(),
            merges: Merges::default(),
            admission: super::admission::Admission::default(),
            inbox: Inbox::default(),
            window: Window::default(),
            streams: Streams::default(),
            outbox: Outbox::default(),
            maps,
            resync: Resync::default(),
            images: Images::new(behind.images, behind.flattened),
            digest: behind.digest,
            checkpoint: Checkpoint::default(),
            health: Health::default(),
            shortfall: Shortfall::default(),
            space: Space::default(),
            mending: Mending::default(),
            scrub: Scrub::from(behind.scrub_at),
            comparison: Comparison::new(
                Findings::recovered(behind.findings, spec.blocks),
                behind.gaps,
            ),
            measures: Measures::default(),
            tally: Tally::default(),
            told: Told::default(),
        };
        // No older checkpoint comes back.
        replica.change_images(|table| table.remove_where(|_| true));
        Ok(Recovering {
            replica,
            durable,
            replay_from,
            postponed: Vec::new(),
            broken: None,
            lost,
            short,
        })
    }

    /// Makes the folder of a new, empty replica, in a life of which the journal holds no record.
    ///
    /// # Errors
    /// What the disk says.
    pub fn format<D: Disk>(
        disk: &mut D,
        folder: &str,
        (volume, life): (VolumeId, u16),
        bytes: u64,
        origin: Option<Origin>,
    ) -> Result<(), ReplicaError> {
        VolumeStore::format_with(
            disk,
            folder,
            VolumeSpec {
                volume,
                blocks: bytes / BLOCK_BYTES,
            },
            first_state(life, origin),
        )?;
        Ok(())
    }

    /// Whether records of it were lost, so that those in the journal say nothing.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.lost
    }

    /// Which of the volume's replicas that were here it is.
    #[must_use]
    pub fn life(&self) -> u16 {
        self.replica.life
    }

    /// Which volume.
    #[must_use]
    pub fn volume(&self) -> VolumeId {
        self.replica.volume
    }

    /// A record of this volume from the journal, in order.
    pub fn replay(&mut self, lsn: Lsn, record: &Bytes) {
        if lsn < self.replay_from || self.broken.is_some() || self.lost {
            return;
        }
        if self.postponed.is_empty() && decode_placed(record).is_none() && *record != UNREADABLE {
            self.replay_whole(record);
        } else {
            self.postponed.push(record.clone());
        }
    }

    /// The journal is read to its end: replays what has waited for the disk.
    ///
    /// # Errors
    /// A record is unreadable (`InvalidData`), or the slots that it names are. This value is of no use then.
    pub fn replay_postponed<D: Disk>(&mut self, disk: &mut D) -> io::Result<()> {
        for record in std::mem::take(&mut self.postponed) {
            let record = self.with_blocks(record, disk)?;
            if self.broken.is_none() {
                self.replay_whole(&record);
            }
        }
        Ok(())
    }

    /// The record with the blocks that it names in the store. A bad one among them costs only that block.
    fn with_blocks<D: Disk>(&mut self, record: Bytes, disk: &mut D) -> io::Result<Bytes> {
        let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
        if record == UNREADABLE {
            return Err(invalid("a record in the journal is unreadable".to_owned()));
        }
        let Some((place, range, head)) = decode_placed(&record) else {
            return Ok(record);
        };
        let (replica, mut whole) = (&mut self.replica, head.to_vec());
        replica.store.read_staged(place, range, disk, &mut whole)?;
        let mut record = Bytes::from(whole);
        if decode_record(&record, replica.volume).is_err() {
            if !Mutation::LoseRecordsToBadBlock.is_on() {
                record = wire::with_bad_blocks(&record);
            }
            decode_record(&record, replica.volume).map_err(|error| invalid(error.0))?;
        }
        // It frees their slots.
        replica.want_checkpoint();
        Ok(record)
    }

    fn replay_whole(&mut self, record: &Bytes) {
        let replayed = if wire::is_record(record) {
            self.replay_record(record)
        } else {
            self.replay_change(record)
        };
        self.broken = replayed.err();
    }

    fn replay_record(&mut self, bytes: &Bytes) -> Result<(), String> {
        let replica = &mut self.replica;
        let record = decode_record(bytes, replica.volume).map_err(|error| error.0)?;
        if wire::has_bad_blocks(bytes) {
            let bad = record
                .payload
                .bad_blocks(replica.volume, record.entry.range);
            tracing::warn!(volume = %replica.volume, count = bad.len(), first = bad.first(), "bad blocks: found in a replayed write");
            replica.tally.bad_blocks += bad.len() as u64;
        }
        // The volume had grown since the last checkpoint.
        replica.grow_to(record.entry.range.end());
        if self.durable.replay_entry(record.entry)? {
            let head = bytes.slice(..bytes.len() - record.payload.data.len());
            replica.window.doubt(Doubtful {
                entry: record.entry,
                payload: record.payload,
                head,
                held_is_enough: record.held_is_enough,
                ordered: None,
                staged: None,
                place: None,
            });
            replica.maps.note_replayed(record.entry.range);
        }
        self.replay_committed(record.committed)
    }

    /// Applies what is known as committed up to here, as far as it is not applied yet.
    fn replay_committed(&mut self, committed: Seq) -> Result<(), String> {
        let replica = &mut self.replica;
        for applied in self.durable.replay_committed(committed) {
            let doubtful = replica
                .window
                .take_committed(0)
                .ok_or("a committed record is not in the window")?;
            assert_eq!(doubtful.entry, applied, "window and log go together");
            replica.apply_committed(doubtful);
        }
        Ok(())
    }

    fn replay_change(&mut self, bytes: &Bytes) -> Result<(), String> {
        let (journalled, used) =
            decode_value::<JournalledChange>(TAG_CHANGE, bytes).map_err(|error| error.0)?;
        self.replica.grow_to(blocks_spoken_of(&journalled.change)?);
        let table = self.table_in(&bytes[used..])?;
        if let Change::Rebase { committed, .. } = &journalled.change
            && !Mutation::DropCommittedAtRebase.is_on()
        {
            // What was committed by then was in the extents, and so is on no map; a loss of power may have taken it from there.
            // An older copy that this rebase has made holds what was in doubt, too.
            let kept = table
                .as_ref()
                .and_then(Table::fallback_image)
                .filter(|_| self.durable.whole);
            self.replay_committed(kept.map_or(*committed, |image| image.cut.seq))?;
        }
        if matches!(journalled.change, Change::Fallback { .. }) {
            if self.replica.images.table().fallback_image().is_none() {
                return Err("the replica went back to a copy that it does not have".into());
            }
            self.replica.window.cut(Seq::ZERO);
        }
        let replica = &mut self.replica;
        self.durable.replay_change(&journalled.change);
        match &journalled.change {
            Change::Rebase { .. } => {
                replica.digest = None;
                replica.window.cut(Seq::ZERO);
                if let Some(map) = &journalled.todo {
                    replica.grow_to(RegionMap::blocks_of(map).unwrap_or(0));
                }
                replica.maps.replay_rebase(journalled.todo.as_deref())?;
                if let Some(table) = table {
                    replica.grow_to(table.blocks());
                    replica.change_images(|ours| *ours = table);
                }
            }
            change => {
                replica.take_over(change);
                if journalled.todo.is_some() {
                    replica.trust_nothing();
                }
                replica.window.cut(self.durable.end());
            }
        }
        Ok(())
    }

    /// The table of images behind a rebase, if there is one.
    fn table_in(&self, rest: &[u8]) -> Result<Option<Table>, String> {
        if rest.first() != Some(&TAG_IMAGES) {
            return Ok(None);
        }
        let (table, _) = decode_value::<Table>(TAG_IMAGES, rest).map_err(|error| error.0)?;
        // A clone may have been flattened since the checkpoint, which then holds the whole copy.
        let is_ours = table.origin.is_none() || table.origin == self.replica.origin();
        match table.is_sound(BLOCKS_MAX) && is_ours {
            true => Ok(Some(table)),
            false => Err("a log was taken over whose images make no sense".into()),
        }
    }

    /// The journal is at its end: the replica is what it was.
    #[must_use]
    pub fn finish(
        self,
        me: ReplicaId,
        settings: Settings,
        now: Time,
        events: &mut Vec<(VolumeId, Event)>,
    ) -> Replica<R> {
        let mut replica = self.replica;
        assert_eq!(
            replica.window.in_doubt().len(),
            self.durable.tail.len(),
            "window and log go together"
        );
        replica.window.recount();
        if self
            .durable
            .tail
            .iter()
            .any(|entry| matches!(entry.kind, RecordKind::Cut { .. }))
        {
            replica.store.become_layered();
        }
        replica.engine = Engine::new(me, settings, self.durable, now);
        if self.lost {
            // It comes back compared whole, under this process: that makes good what it may lack besides.
            if self.short {
                replica.shortfall.note_unread();
            }
            replica.begin_lost(now, events);
            return replica;
        }
        let folder = folder(replica.volume);
        let reason = match self.broken {
            Some(error) => Some(Damage::JournalUnsound { error }),
            None => self.short.then(|| Damage::MarkedShort {
                mark: short_mark_of(&folder),
            }),
        };
        if let Some(reason) = reason {
            events.push((
                replica.volume,
                Event::Stopped {
                    reason: reason.clone(),
                },
            ));
            // Without a role there is nobody to tell.
            replica.engine.stop(reason, &mut Effects::new());
            replica.shortfall.note_unread();
            replica.trust_nothing();
        }
        replica
    }
}

/// How large a volume must be for a change to be one of it, in blocks.
fn blocks_spoken_of(change: &Change) -> Result<u64, String> {
    let doubtful = match change {
        Change::Adopt { doubtful, .. } => doubtful,
        Change::Rebase {
            doubtful, history, ..
        } => {
            if !history.is_sound() {
                return Err("a log was taken over whose epochs go back".into());
            }
            doubtful
        }
        Change::Fallback { history, .. } if !history.is_sound() => {
            return Err("the replica went back to a log whose epochs go back".into());
        }
        Change::Rewind { .. } | Change::Whole | Change::Fallback { .. } => return Ok(0),
    };
    match doubtful.iter().find(|range| !range.fits(BLOCKS_MAX)) {
        Some(range) => Err(format!("a change speaks of {range:?}, outside any volume")),
        None => Ok(doubtful
            .iter()
            .map(|range| range.end())
            .max()
            .unwrap_or_default()),
    }
}
