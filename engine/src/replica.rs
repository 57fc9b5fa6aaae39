//! One replica of one volume: the whole protocol, from the point of view of one member.
//!
//! ```text
//!             view: I am primary, not opened             all members level, kvdb committed `Opened`
//!   Idle ───────────────────────────────▶ Promoting ───────────────────────────────▶ Serving
//!    ▲ ▲                                      │                                          │ last client gone
//!    │ └───────── view: I am not primary ─────┴──────────────────────────────────────────┤
//!    │                                                                                   ▼
//!    └──────────────────────────── view: nobody is primary ◀───────────────────── Releasing
//!
//!   Idle ──── Prepare from the primary of my epoch ──▶ Following ──── session lost, or a newer epoch ──▶ Idle
//! ```
//!
//! Beside these, a replica whose disk does not let it take part is *unable* (`unable`): it takes no role but the one of giving its
//! primary's rights back.
//!
//! Where to find which invariant: I4 (fence by epoch) and the grants' side of I3 in `adoption` and `grants`; I3 and I5 (promotion,
//! reconcile) in `promotion` and `following`; I1, I9, I11 (acknowledge, step down, read committed) in `serving`,
//! for volumes that answer what is held also in `flushing`; I2 (shrink) in `membership`, I6 (grow) in `joiners`, what slow links and slow
//! replicas have to do with them in `pacing` and `trial`; I7 (divergence) in `following` and in [`Change::Rebase`]; I10 in `stop`; I13 in `shortfall`.
//! Messages come in through `sessions`, kvdb is asked through `proposals`, and `standing` says what the replica is now.
//!
//! Extents hold committed entries only, so reconciling cuts and fills logs and never undoes data; why this keeps the rules is in
//! `docs/decisions/0001-extents-hold-committed-records-only.md`.

mod adoption;
mod flushing;
mod following;
mod grants;
mod joiners;
mod leases;
mod membership;
mod mending;
mod mistakes;
mod pacing;
mod promotion;
mod proposals;
mod serving;
mod sessions;
mod shortfall;
mod standing;
mod stop;
mod trial;
mod unable;
mod wait;

pub use grants::Grant;
pub use joiners::SlowReplica;
pub use standing::Standing;
pub use wait::Wait;

#[cfg(test)]
mod tests;

use isthmus_mutation::Mutation;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::configuration::{Configuration, View};
use crate::damage::Damage;
use crate::durable::Durable;
use crate::effect::{Change, ClientOp, Effect, Effects, ProposalKind};
use crate::ids::{Epoch, NodeId, ReplicaId, Seq};
use crate::log::{Log, Token};
use crate::settings::Settings;
use crate::time::Time;
use trial::{Joiner, OwnPace, Trial};

/// How often a primary, or a replica that waits for something, looks at its clock.
const TICK: Duration = Duration::from_millis(100);
/// How long a joiner that was lost is left alone before it is greeted again.
const JOIN_BACKOFF: Duration = Duration::from_secs(1);

/// One replica of one volume.
#[derive(Debug)]
pub struct Replica {
    me: ReplicaId,
    settings: Settings,
    log: Log,
    /// The newest configuration that this replica has taken; durable once `adopted` is (I4).
    configuration: Configuration,
    /// What makes `configuration` durable.
    adopted: Token,
    /// Whether the extents hold everything committed.
    whole: bool,
    /// What makes `whole` durable.
    became_whole: Token,
    /// The newest view from kvdb, taken or not.
    view: Option<View>,
    /// To whom this replica has promised to take no higher epoch with another primary, and until when.
    given: Option<Given>,
    /// The leases of peers, as they said with their last messages about grants.
    leases: BTreeMap<NodeId, Duration>,
    started: Time,
    /// Where its log ended then.
    end_at_start: Seq,
    /// Peers with a session.
    sessions: BTreeSet<NodeId>,
    /// Peers that said, on the session that they have now, that they can't take part.
    unable_peers: BTreeSet<NodeId>,
    /// Peers whose links are too slow for members behind them, as the host says.
    slow: BTreeSet<NodeId>,
    role: Role,
    /// Whether clients want this replica to be primary.
    wanted: bool,
    /// Since when a primary in this replica's domain has no session with it.
    primary_gone_since: Option<Time>,
    /// When the first view with the newest epoch arrived.
    epoch_heard: Time,
    /// What was asked of kvdb and shows no effect yet.
    asked: Option<(ProposalKind, Time)>,
    next_token: Token,
    persisted: Token,
    next_tick: Time,
    /// Found broken (I10): the replica takes part in nothing any more.
    damaged: Option<Damage>,
    /// What was found is that it lacks records which it had confirmed (I13).
    is_short: bool,
    /// The disk does not let it take part now, for this reason.
    unable: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Given {
    to: NodeId,
    /// Under which epoch.
    epoch: Epoch,
    until: Time,
    /// The process before has given it, for as long as its configuration said.
    was_found: bool,
}

#[derive(Debug)]
enum Role {
    /// Neither primary nor following one.
    Idle,
    /// A member or joiner behind a primary.
    Following(Following),
    /// Ordering and serving I/O, or about to.
    Primary(Box<Primary>),
}

#[derive(Debug)]
struct Following {
    primary: NodeId,
    /// Whether the primary has told where its log and this one meet: only then records are taken.
    aligned: bool,
    /// Whether this replica is copying.
    joining: bool,
    /// The committed position that the primary told last.
    told_committed: Seq,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// Bringing the members' logs to the same end (I5).
    Promoting,
    /// Serving clients.
    Serving,
    /// Grants are given back; kvdb is asked to note it.
    Releasing,
}

#[derive(Debug)]
struct Primary {
    phase: Phase,
    /// Members of the set and joiners, by node, without this replica.
    members: BTreeMap<NodeId, Member>,
    /// Writes not yet committed, in order, with when they came.
    pending: VecDeque<(Seq, ClientOp, Time)>,
    /// Flushes, each with what has to be committed first. They wait for the right to answer, too.
    flushes: Vec<(ClientOp, Seq)>,
    /// Every write up to here is answered, and seen by reads; at least what is committed.
    answered: Seq,
    /// What was asked to be made durable and is not committed yet.
    syncing: Option<Syncing>,
    /// Reads admitted, not fetched yet or fetched without the right to answer.
    reads: BTreeMap<ClientOp, ReadState>,
    /// Until when kvdb's grant holds (needed where the set lies in one domain).
    kvdb_until: Time,
    /// When the confirmation under way was begun.
    kvdb_asked: Option<Time>,
    /// No serving before this: grants of lower epochs given by others may be out until then.
    wait_until: Time,
    /// Whether it may release the members from their promises to this node. Until it opens, an earlier process may still hold those:
    /// this one could run on a clone of its disk.
    owns_grants: bool,
    next_renewal: Time,
    /// How other replicas have kept pace, by node.
    trials: BTreeMap<NodeId, Trial>,
    /// What this replica's own journal is like.
    pace: OwnPace,
    /// The write that must be durable here before the members that are lost now are dropped.
    disk_test: Option<Token>,
}

/// All members were asked to make what they hold durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Syncing {
    /// For the first time of what is not committed yet: up to here, and then.
    first: Seq,
    since: Time,
    /// For the last time.
    last: Seq,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReadState {
    /// Waits for the right to serve before it is fetched.
    Waiting,
    /// Being fetched.
    Fetching,
    /// Fetched; waits for the right to serve.
    Fetched,
}

#[derive(Clone, Debug)]
struct Member {
    replica: ReplicaId,
    stage: Stage,
    /// Its durable position, as acknowledged on this session and under this epoch.
    durable: Seq,
    /// Up to where its kernel has the log, the same way.
    held: Seq,
    /// Until when its grant holds.
    grant_until: Time,
    /// When it was last heard, or its silence began to count.
    heard: Time,
    /// When its session was lost, if it is.
    lost: Option<Time>,
    /// When `Prepare` was sent last.
    prepared: Time,
    /// It has told this primary where its log ends.
    has_reported: bool,
    /// It says that it can't take part.
    unable: bool,
    /// Since when it could have gone on: it has done so last, or had nothing to do until then that this replica's own journal had done.
    could_since: Time,
    /// Since when a client's flush waits for this member, and not for the primary's own journal. Time in `kept_waiting` is left out.
    owes_flush_since: Option<Time>,
    /// When it last acknowledged a record that it had not acknowledged before.
    progressed: Time,
    /// How long it stood still while clients waited for it, in waits that were too long; half of the time that passes is taken off.
    kept_waiting: Duration,
    /// The shortest time between a question and its answer, disks aside.
    round_trip: Duration,
    /// Set while it is not in the set (I6).
    joiner: Option<Joiner>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// No session.
    Unreached,
    /// `Prepare` was sent.
    Prepared,
    /// Told where the logs meet; records are sent as they come.
    Aligned,
}

impl Replica {
    /// A replica as recovery found it. `now` is its start: whatever grant an earlier process gave counts from here.
    #[must_use]
    pub fn new(me: ReplicaId, settings: Settings, durable: Durable, now: Time) -> Replica {
        let given = durable
            .configuration
            .primary
            .filter(|primary| primary.node != me.node)
            .filter(|_| !Mutation::RestartForgetsPromise.is_on())
            .map(|primary| Given {
                to: primary.node,
                epoch: durable.configuration.epoch,
                until: now + settings.with_drift(settings.lease),
                was_found: true,
            });
        Replica {
            me,
            settings,
            end_at_start: durable.end(),
            log: Log::recovered(durable.history, durable.committed, durable.tail),
            configuration: durable.configuration,
            adopted: Token::default(),
            whole: durable.whole,
            became_whole: Token::default(),
            view: None,
            given,
            leases: BTreeMap::new(),
            started: now,
            sessions: BTreeSet::new(),
            unable_peers: BTreeSet::new(),
            slow: BTreeSet::new(),
            role: Role::Idle,
            wanted: false,
            primary_gone_since: None,
            epoch_heard: now,
            asked: None,
            next_token: Token::default(),
            persisted: Token::default(),
            next_tick: now,
            damaged: None,
            is_short: false,
            unable: None,
        }
    }

    /// The durable state, as a checkpoint keeps it. Entries after the committed position are not part of it.
    #[must_use]
    pub fn durable(&self) -> Durable {
        // Without the epochs of those entries, too: replaying them notes these again.
        let mut history = self.log.history().clone();
        history.cut(self.log.committed());
        // A restart infers its promise from the primary named here. kvdb can end that primary before the promise ends (I3).
        let mut configuration = self.configuration.clone();
        if let Some(given) = self.given
            && !Mutation::CheckpointForgetsPromise.is_on()
        {
            let promised = configuration.in_sync.iter().find(|it| it.node == given.to);
            configuration.primary = configuration.primary.or(promised.copied());
        }
        Durable {
            configuration,
            history,
            committed: self.log.committed(),
            tail: Vec::new(),
            whole: self.whole,
        }
    }

    /// This replica.
    #[must_use]
    pub fn me(&self) -> ReplicaId {
        self.me
    }

    /// Its log.
    #[must_use]
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The newest configuration that it has taken.
    #[must_use]
    pub fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    /// Whether the configuration that it has taken is durable.
    #[must_use]
    pub fn configuration_is_durable(&self) -> bool {
        self.persisted >= self.adopted
    }

    /// The newest view from kvdb.
    #[must_use]
    pub fn view(&self) -> Option<&View> {
        self.view.as_ref()
    }

    /// Whether its extents hold everything committed.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.whole
    }

    /// Whether it would also be whole after a power loss. Only then may an operator or kvdb choose it as the set.
    #[must_use]
    pub fn is_durably_whole(&self) -> bool {
        self.whole && self.became_whole <= self.persisted
    }

    /// When to call [`Replica::on_tick`] next, if time matters now.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        let waits = if self.takes_no_part() {
            self.is_primary_by_view()
        } else {
            self.must_adopt()
                || self.wanted
                || matches!(self.role, Role::Primary(_))
                || self.misses_its_primary()
        };
        waits.then_some(self.next_tick)
    }

    /// Time has passed.
    pub fn on_tick(&mut self, now: Time, effects: &mut Effects) {
        if now < self.next_tick {
            return;
        }
        // Stopped or starved ourselves: the members' silence is ours. They get their time from now.
        if now.since(self.next_tick) > self.settings.replica_timeout / 2
            && let Some(primary) = self.primary_mut()
        {
            primary
                .members
                .values_mut()
                .for_each(|member| member.excuse(now));
        }
        self.next_tick = now + TICK;
        if self.takes_no_part() {
            self.step(now, effects);
            return;
        }
        self.adopt_if_free(now, effects);
        self.step(now, effects);
        if let Role::Primary(_) = self.role {
            self.renew_grants(now, effects);
            self.watch_members(now, effects);
            self.sync_what_is_answered(now, effects);
        }
    }

    /// Everything handed to the journal up to `token` is durable.
    pub fn on_persisted(&mut self, now: Time, token: Token, effects: &mut Effects) {
        assert!(
            token <= self.next_token,
            "durable {token:?}, handed over {:?}",
            self.next_token
        );
        let before = (self.log.durable(), self.persisted >= self.adopted);
        self.persisted = self.persisted.max(token);
        self.log.persisted(token);
        if self.damaged.is_some() {
            return;
        }
        match &self.role {
            Role::Following(following) if following.aligned => {
                let (primary, told) = (following.primary, following.told_committed);
                // Acknowledgements speak under a durable epoch: those held back until it is are made up for now.
                if (self.log.durable(), true) > before && self.persisted >= self.adopted {
                    self.acknowledge_to(primary, None, effects);
                }
                self.follow_committed(told, effects);
            }
            Role::Following(_) | Role::Idle => {}
            Role::Primary(_) => self.own_journal_moved(now, effects),
        }
    }

    /// Whatever may go on now, goes on.
    fn step(&mut self, now: Time, effects: &mut Effects) {
        if self.takes_no_part() {
            self.give_up_primary(now, effects);
            return;
        }
        match &self.role {
            Role::Idle | Role::Following(_) => self.seek_promotion(now, effects),
            Role::Primary(primary) => match primary.phase {
                Phase::Promoting => self.promote(now, effects),
                Phase::Serving => self.serve(now, effects),
                Phase::Releasing => self.release(now, effects),
            },
        }
    }

    fn token(&mut self) -> Token {
        self.next_token = Token(self.next_token.0 + 1);
        self.next_token
    }

    fn persist(&mut self, change: Change, effects: &mut Effects) -> Token {
        let token = self.token();
        effects.push(Effect::Persist { token, change });
        token
    }

    /// Whether this replica has stopped, or its disk does not let it take part.
    fn takes_no_part(&self) -> bool {
        self.damaged.is_some() || self.unable.is_some()
    }

    /// The epoch under which the last record was ordered that this replica holds; zero before any.
    #[must_use]
    pub fn end_epoch(&self) -> Epoch {
        let end = self.log.end();
        self.log.history().epoch_of(end).unwrap_or(Epoch::ZERO)
    }

    /// The volume has never been served, so this replica, empty, holds everything there is.
    pub fn begin_whole(&mut self, effects: &mut Effects) {
        assert!(
            self.log.end() == Seq::ZERO,
            "a volume that was never served has no records, here it ends at {}",
            self.log.end()
        );
        self.whole = true;
        self.became_whole = self.persist(Change::Whole, effects);
    }

    /// To whom a promise is out at `now`.
    #[must_use]
    pub fn promised_to(&self, now: Time) -> Option<NodeId> {
        self.given
            .filter(|given| given.until >= now)
            .map(|given| given.to)
    }

    /// A read could not be fetched: it is answered already.
    pub fn forget_read(&mut self, op: ClientOp) {
        if let Some(primary) = self.primary_mut() {
            primary.reads.remove(&op);
        }
    }
}
