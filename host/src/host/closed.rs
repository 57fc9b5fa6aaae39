//! Replicas that can't be opened or made: their peers hear of it, and nobody else has to wait for them.

use super::Host;
use crate::event::Event;
use crate::output::{Lane, OutgoingFrame, Outputs};
use crate::paths::{folder, mark_of};
use crate::wire::{self, Malformed};
use bytes::Bytes;
use isthmus_engine::{Message, NodeId, Time, VolumeId};
use isthmus_journal::Disk;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// After how long replicas that could not be made are tried again: their disk may have space by then.
const MAKING_PAUSE: Duration = Duration::from_secs(10);

/// A replica that can't be opened takes no part, and a primary that greets it is told so: it need not wait for it in the set, and has
/// kvdb note that it is not complete before it is made anew.
pub(super) fn answer_for_closed<R>(
    volume: VolumeId,
    reason: &str,
    from: NodeId,
    lane: Lane,
    frame: &Bytes,
    outputs: &mut Outputs<R>,
) -> Result<(), Malformed> {
    if lane != Lane::Write || wire::is_record(frame) {
        return Ok(());
    }
    let (message, _) = wire::decode_value::<Message>(wire::TAG_MESSAGE, frame)?;
    if let Message::Prepare { .. } = message {
        say_unable(volume, reason, from, outputs);
    }
    Ok(())
}

/// As a replica whose disk fails, one that can't be opened says so by itself: while nobody uses the volume, there is no primary to greet it.
pub(super) fn say_unable<R>(volume: VolumeId, reason: &str, to: NodeId, outputs: &mut Outputs<R>) {
    let unable = Message::Unable {
        reason: reason.to_owned(),
    };
    outputs.frames.push(OutgoingFrame {
        to,
        volume,
        lane: Lane::Write,
        head: wire::encode_value(wire::TAG_MESSAGE, &unable),
        body: Bytes::new(),
    });
}

impl<D: Disk, R> Host<D, R> {
    /// Whether kvdb may count on what the replica here holds: it is in the set, or in one that kvdb may go back to (I3), or may be chosen where a
    /// loss is accepted. Where no set counts, nobody knows.
    pub(super) fn may_be_counted_on(&self, volume: VolumeId) -> bool {
        self.catalog.is_unproven(volume)
            || self.catalog.volumes.get(&volume).is_none_or(|record| {
                record.in_sync.contains(&self.me)
                    || record.opened_set.contains(&self.me)
                    || record.complete.contains(&self.me)
            })
    }

    /// A replica that can't be opened keeps the journal from recycling. If nobody counts on it, its records are given up, durably marked.
    pub(super) fn let_closed_go(&mut self, volume: VolumeId, outputs: &mut Outputs<R>) {
        if !self.closed.contains_key(&volume) || self.may_be_counted_on(volume) {
            return;
        }
        if let Err(error) = self.disk.create(&mark_of(&folder(volume)), 0, false)
            && error.kind() != io::ErrorKind::AlreadyExists
        {
            return;
        }
        for stream in self.lives.streams(volume) {
            self.journal.release(stream, self.journal.next());
        }
        outputs.events.push((volume, Event::RecordsOfClosedGivenUp));
    }

    /// A replica could not be made.
    pub(super) fn could_not_make(
        &mut self,
        now: Time,
        volume: VolumeId,
        reason: String,
        outputs: &mut Outputs<R>,
    ) {
        if self.unmade.is_empty() {
            self.next_making = now + MAKING_PAUSE;
        }
        self.unmade.insert(volume);
        for peer in &self.sessions {
            say_unable(volume, &reason, *peer, outputs);
        }
        let event = Event::NotMade {
            reason: reason.clone(),
        };
        outputs.events.push((volume, event));
        self.closed.insert(volume, reason);
    }

    /// When replicas that could not be made are tried again.
    pub(super) fn next_making(&self) -> Option<Time> {
        (!self.unmade.is_empty()).then_some(self.next_making)
    }

    /// Tries again to make the replicas that could not be made. One that a set has come to count on is not there, and says so until it has left.
    pub(super) fn make_again(&mut self, now: Time, outputs: &mut Outputs<R>) {
        if self.next_making().is_none_or(|due| now < due) {
            return;
        }
        self.next_making = now + MAKING_PAUSE;
        let was_served = |volume: &VolumeId| {
            let record = self.catalog.volumes.get(volume);
            record.is_some_and(|record| record.served)
        };
        let (missed, again): (BTreeSet<VolumeId>, BTreeSet<VolumeId>) = (self.unmade.iter())
            .partition(|volume| was_served(volume) && self.may_be_counted_on(**volume));
        self.unmade = missed;
        self.closed.retain(|volume, _| !again.contains(volume));
        self.schedule.wake_all(again.into_iter());
        self.on_catalog(now, Arc::clone(&self.catalog), outputs);
    }
}
