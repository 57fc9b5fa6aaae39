//! Frames from other replicas.

use super::digests::told_digest;
use super::window::Doubtful;
use crate::event::Inability;
use crate::output::Lane;
use crate::replica::resync::{Answer, Question};
use crate::replica::{Context, Replica};
use crate::wire::{
    self, About, COPY_BLOCKS_MAX, Copying, Malformed, Offered, Payload, Record, TAG_COPY,
    TAG_IMAGES, TAG_MESSAGE, TAKES_LOST, decode_record, decode_value,
};
use bytes::Bytes;
use isthmus_catalog::Level;
use isthmus_engine::{Entry, Message, NodeId};
use isthmus_mutation::Mutation;
use isthmus_volume::BLOCKS_MAX;
use std::collections::VecDeque;

/// What came on the write lane, decoded.
#[derive(Debug)]
enum Arrival {
    /// A record, and its head as it came.
    Record(Record, Bytes),
    /// A `Join`, and the images behind it.
    Join(Message, Vec<Offered>),
    /// Anything else.
    Message(Message),
}

/// A record that is being handed to the engine.
#[derive(Debug)]
struct Staged {
    payload: Payload,
    head: Bytes,
    held_is_enough: bool,
}

/// What has come from other replicas, and is not taken yet.
#[derive(Debug, Default)]
pub(in crate::replica) struct Inbox {
    /// What came on the write lane and waits for room in the journal, in order. Bounded by what its primary lets in.
    deferred: VecDeque<(NodeId, Arrival)>,
    /// The bytes of the record that is being handed to the engine.
    staged: Option<Staged>,
    /// The same for the images of a `Join`.
    offered: Vec<Offered>,
}

impl Inbox {
    pub fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    pub fn take_offered(&mut self) -> Vec<Offered> {
        std::mem::take(&mut self.offered)
    }

    /// Drops what waits of these peers.
    pub fn forget(&mut self, are_gone: impl Fn(NodeId) -> bool) {
        self.deferred.retain(|(from, _)| !are_gone(*from));
    }

    /// The engine has taken a record. If that came from a peer, these are its bytes.
    #[inline]
    pub fn take_staged(&mut self, entry: Entry) -> Option<Doubtful> {
        self.staged.take().map(|staged| Doubtful {
            entry,
            payload: staged.payload,
            head: staged.head,
            held_is_enough: staged.held_is_enough,
            ordered: None,
            staged: None,
            place: None,
        })
    }
}

impl<R> Replica<R> {
    /// A frame from a peer, over the session that is up. Returns what was wrong with it, if something was: nothing has changed then.
    pub fn on_frame(
        &mut self,
        context: &mut Context<'_, R>,
        from: NodeId,
        lane: Lane,
        frame: &Bytes,
    ) -> Result<(), wire::Malformed> {
        match lane {
            Lane::Write if wire::is_record(frame) => {
                let record = decode_record(frame, self.volume)?;
                // Its primary may have heard earlier that the volume has grown. What an older epoch sends is refused by the engine.
                if record.epoch >= self.engine.configuration().epoch {
                    self.grow_to(record.entry.range.end());
                }
                let head = frame.slice(..frame.len() - record.payload.data.len());
                self.arrives(context, from, Arrival::Record(record, head));
            }
            Lane::Write => {
                let (message, used) = decode_value::<Message>(TAG_MESSAGE, frame)?;
                if matches!(message, Message::Append { .. }) {
                    return Err(wire::Malformed("a record without its bytes".into()));
                }
                if let Some((ordered, disk)) =
                    self.measure_acknowledged(context.now, from, &message, &frame[used..])
                    && (context.ledger).on_acknowledged(context.now, from, ordered, disk)
                {
                    self.engine.excuse_wait(context.now, from);
                }
                if matches!(message, Message::Grant { .. })
                    && let Some(credit) = wire::told_credit(&frame[used..])
                {
                    context.ledger.note_granted(from, credit);
                }
                let told = told_digest(&message, &frame[used..]);
                if matches!(
                    message,
                    Message::GrantRequest { .. } | Message::Grant { .. }
                ) {
                    self.engine
                        .note_lease(from, wire::told_lease(&frame[used..]));
                }
                let arrival = match message {
                    Message::Join { start, .. } => {
                        Arrival::Join(message, wire::decode_offered(&frame[used..], start)?)
                    }
                    message => Arrival::Message(message),
                };
                self.arrives(context, from, arrival);
                if let Some((epoch, theirs)) = told {
                    self.compare(context, from, epoch, theirs);
                }
            }
            Lane::Resync => {
                let (copying, used) = decode_value::<Copying>(TAG_COPY, frame)?;
                self.on_copying(context, from, copying, &frame.slice(used..))?;
            }
        }
        Ok(())
    }

    /// A journal that is nearly full takes no more records: they, and what follows them, wait for the next checkpoint. Whatever is
    /// about grants needs no order, and tells what is committed, without which there would be no checkpoint.
    fn arrives(&mut self, context: &mut Context<'_, R>, from: NodeId, arrival: Arrival) {
        let waits = match &arrival {
            // An unable replica takes nothing, and so has nothing to wait for.
            _ if !self.health.is_able() => false,
            Arrival::Record(record, _) => {
                self.inbox.has_deferred()
                    || (self.engine.is_aligned_with(from, record.epoch)
                        && !(self.has_room_to_follow(context, record)
                            && self.has_space_to_follow(record)))
            }
            Arrival::Message(
                Message::GrantRequest { .. } | Message::Grant { .. } | Message::GiveUp { .. },
            ) => false,
            Arrival::Join(..) | Arrival::Message(_) => self.inbox.has_deferred(),
        };
        if waits {
            self.inbox.deferred.push_back((from, arrival));
        } else {
            self.take_arrival(context, from, arrival);
        }
    }

    /// Takes what waited, as far as there is room now.
    pub fn take_deferred(&mut self, context: &mut Context<'_, R>) {
        while let Some((from, arrival)) = self.inbox.deferred.front() {
            // One that the engine will refuse needs no room, and must not hold up what a newer epoch has to say.
            if let Arrival::Record(record, _) = arrival
                && self.engine.is_aligned_with(*from, record.epoch)
            {
                if !self.has_room_to_follow(context, record) {
                    // Only a commit frees credit, and the primary's request to sync may wait behind this record.
                    if self.engine.log().durable() < self.engine.log().end() {
                        context.journal.sync();
                    }
                    return;
                }
                if !self.has_space_to_follow(record) {
                    let (position, claims) = (record.entry.position, self.claims_of(record.entry));
                    // Space may have come back since the last look: it is looked for once for each record, before it is given up.
                    if self.space.short_since().is_none() || self.space.looks_again_for(position) {
                        self.want_space_for(&claims);
                        return;
                    }
                    if self.space_may_come(context) || self.looks_up_space_for(&claims) {
                        return;
                    }
                    // To be said before it is acknowledged: the primary has room, or it would not have ordered it.
                    self.fail(context, Inability::FullAsSecondary);
                    return;
                }
            }
            if let Some((from, arrival)) = self.inbox.deferred.pop_front() {
                self.take_arrival(context, from, arrival);
            }
        }
    }

    fn take_arrival(&mut self, context: &mut Context<'_, R>, from: NodeId, arrival: Arrival) {
        let message = match arrival {
            Arrival::Message(message) => message,
            Arrival::Join(mut message, offered) => {
                self.inbox.offered = offered;
                // A dirty map lists changes to a copy, and a new replica has none. A flattened clone has data that no record has written.
                if !self.engine.is_whole()
                    && self.maps.todo().is_none()
                    && context.catalog.level >= Level::THIRD
                    && !Mutation::TrustEqualLogs.is_on()
                    && let Message::Join { common, .. } = &mut message
                {
                    *common = None;
                }
                message
            }
            Arrival::Record(record, head) => {
                self.perhaps_trim_on_arrival(record.entry);
                self.inbox.staged = Some(Staged {
                    payload: record.payload,
                    head,
                    held_is_enough: record.held_is_enough,
                });
                Message::Append {
                    epoch: record.epoch,
                    entry: record.entry,
                    committed: record.committed,
                }
            }
        };
        let is_unable = matches!(message, Message::Unable { .. });
        self.with_engine(context, |engine, now, effects| {
            engine.on_message(now, from, message, effects)
        });
        // Not taken: the record was refused, or was held already.
        self.inbox.staged = None;
        self.release_answers(context);
        if is_unable {
            // Perhaps this one is to see to it that the other leaves the set.
            self.tell_wanted(context);
        }
    }

    fn has_space_to_follow(&self, record: &Record) -> bool {
        self.has_space_for(&self.claims_of(record.entry))
    }

    fn on_copying(
        &mut self,
        context: &mut Context<'_, R>,
        from: NodeId,
        copying: Copying,
        body: &Bytes,
    ) -> Result<(), Malformed> {
        match copying {
            Copying::Want {
                id,
                range,
                hashes,
                left_bytes,
                total_bytes,
            } => {
                if range.count == 0
                    || range.count > COPY_BLOCKS_MAX
                    || !range.fits(BLOCKS_MAX)
                    || hashes.len() as u64 != range.count
                {
                    return Err(Malformed(format!(
                        "a question about {range:?} with {} hashes",
                        hashes.len()
                    )));
                }
                // It may have heard earlier that the volume has grown.
                self.grow_to(range.end());
                self.resync
                    .note_joining(context.now, from, left_bytes, total_bytes);
                let takes_lost = body.first() == Some(&TAKES_LOST);
                let about = match body
                    .get(1..)
                    .filter(|rest| rest.first() == Some(&TAG_IMAGES))
                {
                    Some(rest) => Some(decode_value::<About>(TAG_IMAGES, rest)?.0),
                    None => None,
                };
                self.questioned(
                    context,
                    Question {
                        from,
                        id,
                        range,
                        hashes,
                        takes_lost,
                        about,
                    },
                );
                Ok(())
            }
            Copying::Have {
                id,
                as_of,
                same,
                holes,
                bad,
                checksums,
            } => {
                let answer = Answer {
                    as_of,
                    same,
                    holes,
                    bad,
                    checksums,
                    sequel: None,
                };
                self.on_have(context, (from, id), &answer, body)
            }
            Copying::HaveOfImage {
                id,
                as_of,
                same,
                holes,
                bad,
                checksums,
                sequel,
            } => {
                let answer = Answer {
                    as_of,
                    same,
                    holes,
                    bad,
                    checksums,
                    sequel: Some(sequel),
                };
                self.on_have(context, (from, id), &answer, body)
            }
            Copying::MendImage {
                id,
                cut,
                range,
                blocks,
            } => self.image_blocks_asked(context, (from, id), cut, (range, blocks)),
            Copying::MendedImage {
                id,
                blocks,
                checksums,
            } => self.on_image_blocks(context, (from, id), (blocks, &checksums), body),
            Copying::Mend {
                id,
                epoch,
                committed,
                range,
                blocks,
            } => self.mending_asked(context, from, (id, epoch, committed), range, blocks),
            Copying::Mended {
                id,
                as_of,
                holes,
                bad,
                checksums,
            } => self.on_mended(context, from, (id, as_of), (holes, bad), &checksums, body),
            Copying::Compare(inquiry) => self.on_inquiry(context, from, &inquiry, body),
            Copying::Compared { id, content } => self.on_compared(context, from, id, content, body),
            Copying::Hint { start } => {
                self.on_hint(start);
                Ok(())
            }
            Copying::Survey { id, range, settles } => {
                self.on_survey(context, from, id, range, settles)
            }
            Copying::Surveyed { id, end, extents } => {
                self.on_surveyed(context, from, id, (end, extents), body)
            }
            Copying::AskUsed => {
                self.tell_used(context, from);
                Ok(())
            }
            Copying::Used { slots } => {
                self.on_used(context.now, slots);
                Ok(())
            }
            Copying::Wanted => {
                self.on_wanted_elsewhere(context, from);
                Ok(())
            }
            Copying::AskSpace { slots } => {
                self.space_asked(from, slots);
                Ok(())
            }
            Copying::Space { short } => {
                self.space.note_answer(from, short);
                Ok(())
            }
        }
    }
}
