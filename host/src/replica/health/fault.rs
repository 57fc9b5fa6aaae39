//! When the disk does not let the replica take part: committed records that wait to be applied, and the ways back.
//!
//! ```text
//!            no space ──▶ Full ──── all applied, some slots reserved or trimmed at the others ──▶ able
//!  able ──── EIO, read-only, journal ──▶ Failing ──── the process starts anew
//!            no I/O completes ──▶ Hung ──── I/O completes, all applied ──▶ able
//!            a clone without its origin ──▶ Origin ──── the origin is whole here ──▶ able
//!            records lost (marked) ──▶ Lost ──── outside of the set ──▶ forgotten ──▶ checkpoint ──▶ mark removed ──▶ able
//! ```
//!
//! No checkpoint is made while a committed record is missing, or a restart would count it as applied.

use crate::event::{DiskWork, Event, Inability};
use crate::paths::{folder, mark_as_lost, mark_of};
use crate::replica::{Context, Replica};
use crate::status::{FaultKind, ReplicaFault};
use crate::wire::Copying;
use bytes::Bytes;
use isthmus_engine::{Effects, NodeId, Time, VolumeId};
use isthmus_journal::Disk;
use std::io;
use std::time::Duration;

/// How soon a full replica tries again; longer, up to the second, when it was full again soon after it had found space.
pub(super) const AGAIN: Duration = Duration::from_secs(1);
const AGAIN_MAX: Duration = Duration::from_secs(32);
/// How soon is soon.
const SOON: Duration = Duration::from_secs(60);
/// Slots that a replica must get to be able again, beyond what it needs: so that it is not full again at once.
pub(super) const SLOTS_AGAIN: u32 = 4;

/// Why the replica can't take part.
#[derive(Debug)]
struct Fault {
    kind: FaultKind,
    reason: Inability,
    since: Time,
    next_try: Time,
    way_back: WayBack,
    /// A member has just said that the volume holds less than this replica does.
    would_fit: bool,
}

/// How long to wait before trying again.
#[derive(Debug, Default)]
struct Backoff {
    able_since: Option<Time>,
    wait: Duration,
}

impl Backoff {
    fn begin(&mut self, now: Time) -> Duration {
        let soon = self.able_since.is_some_and(|since| now.since(since) < SOON);
        self.wait = if soon {
            (self.wait * 2).clamp(AGAIN, AGAIN_MAX)
        } else {
            AGAIN
        };
        self.wait
    }
}

/// How far a replica that lost its records is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WayBack {
    /// The next start would not know of the loss yet.
    Unmarked,
    /// It waits until the set is without it.
    Waiting,
    /// What it is now has to be made durable.
    Forgotten,
    /// It is; the mark has to go.
    Durable,
}

/// What kind of fault an error of the disk is.
pub(in crate::replica) fn kind_of(error: &io::Error) -> FaultKind {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => FaultKind::Full,
        // The device has reported no error: see `Disk::is_blocked`.
        io::ErrorKind::TimedOut if error.raw_os_error().is_none() => FaultKind::Hung,
        _ => FaultKind::Failing,
    }
}

/// Whether the disk lets the replica take part.
#[derive(Debug, Default)]
pub(in crate::replica) struct Health {
    fault: Option<Fault>,
    backoff: Backoff,
    disk_hangs: bool,
}

impl Health {
    pub fn is_able(&self) -> bool {
        self.fault.is_none()
    }

    pub fn was_unable_lately(&self, now: Time) -> bool {
        (self.backoff.able_since).is_some_and(|since| now.since(since) < SOON)
    }

    /// Whether records of this replica were lost.
    pub fn is_lost(&self) -> bool {
        (self.fault.as_ref()).is_some_and(|fault| fault.kind == FaultKind::Lost)
    }

    /// Whether the gap check has found data missing.
    pub fn lacks_data(&self) -> bool {
        (self.fault.as_ref()).is_some_and(|fault| fault.reason == Inability::DataMissing)
    }

    pub fn status(&self) -> Option<ReplicaFault> {
        self.fault.as_ref().map(|fault| ReplicaFault {
            kind: fault.kind,
            reason: fault.reason.to_string(),
            since: fault.since,
        })
    }

    /// When to look at the fault next.
    pub fn next_look(&self) -> Option<Time> {
        let fault = self.fault.as_ref()?;
        (fault.kind != FaultKind::Failing && !self.disk_hangs).then_some(fault.next_try)
    }

    /// A checkpoint is durable: with it, that this replica has everything to compare.
    pub fn forgotten_durably(&mut self) {
        if let Some(fault) = &mut self.fault
            && fault.way_back == WayBack::Forgotten
        {
            fault.way_back = WayBack::Durable;
        }
    }
}

impl<R> Replica<R> {
    /// The disk does not let this replica take part.
    pub fn fail(&mut self, context: &mut Context<'_, R>, reason: Inability) {
        let kind = reason.kind();
        self.note_image_news();
        self.give_streams_up();
        if kind == FaultKind::Full {
            self.images.note_full();
        }
        if let Some(fault) = &mut self.health.fault {
            // From bad to worse only.
            if matches!(
                (fault.kind, kind),
                (FaultKind::Full, FaultKind::Failing)
                    | (
                        FaultKind::Origin | FaultKind::Hung,
                        FaultKind::Full | FaultKind::Failing
                    )
            ) {
                fault.kind = kind;
                fault.reason = reason;
            }
            return;
        }
        self.tell(
            context,
            Event::Unable {
                reason: reason.clone(),
            },
        );
        let (way_back, next_try) = match kind {
            FaultKind::Lost => (WayBack::Unmarked, context.now),
            _ => (
                WayBack::Waiting,
                context.now + self.health.backoff.begin(context.now),
            ),
        };
        self.health.fault = Some(Fault {
            kind,
            reason: reason.clone(),
            since: context.now,
            next_try,
            would_fit: false,
            way_back,
        });
        // Nothing is taken from its peers any more: what waited goes nowhere. Neither does what waits to go out: it tells of records that
        // may never be durable here, and what is said now must not wait behind it.
        // Nor is anything copied from it that it is reading now: where a record could not be applied, its extents hold what was there before.
        self.forget_frames(|_| true);
        self.with_engine(context, |engine, now, effects| {
            engine.become_unable(now, reason.to_string(), effects)
        });
        self.fail_waiting(context);
        self.stop_mending();
    }

    /// Told twice a second while the disk hangs, and once when it works again. Returns whether there is anything new to do.
    pub(crate) fn on_disk_hang(&mut self, context: &mut Context<'_, R>, hangs: bool) -> bool {
        self.health.disk_hangs = hangs;
        // A successor that runs version 0.2 would refuse the publication's forwarded clients.
        let must_stay = self.engine.is_serving()
            && context.catalog.level < isthmus_catalog::Level::THIRD
            && context.catalog.published(self.volume).is_some();
        let leaves = hangs
            && !must_stay
            && self.health.is_able()
            && self.engine.should_leave_hung_disk(context.now);
        if leaves {
            self.fail(context, Inability::DiskHangs);
        }
        leaves || !hangs
    }

    /// This replica was opened with the mark that records of it were lost.
    pub(in crate::replica) fn begin_lost(
        &mut self,
        now: Time,
        events: &mut Vec<(VolumeId, Event)>,
    ) {
        let reason = Inability::RecordsLost;
        events.push((
            self.volume,
            Event::Unable {
                reason: reason.clone(),
            },
        ));
        self.health.fault = Some(Fault {
            kind: FaultKind::Lost,
            reason: reason.clone(),
            since: now,
            next_try: now,
            would_fit: false,
            way_back: WayBack::Waiting,
        });
        let mut effects = Effects::new();
        self.engine
            .become_unable(now, reason.to_string(), &mut effects);
        assert!(
            effects.is_empty(),
            "a replica that just started has no role"
        );
    }

    /// Tries to be able again. To be called with the disk, when [`Health::next_look`] is over.
    pub(in crate::replica) fn look_at_fault<D: Disk>(
        &mut self,
        context: &mut Context<'_, R>,
        disk: &mut D,
    ) {
        let due = self
            .health
            .next_look()
            .is_some_and(|due| due <= context.now);
        let Some(fault) = self.health.fault.as_mut().filter(|_| due) else {
            return;
        };
        fault.next_try = context.now + self.health.backoff.wait.max(AGAIN);
        let would_fit = std::mem::take(&mut fault.would_fit);
        if fault.kind == FaultKind::Lost {
            return self.look_at_lost(context, disk);
        }
        if fault.kind == FaultKind::Origin {
            return self.become_able(context);
        }
        if fault.kind == FaultKind::Hung {
            if self.misses_records() {
                self.apply_again();
            } else if self.window.is_applied() && !disk.is_blocked() {
                self.become_able(context);
            }
            return;
        }
        if !would_fit {
            self.ask_used(context);
        }
        if self.misses_records() && would_fit && self.engine.is_outside() {
            // They wait for space that only a resync gives, and the resync for them.
            self.let_records_go(context, disk);
        } else if self.misses_records() {
            self.apply_again();
        } else if self.window.is_applied() {
            let slots = self.slots_needed(&[]) + SLOTS_AGAIN;
            if self.store.reserve(slots, disk).is_ok() || would_fit {
                self.become_able(context);
            }
        }
    }

    /// A full replica outside of the set hears of no trims: it asks a member what is left.
    fn ask_used(&self, context: &mut Context<'_, R>) {
        let Some(view) = self.engine.view().filter(|_| self.has_surveys(context)) else {
            return;
        };
        let members = &view.configuration.in_sync;
        let mut nodes = members.iter().map(|member| member.node);
        if !members.contains(&self.engine.me())
            && let Some(to) = nodes.find(|node| self.comparison.has_session(*node))
        {
            let frame = self.copying_frame(to, &Copying::AskUsed, Bytes::new());
            context.outputs.frames.push(frame);
        }
    }

    pub(in crate::replica) fn tell_used(&self, context: &mut Context<'_, R>, to: NodeId) {
        let slots = self.store.slots_used();
        let frame = self.copying_frame(to, &Copying::Used { slots }, Bytes::new());
        context.outputs.frames.push(frame);
    }

    /// If the volume fits into what this replica holds, a resync makes its own room (`survey`). If not, none is begun: it would spoil an older,
    /// whole copy for nothing.
    pub(in crate::replica) fn on_used(&mut self, now: Time, slots: u32) {
        if let Some(fault) = &mut self.health.fault
            && fault.kind == FaultKind::Full
            && slots.saturating_add(SLOTS_AGAIN) <= self.store.slots_used()
        {
            fault.would_fit = true;
            fault.next_try = now;
        }
    }

    fn become_able(&mut self, context: &mut Context<'_, R>) {
        self.note_image_news();
        if self.lacks_origin()
            && let Some(fault) = &mut self.health.fault
        {
            (fault.kind, fault.reason) = (FaultKind::Origin, Inability::OriginMissing);
            return;
        }
        self.fall_back_if_named(context);
        let mut able = false;
        self.with_engine(context, |engine, now, effects| {
            able = engine.become_able(now, effects);
        });
        if able && self.health.fault.take().is_some() {
            self.health.backoff.able_since = Some(context.now);
            self.space.found();
            self.tell(context, Event::Able);
            self.tell_wanted(context);
        }
    }

    fn look_at_lost<D: Disk>(&mut self, context: &mut Context<'_, R>, disk: &mut D) {
        let Some(fault) = &mut self.health.fault else {
            return;
        };
        match fault.way_back {
            WayBack::Unmarked => {
                if mark_as_lost(disk, self.volume).is_ok() {
                    fault.way_back = WayBack::Waiting;
                    context
                        .journal
                        .release(self.stream(), context.journal.next());
                }
            }
            WayBack::Waiting => {
                if self.checkpoint.is_running() || self.window.has_submitted() {
                    return;
                }
                if self.engine.is_outside() {
                    fault.way_back = WayBack::Forgotten;
                    self.forget();
                    self.want_checkpoint();
                } else if (context.catalog).is_loss_accepted(self.volume, self.engine.me()) {
                    // It goes on from its last checkpoint. The dirty maps lack the lost writes, so other replicas compare everything.
                    fault.way_back = WayBack::Forgotten;
                    self.maps.retain_absent(|_| false);
                    self.shortfall.settle();
                    self.want_checkpoint();
                }
            }
            WayBack::Forgotten => self.want_checkpoint(),
            WayBack::Durable => {
                let mark = mark_of(&folder(self.volume));
                if disk.remove(&mark).is_ok() {
                    self.become_able(context);
                }
            }
        }
    }

    /// Whatever this replica holds may be old: everything is to be compared.
    fn forget(&mut self) {
        self.streams.forget_waiting();
        self.engine.forget();
        self.window.forget();
        self.maps.forget();
        self.judge_images_with_the_replica();
        self.digest = None;
    }

    /// Whether a checkpoint may be made of this replica as it is.
    pub(in crate::replica) fn may_checkpoint(&self) -> bool {
        let lost = self.health.fault.as_ref().is_some_and(|fault| {
            fault.kind == FaultKind::Lost && fault.way_back == WayBack::Waiting
        });
        // A checkpoint would forget what could not be read, and the next start take the rest for all there was: not while a set may count on it.
        let is_needed = self.shortfall.is_unread() && !self.engine.is_outside();
        !lost && !is_needed && !self.misses_records()
    }

    /// An unable replica outside of the set keeps the journal from recycling, or itself from a resync: its records are given up, durably marked.
    pub fn let_records_go<D: Disk>(&mut self, context: &mut Context<'_, R>, disk: &mut D) {
        let stream = self.stream();
        let Some(fault) = self
            .health
            .fault
            .as_mut()
            .filter(|_| self.engine.is_outside())
        else {
            return;
        };
        // One that only lacks its origin makes checkpoints, and so does a hung one once its disk works.
        if matches!(
            fault.kind,
            FaultKind::Lost | FaultKind::Origin | FaultKind::Hung
        ) {
            return;
        }
        if mark_as_lost(disk, self.volume).is_err() {
            return;
        }
        context.journal.release(stream, context.journal.next());
        if fault.kind == FaultKind::Full {
            fault.kind = FaultKind::Lost;
        }
        self.tell(context, Event::RecordsGivenUp);
    }

    /// Something that this replica can't do without has failed.
    pub(in crate::replica) fn disk_failed(
        &mut self,
        context: &mut Context<'_, R>,
        work: DiskWork,
        error: &io::Error,
    ) {
        let (kind, error) = (kind_of(error), error.to_string());
        self.fail(context, Inability::Refused { work, kind, error });
    }

    /// Whether a committed record is not in the extents because the disk refused it.
    pub(in crate::replica) fn misses_records(&self) -> bool {
        // Only then there is more than a few to look at.
        !self.health.is_able() && self.window.has_failed()
    }
}
