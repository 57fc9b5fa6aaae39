//! The primary orders the cuts that the catalog wants.
//!
//! A group is one cut if no write is answered behind a cut while another cut is still to be made. So each primary admits no write from its
//! cut until it has seen all of them noted, and says afterwards that it has held. kvdb takes that only from a replica that still is primary:
//! nobody else can have answered meanwhile. No clock is trusted; time only bounds the pause.

use super::table::LAYERS_MAX;
use crate::replica::{Context, Replica};
use crate::wire::Payload;
use isthmus_catalog::{Command, Cut, Level, SnapshotCommand, SnapshotRecord, SnapshotState};
use isthmus_engine::{BLOCK_BYTES, BlockRange, RecordKind, SnapshotId, Time};
use isthmus_mutation::Mutation;
use isthmus_volume::EXTENT_BLOCKS;
use std::time::Duration;

/// How long writes are held for a group: a little under the 100 ms that are promised. From the third attempt on it doubles, or a slow kvdb would
/// never see one through.
const HOLD: Duration = Duration::from_millis(90);
/// The same before a group's restore: no client waits, and another member may still be sending its clients away.
const HOLD_WITHOUT_CLIENTS: Duration = Duration::from_secs(10);
/// After how long kvdb is told again.
const AGAIN: Duration = Duration::from_millis(500);
/// Slots in the longest file that ext4 has.
const FILE_SLOTS_MAX: u64 = (1 << 24) - (1 << 16);

/// Pages of a volume's maps, 1 GiB of memory.
const MAP_PAGES_MAX: u32 = 1 << 18;

/// A primary's part in the snapshot that is being cut.
#[derive(Debug, Default)]
pub(super) struct Cutting {
    attempt: Option<Attempt>,
    said: Option<(SnapshotCommand, Time)>,
}

#[derive(Clone, Copy, Debug)]
struct Attempt {
    snapshot: SnapshotId,
    is_ordered: bool,
    hold: Hold,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Hold {
    /// One volume alone needs none.
    Needless,
    Until(Time),
    /// It lasted until all cuts were noted.
    Kept,
    Broken,
}

impl Cutting {
    pub fn next_look(&self) -> Option<Time> {
        match self.attempt?.hold {
            Hold::Until(until) => Some(until),
            Hold::Needless | Hold::Kept | Hold::Broken => None,
        }
    }

    /// Any other snapshot is over.
    pub fn keep_only(&mut self, snapshot: Option<SnapshotId>) {
        self.attempt.take_if(|it| Some(it.snapshot) != snapshot);
    }
}

impl<R> Replica<R> {
    /// Whether changes wait for a group's cuts.
    #[inline]
    pub(in crate::replica) fn holds_writes(&self) -> bool {
        self.images.cutting.next_look().is_some() && !Mutation::GroupHoldsNothing.is_on()
    }

    /// This replica serves no more: whatever it has held, another may answer now.
    pub(in crate::replica) fn stop_leading_images(&mut self) {
        self.images.cutting = Cutting::default();
        self.images.restoring.stop();
    }

    pub(super) fn look_at_cutting(&mut self, context: &mut Context<'_, R>) {
        if !self.engine.is_serving() {
            return self.stop_leading_images();
        }
        let catalog = context.catalog;
        let Some((snapshot, record)) = catalog.snapshots.cutting(self.volume) else {
            return;
        };
        if self.images.cutting.attempt.is_none() {
            self.begin_cutting(context, snapshot, record);
        }
        let Some(mut attempt) = self.images.cutting.attempt else {
            return;
        };
        if let Hold::Until(until) = attempt.hold {
            if record.members.values().all(|member| member.cut.is_some()) {
                attempt.hold = Hold::Kept;
            } else if context.now >= until {
                attempt.hold = Hold::Broken;
            }
        }
        // A write of a part of a block is ordered only once the block is read.
        let is_clear = match attempt.hold {
            Hold::Needless => true,
            Hold::Until(_) => self.merges.ranges().next().is_none(),
            Hold::Kept | Hold::Broken => false,
        };
        let orders = !attempt.is_ordered && is_clear && self.has_room(context);
        attempt.is_ordered |= orders;
        self.images.cutting.attempt = Some(attempt);
        if orders {
            self.order_cut(context, snapshot);
        }
        if let Some(command) = self.news_of(attempt, record) {
            self.tell_kvdb(context, command);
        }
    }

    fn begin_cutting(
        &mut self,
        context: &mut Context<'_, R>,
        snapshot: SnapshotId,
        record: &SnapshotRecord,
    ) {
        let (SnapshotState::Cutting { attempt }, Some(member)) =
            (&record.state, record.members.get(&self.volume))
        else {
            return;
        };
        let needs_new_id = needs_new_id(context, snapshot, record);
        // The lost history may have used the next ids for this point too. The protection cuts another point, with a new time.
        if needs_new_id && context.catalog.is_cutting_point(record) {
            let node = context.catalog.node_name(self.engine.me().node);
            let why = format!("{node} restarted while it was being cut");
            return self.tell_kvdb(context, SnapshotCommand::Fail { snapshot, why });
        }
        let is_cut = |kind| kind == RecordKind::Cut { snapshot };
        let is_ordered = member.cut.is_some()
            || self.images.table.shared().any(|it| it.snapshot == snapshot)
            || self.window.in_doubt().any(|it| is_cut(it.entry.kind));
        if !is_ordered {
            if !context.catalog.may_cut(snapshot) || self.restore_waits_for_clients() {
                return;
            }
            if let Some(why) = self.why_no_cut(context) {
                return self.tell_kvdb(context, SnapshotCommand::Fail { snapshot, why });
            }
        }
        let doublings = attempt.saturating_sub(1).min(4);
        let hold = match record.members.len() {
            _ if needs_new_id => Hold::Broken,
            1 => Hold::Needless,
            // By an earlier primary, which may have let go.
            _ if is_ordered => Hold::Broken,
            _ if self.images.restoring.is_wanted() => {
                Hold::Until(context.now + HOLD_WITHOUT_CLIENTS)
            }
            _ => Hold::Until(context.now + HOLD * (1 << doublings)),
        };
        self.images.cutting.attempt = Some(Attempt {
            snapshot,
            is_ordered,
            hold,
        });
    }

    /// Behind a cut even overwriting needs space: rather the snapshot is refused than writes are.
    fn why_no_cut(&self, context: &Context<'_, R>) -> Option<String> {
        let node = || context.catalog.node_name(self.engine.me().node);
        let extents = self.blocks().div_ceil(EXTENT_BLOCKS);
        let slots = u64::from(self.store.slots_used()) + extents;
        if self.space.short_since().is_some() {
            Some(format!("the disk of {} is full; free space there", node()))
        } else if self.store.is_layered()
            && (self.store.map_pages() > MAP_PAGES_MAX
                || (extents <= FILE_SLOTS_MAX / 2 && slots > FILE_SLOTS_MAX))
        {
            let why = "has too many changed places in its snapshots";
            Some(format!("a volume on {} {why}; delete old ones", node()))
        } else {
            (self.images.table.top >= LAYERS_MAX / 2)
                .then(|| "a volume has used up its layers; copy it to a new one".to_owned())
        }
    }

    fn order_cut(&mut self, context: &mut Context<'_, R>, snapshot: SnapshotId) {
        let (nobody, end) = (self.works.number(), self.bytes / BLOCK_BYTES);
        let (kind, range) = (RecordKind::Cut { snapshot }, BlockRange::new(end, 0));
        self.order(context, nobody, kind, range, Payload::default());
        self.with_engine(context, |engine, now, effects| {
            engine.want_durable(now, effects);
        });
    }

    /// What kvdb does not know yet.
    fn news_of(&self, attempt: Attempt, record: &SnapshotRecord) -> Option<SnapshotCommand> {
        let (snapshot, volume) = (attempt.snapshot, self.volume);
        let (primary, epoch) = (self.engine.me(), self.engine.configuration().epoch);
        let member = record.members.get(&volume).filter(|it| !it.has_held)?;
        match attempt.hold {
            Hold::Needless | Hold::Until(_) => {
                let mut shared = self.images.table.shared();
                let image = shared.find(|image| image.snapshot == snapshot)?;
                member.cut.is_none().then_some(SnapshotCommand::NoteCut {
                    snapshot,
                    volume,
                    primary,
                    epoch,
                    cut: Cut {
                        position: image.cut,
                        bytes: image.blocks * BLOCK_BYTES,
                    },
                })
            }
            Hold::Kept => Some(SnapshotCommand::NoteHeld {
                snapshot,
                volume,
                primary,
                epoch,
            }),
            Hold::Broken => Some(SnapshotCommand::Void {
                snapshot,
                volume,
                primary,
                epoch,
            }),
        }
    }

    /// Unless it was told just that a moment ago.
    pub(super) fn tell_kvdb(&mut self, context: &mut Context<'_, R>, command: SnapshotCommand) {
        let said = &mut self.images.cutting.said;
        let is_told = |(told, at): &(_, Time)| *told == command && context.now.since(*at) < AGAIN;
        if !said.as_ref().is_some_and(is_told) {
            *said = Some((command.clone(), context.now));
            context
                .outputs
                .commands
                .push((self.volume, Command::Snapshot(command)));
        }
    }
}

/// Whether the snapshot may have been finished and copied before a rollback of all machines (decision 88). From level 4, the catalog
/// replaces its id by itself. Below level 3, nothing copies it.
fn needs_new_id<R>(
    context: &Context<'_, R>,
    snapshot: SnapshotId,
    record: &SnapshotRecord,
) -> bool {
    context.catalog.level == Level::THIRD
        && context.first_new_snapshot.is_some_and(|it| snapshot < it)
        && context.catalog.may_cut_again(record)
}
