//! Frames to other replicas, and what has to be durable before they leave.

use crate::output::{Lane, OutgoingFrame};
use crate::replica::{Context, Replica};
use crate::wire::{
    Copying, TAG_COPY, TAG_IMAGES, encode_message, encode_value, record_head,
    record_head_to_be_held,
};
use bytes::Bytes;
use isthmus_catalog::Level;
use isthmus_engine::{Message, NodeId, Time, Token};
use isthmus_journal::Lsn;
use isthmus_mutation::Mutation;
use std::collections::VecDeque;

/// How far the journal is with this replica, and the frames that wait for it.
#[derive(Debug, Default)]
pub(in crate::replica) struct Outbox {
    /// What was journalled, and when, and isn't durable yet.
    journalled: VecDeque<(Lsn, Token, Time)>,
    persisted: Token,
    /// Frames that wait for something to be durable, in order.
    held: VecDeque<(Token, OutgoingFrame)>,
}

impl Outbox {
    #[inline]
    pub fn note_journalled(&mut self, lsn: Lsn, token: Token, now: Time) {
        self.journalled.push_back((lsn, token, now));
    }

    /// The last that is durable.
    pub fn persisted(&self) -> Token {
        self.persisted
    }

    pub fn last_journalled(&self) -> Token {
        (self.journalled.back()).map_or(self.persisted, |(_, token, _)| *token)
    }

    pub fn is_all_durable(&self) -> bool {
        self.journalled.is_empty()
    }

    /// The last up to `written` that is not durable yet, and when it was journalled.
    #[inline]
    pub fn last_up_to(&self, written: Lsn) -> Option<(Token, Time)> {
        let count = self.journalled.partition_point(|(lsn, ..)| *lsn <= written);
        let (_, token, since) = self.journalled.get(count.checked_sub(1)?)?;
        Some((*token, *since))
    }

    /// Counts the next one up to `durable` as persisted. Returns when it was journalled.
    #[inline]
    pub fn take_durable(&mut self, durable: Lsn) -> Option<Time> {
        let (_, token, since) = *self
            .journalled
            .front()
            .filter(|(lsn, ..)| *lsn <= durable)?;
        self.persisted = token;
        self.journalled.pop_front();
        Some(since)
    }

    /// Lets a frame go once `after` is durable, and behind all that waits for the same peer.
    #[inline]
    fn post(
        &mut self,
        frame: OutgoingFrame,
        after: Option<Token>,
        frames: &mut Vec<OutgoingFrame>,
    ) {
        let behind = self
            .held
            .iter()
            .rev()
            .find(|(_, held)| held.to == frame.to)
            .map(|(token, _)| *token);
        match after.max(behind).filter(|token| *token > self.persisted) {
            Some(token) => self.held.push_back((token, frame)),
            None => frames.push(frame),
        }
    }

    /// Lets the frames go that have nothing to wait for any more.
    #[inline]
    pub fn release(&mut self, frames: &mut Vec<OutgoingFrame>) {
        let persisted = self.persisted;
        let (due, held) = std::mem::take(&mut self.held)
            .into_iter()
            .partition(|(token, _)| *token <= persisted);
        self.held = held;
        frames.extend(
            due.into_iter()
                .map(|(_, frame): (Token, OutgoingFrame)| frame),
        );
    }

    /// Drops what waits for these peers.
    pub fn forget(&mut self, are_gone: impl Fn(NodeId) -> bool) {
        self.held.retain(|(_, frame)| !are_gone(frame.to));
    }
}

impl<R> Replica<R> {
    pub(in crate::replica) fn send(
        &mut self,
        context: &mut Context<'_, R>,
        to: NodeId,
        message: Message,
        after: Option<Token>,
    ) {
        let frame = match message {
            Message::Append {
                epoch,
                entry,
                committed,
            } => {
                let Some(doubtful) = self.window.doubtful(entry.position.seq) else {
                    unreachable!("records are sent while they are in doubt");
                };
                // The head as it was made for the journal serves, unless the epoch has changed since.
                let same_epoch = doubtful.entry.position.epoch == epoch;
                let head = if same_epoch {
                    doubtful.head.clone()
                } else {
                    let checksums = &doubtful.payload.checksums;
                    let head = match doubtful.held_is_enough {
                        true => record_head_to_be_held(epoch, &entry, committed, checksums),
                        false => record_head(epoch, &entry, committed, checksums),
                    };
                    match crate::wire::has_bad_blocks(&doubtful.head) {
                        true => crate::wire::with_bad_blocks(&head),
                        false => head,
                    }
                };
                OutgoingFrame {
                    to,
                    volume: self.volume,
                    lane: Lane::Write,
                    head,
                    body: doubtful.payload.data.clone(),
                }
            }
            Message::Join {
                epoch,
                common,
                start,
                history,
                ..
            } => {
                // It begins anew, perhaps as another replica than the one that asked.
                self.forget_questions(|from| from == to);
                let replica = self
                    .engine
                    .view()
                    .and_then(|view| view.eligible.iter().find(|replica| replica.node == to));
                let dirty = Some(self.dirty_map_for(replica, common));
                let mut frame = self.message_frame(
                    context,
                    to,
                    &Message::Join {
                        epoch,
                        common,
                        start,
                        history,
                        dirty,
                    },
                );
                self.resync.note_join(to, start);
                let offered = self.images_to_offer(start);
                if !offered.is_empty() {
                    frame.body = encode_value(TAG_IMAGES, &offered);
                }
                frame
            }
            // It overtakes the frames that wait for this disk, which may never recover.
            Message::Unable { .. } if !Mutation::HoldUnableBack.is_on() => {
                let frame = self.message_frame(context, to, &message);
                return context.outputs.frames.push(frame);
            }
            message => self.message_frame(context, to, &message),
        };
        self.outbox.post(frame, after, &mut context.outputs.frames);
    }

    fn message_frame(
        &mut self,
        context: &Context<'_, R>,
        to: NodeId,
        message: &Message,
    ) -> OutgoingFrame {
        let digest = self.digest_for(message);
        // Version 0.2 would miss the lease behind it.
        let grants =
            matches!(message, Message::Grant { .. }) && context.catalog.level >= Level::THIRD;
        let credit = grants.then(|| context.ledger.grant());
        OutgoingFrame {
            to,
            volume: self.volume,
            lane: Lane::Write,
            head: encode_message(
                message,
                self.measures.took(),
                digest,
                credit,
                self.engine.lease(),
            ),
            body: Bytes::new(),
        }
    }

    pub(in crate::replica) fn copying_frame(
        &self,
        to: NodeId,
        copying: &Copying,
        body: Bytes,
    ) -> OutgoingFrame {
        OutgoingFrame {
            to,
            volume: self.volume,
            lane: Lane::Resync,
            head: encode_value(TAG_COPY, copying),
            body,
        }
    }
}
