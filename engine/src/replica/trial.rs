//! Whether a replica outside of the set keeps pace: what it does with what it is given, and what its primary remembers of it.
//!
//! A sick disk, process or link answers late, all the time or now and then. While a replica is in the set, clients wait for it; outside, it
//! must cost them nothing. So a joiner is *watched* first: it gets records and copies as a member does, and nobody waits for it. How long it has to
//! keep pace before that changes is its *probation*: longer each time that clients have waited for it in vain.
//! All of this is about time only: whom kvdb may be asked to add is decided in `joiners` (I6).

use super::{JOIN_BACKOFF, TICK};
use crate::effect::ClientOp;
use crate::ids::Seq;
use crate::log::{Entry, RecordKind};
use crate::settings::Settings;
use crate::time::Time;
use std::collections::VecDeque;
use std::time::Duration;

/// The shortest probation: a disk that is slow in most of its operations shows it by then.
const PROBATION_MIN: Duration = Duration::from_secs(5);
/// The longest. With the longest pause before a greeting it is the bound within which a replica that has recovered comes back.
const PROBATION_MAX: Duration = Duration::from_secs(20);
/// So many times longer each time: three stalls lead to the longest.
const PROBATION_GROWTH: u32 = 2;
/// Being late makes a probation longer by so many times the time that it took. Whoever is late for less than a tenth of the time gets through: an old
/// disk with a hiccup now and then protects the volume all the same.
const LATE_COUNTS: u32 = 10;
/// So many times what this replica's own journal takes for the same is not late.
const OWN_TIMES: u32 = 4;
/// Clients that have waited are forgotten after that.
const PARDON: Duration = Duration::from_secs(600);
/// The longest pause before the next greeting of a replica for which nobody has waited.
const PAUSE_MAX: Duration = Duration::from_secs(8);
/// What may be on its way to a joiner for which nobody waits, in blocks: 16 MiB, in each volume. A good one has as much on its way at 1 GB/s over a link of
/// 10 ms; one that has more is waited for, or left alone.
const BACKLOG_BLOCKS_MAX: u64 = 4096;
/// So many times as much when it is late: what a client writes at 200 MB/s while a good disk stands still for a moment. To begin anew costs more.
const BACKLOG_LATE: u64 = 4;
/// How exactly that is known.
const MARK_BLOCKS: u64 = 64;
/// An awaited joiner persists this many blocks for each one released to clients. Clients get up to half of its throughput, and the rest shrinks the backlog.
const CATCH_UP_RATIO: u64 = 2;

/// What a primary remembers of another replica, in the set or not.
#[derive(Clone, Debug)]
pub(super) struct Trial {
    /// It is not greeted before.
    pub greeted_from: Time,
    /// For how long it is left alone when it is too slow once more.
    pause: Duration,
    /// For how long it has to keep pace before anybody waits for it.
    pub probation: Duration,
    /// The most that this may be.
    probation_max: Duration,
    /// When clients have waited for it last, in vain.
    waited: Option<Time>,
    /// Since when it is too slow to be waited for, if it is.
    pub slow_since: Option<Time>,
}

impl Trial {
    pub(super) fn new(now: Time) -> Trial {
        Trial {
            greeted_from: now,
            pause: JOIN_BACKOFF,
            probation: Duration::ZERO,
            probation_max: PROBATION_MIN,
            waited: None,
            slow_since: None,
        }
    }

    /// It was lost, or can't take part: nothing is known of its pace.
    pub(super) fn was_lost(&mut self, now: Time) {
        self.greeted_from = now + JOIN_BACKOFF;
    }

    /// It does not even keep pace while nobody waits for it.
    pub(super) fn was_too_slow(&mut self, now: Time) {
        self.slow_since.get_or_insert(now);
        self.greeted_from = self.greeted_from.max(now + self.pause);
        self.pause = (self.pause * 2).min(PAUSE_MAX);
    }

    /// Clients have waited for it, and it did not go on.
    pub(super) fn has_let_wait(&mut self, now: Time) {
        let is_first = self.waited.is_none_or(|at| now.since(at) >= PARDON);
        self.probation_max = match is_first {
            true => PROBATION_MIN,
            false => (self.probation_max * PROBATION_GROWTH).min(PROBATION_MAX),
        };
        self.waited = Some(now);
        self.slow_since.get_or_insert(now);
        self.probation = self.probation_max;
    }

    /// Clients have waited, and it is left alone: for most of the time that it would be watched otherwise.
    pub(super) fn is_left_alone(&mut self, now: Time) {
        let alone = self.probation_max.saturating_sub(PROBATION_MIN);
        self.greeted_from = self.greeted_from.max(now + alone);
        self.probation = PROBATION_MIN;
    }

    /// It was watched for so long.
    fn note(&mut self, now: Time, watched: Duration, is_late: bool) {
        if is_late {
            self.slow_since.get_or_insert(now);
            self.probation = (self.probation + watched * LATE_COUNTS).min(self.probation_max);
            return;
        }
        self.probation = self.probation.saturating_sub(watched);
        if self.probation.is_zero() {
            self.pause = JOIN_BACKOFF;
        }
    }

    /// It is in the set.
    pub(super) fn is_over(&mut self) {
        self.pause = JOIN_BACKOFF;
        self.slow_since = None;
    }
}

/// How long this primary's own journal takes for what clients write, at worst: nobody is asked to be faster than that. Where a whole cluster is slow, because
/// its machines are busy or its disks are old, a second copy that is as slow as the first protects the volume all the same.
#[derive(Clone, Copy, Debug)]
pub(super) struct OwnPace {
    /// What came up to here was looked at.
    seen: Seq,
    /// The longest time since `began`, and in the period before.
    longest: [Duration; 2],
    began: Time,
}

impl OwnPace {
    /// How long a slow write is remembered, at least.
    const PERIOD: Duration = Duration::from_secs(10);

    pub(super) fn new(now: Time) -> OwnPace {
        OwnPace {
            seen: Seq::ZERO,
            longest: [Duration::ZERO; 2],
            began: now,
        }
    }

    /// What this journal held at the last look.
    pub(super) fn seen(&self) -> Seq {
        self.seen
    }

    /// This journal holds everything up to `held`. `pending` says in order what is not committed yet, and when it came.
    pub(super) fn note(&mut self, now: Time, held: Seq, pending: &VecDeque<(Seq, ClientOp, Time)>) {
        let seen = self.seen;
        self.seen = held.max(seen);
        let next = pending.partition_point(|(seq, _, _)| *seq <= seen);
        let Some((_, _, came)) = pending.get(next).filter(|(seq, _, _)| *seq <= held) else {
            return;
        };
        if now.since(self.began) >= OwnPace::PERIOD {
            self.longest = [Duration::ZERO, self.longest[0]];
            self.began = now;
        }
        self.longest[0] = self.longest[0].max(now.since(*came));
    }

    /// From when on another replica is late, besides the round trip to it.
    pub(super) fn late_after(&self, settings: &Settings) -> Duration {
        let own = self.longest[0].max(self.longest[1]);
        let late = settings.is_late_after().max(own * OWN_TIMES);
        late.min(settings.replica_timeout)
    }
}

/// Who waits for a joiner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    /// Nobody.
    Watched,
    /// Writes, so that it can hold all of them: kvdb is about to be asked to add it, or it would fall too far behind.
    Awaited,
    /// Writes and the right to serve: kvdb has been asked to add it under the present epoch, and may have done so (I6).
    Asked,
}

/// A replica that is not in the set, and copies.
#[derive(Clone, Debug)]
pub(super) struct Joiner {
    pub place: Place,
    /// It has copied everything, durably.
    pub copied: bool,
    /// Since when it has made nothing durable though it should.
    owes_since: Option<Time>,
    /// The longest time that it took since the last look, if it has done something.
    took: Option<Duration>,
    /// When it has made something durable last, since it was told to join.
    answered: Option<Time>,
    /// Up to where it holds everything durably, as it has said under this epoch.
    durable: Option<Seq>,
    backlog: Backlog,
    /// When it was looked at last.
    looked: Time,
    /// Whether it was late then, and has done nothing in time since.
    pub is_late: bool,
}

impl Joiner {
    /// It is told to join, which its disk has to remember.
    pub(super) fn new(now: Time) -> Joiner {
        Joiner {
            place: Place::Watched,
            copied: false,
            owes_since: Some(now),
            took: None,
            answered: None,
            durable: None,
            backlog: Backlog::default(),
            looked: now,
            is_late: false,
        }
    }

    /// There is a new epoch, which its disk has to remember. The older question is void (I6).
    pub(super) fn has_new_epoch(&mut self, now: Time) {
        self.place = Place::Watched;
        self.durable = None;
        self.owes_since.get_or_insert(now);
    }

    /// Paces later writes by this joiner's progress, until its backlog is gone.
    pub(super) fn become_awaited(&mut self) {
        assert_eq!(self.place, Place::Watched);
        self.place = Place::Awaited;
        self.backlog.release(self.backlog.sent);
    }

    /// The last record that may be committed before this joiner holds it. Once kvdb may have added the joiner, no record may (I6).
    pub(super) fn released(&self) -> Option<Seq> {
        (self.place == Place::Awaited).then_some(self.backlog.released_through)
    }

    /// A record goes to it. Returns whether more is on its way than may be while nobody waits for it.
    pub(super) fn is_sent(&mut self, now: Time, entry: &Entry) -> bool {
        self.owes_since.get_or_insert(now);
        self.backlog.note_sent(entry);
        self.has_long_backlog()
    }

    pub(super) fn has_long_backlog(&self) -> bool {
        self.backlog.sent - self.backlog.durable >= BACKLOG_BLOCKS_MAX
    }

    /// Whether so much is on its way that not even a moment's patience is left.
    pub(super) fn has_endless_backlog(&self) -> bool {
        self.backlog.sent - self.backlog.durable >= BACKLOG_BLOCKS_MAX * BACKLOG_LATE
    }

    /// Whether there is something that its disk should do.
    pub(super) fn owes(&self) -> bool {
        self.owes_since.is_some()
    }

    /// It holds everything up to here, durably: what it doesn't is in its memory, or on the way.
    pub(super) fn has(&mut self, now: Time, durable: Seq) {
        // It may say the same again.
        if self.durable >= Some(durable) {
            return;
        }
        self.durable = Some(durable);
        if let Some(since) = self.owes_since {
            self.took = self.took.max(Some(now.since(since)));
        }
        self.answered = Some(now);
        self.backlog.note_durable(durable);
        self.owes_since = (self.backlog.last > durable).then_some(now);
    }

    /// Time was lost here: that it did nothing meanwhile says nothing.
    pub(super) fn excuse(&mut self, now: Time) {
        self.owes_since = self.owes_since.map(|_| now);
        (self.took, self.looked) = (None, now);
    }

    /// Looks at what it has done since the last look. `silent` is for how long it has said nothing that it was asked, and `late` when that, or
    /// what its disk has to do, takes too long. Returns for how long nothing has come of what it owes.
    pub(super) fn look(
        &mut self,
        now: Time,
        silent: Duration,
        late: Duration,
        trial: &mut Trial,
    ) -> Duration {
        let stuck = self
            .owes_since
            .map_or(Duration::ZERO, |since| now.since(since));
        let stuck = stuck.max(silent);
        let took = self.took.take();
        let is_late = took.is_some_and(|took| took >= late) || stuck >= late;
        if is_late || took.is_some() || !self.owes() {
            self.is_late = is_late;
        }
        // Longer is no evidence: it was not looked at.
        let watched = now.since(self.looked).min(TICK * 2);
        self.looked = now;
        trial.note(now, watched, is_late);
        stuck
    }

    /// How long writes wait for it without any headway, where it is `late` after so long.
    pub(super) fn patience(&self, settings: &Settings, late: Duration) -> Duration {
        match self.answered {
            Some(_) => settings.joiner_patience().max(late),
            None => late,
        }
    }

    /// Whether its disk did not even do in time what joining begins with.
    pub(super) fn fails_at_once(&self) -> bool {
        self.is_late && self.answered.is_none()
    }

    /// Whether its disk has shown within a short probation what it is like. Where nobody writes, it has nothing to do.
    pub(super) fn has_shown_its_disk(&self, now: Time) -> bool {
        let answered = self.answered;
        answered.is_some_and(|answered| now.since(answered) < PROBATION_MIN)
    }
}

/// What was sent to a joiner and is not durable there, in blocks; a record counts for one more than it brings.
#[derive(Clone, Debug, Default)]
struct Backlog {
    /// In all, and up to which record.
    sent: u64,
    last: Seq,
    /// Of that, what is known to be durable there.
    durable: u64,
    /// How much was sent in all up to some of the records that are not, in order.
    marks: VecDeque<(Seq, u64)>,
    /// The part of `sent` that clients need not wait for, and the last record known to lie within it.
    released: u64,
    released_through: Seq,
}

impl Backlog {
    fn note_sent(&mut self, entry: &Entry) {
        self.sent += match entry.kind {
            RecordKind::Write => 1 + entry.range.count,
            RecordKind::Clear | RecordKind::Cut { .. } => 1,
        };
        self.last = entry.position.seq;
        let marked = self.marks.back().map_or(self.durable, |(_, sent)| *sent);
        if self.sent - marked >= MARK_BLOCKS {
            self.marks.push_back((self.last, self.sent));
        }
    }

    fn note_durable(&mut self, durable: Seq) {
        let before = self.durable;
        while let Some((seq, sent)) = self.marks.front().copied()
            && seq <= durable
        {
            self.durable = sent;
            self.marks.pop_front();
        }
        if durable >= self.last {
            self.durable = self.sent;
        }
        self.release((self.durable - before) / CATCH_UP_RATIO);
    }

    /// Releases up to `blocks` more. Unused credit is dropped, so that the backlog cannot grow again.
    fn release(&mut self, blocks: u64) {
        self.released = self.sent.min(self.released + blocks);
        let within = self
            .marks
            .partition_point(|(_, sent)| *sent <= self.released);
        if self.released == self.sent {
            self.released_through = self.last;
        } else if let Some((seq, _)) = self.marks.range(..within).next_back() {
            self.released_through = self.released_through.max(*seq);
        }
    }
}
