//! A client's changes become records of at most 1 MiB.

use super::pieces::Piece;
use crate::output::ClientError;
use crate::replica::records::Doubtful;
use crate::replica::{Context, Replica};
use crate::wire::{Payload, RECORD_BLOCKS_MAX, record_head, record_head_to_be_held};
use bytes::Bytes;
use isthmus_engine::{BLOCK_BYTES, BlockRange, RecordKind};

/// Bytes in doubt from which on the members are asked to make them durable; a 32nd of the journal where that is less.
const IN_DOUBT_BYTES: u64 = 4 << 20;

static ZERO_BLOCK: [u8; BLOCK_BYTES as usize] = [0; BLOCK_BYTES as usize];

impl<R> Replica<R> {
    pub(super) fn begin_piece(
        &mut self,
        context: &mut Context<'_, R>,
        number: u64,
        piece: Piece,
        source: Option<(u64, &Bytes)>,
    ) {
        match piece {
            Piece::Blocks(range) => match source {
                None => self.order(
                    context,
                    number,
                    RecordKind::Clear,
                    range,
                    Payload::default(),
                ),
                Some((offset, data)) => {
                    let mut start = range.start;
                    while start < range.end() {
                        let part =
                            BlockRange::new(start, RECORD_BLOCKS_MAX.min(range.end() - start));
                        let at = (start * BLOCK_BYTES - offset) as usize;
                        let payload = Payload::new(
                            self.volume,
                            part,
                            data.slice(at..at + part.bytes() as usize),
                        );
                        self.order(context, number, RecordKind::Write, part, payload);
                        start = part.end();
                    }
                }
            },
            // Stepping down has ended the locks, and may have ended in the middle of this request.
            Piece::Part { .. } if !self.engine.is_serving() => {
                let error =
                    "this replica is not primary: reconnect to the node that serves the volume";
                self.requests
                    .note_error(number, &ClientError::NotServed(error.into()));
            }
            Piece::Part { block, at, length } => {
                let data = match source {
                    Some((offset, data)) => {
                        let from = (block * BLOCK_BYTES + at as u64 - offset) as usize;
                        data.slice(from..from + length)
                    }
                    None => Bytes::from_static(&ZERO_BLOCK).slice(..length),
                };
                self.begin_merge(number, block, at, data);
            }
        }
    }

    /// Hands a record to the engine.
    pub(in crate::replica) fn order(
        &mut self,
        context: &mut Context<'_, R>,
        number: u64,
        kind: RecordKind,
        range: BlockRange,
        payload: Payload,
    ) {
        let op = self.operation(number, None);
        let mut effects = std::mem::take(context.spare_effects);
        let taken = self
            .engine
            .on_write(context.now, op, kind, range, &mut effects);
        if let Ok(seq) = &taken {
            let entry = *self.engine.log().entry(*seq).expect("just ordered");
            let (epoch, committed) = (entry.position.epoch, self.engine.log().committed());
            let held_is_enough = self.engine.answers_held();
            let head = match held_is_enough {
                true => record_head_to_be_held(epoch, &entry, committed, &payload.checksums),
                false => record_head(epoch, &entry, committed, &payload.checksums),
            };
            self.window.doubt(Doubtful {
                entry,
                payload,
                head,
                held_is_enough,
                ordered: Some(context.now),
                staged: None,
                place: None,
            });
            self.admission.note_ordered(self.window.in_doubt_bytes());
        }
        self.taken_or_failed(context, op, taken.map(|_| ()), effects);
        if self.window.in_doubt_bytes() >= IN_DOUBT_BYTES.min(context.journal.capacity_bytes() / 32)
        {
            self.doubt_less(context);
        }
    }

    /// Much is in doubt: the members are to make it durable.
    pub(super) fn doubt_less(&mut self, context: &mut Context<'_, R>) {
        if self.engine.answers_held() {
            self.with_engine(context, |engine, now, effects| {
                engine.doubt_less(now, effects)
            });
        }
    }
}
