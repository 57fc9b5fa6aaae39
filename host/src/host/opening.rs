//! The replicas in a data directory, from their folders to the end of the journal; and what becomes of them when the journal can't be
//! trusted.

use super::chores::Chores;
use super::marks::Marking;
use super::schedule::Schedule;
use super::tags::FIRST_VOLUME_TAG;
use super::{Host, HostError, Identity, JOURNAL_GROUPS_IN_FLIGHT, JOURNAL_TAG, ScrubPace};
use crate::event::Event;
use crate::lives::{Lives, owner_of, stream_of};
use crate::pace::Pace;
use crate::paths::{DAMAGED_JOURNAL_FOLDER, JOURNAL_FOLDER, folder, mark_as_lost};
use crate::questions::QuestionNumbers;
use crate::replica::Inflow;
use crate::replica::{Recovering, Replica, ReplicaError, Streaming};
use crate::rescue::rescue;
use crate::turns::Turns;
use isthmus_engine::{ReplicaId, Settings, Time, VolumeId};
use isthmus_journal::{Disk, Journal, JournalError, Shape, StreamId};
use isthmus_volume::StoreError;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;

impl<D: Disk, R> Host<D, R> {
    /// Opens the data directory: formats a new one, recovers an old one.
    ///
    /// # Errors
    /// When the journal or the directory can't be opened. A single volume that can't is left closed, and says so in its status.
    pub fn open(
        mut disk: D,
        identity: Identity,
        settings: Settings,
        shape: Shape,
        now: Time,
    ) -> Result<Host<D, R>, HostError> {
        let me = ReplicaId {
            node: identity.node,
            incarnation: identity.incarnation,
        };
        if disk.list(JOURNAL_FOLDER)?.is_empty() {
            Journal::format(&mut disk, JOURNAL_FOLDER, shape, identity.incarnation.0)?;
        }
        let mut announced = Vec::new();
        let mut folders = Folders::open(&mut disk, me, settings, FIRST_VOLUME_TAG)?;
        let mut journal = match folders.replay(&mut disk) {
            Err(
                error @ (JournalError::Damaged { .. }
                | JournalError::BadDescription { .. }
                | JournalError::NotFormatted { .. }),
            ) => {
                give_journal_up(&mut disk, &error, &mut announced)?;
                Journal::format(&mut disk, JOURNAL_FOLDER, shape, identity.incarnation.0)?;
                // A part of it was replayed already: from the beginning, and without.
                folders = Folders::open(&mut disk, me, settings, folders.next_tag)?;
                folders.replay(&mut disk)?
            }
            opened => opened?,
        };
        let is_copy_needed = folders.recovering.values().any(Recovering::is_lost);
        if !is_copy_needed && !disk.list(DAMAGED_JOURNAL_FOLDER)?.is_empty() {
            disk.remove(DAMAGED_JOURNAL_FOLDER)?;
        }
        let Folders {
            recovering,
            closed,
            damaged,
            tags,
            next_tag,
            lives,
            who: _,
        } = folders;
        let mut replicas: BTreeMap<VolumeId, Replica<R>> = recovering
            .into_iter()
            .map(|(number, replica)| {
                let replica = replica.finish(me, settings, now, &mut announced);
                (VolumeId(number), replica)
            })
            .collect();
        journal.set_groups_in_flight(JOURNAL_GROUPS_IN_FLIGHT);
        let ledger =
            super::overdraft::open_ledger(me.node, &mut disk, &mut journal, &mut replicas)?;
        let mut schedule = Schedule::default();
        schedule.wake_all(replicas.keys().copied());
        Ok(Host {
            me,
            settings,
            disk,
            journal,
            ledger,
            keeps_older_copies: false,
            streaming: Streaming::default(),
            unsettled: VecDeque::new(),
            unwritten: VecDeque::new(),
            spare_effects: Vec::new(),
            replicas,
            schedule,
            closed,
            unmade: BTreeSet::new(),
            next_making: now,
            adoption: super::adoption::Adoption::default(),
            chores: Chores::new(),
            tags,
            next_tag,
            lives,
            catalog: Arc::default(),
            sessions: BTreeSet::new(),
            slow: BTreeSet::new(),
            completions: Vec::new(),
            pace: Pace::default(),
            inflow: Inflow::default(),
            questions: QuestionNumbers::default(),
            turns: Turns::default(),
            marking: Marking::default(),
            origins: super::origins::Origins::default(),
            journal_failed: false,
            watch: super::hang::DiskWatch::default(),
            damaged,
            announced,
            headers: Default::default(),
            next_sharing: Time::default(),
            scrub: ScrubPace::default(),
            next_scrub: now,
            first_new_snapshot: None,
            scrubbed: VolumeId(0),
        })
    }
}

/// The replicas in the data directory, between opening their extents and the end of the journal.
pub(super) struct Folders<R> {
    pub recovering: BTreeMap<u64, Recovering<R>>,
    pub closed: BTreeMap<VolumeId, String>,
    pub damaged: BTreeSet<VolumeId>,
    pub tags: BTreeMap<u16, VolumeId>,
    pub next_tag: u16,
    pub lives: Lives,
    pub who: (ReplicaId, Settings),
}

impl<R> Folders<R> {
    pub fn open<D: Disk>(
        disk: &mut D,
        me: ReplicaId,
        settings: Settings,
        next_tag: u16,
    ) -> Result<Folders<R>, HostError> {
        let mut folders = Folders {
            recovering: BTreeMap::new(),
            closed: BTreeMap::new(),
            damaged: BTreeSet::new(),
            tags: BTreeMap::new(),
            next_tag,
            lives: Lives::default(),
            who: (me, settings),
        };
        for number in volumes(disk)? {
            let (volume, tag) = (VolumeId(number), folders.next_tag);
            match Recovering::open(disk, &folder(volume), tag, me, settings) {
                Ok(replica) => {
                    folders.lives.note(volume, replica.life());
                    folders.tags.insert(tag, volume);
                    folders.recovering.insert(number, replica);
                }
                // Formatting did not finish: nothing was ever in it.
                Err(ReplicaError::Store(StoreError::NotFormatted)) => {}
                Err(error) => {
                    if is_damage(&error) {
                        folders.damaged.insert(volume);
                    }
                    folders.closed.insert(volume, error.to_string());
                }
            }
            folders.next_tag += 1;
        }
        Ok(folders)
    }

    /// Opens the journal, which gives the replicas their records.
    pub fn replay<D: Disk>(&mut self, disk: &mut D) -> Result<Journal, JournalError> {
        let mut unknown = BTreeSet::new();
        let recovering = &mut self.recovering;
        let mut journal = Journal::open_with(
            disk,
            JOURNAL_FOLDER,
            JOURNAL_TAG,
            &rescue,
            &mut |lsn, stream, record| {
                let (volume, life) = owner_of(stream);
                match recovering.get_mut(&volume.0) {
                    Some(replica) if replica.life() == life => replica.replay(lsn, &record),
                    Some(_) | None => {
                        unknown.insert(stream);
                    }
                }
            },
        )?;
        self.replay_streams(disk);
        for stream in &unknown {
            let (volume, life) = owner_of(*stream);
            self.lives.note(volume, life);
        }
        // Records of deleted volumes, of replicas that were removed, and those that count no more.
        let kept = |stream: &StreamId| self.closed.contains_key(&owner_of(*stream).0);
        let lost = self
            .recovering
            .iter()
            .filter(|(_, replica)| replica.is_lost());
        let lost = lost.map(|(number, replica)| stream_of(VolumeId(*number), replica.life()));
        for stream in unknown
            .into_iter()
            .filter(|stream| !kept(stream))
            .chain(lost)
        {
            journal.release(stream, journal.next());
        }
        Ok(journal)
    }

    /// Replays what has waited for blocks outside the journal. A replica that misses some has lost its records.
    fn replay_streams<D: Disk>(&mut self, disk: &mut D) {
        for (tag, volume) in &self.tags {
            let replica = self.recovering.get_mut(&volume.0);
            let Some(Err(error)) = replica.map(|it| it.replay_postponed(disk)) else {
                continue;
            };
            self.recovering.remove(&volume.0);
            if is_shortage(&error) {
                let reason = format!("the blocks of its records can't be read: {error}");
                self.closed.insert(*volume, reason);
                continue;
            }
            tracing::error!(%volume, %error, "RECORDS LOST: they can't be read");
            let (me, settings) = self.who;
            let marked = mark_as_lost(disk, *volume).map_err(|error| error.to_string());
            let reopened = marked.and_then(|()| {
                Recovering::open(disk, &folder(*volume), *tag, me, settings)
                    .map_err(|error| error.to_string())
            });
            match reopened {
                Ok(replica) => drop(self.recovering.insert(volume.0, replica)),
                Err(error) => drop(self.closed.insert(*volume, error)),
            }
        }
    }
}

/// Whether the replica has to be made anew. What can't be read is as good as damaged: no later start can be relied on to read it. Not where the
/// system was short of something: then it is whole, and the next start opens it.
fn is_damage(error: &ReplicaError) -> bool {
    match error {
        ReplicaError::Store(StoreError::Damaged(_)) => true,
        ReplicaError::Store(StoreError::Io { source, .. }) => !is_shortage(source),
        _ => false,
    }
}

/// Whether the system was short of files or memory, which says nothing about the disk.
fn is_shortage(error: &io::Error) -> bool {
    let codes = [libc::EMFILE, libc::ENFILE, libc::ENOMEM].map(Some);
    codes.contains(&error.raw_os_error()) || error.kind() == io::ErrorKind::OutOfMemory
}

fn volumes<D: Disk>(disk: &mut D) -> io::Result<Vec<u64>> {
    let names = disk.list("volumes")?;
    Ok(names.iter().filter_map(|name| name.parse().ok()).collect())
}

/// The journal can't be trusted: what it held is lost for every replica of this node. That is noted durably, replica by replica,
/// before the journal goes, so that no crash lets any of them come back as if nothing was missing.
pub(super) fn give_journal_up<D: Disk>(
    disk: &mut D,
    error: &JournalError,
    announced: &mut Vec<(VolumeId, Event)>,
) -> io::Result<()> {
    tracing::error!("JOURNAL LOST: {error}");
    for number in volumes(disk)? {
        let volume = VolumeId(number);
        mark_as_lost(disk, volume)?;

        let error = error.to_string();
        announced.push((volume, Event::JournalLost { error }));
    }
    if let Err(error) = copy_damaged_journal(disk) {
        tracing::warn!(%error, "can't keep a copy of the damaged journal");
        disk.remove(DAMAGED_JOURNAL_FOLDER)?;
    }
    disk.remove(JOURNAL_FOLDER)
}

/// Keeps the journal's intact records for `salvage`: they may be the last copy of acknowledged writes.
fn copy_damaged_journal<D: Disk>(disk: &mut D) -> io::Result<()> {
    const CHUNK_BYTES: u64 = 4 << 20;
    disk.remove(DAMAGED_JOURNAL_FOLDER)?;
    for name in disk.list(JOURNAL_FOLDER)? {
        let source = disk.open(&format!("{JOURNAL_FOLDER}/{name}"))?;
        let length = disk.length(source)?;
        let target = disk.create(&format!("{DAMAGED_JOURNAL_FOLDER}/{name}"), length, false)?;
        for offset in (0..length).step_by(CHUNK_BYTES as usize) {
            let mut chunk = vec![0; CHUNK_BYTES.min(length - offset) as usize];
            disk.read_now(source, offset, &mut chunk)?;
            let used = chunk.iter().rposition(|byte| *byte != 0);
            if let Some(last) = used {
                disk.write_now(target, offset, &chunk[..=last])?;
            }
        }
    }
    Ok(())
}
