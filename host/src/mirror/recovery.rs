//! Coming back: the last checkpoint, then the journal behind it.

use super::checkpoint::{Behind, Checkpoint, STATE_VERSION, State, first_state};
use super::health::{Backoff, Comparison, Findings, Mending, Scrub, ShortMark, Space};
use super::maps::AbsentMap;
use super::measuring::Measures;
use super::records::{Doubtful, JournalledChange};
use super::resync::Answering;
use super::{Course, Mirror};
use crate::digest::Digest;
use crate::paths::{folder, mark_of, short_mark_of};
use crate::wire::{self, TAG_CHANGE, decode_record, decode_value};
use bytes::Bytes;
use isthmus_engine::{
    BLOCK_BYTES, Change, Durable, Effects, Replica, ReplicaId, Seq, Settings, Time, Token, VolumeId,
};
use isthmus_journal::{Disk, Lsn};
use isthmus_mutation::Mutation;
use isthmus_volume::{BLOCKS_MAX, RegionMap, StoreError, VolumeSpec, VolumeStore};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Why a replica can't be opened. It stays closed then; others are not affected.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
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
    ) -> Result<Stored, MirrorError> {
        let files = disk.list(folder).map_err(StoreError::listing(folder))?;
        let has = |mark: String| (files.iter()).any(|name| mark.ends_with(&format!("/{name}")));
        let (lost, short) = (has(mark_of(folder)), has(short_mark_of(folder)));
        let (store, state, spec) = VolumeStore::open(disk, folder, tag)?;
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
    mirror: Mirror<R>,
    durable: Durable,
    replay_from: Lsn,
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
    ) -> Result<Recovering<R>, MirrorError> {
        Recovering::of(Stored::open(disk, folder, tag)?, me, settings)
    }

    /// The replica as its last checkpoint has it.
    pub(crate) fn of(
        stored: Stored,
        me: ReplicaId,
        settings: Settings,
    ) -> Result<Recovering<R>, MirrorError> {
        let Stored {
            store,
            state,
            spec,
            lost,
            short,
        } = stored;
        let mut absent = BTreeMap::new();
        let mut todo = None;
        let mut durable = Durable::default();
        let mut replay_from = Lsn(0);
        // A new one of the first life has no state.
        let mut behind = Behind {
            digest: Some(Digest::default()),
            ..Behind::default()
        };
        if !state.is_empty() {
            let (state, rest): (State, _) =
                wire::decode_state(&state).map_err(|error| MirrorError::State(error.0))?;
            behind = Behind::decode(rest);
            if state.version != STATE_VERSION {
                return Err(MirrorError::State(format!(
                    "the state has version {}",
                    state.version
                )));
            }
            let decode = |map: &[u8]| {
                RegionMap::decode(map, spec.blocks)
                    .map_err(|error| MirrorError::State(error.to_string()))
            };
            for (replica, from, map) in state.absent {
                if Mutation::ForgetMapsInRecovery.is_on() {
                    let regions = RegionMap::new(spec.blocks);
                    absent.insert(replica, AbsentMap { from, regions });
                    continue;
                }
                absent.insert(
                    replica,
                    AbsentMap {
                        from,
                        regions: decode(&map)?,
                    },
                );
            }
            todo = state.todo.as_deref().map(decode).transpose()?;
            durable = state.durable;
            replay_from = Lsn(state.replay_from);
        }
        let engine = Replica::new(me, settings, Durable::default(), Time::default());
        let mirror = Mirror {
            volume: spec.volume,
            life: behind.life,
            bytes: spec.blocks * BLOCK_BYTES,
            blocks: spec.blocks,
            engine,
            store,
            window: VecDeque::new(),
            window_bytes: 0,
            digest: behind.digest,
            deferred: VecDeque::new(),
            staged: None,
            journalled: VecDeque::new(),
            persisted: Token::default(),
            held: VecDeque::new(),
            absent,
            todo,
            target: None,
            survey: None,
            moved_bytes: 0,
            joiners: BTreeMap::new(),
            answering: Answering::default(),
            store_works: BTreeMap::new(),
            next_number: 0,
            requests: BTreeMap::new(),
            operations: BTreeMap::new(),
            merges: BTreeMap::new(),
            locked: BTreeSet::new(),
            waiting: VecDeque::new(),
            waiters: Vec::new(),
            clients: 0,
            course: Course::default(),
            welcomed: false,
            yields_until: None,
            asked_for_it: None,
            checkpoint: Checkpoint::default(),
            applying: VecDeque::new(),
            last_clear: Seq::ZERO,
            fault: None,
            is_unread: false,
            short_mark: ShortMark::default(),
            told_frozen: None,
            told_slow: BTreeSet::new(),
            backoff: Backoff::default(),
            space: Space::default(),
            mending: Mending::default(),
            scrub: Scrub::from(behind.scrub_at),
            comparison: Comparison::new(Findings::recovered(behind.findings, spec.blocks)),
            measures: Measures::default(),
            overwritten: None,
            store_busy: true,
        };
        Ok(Recovering {
            mirror,
            durable,
            replay_from,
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
        volume: VolumeId,
        life: u16,
        bytes: u64,
    ) -> Result<(), MirrorError> {
        VolumeStore::format_with(
            disk,
            folder,
            VolumeSpec {
                volume,
                blocks: bytes / BLOCK_BYTES,
            },
            first_state(life),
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
        self.mirror.life
    }

    /// Which volume.
    #[must_use]
    pub fn volume(&self) -> VolumeId {
        self.mirror.volume
    }

    /// A record of this volume from the journal, in order.
    pub fn replay(&mut self, lsn: Lsn, record: &Bytes) {
        if lsn < self.replay_from || self.broken.is_some() || self.lost {
            return;
        }
        let replayed = if wire::is_record(record) {
            self.replay_record(record)
        } else {
            self.replay_change(record)
        };
        self.broken = replayed.err();
    }

    fn replay_record(&mut self, bytes: &Bytes) -> Result<(), String> {
        let mirror = &mut self.mirror;
        let record = decode_record(bytes, mirror.volume).map_err(|error| error.0)?;
        // The volume had grown since the last checkpoint.
        mirror.grow_to(record.entry.range.end());
        if self.durable.replay_entry(record.entry)? {
            let head = bytes.slice(..bytes.len() - record.payload.data.len());
            mirror.note_clear(&record.entry);
            mirror.window.push_back(Doubtful {
                entry: record.entry,
                payload: record.payload,
                head,
                held_is_enough: record.held_is_enough,
                ordered: None,
            });
            for map in mirror.absent.values_mut() {
                if !Mutation::DoNotMarkReplayed.is_on() {
                    map.regions.mark(record.entry.range);
                }
            }
        }
        self.replay_committed(record.committed)
    }

    /// Applies what is known as committed up to here, as far as it is not applied yet.
    fn replay_committed(&mut self, committed: Seq) -> Result<(), String> {
        let mirror = &mut self.mirror;
        for applied in self.durable.replay_committed(committed) {
            let doubtful = mirror
                .window
                .pop_front()
                .ok_or("a committed record is not in the window")?;
            assert_eq!(doubtful.entry, applied, "window and log go together");
            mirror.apply_one(doubtful.entry, doubtful.payload);
        }
        Ok(())
    }

    fn replay_change(&mut self, bytes: &Bytes) -> Result<(), String> {
        let (journalled, _) =
            decode_value::<JournalledChange>(TAG_CHANGE, bytes).map_err(|error| error.0)?;
        self.mirror.grow_to(blocks_spoken_of(&journalled.change)?);
        if let Change::Rebase { committed, .. } = &journalled.change
            && !Mutation::DropCommittedAtRebase.is_on()
        {
            // What was committed by then was in the extents, and so is on no map; a loss of power may have taken it from there.
            self.replay_committed(*committed)?;
        }
        let mirror = &mut self.mirror;
        self.durable.replay_change(&journalled.change);
        match &journalled.change {
            Change::Rebase { .. } => {
                mirror.digest = None;
                mirror.absent.clear();
                mirror.window.clear();
                if let Some(map) = &journalled.todo {
                    mirror.grow_to(RegionMap::blocks_of(map).unwrap_or(0));
                }
                let todo = journalled
                    .todo
                    .map(|map| RegionMap::decode(&map, mirror.blocks))
                    .transpose()
                    .map_err(|error| error.to_string())?;
                // What was copied since the last checkpoint is off the journalled map, and not in the extents: what was to be done at
                // that checkpoint, or by an earlier join, is still to be done.
                let kept = mirror.todo.take();
                let kept = kept.filter(|_| !Mutation::ForgetWhatWasNotKept.is_on());
                let all = kept.unwrap_or_else(|| RegionMap::new(mirror.blocks));
                let all = mirror.todo.insert(all);
                match todo {
                    Some(todo) => all.union(&todo),
                    None => all.mark_all(),
                }
            }
            change => {
                mirror.take_over(change);
                if journalled.todo.is_some() {
                    mirror.trust_nothing();
                }
                let end = self.durable.end();
                while mirror
                    .window
                    .back()
                    .is_some_and(|doubtful| doubtful.entry.position.seq > end)
                {
                    mirror.window.pop_back();
                }
            }
        }
        Ok(())
    }

    /// The journal is at its end: the replica is what it was.
    #[must_use]
    pub fn finish(
        self,
        me: ReplicaId,
        settings: Settings,
        now: Time,
        events: &mut Vec<(VolumeId, String)>,
    ) -> Mirror<R> {
        let mut mirror = self.mirror;
        assert_eq!(
            mirror.window.len(),
            self.durable.tail.len(),
            "window and log go together"
        );
        mirror.space.unapplied = mirror.count_unapplied();
        mirror.window_bytes = mirror.window.iter().map(Doubtful::bytes).sum();
        mirror.engine = Replica::new(me, settings, self.durable, now);
        if self.lost {
            // It comes back compared whole, under this process: that makes good what it may lack besides.
            mirror.is_unread = self.short;
            mirror.begin_lost(now, events);
            return mirror;
        }
        let folder = folder(mirror.volume);
        let reason = match self.broken {
            Some(reason) => Some(format!("the journal of this replica makes no sense: {reason}")),
            None => self.short.then(|| format!(
                "acknowledged records were gone from its journal at an earlier start; it comes back, compared whole, with the next start of this node after the in-sync set is without it; if no other replica is left, remove {} from the data directory and start the node: then what it lacks is lost",
                short_mark_of(&folder)
            )),
        };
        if let Some(reason) = reason {
            events.push((mirror.volume, format!("STOPPED: {reason}")));
            // Without a role there is nobody to tell.
            mirror.engine.stop(reason, &mut Effects::new());
            mirror.is_unread = true;
            mirror.trust_nothing();
        }
        mirror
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
        Change::Rewind { .. } | Change::Whole => return Ok(0),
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
