//! The host: the volumes of one node, their journal, and the loop that lets them go on. How they are found at a start: `opening`; how they come and go: `replicas`.

mod adoption;
mod cache;
mod chores;
mod closed;
mod hang;
mod headers;
mod marks;
mod measured;
mod news;
mod opening;
mod origins;
mod overdraft;
mod replicas;
mod schedule;
mod scrub;
mod tags;
mod views;

use crate::credit::Ledger;
use crate::event::{Event, Inability};
use crate::lives::{Lives, owner_of};
use crate::output::{ClientError, ClientRequest, Lane, Outcome, Outputs};
use crate::pace::Pace;
use crate::questions::QuestionNumbers;
use crate::replica::{Inflow, Replica, Streaming};
use crate::status::VolumeStatus;
use crate::turns::Turns;
use crate::wire::Malformed;
use crate::writers::Arrival;
use crate::writers::Submission;
use bytes::Bytes;
use chores::Chores;
use closed::{answer_for_closed, say_unable};
use isthmus_catalog::{Catalog, Level};
use isthmus_engine::{Effects, Incarnation, NodeId, ReplicaId, Settings, Time, VolumeId};
use isthmus_journal::{Disk, Journal, JournalError, Lsn, OpId};
use isthmus_mutation::Mutation;
use marks::Marking;
use schedule::{Needs, Schedule};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;

pub use cache::CacheEvidence;
pub use hang::DISK_HANGS_AFTER;
pub use marks::OwnMark;
pub use scrub::ScrubPace;

const JOURNAL_TAG: u16 = 1;
/// Volumes that make checkpoints to recycle the journal at a time: after a failover, thousands have a record in the same segment.
const RECYCLERS_MAX: usize = 16;
/// Writes of the journal under way at a time: while one is made durable, the next is on its way to the disk.
const JOURNAL_GROUPS_IN_FLIGHT: u32 = 2;
/// Rounds of one [`Host::run`]: a bound, so that the caller's other inputs are seen.
const ROUNDS_MAX: usize = 64;

/// Who this host is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Its node.
    pub node: NodeId,
    /// The incarnation of its store (I12).
    pub incarnation: Incarnation,
}

/// Why a host can't start.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// The journal.
    #[error("the journal of volume writes: {0}")]
    Journal(#[from] JournalError),
    /// The disk.
    #[error("the data directory: {0}")]
    Disk(#[from] io::Error),
}

/// The volumes of one node. `R` is how the caller names a client's request.
#[derive(Debug)]
pub struct Host<D: Disk, R> {
    me: ReplicaId,
    settings: Settings,
    disk: D,
    journal: Journal,
    ledger: Ledger,
    keeps_older_copies: bool,
    streaming: Streaming,
    unsettled: VecDeque<(Lsn, VolumeId)>,
    unwritten: VecDeque<(Lsn, VolumeId)>,
    spare_effects: Effects,
    replicas: BTreeMap<VolumeId, Replica<R>>,
    schedule: Schedule,
    /// Replicas that could not be opened, with why.
    closed: BTreeMap<VolumeId, String>,
    /// Those of them that could not be made, and when that is tried again.
    unmade: BTreeSet<VolumeId>,
    next_making: Time,
    adoption: adoption::Adoption,
    chores: Chores<R>,
    tags: BTreeMap<u16, VolumeId>,
    next_tag: u16,
    lives: Lives,
    catalog: Arc<Catalog>,
    sessions: BTreeSet<NodeId>,
    /// Peers whose links are too slow for members behind them.
    slow: BTreeSet<NodeId>,
    completions: Vec<(OpId, io::Result<isthmus_journal::Done>)>,
    pace: Pace,
    inflow: Inflow,
    questions: QuestionNumbers,
    turns: Turns,
    marking: Marking,
    origins: origins::Origins,
    journal_failed: bool,
    watch: hang::DiskWatch,
    /// Replicas whose extents are damaged: they are made anew once the set is without them.
    damaged: BTreeSet<VolumeId>,
    /// What opening found, for the log.
    announced: Vec<(VolumeId, Event)>,
    /// For all volumes together.
    headers: isthmus_volume::HeaderPolicy,
    next_sharing: Time,
    scrub: ScrubPace,
    next_scrub: Time,
    /// Whose turn it is.
    scrubbed: VolumeId,
    /// The next snapshot id in the first catalog that it was given.
    first_new_snapshot: Option<isthmus_engine::SnapshotId>,
}

macro_rules! context {
    ($host:ident, $now:ident, $outputs:ident) => {
        &mut $crate::replica::Context {
            now: $now,
            journal: &mut $host.journal,
            unsettled: &mut $host.unsettled,
            unwritten: &mut $host.unwritten,
            outputs: $outputs,
            catalog: &$host.catalog,
            first_new_snapshot: &$host.first_new_snapshot,
            spare_effects: &mut $host.spare_effects,
            ledger: &mut $host.ledger,
            keeps_older_copies: $host.keeps_older_copies,
            streaming: &$host.streaming,
            pace: &mut $host.pace,
            inflow: &mut $host.inflow,
            questions: &mut $host.questions,
            turns: &mut $host.turns,
            clones: &$host.origins.clones,
        }
    };
}

use context;

impl<D: Disk, R> Host<D, R> {
    /// The replica that this host keeps of each volume, by its identity.
    #[must_use]
    pub fn me(&self) -> ReplicaId {
        self.me
    }

    /// For how long its grants last.
    #[must_use]
    pub fn lease(&self) -> std::time::Duration {
        self.settings.lease
    }

    /// The replicas, to look at.
    #[must_use]
    pub fn replicas(&self) -> &BTreeMap<VolumeId, Replica<R>> {
        &self.replicas
    }

    /// The disk, to look at, or to let its time pass.
    pub fn disk_mut(&mut self) -> &mut D {
        &mut self.disk
    }

    /// Gives the disk back, as a crash leaves it.
    #[must_use]
    pub fn into_disk(self) -> D {
        self.disk
    }

    fn wake_all(&mut self) {
        self.schedule.wake_all(self.replicas.keys().copied());
    }

    /// A session with a peer is up.
    pub fn on_session_up(&mut self, now: Time, peer: NodeId, outputs: &mut Outputs<R>) {
        self.sessions.insert(peer);
        self.ledger.forget_link(peer);
        self.chores.forget_frames_of(peer);
        self.wake_all();
        for (volume, reason) in &self.closed {
            say_unable(*volume, reason, peer, outputs);
        }
        for replica in self.replicas.values_mut() {
            replica.on_session_up(context!(self, now, outputs), peer);
        }
    }

    /// The session with a peer is gone. Frames that were received in it must not be given any more.
    pub fn on_session_down(&mut self, now: Time, peer: NodeId, outputs: &mut Outputs<R>) {
        self.sessions.remove(&peer);
        self.chores.forget_frames_of(peer);
        self.wake_all();
        for replica in self.replicas.values_mut() {
            replica.on_session_down(context!(self, now, outputs), peer);
        }
    }

    /// The links to these peers are too slow for replicas behind them to stay in sync, those to all others are not. True from when it is
    /// said until something else is; a host that was just opened takes all links for fast enough.
    pub fn on_slow_peers(&mut self, now: Time, slow: &BTreeSet<NodeId>, outputs: &mut Outputs<R>) {
        self.slow.clone_from(slow);
        self.wake_all();
        for replica in self.replicas.values_mut() {
            replica.on_slow_peers(context!(self, now, outputs), slow);
        }
    }

    /// Whether a returning replica keeps what it held until its resync is over. Not until this is said.
    pub fn set_keeps_older_copies(&mut self, keeps: bool) {
        self.keeps_older_copies = keeps;
    }

    /// Whether long writes in a row bypass the journal (decision 28). Not until this is said.
    pub fn set_writes_streams_once(&mut self, once: bool) {
        self.streaming.is_on = once;
    }

    /// Whether writes are paced to the speed of each link (decision 56). Not until this is said.
    pub fn set_paces_links(&mut self, paces: bool) {
        self.ledger.paces_links = paces;
    }

    /// The size of the journal, which may exceed the one that it was opened with.
    #[must_use]
    pub fn journal_shape(&self) -> isthmus_journal::Shape {
        self.journal.shape()
    }

    /// These peers, and no others, have much of a resync on its way to them: no more is read for them until this changes.
    pub fn set_crowded(&mut self, crowded: &BTreeSet<NodeId>) {
        self.pace.set_crowded(crowded.clone());
    }

    /// A frame from a peer, over the session that is up.
    ///
    /// # Errors
    /// What is wrong with the frame; nothing has changed then.
    pub fn on_frame(
        &mut self,
        now: Time,
        from: NodeId,
        volume: VolumeId,
        lane: Lane,
        frame: &Bytes,
        outputs: &mut Outputs<R>,
    ) -> Result<(), Malformed> {
        self.schedule.wake(volume);
        match self.replicas.get_mut(&volume) {
            Some(replica) => replica.on_frame(context!(self, now, outputs), from, lane, frame),
            None if self.chores.is_to_make(volume) => {
                self.chores.keep_frame(volume, from, lane, frame);
                Ok(())
            }
            None => match self.closed.get(&volume) {
                Some(reason) => answer_for_closed(volume, reason, from, lane, frame, outputs),
                // Not heard of yet, or gone already.
                None => Ok(()),
            },
        }
    }

    /// A client opens a volume here; answered with `Outcome::Attached` or why not.
    pub fn attach(&mut self, now: Time, volume: VolumeId, reply: R, outputs: &mut Outputs<R>) {
        self.attach_forwarded(now, volume, Arrival::at(self.me.node), reply, outputs);
    }

    /// The same for a client that came to another node, which has no store and forwards it.
    pub fn attach_forwarded(
        &mut self,
        now: Time,
        volume: VolumeId,
        arrival: Arrival,
        reply: R,
        outputs: &mut Outputs<R>,
    ) {
        self.schedule.wake(volume);
        match self.replicas.get_mut(&volume) {
            Some(replica) => replica.attach(context!(self, now, outputs), arrival, reply),
            None if self.chores.is_to_make(volume) => {
                self.chores.keep_client(volume, arrival, reply)
            }
            None => {
                let error = self
                    .closed
                    .get(&volume)
                    .map_or(ClientError::NoReplica, |reason| {
                        ClientError::NotServed(reason.clone())
                    });
                outputs.replies.push((reply, Outcome::Failed(error)));
            }
        }
    }

    /// A client that was attached is gone.
    pub fn detach(&mut self, now: Time, volume: VolumeId, outputs: &mut Outputs<R>) {
        self.schedule.wake(volume);
        if let Some(replica) = self.replicas.get_mut(&volume) {
            replica.detach(context!(self, now, outputs));
        }
    }

    /// A job's worker changes or flushes a volume that it restores from outside. It needs no attachment: the job keeps a primary
    /// serving, and each request is checked against the job's fencing number.
    pub fn submit_for_job(
        &mut self,
        now: Time,
        volume: VolumeId,
        worker: (isthmus_catalog::JobId, u64),
        reply: R,
        request: ClientRequest,
        outputs: &mut Outputs<R>,
    ) {
        match self.catalog().check_intake_writer(worker, volume) {
            Ok(()) => self.submit(now, volume, Submission::Next, reply, request, outputs),
            Err(refusal) => {
                let error = ClientError::NotServed(refusal.to_string());
                outputs.replies.push((reply, Outcome::Failed(error)));
            }
        }
    }

    /// An attached client asks for something. `submission` is what [`crate::writers::Writers::on_request`] has said of it.
    pub fn submit(
        &mut self,
        now: Time,
        volume: VolumeId,
        submission: Submission,
        reply: R,
        request: ClientRequest,
        outputs: &mut Outputs<R>,
    ) {
        self.schedule.wake(volume);
        let error = match (self.replicas.get_mut(&volume), submission) {
            (Some(replica), Submission::Next) => {
                return replica.submit(context!(self, now, outputs), reply, request);
            }
            (Some(replica), Submission::First) => {
                return replica.submit_first(context!(self, now, outputs), reply, request);
            }
            (_, Submission::Refused) => {
                ClientError::NotServed("this connection may no longer use the volume".to_owned())
            }
            (None, _) => ClientError::NoReplica,
        };
        outputs.replies.push((reply, Outcome::Failed(error)));
    }

    /// kvdb has answered a proposal: done, or refused or not reached.
    pub fn on_answer(&mut self, now: Time, volume: VolumeId, done: bool, outputs: &mut Outputs<R>) {
        self.schedule.wake(volume);
        if let Some(replica) = self.replicas.get_mut(&volume) {
            replica.on_answer(context!(self, now, outputs), done);
        }
    }

    /// The answer to `Outputs::confirm`: the catalog as a linearizable read found it that was begun at `begun`; none when kvdb
    /// could not be asked.
    pub fn on_confirmed(
        &mut self,
        now: Time,
        begun: Time,
        catalog: Option<&Catalog>,
        outputs: &mut Outputs<R>,
    ) {
        // That catalog comes as news, too, and ends this host: until then it is no grant.
        let catalog = catalog.filter(|catalog| {
            let concerned = self.concerned_by(catalog);
            self.behind_its_mark(catalog, &concerned).is_none()
        });
        // Only primaries take it, and each of them is awake or waits for its next tick.
        let active: BTreeSet<VolumeId> = self
            .schedule
            .ticks
            .volumes()
            .chain(self.schedule.awake())
            .collect();
        for volume in &active {
            let Some(replica) = self.replicas.get_mut(volume) else {
                continue;
            };
            self.schedule.wake(*volume);
            let epoch = replica.engine().configuration().epoch;
            let record = catalog.and_then(|catalog| catalog.volumes.get(volume));
            let confirmed = record
                .is_some_and(|record| record.epoch == epoch && record.primary == Some(self.me));
            replica.on_confirmed(context!(self, now, outputs), begun, confirmed);
        }
    }

    /// When to call [`Host::run`] at the latest.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        let scrub = self.schedule.scrubs.first();
        let scrub = scrub.filter(|_| self.scrub.bytes_per_second > 0);
        let awake = self.schedule.awake();
        awake
            .filter_map(|volume| self.replicas.get(&volume)?.deadline())
            .chain(self.schedule.ticks.first())
            .chain(scrub.map(|due| due.max(self.next_scrub)))
            .chain(self.turns.deadline())
            .chain(self.next_making())
            .chain(self.adoption.deadline())
            .chain(self.watch.deadline())
            .min()
    }

    /// Lets everything go on that can: journal, extents, timers. Call it after each batch of inputs: what came in together is
    /// made durable together. Returns whether it may go on at once.
    pub fn run(&mut self, now: Time, outputs: &mut Outputs<R>) -> bool {
        outputs.events.append(&mut self.announced);
        self.look_at_chores(now, outputs);
        self.make_again(now, outputs);
        self.propose_adoptions(now, outputs);
        self.scrub(now);
        self.share_headers(now);
        self.call_turns(now, outputs);
        self.schedule.wake_due(now);
        self.each_awake(|host, volume| {
            if let Some(replica) = host.replicas.get_mut(&volume)
                && replica.deadline().is_some_and(|deadline| deadline <= now)
            {
                replica.on_tick(context!(host, now, outputs));
            }
        });
        let mut at_once = true;
        for _ in 0..ROUNDS_MAX {
            self.journal.step(&mut self.disk);
            let mut busy = self.step_stores(now, outputs);
            busy |= self.take_completions(now, outputs);
            if !busy {
                at_once = false;
                break;
            }
        }
        self.watch_disk(now, outputs);
        at_once |= self.make_room(now, outputs);
        self.let_sleep();
        at_once
    }

    /// The part of [`Host::run`] that clients wait for: takes the disk's completions, and hands it what was journalled. A whole run has to
    /// follow.
    pub fn run_journal(&mut self, now: Time, outputs: &mut Outputs<R>) {
        self.each_awake(|host, volume| _ = host.has_gone_back(volume, outputs));
        if outputs.went_back.is_none() {
            self.take_completions(now, outputs);
            self.journal.step(&mut self.disk);
        }
    }

    /// Whether the replica lacks records that it has acknowledged. The node has to end then.
    fn has_gone_back(&self, volume: VolumeId, outputs: &mut Outputs<R>) -> bool {
        let engine = self.replicas.get(&volume).map(Replica::engine);
        let Some(engine) = engine.filter(|it| it.is_short()) else {
            return false;
        };
        // An accepted loss drops the mark, and may leave this stopped replica as the only member. Only a new incarnation can be recovered.
        let is_overtaken = self.catalog.level >= Level::SECOND
            && (self.catalog.volumes.get(&volume))
                .is_some_and(|it| it.epoch > engine.configuration().epoch)
            && !Mutation::ForgetRollbackWithMark.is_on();
        // Without a mark the members were never reconciled, and may differ.
        let has_gone_back = is_overtaken || self.catalog.mark(volume).is_some();
        if has_gone_back {
            outputs.went_back = Some(volume);
        }
        has_gone_back
    }

    /// Lets volumes begin that have waited for their turn to bring a replica back.
    fn call_turns(&mut self, now: Time, outputs: &mut Outputs<R>) {
        while let Some(volume) = self.turns.next_called(now) {
            if let Some(replica) = self.replicas.get_mut(&volume) {
                self.schedule.wake(volume);
                replica.tell_wanted(context!(self, now, outputs));
            }
        }
    }

    /// Calls `act` for each volume that is awake, in order, those included that it wakes behind the present one.
    fn each_awake(&mut self, mut act: impl FnMut(&mut Host<D, R>, VolumeId)) {
        let mut last = None;
        while let Some(volume) = self.schedule.next_awake(last) {
            act(self, volume);
            last = Some(volume);
        }
    }

    fn step_stores(&mut self, now: Time, outputs: &mut Outputs<R>) -> bool {
        let mut busy = false;
        self.each_awake(|host, volume| {
            if !host.has_gone_back(volume, outputs)
                && let Some(replica) = host.replicas.get_mut(&volume)
            {
                busy |= replica.step_store(context!(host, now, outputs), &mut host.disk);
                busy |= host.carry_between_origins(now, volume, outputs);
            }
        });
        self.look_at_origins(now, outputs);
        busy
    }

    /// Who has nothing to do for now is left alone until something is handed to it, or its time comes.
    fn let_sleep(&mut self) {
        self.schedule.let_sleep(|volume| {
            let replica = self.replicas.get(&volume)?;
            Some(Needs {
                stays_awake: replica.is_awake(),
                tick: replica.deadline(),
                scrub: (replica.next_scrub()).map(|at| (at, replica.is_scrub_urgent())),
            })
        });
    }

    fn take_completions(&mut self, now: Time, outputs: &mut Outputs<R>) -> bool {
        let mut completions = std::mem::take(&mut self.completions);
        self.disk.completed(&mut completions);
        let any = !completions.is_empty();
        for (id, result) in completions.drain(..) {
            if id.tag() == JOURNAL_TAG {
                if let Err(error) = self.journal.on_completed(id, result) {
                    self.journal_broke(now, &error, outputs);
                }
            } else if let Some(volume) = self.tags.get(&id.tag()).copied()
                && let Some(replica) = self.replicas.get_mut(&volume)
            {
                self.schedule.wake(volume);
                replica.on_disk(id, result);
            }
        }
        self.completions = completions;
        if any {
            self.each_awake(|host, volume| {
                if let Some(replica) = host.replicas.get_mut(&volume) {
                    replica.disk_may_take_more();
                }
            });
        }
        let durable = self.journal.durable();
        for volume in settled(&mut self.unsettled, durable) {
            self.schedule.wake(volume);
            if let Some(replica) = self.replicas.get_mut(&volume) {
                replica.on_durable(context!(self, now, outputs), durable);
            }
        }
        let written = self.journal.written();
        for volume in settled(&mut self.unwritten, written) {
            self.schedule.wake(volume);
            if let Some(replica) = self.replicas.get_mut(&volume) {
                replica.on_written(context!(self, now, outputs), written);
            }
        }
        any
    }

    fn journal_broke(&mut self, now: Time, error: &JournalError, outputs: &mut Outputs<R>) {
        if std::mem::replace(&mut self.journal_failed, true) {
            return;
        }
        self.wake_all();
        for replica in self.replicas.values_mut() {
            let error = error.to_string();
            let reason = Inability::JournalFailed { error };
            replica.fail(context!(self, now, outputs), reason);
        }
    }

    /// Has those make checkpoints who keep the journal's oldest segment from being used again, some at a time.
    fn recycle_journal(&mut self, now: Time, outputs: &mut Outputs<R>) {
        let pinning = self
            .journal
            .pinned_by()
            .map(|(stream, _)| owner_of(stream).0);
        let pinning: Vec<VolumeId> = pinning.take(RECYCLERS_MAX).collect();
        for volume in pinning {
            let Some(replica) = self.replicas.get_mut(&volume) else {
                self.let_closed_go(volume, outputs);
                continue;
            };
            self.schedule.wake(volume);
            replica.let_journal_recycle();
            replica.let_records_go(context!(self, now, outputs), &mut self.disk);
        }
    }

    /// Lets whoever keeps the journal from recycling make checkpoints, and lets clients go on that waited for room. Returns whether that has brought
    /// something that is to go on at once.
    fn make_room(&mut self, now: Time, outputs: &mut Outputs<R>) -> bool {
        if self.journal.used_bytes() > self.ledger.recycling_bytes() {
            self.recycle_journal(now, outputs);
        }
        let (durable, mut is_full, mut is_returned) = (self.journal.durable(), false, false);
        self.each_awake(|host, volume| {
            let Some(replica) = host.replicas.get_mut(&volume) else {
                return;
            };
            is_full |= replica.take_found_full();
            is_returned |= replica.take_space_returned();
            replica.update_charge(&mut host.ledger);
            replica.look_at_images(context!(host, now, outputs));
            replica.checkpoint_if_due(context!(host, now, outputs));
            replica.on_durable(context!(host, now, outputs), durable);
            replica.take_deferred(context!(host, now, outputs));
            replica.begin_waiting(context!(host, now, outputs));
            for _ in 0..ROUNDS_MAX {
                if !replica.wants_space() {
                    break;
                }
                replica.look_at_space(context!(host, now, outputs), &mut host.disk);
                replica.take_deferred(context!(host, now, outputs));
                replica.begin_waiting(context!(host, now, outputs));
            }
            replica.announce_commit(context!(host, now, outputs));
        });
        if is_full {
            self.give_space_up(now, outputs);
        }
        if is_returned {
            self.end_borrowed_shortages(now, outputs);
        }
        // What that journalled or submitted starts now.
        self.journal.step(&mut self.disk);
        self.step_stores(now, outputs)
    }

    /// No write is refused for the sake of streams, or of what returning replicas held before.
    fn give_space_up(&mut self, now: Time, outputs: &mut Outputs<R>) {
        self.streaming.note_full(now);
        for (volume, replica) in &mut self.replicas {
            if replica.give_streams_up() | replica.give_fallback_up(context!(self, now, outputs)) {
                self.schedule.wake(*volume);
            }
        }
    }

    fn end_borrowed_shortages(&mut self, now: Time, outputs: &mut Outputs<R>) {
        for (volume, replica) in &mut self.replicas {
            if replica.end_borrowed_shortage(context!(self, now, outputs)) {
                self.schedule.wake(*volume);
            }
        }
    }

    /// What is known of each volume here.
    #[must_use]
    pub fn status(&self, now: Time) -> Vec<VolumeStatus> {
        self.replicas
            .values()
            .map(|replica| replica.status(now))
            .collect()
    }

    /// The newest catalog that it was told.
    #[must_use]
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Replicas that could not be opened, with why.
    #[must_use]
    pub fn closed(&self) -> &BTreeMap<VolumeId, String> {
        &self.closed
    }

    /// Makes a checkpoint of every volume, so that the next start is short.
    pub fn checkpoint_all(&mut self) {
        self.replicas
            .values_mut()
            .for_each(Replica::want_checkpoint);
        self.wake_all();
    }
}

/// Takes what is up to `lsn`, and says which volumes' it is, in their order.
fn settled(queue: &mut VecDeque<(Lsn, VolumeId)>, lsn: Lsn) -> Vec<VolumeId> {
    let count = queue.iter().take_while(|(it, _)| *it <= lsn).count();
    let mut volumes: Vec<VolumeId> = queue.drain(..count).map(|(_, volume)| volume).collect();
    volumes.sort_unstable();
    volumes.dedup();
    volumes
}
