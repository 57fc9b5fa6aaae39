//! Frames to other replicas, and what has to be durable before they leave.

use crate::mirror::maps::MAP_BYTES_MAX;
use crate::mirror::{Context, Mirror};
use crate::output::{Lane, OutgoingFrame};
use crate::wire::{
    Copying, TAG_COPY, encode_message, encode_value, record_head, record_head_to_be_held,
};
use bytes::Bytes;
use isthmus_engine::{Message, NodeId, Token};

impl<R> Mirror<R> {
    pub(in crate::mirror) fn send(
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
                let Some(doubtful) = self.doubtful(entry.position.seq) else {
                    unreachable!("records are sent while they are in doubt");
                };
                // The head as it was made for the journal serves, unless the epoch has changed since.
                let same_epoch = doubtful.entry.position.epoch == epoch;
                let head = if same_epoch {
                    doubtful.head.clone()
                } else {
                    let checksums = &doubtful.payload.checksums;
                    match doubtful.held_is_enough {
                        true => record_head_to_be_held(epoch, &entry, committed, checksums),
                        false => record_head(epoch, &entry, committed, checksums),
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
                let map = replica
                    .and_then(|replica| self.absent.get(replica))
                    .filter(|map| common.is_some_and(|common| map.from <= common));
                // Where that is everything, it is everything of the volume as this replica knows it: the joiner may not have heard that
                // the volume has grown, and would compare no more than what it was.
                let dirty = map
                    .map(|map| map.regions.encode())
                    .filter(|bytes| bytes.len() <= MAP_BYTES_MAX)
                    .or_else(|| Some(self.everything()));
                self.message_frame(
                    to,
                    &Message::Join {
                        epoch,
                        common,
                        start,
                        history,
                        dirty,
                    },
                )
            }
            message => self.message_frame(to, &message),
        };
        let behind = self
            .held
            .iter()
            .rev()
            .find(|(_, held)| held.to == to)
            .map(|(token, _)| *token);
        match after.max(behind).filter(|token| *token > self.persisted) {
            Some(token) => self.held.push_back((token, frame)),
            None => context.outputs.frames.push(frame),
        }
    }

    fn message_frame(&mut self, to: NodeId, message: &Message) -> OutgoingFrame {
        let digest = self.digest_for(message);
        OutgoingFrame {
            to,
            volume: self.volume,
            lane: Lane::Write,
            head: encode_message(message, self.measures.took, digest, self.engine.lease()),
            body: Bytes::new(),
        }
    }

    pub(super) fn release_held(&mut self, context: &mut Context<'_, R>) {
        let persisted = self.persisted;
        let (due, held) = std::mem::take(&mut self.held)
            .into_iter()
            .partition(|(token, _)| *token <= persisted);
        self.held = held;
        context.outputs.frames.extend(
            due.into_iter()
                .map(|(_, frame): (Token, OutgoingFrame)| frame),
        );
    }

    pub(in crate::mirror) fn copying_frame(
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
