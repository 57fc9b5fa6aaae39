//! One volume's replica on this node: its engine, its extents, the bytes of records that are still in doubt, its clients.
//!
//! A [`Replica`] is made of parts. Each keeps its fields to its own module, beside the handlers that change them; all others call its methods.
//! What each request calls of them is `#[inline]`: the handlers are generic, and so compiled in the crate that uses them.
//!
//! Modules in reading order: `effects` (what the engine asks for is done), `clients` (requests in, replies out), `admission` (credit), `records` (journalled, sent, applied),
//! `store_work` (what the extents are asked for), `maps` (where replicas may differ), `resync`, `images` (snapshots and clones), `checkpoint`, `recovery`, `health` (disks that are not what
//! they should be), `growing`, `measuring` (what is counted and timed), `overdue` (late requests), `tally` (what events add up to), `telling` (the log).

mod admission;
mod checkpoint;
mod clients;
mod effects;
mod growing;
mod health;
mod images;
mod maps;
mod measuring;
mod overdue;
mod records;
mod recovery;
mod resync;
mod store_work;
mod tally;
mod telling;

pub(crate) use images::{OriginQuestion, Recipient};
pub use recovery::{Contents, Image, Recovering, ReplicaError};
pub(crate) use recovery::{Offline, Stored};

use crate::credit::Ledger;
use crate::digest::Digest;
use crate::lives::stream_of;
use crate::local_clones::LocalClones;
use crate::output::Outputs;
use crate::pace::Pace;
use crate::questions::QuestionNumbers;
use crate::status::VolumeStatus;
use crate::turns::Turns;
use checkpoint::Checkpoint;
use clients::{Attachment, Merges, Requests};
use health::{Comparison, Health, Mending, Scrub, Shortfall, Space};
use images::Images;
use isthmus_catalog::{Catalog, VolumeRecord};
use isthmus_engine::{Effects, NodeId, Replica as Engine, Seq, Time, View, VolumeId};
use isthmus_journal::{Journal, Lsn, StreamId};
use isthmus_mutation::Mutation;
use isthmus_volume::VolumeStore;
use maps::Maps;
use measuring::Measures;
pub(crate) use records::Streaming;
use records::{Inbox, Outbox, Streams, Window};
pub(crate) use resync::Inflow;
use resync::Resync;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use store_work::StoreWorks;
use tally::Tally;
use telling::Told;

/// What a replica works with for the length of one call.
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
    /// Snapshots with lower ids were begun before this process started.
    pub(crate) first_new_snapshot: &'a Option<isthmus_engine::SnapshotId>,
    /// An empty list whose memory the engine's next call reuses.
    pub(crate) spare_effects: &'a mut Effects,
    /// The journal's credit.
    pub(crate) ledger: &'a mut Ledger,
    /// Whether a returning replica keeps what it held.
    pub(crate) keeps_older_copies: bool,
    /// What long writes share.
    pub(crate) streaming: &'a Streaming,
    /// How fast questions of resyncs are answered.
    pub(crate) pace: &'a mut Pace,
    pub(crate) inflow: &'a mut Inflow,
    /// The numbers of questions to other nodes.
    pub(crate) questions: &'a mut QuestionNumbers,
    /// Who may begin to bring a replica back.
    pub(crate) turns: &'a mut Turns,
    /// Which images the clones on this node read.
    pub(crate) clones: &'a LocalClones,
}

impl<R> Context<'_, R> {
    /// Free journal bytes.
    fn journal_room(&self) -> u64 {
        self.journal
            .capacity_bytes()
            .saturating_sub(self.journal.used_bytes() + self.streaming.waiting_bytes())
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
pub struct Replica<R> {
    volume: VolumeId,
    /// Of this replica, among those of the volume that were here.
    life: u16,
    /// What clients may ask for, as kvdb said last.
    bytes: u64,
    engine: Engine,
    store: VolumeStore,
    works: StoreWorks,
    attachment: Attachment<R>,
    barrier: clients::Barrier<R>,
    requests: Requests<R>,
    merges: Merges,
    admission: admission::Admission,
    inbox: Inbox,
    window: Window,
    streams: Streams,
    outbox: Outbox,
    maps: Maps,
    resync: Resync,
    images: Images<R>,
    /// Of all records that were handed to the store (I10), as far as it is known.
    digest: Option<Digest>,
    checkpoint: Checkpoint,
    health: Health,
    shortfall: Shortfall,
    space: Space,
    mending: Mending,
    scrub: Scrub,
    comparison: Comparison,
    measures: Measures,
    tally: Tally,
    told: Told,
}

impl<R> Replica<R> {
    /// Which volume.
    #[must_use]
    pub fn volume(&self) -> VolumeId {
        self.volume
    }

    /// Its engine, to look at.
    #[must_use]
    pub fn engine(&self) -> &Engine {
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
        self.attachment.course()
    }

    /// What clients may ask for, in bytes from the first.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Its size in blocks.
    #[must_use]
    pub fn blocks(&self) -> u64 {
        self.maps.blocks()
    }

    /// Bytes of records that are not known to be committed.
    #[must_use]
    pub fn in_doubt_bytes(&self) -> u64 {
        self.window.in_doubt_bytes()
    }

    /// When to call [`Replica::on_tick`] next, if time matters.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        let space = self.space.next_look().filter(|_| self.health.is_able());
        [
            self.engine.deadline(),
            self.attachment.next_look(),
            self.resync.next_reminder(),
            space,
            self.space.give_back_at(),
            self.streams.next_look(),
            self.resync.next_look_at_survey(),
            self.health.next_look(),
            self.resync.next_answer(),
            self.next_look_at_mending(),
            self.next_look_at_comparison(),
            self.next_look_at_images(),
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
        self.look_at_streams(context.now);
        self.answer_questions(context);
        self.remind_mending(context);
        self.look_at_comparison(context);
    }

    /// A session with a peer is up.
    pub fn on_session_up(&mut self, context: &mut Context<'_, R>, peer: NodeId) {
        self.comparison.on_session_up(peer);
        self.forget_frames(|node| node == peer);
        self.with_engine(context, |engine, now, effects| {
            engine.on_session_up(now, peer, effects)
        });
        self.tell_wanted(context);
    }

    /// The session with a peer is gone.
    pub fn on_session_down(&mut self, context: &mut Context<'_, R>, peer: NodeId) {
        self.comparison.on_session_down(peer);
        self.forget_frames(|node| node == peer);
        self.with_engine(context, |engine, now, effects| {
            engine.on_session_down(now, peer, effects)
        });
        self.tell_wanted(context);
    }

    /// Nothing that waits is taken from these peers, or sent to them.
    fn forget_frames(&mut self, are_gone: impl Fn(NodeId) -> bool) {
        self.outbox.forget(&are_gone);
        self.inbox.forget(&are_gone);
        self.forget_questions(are_gone);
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
            return self.works.number();
        }
        context.questions.next(context.catalog, self.engine.me())
    }

    fn stream(&self) -> StreamId {
        stream_of(self.volume, self.life)
    }

    /// Whether it is to be looked at in the next round, too: it waits for what nobody announces, such as room in the journal.
    #[must_use]
    pub fn is_awake(&self) -> bool {
        self.works.is_busy()
            || self.store.is_waiting_for_disk()
            || self.requests.has_waiting()
            || !self.barrier.is_empty()
            || self.inbox.has_deferred()
            || self.wants_space()
            || self.wants_rounds_for_checkpoint()
    }

    /// Whether its store has something to go on with.
    #[must_use]
    pub fn has_store_work(&self) -> bool {
        self.works.is_busy()
    }

    /// Calls the engine and carries out what it asks for.
    fn with_engine(
        &mut self,
        context: &mut Context<'_, R>,
        call: impl FnOnce(&mut Engine, Time, &mut Effects),
    ) {
        let mut effects = std::mem::take(context.spare_effects);
        call(&mut self.engine, context.now, &mut effects);
        self.carry_out(context, effects);
    }

    /// Whether everything handed in is done: for the simulator.
    #[must_use]
    pub fn is_quiet(&self) -> bool {
        self.requests.count() == 0
            && self.barrier.is_empty()
            && self.streams.waiting() == 0
            && self.outbox.is_all_durable()
            && self.works.under_way().next().is_none()
            && self.window.is_applied()
            && !self.works.is_busy()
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
            overdue: self.overdue(now),
            grants: self.engine.grants_in_question(now),
            end: self.engine.log().end(),
            end_epoch: self.engine.end_epoch(),
            committed: self.engine.log().committed(),
            whole: self.engine.is_durably_whole(),
            clients: self.attachment.clients(),
            welcomed: self.attachment.welcomed(),
            copying: self.resync.progress(&self.maps),
            joiners: self.resync.joiners(now, &self.engine),
            slow: self.engine.slow_replicas(now),
            moved_bytes: self.resync.moved_bytes(),
            dirty: self
                .maps
                .absent()
                .map(|(replica, _, regions)| (replica, regions.dirty_bytes()))
                .collect(),
            bad_blocks: self.mending.bad_count(),
            bad_ranges: self.mending.bad_ranges(),
            checksum_errors: self.tally.bad_blocks,
            repaired_blocks: self.mending.mended(),
            compared: self.comparison.status(&self.tally),
            scrub: self.scrub_status(now),
            fault: self.health.status().or_else(|| self.gap_fault(now)),
            short_of_space_since: self.space.short_since(),
            overwritten: self.resync.overwritten(),
            used_bytes: self.used_bytes(),
            images: self.images_status(),
        }
    }

    /// Whether this new replica needs no copy, because no primary has ever opened the volume.
    fn begins_whole(&self, record: &VolumeRecord) -> bool {
        // The record may be stale: in an epoch that this replica has taken as a non-member, a copy may have begun.
        let (me, taken) = (self.engine.me(), self.engine.configuration().epoch);
        let is_member = record.in_sync.contains(&me) && record.epoch >= taken;
        // If the first promotion fails, the initial set counts again.
        let may_return = record.opened_set.contains(&me)
            && record.epoch > taken
            && !Mutation::BeginWholeOnlyInSync.is_on();
        // A void set says nothing about what was served.
        let never_served = !record.served && !record.is_set_void;
        let is_new = !self.engine.is_whole() && self.engine.log().end() == Seq::ZERO;
        never_served && is_new && (is_member || may_return)
    }

    /// kvdb has committed a change to the volume's record.
    pub fn on_view(&mut self, context: &mut Context<'_, R>, view: View, record: &VolumeRecord) {
        if self.begins_whole(record) {
            self.with_engine(context, |engine, _, effects| engine.begin_whole(effects));
            self.rule_gaps_out();
        }
        self.fall_back_if_named(context);
        self.measure_view(&view);
        self.tell_of_set(context, &view);
        // What is kept of absent replicas is for their return; those that were removed do not come back to it.
        self.maps
            .retain_absent(|replica| view.domains.contains_key(&replica.node));
        self.with_engine(context, |engine, now, effects| {
            engine.on_view(now, view, effects)
        });
        self.look_at_attachment(context);
        self.tell_wanted(context);
    }
}
