//! When a record may enter the journal: a replica's side of [`crate::credit`].

use super::{Context, Replica};
use crate::credit::{Charge, Holding, Ledger, Shortage, carried_bytes};
use crate::status::Obstacle;
use crate::wire::Record;
use isthmus_engine::{BLOCK_BYTES, BlockRange};
use isthmus_journal::RECORD_BYTES_MAX;

/// Records in doubt at once, about: a new epoch journals the blocks of all of them in one record.
const IN_DOUBT_MAX: usize = 65_536;
const _: () = assert!(
    2 * IN_DOUBT_MAX * size_of::<BlockRange>() <= RECORD_BYTES_MAX as usize,
    "that record takes those and what was let in beside them"
);
/// Members hear of a commit with the next record. If this much was committed and no record follows, they are told at once.
const ANNOUNCED_BYTES_MIN: u64 = 512 << 10;

/// A replica's use of credit.
#[derive(Debug, Default)]
pub(super) struct Admission {
    charge: Charge,
    /// The bytes that the members consider in doubt, as of the last record.
    told_bytes: u64,
}

impl Admission {
    #[inline]
    pub fn note_ordered(&mut self, in_doubt_bytes: u64) {
        self.told_bytes = in_doubt_bytes;
    }
}

impl<R> Replica<R> {
    /// Tells the ledger what this replica holds now.
    #[inline]
    pub(crate) fn update_charge(&mut self, ledger: &mut Ledger) {
        let holding = Holding {
            in_doubt_bytes: self.window.in_doubt_bytes(),
            unanswered_bytes: match self.engine.is_serving() {
                true => self.window.bytes_after(self.engine.answered()),
                false => 0,
            },
        };
        let configuration = self.engine.configuration();
        ledger.update(&mut self.admission.charge, configuration, holding);
    }

    /// The replica is removed.
    pub(crate) fn remove_charge(&mut self, ledger: &mut Ledger) {
        ledger.remove(&mut self.admission.charge);
    }

    /// Gives credit back at the members once a burst of writes is committed.
    pub(crate) fn announce_commit(&mut self, context: &mut Context<'_, R>) {
        if self.admission.told_bytes >= ANNOUNCED_BYTES_MIN && self.window.in_doubt_bytes() == 0 {
            self.admission.told_bytes = 0;
            self.with_engine(context, |engine, now, effects| {
                engine.renew_soon(now, effects)
            });
        }
    }

    /// Whether the journal has room for a record of this primary.
    pub(super) fn has_room(&self, context: &Context<'_, R>) -> bool {
        context.journal_room() >= context.ledger.reserve_bytes(true)
            && self.window.in_doubt().len() < IN_DOUBT_MAX
    }

    /// How many of a write's `bytes` may be ordered now.
    #[inline]
    pub(super) fn admit(&self, context: &mut Context<'_, R>, bytes: u64) -> Result<u64, Obstacle> {
        if !self.has_room(context) {
            return Err(Obstacle::JournalSpace);
        }
        let merging_bytes = self.merges.count() as u64 * BLOCK_BYTES;
        let admitted =
            (context.ledger).admit(context.now, &self.admission.charge, merging_bytes, bytes);
        admitted.map_err(|shortage| match shortage {
            Shortage::Credit => Obstacle::EarlierWrites,
            Shortage::Link(node) => Obstacle::Link(node),
        })
    }

    /// Whether the journal has room for a record of another primary.
    pub(super) fn has_room_to_follow(&self, context: &Context<'_, R>, record: &Record) -> bool {
        let room = context.journal_room();
        // A new primary commits nothing before its members have what earlier epochs left in doubt.
        let is_catching_up = record.entry.position.epoch < record.epoch;
        let has_credit = is_catching_up
            || (context.ledger).may_follow(self.window.bytes_after(record.committed));
        (has_credit && room >= context.ledger.reserve_bytes(false))
            || (is_catching_up
                && self.only_a_commit_makes_room(context, record)
                && room >= record.payload.data.len() as u64 + context.journal.capacity_bytes() / 64)
    }

    fn only_a_commit_makes_room(&self, context: &Context<'_, R>, record: &Record) -> bool {
        let log = self.engine.log();
        log.committed() >= record.committed.min(log.end())
            && !self.checkpoint.is_running()
            && !self.has_room_to_carry(context)
    }

    /// Whether the records in doubt fit into the journal once more, beside what was admitted already.
    fn has_room_to_carry(&self, context: &Context<'_, R>) -> bool {
        (context.ledger).can_carry(self.window.in_doubt_bytes(), context.journal_room())
    }

    /// Whether a checkpoint may journal this replica's records in doubt again. Only one that frees the oldest segment may use the room that
    /// is kept for carrying forward.
    pub(super) fn may_carry(&self, context: &Context<'_, R>) -> bool {
        let carries = carried_bytes(self.window.in_doubt_bytes());
        self.has_room_to_carry(context)
            && (carries == 0
                || context.journal_room() >= carries + context.ledger.reserve_bytes(false)
                || (context.journal.pinned_by()).any(|(stream, _)| stream == self.stream()))
    }
}
