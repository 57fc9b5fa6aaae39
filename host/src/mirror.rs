//! One volume's replica on this node: its engine, its extents, the bytes of records that are still in doubt, its clients.
//!
//! Modules in reading order: `effects` (what the engine asks for is done), `clients` (requests in, replies out), `records` (journalled, sent, applied),
//! `store_work` (what the extents are asked for), `maps` (where replicas may differ), `resync`, `checkpoint`, `recovery`, `health` (disks that are not what
//! they should be), `growing`, `measuring` (what is counted and timed), `telling` (the log).

mod checkpoint;
mod clients;
mod effects;
mod growing;
mod health;
mod maps;
mod measuring;
mod records;
mod recovery;
mod resync;
mod store_work;
mod telling;

pub(crate) use recovery::Stored;
pub use recovery::{MirrorError, Recovering};

use crate::digest::Digest;
use crate::lives::stream_of;
use crate::output::{OutgoingFrame, Outputs};
use crate::pace::Pace;
use crate::questions::QuestionNumbers;
use crate::status::{CopyProgress, Overwritten, ReplicaFault, VolumeStatus};
use crate::turns::Turns;
use checkpoint::Checkpoint;
use clients::{Merge, Operation, Request, Waiter};
use health::{Backoff, Comparison, Fault, Mending, Scrub, ShortMark, Space};
use isthmus_catalog::Catalog;
use isthmus_engine::{
    ClientOp, Effects, NodeId, Replica, ReplicaId, Seq, Time, Token, View, VolumeId,
};
use isthmus_journal::{Journal, Lsn, StreamId};
use isthmus_mutation::Mutation;
use isthmus_volume::{RegionMap, StoreOp, VolumeStore};
use maps::AbsentMap;
use measuring::Measures;
use records::{Applying, Arrival, Doubtful, Staged};
use resync::{Answering, Joining, Survey, Target};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use store_work::StoreWork;

/// What a mirror works with for the length of one call.
pub struct Context<'a, R> {
    /// The time.
    pub now: Time,
    /// The node's journal of volume records.
    pub journal: &'a mut Journal,
    /// Which volume's record each position is, in order, while it isn't durable.
    pub unsettled: &'a mut VecDeque<(Lsn, VolumeId)>,
    /// The same for records of which it is enough that the kernel has them, while it doesn't.
    pub unwritten: &'a mut VecDeque<(Lsn, VolumeId)>,
    /// What is to be done outside.
    pub outputs: &'a mut Outputs<R>,
    /// The newest catalog.
    pub catalog: &'a Arc<Catalog>,
    /// Free journal bytes below which client writes wait.
    pub journal_reserve: u64,
    /// How fast questions of resyncs are answered.
    pub(crate) pace: &'a mut Pace,
    /// The numbers of questions to other nodes.
    pub(crate) questions: &'a mut QuestionNumbers,
    /// Who may begin to bring a replica back.
    pub(crate) turns: &'a mut Turns,
}

impl<R> Context<'_, R> {
    /// Free journal bytes.
    fn journal_room(&self) -> u64 {
        self.journal
            .capacity_bytes()
            .saturating_sub(self.journal.used_bytes())
    }
}

/// Whether the volume's primary is being moved, as this replica sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Course {
    /// It is not.
    #[default]
    Stays,
    /// To this node: it takes it over, clients or not.
    Comes,
    /// To that one: here, clients are sent away.
    Leaves(NodeId),
}

/// One volume's replica on this node.
#[derive(Debug)]
pub struct Mirror<R> {
    volume: VolumeId,
    /// Of this replica, among those of the volume that were here.
    life: u16,
    /// What clients may ask for, as kvdb said last.
    bytes: u64,
    /// What the replica has room for: never less than any record that it holds or was given.
    blocks: u64,
    engine: Replica,
    store: VolumeStore,
    /// Entries after the committed position, in order, with their bytes.
    window: VecDeque<Doubtful>,
    /// Bytes in the window.
    window_bytes: u64,
    /// Of all records before the window (I10), as far as it is known.
    digest: Option<Digest>,
    /// What came on the write lane and waits for room in the journal, in order. Bounded by what its primary lets in.
    deferred: VecDeque<(NodeId, Arrival)>,
    /// The bytes of the record that is being handed to the engine.
    staged: Option<Staged>,
    /// What was journalled, and when, and isn't durable yet.
    journalled: VecDeque<(Lsn, Token, Time)>,
    persisted: Token,
    /// Frames that wait for something to be durable, in order.
    held: VecDeque<(Token, OutgoingFrame)>,
    absent: BTreeMap<ReplicaId, AbsentMap>,
    /// What this replica has to compare or copy before it is whole.
    todo: Option<RegionMap>,
    target: Option<Target>,
    /// While there is one, the target asks for no blocks.
    survey: Option<Survey>,
    moved_bytes: u64,
    joiners: BTreeMap<NodeId, Joining>,
    answering: Answering,
    store_works: BTreeMap<StoreOp, StoreWork>,
    next_number: u64,
    requests: BTreeMap<u64, Request<R>>,
    operations: BTreeMap<ClientOp, Operation>,
    merges: BTreeMap<u64, Merge>,
    locked: BTreeSet<u64>,
    /// Requests that wait for a locked block, or for room in the journal, in order.
    waiting: VecDeque<u64>,
    waiters: Vec<Waiter<R>>,
    clients: usize,
    course: Course,
    /// Until when this replica is not primary for the sake of bringing another one back: clients want the volume elsewhere.
    yields_until: Option<Time>,
    /// When the primary was last asked to give the volume back to a client here.
    asked_for_it: Option<Time>,
    /// Whether a client has come since the volume is being moved here.
    welcomed: bool,
    checkpoint: Checkpoint,
    /// Committed records on their way into the extents, in order.
    applying: VecDeque<Applying>,
    /// The last record that gives blocks back.
    last_clear: Seq,
    fault: Option<Fault>,
    /// Whether it lacks records that the set may count on: they could not be replayed, or were gone.
    is_unread: bool,
    short_mark: ShortMark,
    /// Since when its requests wait, once that was said.
    told_frozen: Option<Time>,
    /// Whose replicas were said to be too slow.
    told_slow: BTreeSet<NodeId>,
    backoff: Backoff,
    space: Space,
    mending: Mending,
    scrub: Scrub,
    comparison: Comparison,
    measures: Measures,
    overwritten: Option<Overwritten>,
    store_busy: bool,
}

impl<R> Mirror<R> {
    /// Which volume.
    #[must_use]
    pub fn volume(&self) -> VolumeId {
        self.volume
    }

    /// Its engine, to look at.
    #[must_use]
    pub fn engine(&self) -> &Replica {
        &self.engine
    }

    /// Its extents, to look at.
    #[must_use]
    pub fn store(&self) -> &VolumeStore {
        &self.store
    }

    /// Whether its primary is being moved.
    #[must_use]
    pub fn course(&self) -> Course {
        self.course
    }

    /// What clients may ask for, in bytes from the first.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Its size in blocks.
    #[must_use]
    pub fn blocks(&self) -> u64 {
        self.blocks
    }

    /// Bytes of records that are not known to be committed.
    #[must_use]
    pub fn in_doubt_bytes(&self) -> u64 {
        self.window_bytes
    }

    /// When to call [`Mirror::on_tick`] next, if time matters.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        let attachment = self.waiters.iter().map(Waiter::next_look).min();
        let copying = self.target.as_ref().map(|target| target.next_look());
        let space = self.space.next_look().filter(|_| self.fault.is_none());
        [
            self.engine.deadline(),
            attachment,
            copying,
            space,
            self.space.give_back_at,
            self.survey.as_ref().map(|survey| survey.next_look),
            self.next_look_at_fault(),
            self.answering.next_look(),
            self.mending.next_look(),
            self.next_look_at_comparison(),
            self.yields_until,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Time has passed.
    pub fn on_tick(&mut self, context: &mut Context<'_, R>) {
        self.with_engine(context, |engine, now, effects| engine.on_tick(now, effects));
        self.measure_frozen(context.now);
        self.tell_of_freeze(context);
        self.tell_of_slow_replicas(context);
        self.end_yielding(context);
        self.look_at_attachment(context);
        self.remind_copying(context);
        self.look_at_survey(context);
        self.look_at_trimmed_space(context.now);
        self.answer_questions(context);
        self.remind_mending(context);
        self.look_at_comparison(context);
    }

    /// A session with a peer is up.
    pub fn on_session_up(&mut self, context: &mut Context<'_, R>, peer: NodeId) {
        self.comparison.sessions.insert(peer);
        self.held.retain(|(_, frame)| frame.to != peer);
        self.deferred.retain(|(from, _)| *from != peer);
        self.forget_questions(|from| from == peer);
        self.with_engine(context, |engine, now, effects| {
            engine.on_session_up(now, peer, effects)
        });
        self.tell_wanted(context);
    }

    /// The session with a peer is gone.
    pub fn on_session_down(&mut self, context: &mut Context<'_, R>, peer: NodeId) {
        self.comparison.sessions.remove(&peer);
        self.held.retain(|(_, frame)| frame.to != peer);
        self.deferred.retain(|(from, _)| *from != peer);
        self.forget_questions(|from| from == peer);
        self.with_engine(context, |engine, now, effects| {
            engine.on_session_down(now, peer, effects)
        });
        self.tell_wanted(context);
    }

    /// The links to these peers are too slow for replicas behind them to stay in sync.
    pub fn on_slow_peers(&mut self, context: &mut Context<'_, R>, slow: &BTreeSet<NodeId>) {
        self.with_engine(context, |engine, now, effects| {
            engine.on_slow_peers(now, slow, effects)
        });
        self.tell_wanted(context);
    }

    /// kvdb has answered a proposal.
    pub fn on_answer(&mut self, context: &mut Context<'_, R>, done: bool) {
        self.engine.on_answer(context.now, done);
    }

    /// kvdb has confirmed, by a read begun at `begun`, that this replica is primary at its epoch (or not).
    pub fn on_confirmed(&mut self, context: &mut Context<'_, R>, begun: Time, confirmed: bool) {
        self.with_engine(context, |engine, now, effects| {
            engine.on_confirmed(now, begun, confirmed, effects)
        });
    }

    /// Names a question to another node.
    fn question_number(&mut self, context: &mut Context<'_, R>) -> u64 {
        if Mutation::SettleNewerQuestions.is_on() {
            return self.number();
        }
        context.questions.next(context.catalog, self.engine.me())
    }

    /// Names something within this process.
    fn number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number
    }

    fn store_op(&mut self, work: StoreWork) -> StoreOp {
        let op = StoreOp(self.number());
        self.store_works.insert(op, work);
        self.store_busy = true;
        op
    }

    fn stream(&self) -> StreamId {
        stream_of(self.volume, self.life)
    }

    /// Whether it is to be looked at in the next round, too: it waits for what nobody announces, such as room in the journal.
    #[must_use]
    pub fn is_awake(&self) -> bool {
        self.store_busy
            || self.store.is_waiting_for_disk()
            || !self.waiting.is_empty()
            || !self.deferred.is_empty()
            || self.wants_space()
            || self.wants_rounds_for_checkpoint()
    }

    /// Calls the engine and carries out what it asks for.
    fn with_engine(
        &mut self,
        context: &mut Context<'_, R>,
        call: impl FnOnce(&mut Replica, Time, &mut Effects),
    ) {
        let mut effects = Effects::new();
        call(&mut self.engine, context.now, &mut effects);
        self.carry_out(context, effects);
    }

    /// Whether everything handed in is done: for the simulator.
    #[must_use]
    pub fn is_quiet(&self) -> bool {
        self.requests.is_empty()
            && self.journalled.is_empty()
            && self.store_works.is_empty()
            && self.applying.is_empty()
            && !self.store_busy
    }

    /// What is known of this replica.
    #[must_use]
    pub fn status(&self, now: Time) -> VolumeStatus {
        VolumeStatus {
            volume: self.volume,
            standing: self.engine.standing(now),
            epoch: self.engine.configuration().epoch,
            epoch_is_durable: self.engine.configuration_is_durable(),
            promised_to: self.engine.promised_to(now),
            frozen_for: self.frozen_for(now),
            grants: self.engine.grants_in_question(now),
            end: self.engine.log().end(),
            end_epoch: self.engine.end_epoch(),
            committed: self.engine.log().committed(),
            whole: self.engine.is_whole(),
            clients: self.clients,
            welcomed: self.welcomed,
            copying: self.todo.as_ref().map(|todo| CopyProgress {
                total_bytes: self
                    .target
                    .as_ref()
                    .map_or(todo.dirty_bytes(), |target| target.total_bytes),
                left_bytes: todo.dirty_bytes(),
                bytes_per_second: 0,
            }),
            joiners: self.joiners(now),
            slow: self.engine.slow_replicas(now),
            moved_bytes: self.moved_bytes,
            dirty: self
                .absent
                .iter()
                .map(|(replica, map)| (*replica, map.regions.dirty_bytes()))
                .collect(),
            bad_blocks: self.mending.bad_count(),
            checksum_errors: self.mending.found,
            repaired_blocks: self.mending.mended,
            compared: self.comparison.status(),
            fault: self.fault.as_ref().map(|fault| ReplicaFault {
                kind: fault.kind,
                reason: fault.reason.clone(),
                since: fault.since,
            }),
            short_of_space_since: self.space.short_since,
            overwritten: self.overwritten,
            used_bytes: u64::from(self.store.slots_used()) << 20,
        }
    }

    /// kvdb has committed something about the volume. `never_served`: no primary has ever opened it, so every replica is empty
    /// and whole.
    pub fn on_view(&mut self, context: &mut Context<'_, R>, view: View, never_served: bool) {
        // A replica that came to a later epoch by its primary's word may be copied over by now: what an older view says is over (seed 910139).
        if never_served
            && !self.engine.is_whole()
            && self.engine.log().end() == Seq::ZERO
            && view.configuration.epoch >= self.engine.configuration().epoch
            && view.configuration.in_sync.contains(&self.engine.me())
        {
            self.with_engine(context, |engine, _, effects| engine.begin_whole(effects));
        }
        self.measure_view(&view);
        self.tell_of_set(context, &view);
        // What is kept of absent replicas is for their return; those that were removed do not come back to it.
        self.absent
            .retain(|replica, _| view.domains.contains_key(&replica.node));
        self.with_engine(context, |engine, now, effects| {
            engine.on_view(now, view, effects)
        });
        self.look_at_attachment(context);
        self.tell_wanted(context);
    }
}
