//! Replicas are made and removed aside, one at a time, while the others are served (decision 37).
//!
//! * Until a replica is made, the node is to it as one that has not heard of the volume yet. What comes for it meanwhile is kept.
//! * The journal keeps a replica's records until its folder is durably gone: no crash brings it back without them.
//! * Removals go first: the journal waits for them, and so does a replica that is to be made in the same folder.

use super::Host;
use super::tags::tag_after;
use crate::event::Event;
use crate::output::{Lane, Outputs};
use crate::paths::folder;
use crate::replica::{Recovering, ReplicaError, Stored};
use crate::writers::Arrival;
use bytes::Bytes;
use isthmus_engine::{Damage, NodeId, Time, VolumeId};
use isthmus_journal::Disk;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;

/// Frames kept for one replica. Older ones are passed over, like those that come before the node has heard of the volume.
const FRAMES_KEPT_MAX: usize = 16;

/// What is to be done to the folders of replicas.
#[derive(Debug)]
pub(super) struct Chores<R> {
    /// Each stays here until it is made.
    to_make: BTreeSet<VolumeId>,
    to_remove: BTreeSet<VolumeId>,
    /// Of those to make, the ones that somebody waits for: they are made first.
    awaited: BTreeMap<VolumeId, Kept<R>>,
    under_way: bool,
}

#[derive(Debug)]
struct Kept<R> {
    frames: VecDeque<(NodeId, Lane, Bytes)>,
    /// One for each connection.
    clients: Vec<(Arrival, R)>,
}

enum Finished {
    Made(Box<Made>),
    Removed(VolumeId, io::Result<()>),
}

struct Made {
    volume: VolumeId,
    life: u16,
    stored: Result<Stored, ReplicaError>,
}

impl<R> Chores<R> {
    pub fn new() -> Chores<R> {
        Chores {
            to_make: BTreeSet::new(),
            to_remove: BTreeSet::new(),
            awaited: BTreeMap::new(),
            under_way: false,
        }
    }

    pub fn is_to_make(&self, volume: VolumeId) -> bool {
        self.to_make.contains(&volume)
    }

    pub fn keep_client(&mut self, volume: VolumeId, arrival: Arrival, reply: R) {
        self.kept(volume).clients.push((arrival, reply));
    }

    pub fn keep_frame(&mut self, volume: VolumeId, from: NodeId, lane: Lane, frame: &Bytes) {
        let frames = &mut self.kept(volume).frames;
        if frames.len() == FRAMES_KEPT_MAX {
            frames.pop_front();
        }
        frames.push_back((from, lane, Bytes::copy_from_slice(frame)));
    }

    /// Frames end with their session.
    pub fn forget_frames_of(&mut self, peer: NodeId) {
        for kept in self.awaited.values_mut() {
            kept.frames.retain(|(from, ..)| *from != peer);
        }
    }

    fn kept(&mut self, volume: VolumeId) -> &mut Kept<R> {
        self.awaited.entry(volume).or_insert_with(|| Kept {
            frames: VecDeque::new(),
            clients: Vec::new(),
        })
    }
}

impl<D: Disk, R> Host<D, R> {
    /// Has the replica made: at once, where the disk does nothing aside.
    pub(super) fn make_folder(&mut self, now: Time, volume: VolumeId, outputs: &mut Outputs<R>) {
        self.chores.to_make.insert(volume);
        self.begin_making(now, outputs);
    }

    /// Has the replica's files and records removed.
    pub(super) fn remove_folder(&mut self, volume: VolumeId, outputs: &mut Outputs<R>) {
        self.chores.to_remove.insert(volume);
        self.begin_removal(outputs);
    }

    /// Takes what the disk has done aside, and gives it the next chore.
    pub(super) fn look_at_chores(&mut self, now: Time, outputs: &mut Outputs<R>) {
        if !self.chores.under_way {
            return;
        }
        let Some(finished) = self.disk.done_aside() else {
            return;
        };
        match *finished
            .downcast()
            .expect("only the host gives its disk chores")
        {
            Finished::Removed(volume, result) => self.on_removed(volume, result, outputs),
            Finished::Made(made) => {
                let volume = made.volume;
                self.on_made(now, *made, outputs);
                self.catch_up(now, volume, outputs);
                self.hand_kept_over(now, volume, outputs);
            }
        }
        self.chores.under_way = false;
        self.begin_removal(outputs);
        self.begin_making(now, outputs);
    }

    fn begin_removal(&mut self, outputs: &mut Outputs<R>) {
        while !self.chores.under_way
            && let Some(volume) = self.chores.to_remove.pop_first()
        {
            let chore = move |disk: &mut D| Finished::Removed(volume, disk.remove(&folder(volume)));
            if let Some(Finished::Removed(_, result)) = self.disk.aside(&folder(volume), chore) {
                self.on_removed(volume, result, outputs);
            } else {
                self.chores.under_way = true;
            }
        }
    }

    fn on_removed(&mut self, volume: VolumeId, result: io::Result<()>, outputs: &mut Outputs<R>) {
        for stream in self.lives.streams(volume) {
            self.journal.release(stream, self.journal.next());
        }
        if let Err(error) = result {
            let event = Event::NotRemoved {
                error: error.to_string(),
            };
            outputs.events.push((volume, event));
        }
    }

    fn begin_making(&mut self, now: Time, outputs: &mut Outputs<R>) {
        while !self.chores.under_way
            && let Some(&volume) = self
                .chores
                .awaited
                .keys()
                .chain(&self.chores.to_make)
                .next()
        {
            let Some(bytes) = self.bytes_to_make(volume, outputs) else {
                self.chores.to_make.remove(&volume);
                self.hand_kept_over(now, volume, outputs);
                continue;
            };
            let (life, tag) = (self.lives.fresh(volume), self.next_tag);
            let origin = self.catalog.volumes.get(&volume).and_then(|it| it.origin);
            let chore = move |disk: &mut D| {
                let folder = folder(volume);
                let stored = Recovering::<R>::format(disk, &folder, (volume, life), bytes, origin)
                    .and_then(|()| Stored::open(disk, &folder, tag))
                    // What was begun must not pass for a replica at the next try.
                    .inspect_err(|_| _ = disk.remove(&folder));
                Finished::Made(Box::new(Made {
                    volume,
                    life,
                    stored,
                }))
            };
            if let Some(Finished::Made(made)) = self.disk.aside(&folder(volume), chore) {
                self.on_made(now, *made, outputs);
            } else {
                self.chores.under_way = true;
            }
        }
    }

    /// The volume's size, if the catalog as it is now lets an empty replica be made here.
    fn bytes_to_make(&mut self, volume: VolumeId, outputs: &mut Outputs<R>) -> Option<u64> {
        let record = self.catalog.volumes.get(&volume)?;
        if !record.replicas.contains(&self.me.node) || self.catalog.is_set_void(volume) {
            return None;
        }
        if record.served && record.in_sync.contains(&self.me) {
            let reason = Damage::FolderLost {
                folder: folder(volume),
            };
            self.closed.insert(volume, reason.to_string());
            outputs.events.push((volume, Event::Stopped { reason }));
            return None;
        }
        Some(record.bytes)
    }

    fn on_made(&mut self, now: Time, made: Made, outputs: &mut Outputs<R>) {
        let Made {
            volume,
            life,
            stored,
        } = made;
        self.chores.to_make.remove(&volume);
        match stored.and_then(|stored| Recovering::of(stored, self.me, self.settings)) {
            Ok(replica) => {
                // Still the tag that the chore was given: nothing else takes one.
                self.tags.insert(self.next_tag, volume);
                self.next_tag = tag_after(self.next_tag, |tag| self.tags.contains_key(&tag));
                self.admit(now, volume, replica, outputs);
            }
            Err(error) => {
                self.lives.forget(volume, life);
                self.could_not_make(now, volume, error.to_string(), outputs);
            }
        }
    }

    fn hand_kept_over(&mut self, now: Time, volume: VolumeId, outputs: &mut Outputs<R>) {
        let Some(kept) = self.chores.awaited.remove(&volume) else {
            return;
        };
        for (peer, lane, frame) in kept.frames {
            if let Err(error) = self.on_frame(now, peer, volume, lane, &frame, outputs) {
                tracing::warn!(%peer, %volume, %error, "ignoring an invalid frame");
            }
        }
        for (arrival, reply) in kept.clients {
            self.attach_forwarded(now, volume, arrival, reply, outputs);
        }
    }
}
