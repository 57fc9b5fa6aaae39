//! Replicas against kvdb's marks (I13, decision 34): whether this store went back, and what kvdb is told of it.

use super::Host;
use crate::proposal::command_of;
use crate::replica::Replica;
use isthmus_catalog::{
    Catalog, Command, Committed, Holding, Level, ReplicaCommand, Sighting, VolumeRecord,
};
use isthmus_engine::{Epoch, Position, Proposal, ReplicaId, Time, VolumeId};
use isthmus_journal::Disk;
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;
use std::time::Duration;

/// From one command with marks to the next.
const MARK_PERIOD: Duration = Duration::from_secs(3);
/// From one look that found nothing to say to the next.
const LOOK_PERIOD: Duration = Duration::from_millis(500);
/// Volumes in one command: each takes at most 70 of its 256 Ki bytes.
const SIGHTINGS_MAX: usize = 3500;

/// Whose marks are made next, and when.
#[derive(Debug, Default)]
pub(super) struct Marking {
    due: Time,
    /// The number of the volume to begin with, so that each has its turn where one command does not hold all.
    first: u64,
}

/// The mark that a replica would have kvdb note.
#[derive(Clone, Copy, Debug)]
pub struct OwnMark {
    /// The replica.
    pub replica: ReplicaId,
    /// kvdb ignores the mark if the volume has another epoch by then.
    pub epoch: Epoch,
    /// Its last committed record.
    pub committed: Committed,
}

impl<D: Disk, R> Host<D, R> {
    /// One of these volumes whose replica here lacks what kvdb knows it to have held.
    pub(super) fn behind_its_mark(
        &self,
        catalog: &Catalog,
        volumes: &BTreeSet<VolumeId>,
    ) -> Option<VolumeId> {
        if Mutation::IgnoreMarks.is_on() {
            return None;
        }
        let mut marks = volumes
            .iter()
            .filter_map(|id| Some((id, catalog.mark(*id)?)));
        let behind = marks.find(|(volume, mark)| {
            let record = catalog.volumes.get(*volume);
            let Some(record) = record.filter(|record| record.opened_set.contains(&self.me)) else {
                return false;
            };
            let Some(replica) = self.replicas.get(volume) else {
                return !self.closed.contains_key(volume);
            };
            let engine = replica.engine();
            let taken = engine.configuration().epoch;
            // A serving primary has made the mark itself.
            let has_forgotten = engine.is_serving()
                && record.primary == Some(self.me)
                && engine.log().committed() < mark.committed.last.seq;
            // One that is ahead of this catalog may be copied over by now. It can be ahead within an epoch, too: the set without it has opened since.
            let is_joining = !engine.is_whole() && !record.in_sync.contains(&self.me);
            (taken < record.epoch || (taken == record.epoch && !is_joining))
                && replica.knows_what_it_holds()
                && (taken < mark.epoch || has_forgotten || !replica.holds(mark.committed))
        });
        behind.map(|(volume, _)| *volume)
    }

    /// The command for what a replica here proposes: with a mark, where the cluster's level allows it.
    #[must_use]
    pub fn command_for(&self, volume: VolumeId, proposal: &Proposal) -> Command {
        let mut command = command_of(volume, self.me, proposal);
        let replica = self.replicas.get(&volume);
        let replica =
            replica.filter(|it| self.catalog.level > Level::FIRST && it.knows_what_it_holds());
        let Some(replica) = replica else {
            return command;
        };
        let (engine, mark) = (replica.engine(), replica.committed());
        match &mut command {
            Command::Replica(ReplicaCommand::Shrink { committed, .. }) => {
                *committed = engine.is_serving().then_some(mark);
            }
            Command::Replica(ReplicaCommand::Release { committed, .. }) => {
                *committed = (engine.log().end() == mark.last.seq).then_some(mark);
            }
            _ => {}
        }
        command
    }

    /// What to tell kvdb now, if anything. Call it at least once a second. The command needs no answer: what has not arrived is said again.
    pub fn marks_due(&mut self, now: Time) -> Option<Command> {
        if now < self.marking.due || self.catalog.level == Level::FIRST {
            return None;
        }
        let volumes = std::mem::take(&mut self.schedule.unseen().by_marks);
        let first = VolumeId(self.marking.first);
        let mut sightings: Vec<_> = (volumes.range(first..).chain(volumes.range(..first)))
            .filter_map(|id| self.catalog.volumes.get_key_value(id))
            .filter(|(_, record)| record.replicas.contains(&self.me.node))
            .filter_map(|(id, record)| Some((*id, record.epoch, self.sighting(*id, record)?)))
            .collect();
        self.schedule.looks += volumes.len() as u64;
        // Until a catalog shows that it has arrived.
        (self.schedule.unseen().by_marks).extend(sightings.iter().map(|(id, ..)| id));
        sightings.truncate(SIGHTINGS_MAX);
        self.marking.due = now + LOOK_PERIOD;
        self.marking = Marking {
            first: sightings.last()?.0.0 + 1,
            due: now + MARK_PERIOD,
        };
        Some(Command::Replica(ReplicaCommand::NoteMarks {
            replica: self.me,
            sightings,
        }))
    }

    /// How far the replica here has committed.
    #[must_use]
    pub fn mark(&self, volume: VolumeId) -> Option<OwnMark> {
        let replica = self.replicas.get(&volume);
        let replica = replica.filter(|it| it.knows_what_it_holds() && it.engine().is_whole())?;
        Some(OwnMark {
            replica: self.me,
            epoch: replica.engine().configuration().epoch,
            committed: replica.committed(),
        })
    }

    /// What kvdb does not know yet of the replica here.
    fn sighting(&self, id: VolumeId, record: &VolumeRecord) -> Option<Sighting> {
        let replica = self.replicas.get(&id);
        let replica =
            replica.filter(|it| it.knows_what_it_holds() && it.engine().is_durably_whole());
        if let Some(said) = &record.stranded {
            let holding = replica.map_or(Holding::Nothing, |replica| self.holding(replica));
            let is_news = said.get(&self.me) != Some(&holding);
            return (is_news && self.catalog.in_active_domain(self.me.node))
                .then_some(Sighting::Holds(holding));
        }
        if record.compares_logs() {
            let holding = replica.map_or(Holding::Nothing, |replica| self.holding(replica));
            let is_news = record.log_ends.get(&self.me) != Some(&holding);
            return (is_news && record.opened_set.contains(&self.me))
                .then_some(Sighting::Holds(holding));
        }
        // A primary that is there speaks for all.
        let is_led = (record.primary).is_some_and(|primary| self.sessions.contains(&primary.node));
        let replica =
            replica.filter(|it| !is_led && it.engine().configuration().epoch <= record.epoch)?;
        let committed = replica.committed();
        (self.catalog.moves_mark(id, self.me, committed) || Mutation::MarkIdleVolumes.is_on())
            .then_some(Sighting::Committed(committed))
    }

    fn holding(&self, replica: &Replica<R>) -> Holding {
        let last = Position {
            epoch: replica.engine().end_epoch(),
            seq: replica.engine().log().end(),
        };
        match self.catalog.mark(replica.volume()) {
            Some(mark) if replica.holds(mark.committed) => Holding::Marked(last),
            Some(_) | None => Holding::Older(last),
        }
    }
}
