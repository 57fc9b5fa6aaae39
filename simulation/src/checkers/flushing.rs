//! Volumes whose writes are answered when they are held (durability `flush`): only the loss of power at every member of the set may take
//! an answered write back, and none that was flushed. And volumes that go on with a replica that lacks something, by the operator's word:
//! any answered write may be gone then.
//!
//! Why it must hold: it is what the policy promises (design, section 4). As long as one member of the committed set has kept what it
//! held, it leads, and nothing answered is missing. Once all have lost power, the volume begins anew with a state in which
//! everything is that was flushed, and of the rest whatever the new primary finds: the same from then on for everybody.
//!
//! Nor does an accepted loss allow more than one: what is there when the volume is opened is there from then on.
//!
//! How it is checked: each such loss ends an *era* of the volume. The reads of each era are checked by themselves, against all changes
//! so far, of which those that were answered in an era before and not made durable in it count only if they are seen. What makes
//! durable: a flush that began after the answer and was answered itself; being written so (FUA); and a new primary that opened, because
//! all members' logs are durable then.

use super::{Kind, NEVER, Operation, Stamp};
use isthmus_engine::VolumeId;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// What happened to which volume, and when.
#[derive(Debug, Default)]
pub struct Flushing {
    losses: BTreeMap<VolumeId, Vec<(Stamp, Loss)>>,
    opened: BTreeMap<VolumeId, Vec<Stamp>>,
}

/// What may be gone, or come back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loss {
    /// Nothing that was answered. But a change that never was may be there now, though reads have shown since that it was not: the replica
    /// that goes on was not in the last set, and nobody had told it to forget what it held beyond.
    Nothing,
    /// What was not flushed.
    Unflushed,
    /// What was answered after this moment, at which a disk was copied that is back now. The earlier, the greater the loss.
    Since(Reverse<Stamp>),
    /// Any write, by the operator's word; and as with `Nothing`, others may come back.
    Accepted,
}

/// The operations by which the reads of one era are to be explained.
pub struct Era {
    /// For people.
    pub name: String,
    /// In no order.
    pub operations: Vec<Operation>,
}

impl Flushing {
    /// From now on, some of what was answered may be gone.
    pub fn loses(&mut self, now: Stamp, volume: VolumeId, loss: Loss) {
        self.losses.entry(volume).or_default().push((now, loss));
    }

    /// A new primary serves the volume.
    pub fn opened(&mut self, now: Stamp, volume: VolumeId) {
        self.opened.entry(volume).or_default().push(now);
    }

    /// Whether every answered change of the volume has to be there at the end.
    pub fn loses_nothing(&self, volume: VolumeId) -> bool {
        !self.losses.contains_key(&volume)
    }

    /// The volume's losses, each with the moment at which it shows: when the next primary opens. Until then the one before may go on answering,
    /// as long as its grants hold (seed 40000291).
    pub fn losses(&self, volume: VolumeId) -> Vec<(Stamp, Loss)> {
        let opened = self.opened.get(&volume).map_or(&[][..], Vec::as_slice);
        let shows = |at: Stamp| opened.iter().copied().find(|by| *by >= at).unwrap_or(at);
        let noted = self.losses.get(&volume).into_iter().flatten();
        noted.map(|(at, loss)| (shows(*at), *loss)).collect()
    }

    /// The volume's eras.
    pub fn eras(&self, volume: VolumeId, operations: &[Operation]) -> Vec<Era> {
        let opened = self.opened.get(&volume).map_or(&[][..], Vec::as_slice);
        let losses = self.losses(volume);
        // By when what was answered before which moment is durable.
        let mut points: Vec<(Stamp, Stamp)> = opened.iter().map(|at| (*at, *at)).collect();
        let flushes = operations
            .iter()
            .filter(|operation| operation.kind == Kind::Flush);
        points.extend(
            flushes
                .filter(|flush| flush.done != NEVER)
                .map(|flush| (flush.begun, flush.done)),
        );
        let is_kept = |operation: &Operation, at: Stamp| {
            operation.durably
                || points
                    .iter()
                    .any(|(before, by)| operation.done < *before && *by < at)
        };
        let takes = |(at, loss): (Stamp, Loss), operation: &Operation| {
            let is_gone = match loss {
                Loss::Nothing => false,
                Loss::Unflushed => !is_kept(operation, at),
                Loss::Since(Reverse(copied)) => operation.done > copied,
                Loss::Accepted => true,
            };
            operation.done < at && is_gone && !operation.is_inherited
        };
        let starts = std::iter::once(0).chain(losses.iter().map(|(at, _)| *at));
        let ends = losses.iter().map(|(at, _)| *at).chain([NEVER]);
        let eras = starts.zip(ends).enumerate().map(|(number, (start, end))| {
            let of_era = operations.iter().filter(|operation| {
                operation.begun < end && (operation.kind != Kind::Read || operation.begun >= start)
            });
            let operations = of_era.cloned().map(|mut operation| {
                let mut before = losses.iter().filter(|(at, _)| *at <= start);
                operation.maybe_lost = before.any(|loss| takes(*loss, &operation));
                operation
            });
            Era {
                name: format!("after {number} losses"),
                operations: operations.collect(),
            }
        });
        eras.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::sectors::Sectors;
    use super::*;

    const VOLUME: VolumeId = VolumeId(1);

    fn operation(kind: Kind, number: u64, begun: Stamp, saw: u64) -> Operation {
        let mut operation = Operation::new(number, VOLUME, kind, 0, 8);
        (operation.begun, operation.done) = (begun, begun + 1);
        operation.saw = vec![saw; 8];
        operation
    }

    fn check(loss: Stamp, operations: &[Operation]) -> bool {
        check_kind(Loss::Unflushed, loss, operations)
    }

    fn check_kind(kind: Loss, loss: Stamp, operations: &[Operation]) -> bool {
        let mut flushing = Flushing::default();
        flushing.loses(loss, VOLUME, kind);
        let eras = flushing.eras(VOLUME, operations);
        eras.iter()
            .all(|era| Sectors::new(era.operations.iter()).check().is_ok())
    }

    #[test]
    fn what_was_flushed_is_there_and_what_was_not_is_there_or_not() {
        let write = |number, begun| operation(Kind::Write, number, begun, 0);
        let read = |begun, saw| operation(Kind::Read, 99 + begun, begun, saw);
        let flush = operation(Kind::Flush, 50, 20, 0);
        let before = [write(1, 10), flush, write(2, 30), read(40, 2)];
        for (saw, is_right) in [(2, true), (1, true), (0, false)] {
            let after = [&before[..], &[read(110, saw)]].concat();
            assert_eq!(check(100, &after), is_right, "saw {saw}");
        }
        // One or the other, not both.
        let both = [&before[..], &[read(110, 1), read(120, 2)]].concat();
        assert!(!check(100, &both));
        // Before the loss, everything counts.
        let stale = [&before[..], &[read(50, 1)]].concat();
        assert!(!check(100, &stale));
    }

    #[test]
    fn an_accepted_loss_takes_what_was_flushed_and_nothing_that_came_later() {
        let write = |number, begun| operation(Kind::Write, number, begun, 0);
        let read = |begun, saw| operation(Kind::Read, 99 + begun, begun, saw);
        let before = [write(1, 10), operation(Kind::Flush, 50, 20, 0)];
        let after = [&before[..], &[read(110, 0), write(3, 120)]].concat();
        assert!(check_kind(Loss::Accepted, 100, &after));
        assert!(!check_kind(Loss::Unflushed, 100, &after));
        let lost_again = [&after[..], &[read(130, 0)]].concat();
        assert!(!check_kind(Loss::Accepted, 100, &lost_again));
        let came_back = [&after[..2], &[read(110, 0), read(120, 1)]].concat();
        assert!(!check_kind(Loss::Accepted, 100, &came_back));
    }

    #[test]
    fn what_was_in_doubt_may_come_back_with_a_replica_from_outside_the_set() {
        let mut doubtful = operation(Kind::Write, 1, 10, 0);
        (doubtful.done, doubtful.void) = (NEVER, 20);
        let read = |begun, saw| operation(Kind::Read, 99 + begun, begun, saw);
        let all = [doubtful, read(30, 0), read(110, 1)];
        assert!(check_kind(Loss::Nothing, 100, &all));
        let gone_again = [&all[..], &[read(120, 0)]].concat();
        assert!(!check_kind(Loss::Nothing, 100, &gone_again));
        // Not over what was answered since.
        let over_another = [&all[..], &[operation(Kind::Write, 2, 40, 0)]].concat();
        assert!(!check_kind(Loss::Nothing, 100, &over_another));
    }

    #[test]
    fn the_primary_before_answers_with_everything_until_the_next_one_opens() {
        let read = |begun, saw| operation(Kind::Read, 99 + begun, begun, saw);
        let all = [operation(Kind::Write, 1, 10, 0), read(110, 1), read(130, 0)];
        assert!(!check(100, &all));
        let mut flushing = Flushing::default();
        flushing.loses(100, VOLUME, Loss::Unflushed);
        flushing.opened(120, VOLUME);
        let eras = flushing.eras(VOLUME, &all);
        assert!(
            eras.iter()
                .all(|era| Sectors::new(era.operations.iter()).check().is_ok())
        );
        // What the next one has shown to be gone stays away.
        let gone_again = [&all[..], &[read(140, 1)]].concat();
        let eras = flushing.eras(VOLUME, &gone_again);
        assert!(
            eras.iter()
                .any(|era| Sectors::new(era.operations.iter()).check().is_err())
        );
    }

    #[test]
    fn what_was_written_durably_is_there() {
        let mut write = operation(Kind::Write, 1, 10, 0);
        write.durably = true;
        let lost = [write, operation(Kind::Read, 2, 110, 0)];
        assert!(!check(100, &lost));
    }
}
