//! A client's request from its arrival to its reply: when it may begin, and which of its parts are still under way.

use super::claims::without_claims;
use super::pieces::{Piece, changes, next_step, payload_bytes, pieces, span};
use super::reads::{About, ReadOperation};
use crate::output::{ClientError, ClientRequest, Outcome};
use crate::replica::measuring::{Kind, kind_of};
use crate::replica::{Context, Replica};
use crate::status::Obstacle;
use bytes::Bytes;
use isthmus_engine::{BLOCK_BYTES, ClientOp, Effects, Time};
use std::collections::{BTreeMap, VecDeque};

/// A client's request under way.
#[derive(Debug)]
struct Request<R> {
    /// None for a restore's.
    reply: Option<R>,
    /// When it came.
    since: Time,
    /// What it is, and the bytes that it is about.
    kind: (Kind, u64),
    /// What is to be done, while it waits to be begun.
    waits: Option<ClientRequest>,
    parts_left: usize,
    error: Option<ClientError>,
    /// Its answer waits until it is durable.
    durably: bool,
}

/// What the engine knows as one operation of a client.
#[derive(Debug)]
struct Operation {
    request: u64,
    read: Option<ReadOperation>,
}

/// The requests that are not answered yet, by their numbers.
#[derive(Debug)]
pub(in crate::replica) struct Requests<R> {
    open: BTreeMap<u64, Request<R>>,
    operations: BTreeMap<ClientOp, Operation>,
    /// Requests that wait for a locked block, or for room in the journal, in order.
    waiting: VecDeque<u64>,
    /// The obstacle that the first request met when it was last tried.
    obstacle: Obstacle,
    /// When a part of a request was last completed.
    progressed_at: Time,
}

impl<R> Requests<R> {
    pub fn new() -> Requests<R> {
        Requests {
            open: BTreeMap::new(),
            operations: BTreeMap::new(),
            waiting: VecDeque::new(),
            obstacle: Obstacle::Unknown,
            progressed_at: Time::default(),
        }
    }

    pub fn count(&self) -> usize {
        self.open.len()
    }

    /// When the oldest came.
    pub fn oldest(&self) -> Option<Time> {
        self.open
            .first_key_value()
            .map(|(_, request)| request.since)
    }

    /// What the first change waits for that has not begun.
    pub fn obstacle(&self) -> Option<&Obstacle> {
        self.has_waiting().then_some(&self.obstacle)
    }

    pub fn progressed_at(&self) -> Time {
        self.progressed_at
    }

    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Whether a write, trim or zeroing is not answered yet.
    pub(super) fn has_changes(&self) -> bool {
        (self.open.values()).any(|request| matches!(request.kind.0, Kind::Write | Kind::Trim))
    }

    pub(super) fn into_replies(self) -> impl Iterator<Item = R> {
        self.open.into_values().filter_map(|request| request.reply)
    }

    /// The read that this operation is, while it is under way.
    pub(super) fn read_mut(&mut self, op: ClientOp) -> Option<&mut ReadOperation> {
        self.operations.get_mut(&op)?.read.as_mut()
    }

    /// A request has one more part to wait for.
    pub(super) fn hold(&mut self, number: u64) {
        if let Some(request) = self.open.get_mut(&number) {
            request.parts_left += 1;
        }
    }

    pub(super) fn note_error(&mut self, number: u64, error: &ClientError) {
        if let Some(request) = self.open.get_mut(&number) {
            request.error.get_or_insert_with(|| error.clone());
        }
    }
}

impl<R> Replica<R> {
    /// A client asks for something.
    pub fn submit(&mut self, context: &mut Context<'_, R>, reply: R, request: ClientRequest) {
        match self.barrier.is_empty() {
            true => self.submit_since(context, context.now, reply, request),
            false => self.barrier.hold(context.now, reply, request, false),
        }
    }

    /// Takes a client's request that arrived at `since`, and has passed the barrier.
    #[inline]
    pub(super) fn submit_since(
        &mut self,
        context: &mut Context<'_, R>,
        since: Time,
        reply: R,
        request: ClientRequest,
    ) {
        if let Some((offset, length)) = span(&request)
            && offset
                .checked_add(length)
                .is_none_or(|end| end > self.bytes)
        {
            context
                .outputs
                .replies
                .push((reply, Outcome::Failed(ClientError::OutOfRange)));
            return;
        }
        self.take_request(context, since, Some(reply), request);
    }

    /// A restore asks for something, within the volume.
    pub(in crate::replica) fn submit_own(
        &mut self,
        context: &mut Context<'_, R>,
        request: ClientRequest,
    ) {
        self.take_request(context, context.now, None, request);
    }

    #[inline]
    fn take_request(
        &mut self,
        context: &mut Context<'_, R>,
        since: Time,
        reply: Option<R>,
        request: ClientRequest,
    ) {
        let durably = matches!(request, ClientRequest::Durably(_));
        let request = match request {
            ClientRequest::Durably(request) => *request,
            request => request,
        };
        let number = self.works.number();
        let admitted = self.admit_new(context, &request);
        self.requests.open.insert(
            number,
            Request {
                reply,
                since,
                kind: kind_of(&request),
                waits: None,
                parts_left: 1,
                error: None,
                durably,
            },
        );
        if let Some(admitted) = admitted {
            self.begin(context, number, request, admitted);
        } else {
            if let Some(kept) = self.requests.open.get_mut(&number) {
                kept.waits = Some(request);
            }
            self.requests.waiting.push_back(number);
        }
    }

    /// How many bytes of a request that has just arrived may be ordered; none if it has to wait.
    fn admit_new(&self, context: &mut Context<'_, R>, request: &ClientRequest) -> Option<u64> {
        if !changes(request) || !self.engine.is_serving() {
            return Some(payload_bytes(request));
        }
        if !self.requests.waiting.is_empty() {
            return None;
        }
        let admitted = self.admit_change(context, request).ok();
        admitted.filter(|_| self.has_space_for(&self.claims(request)))
    }

    /// How many bytes of a change may be ordered, disk space aside.
    fn admit_change(
        &self,
        context: &mut Context<'_, R>,
        request: &ClientRequest,
    ) -> Result<u64, Obstacle> {
        if !self.engine.is_serving() {
            Ok(payload_bytes(request))
        } else if self.merges.is_locked(request) {
            Err(Obstacle::EarlierWrites)
        } else if self.holds_writes() {
            Err(Obstacle::Snapshot)
        } else {
            self.admit(context, payload_bytes(request))
        }
    }

    /// Begins what waited for a lock or for room, as far as it may.
    pub fn begin_waiting(&mut self, context: &mut Context<'_, R>) {
        self.pass_barrier(context);
        while let Some(number) = self.requests.waiting.front().copied() {
            let Some(request) = self
                .requests
                .open
                .get(&number)
                .and_then(|request| request.waits.as_ref())
            else {
                break;
            };
            let admitted = match self.admit_change(context, request) {
                Ok(admitted) => admitted,
                Err(obstacle) => {
                    if obstacle == Obstacle::EarlierWrites && self.merges.count() == 0 {
                        self.doubt_less(context);
                    }
                    self.requests.obstacle = obstacle;
                    break;
                }
            };
            let ranges = self.claims(request);
            if self.engine.is_serving() && !self.has_space_for(&ranges) {
                if self.space.short_since().is_some()
                    && let Some(trim) = without_claims(request)
                    && let Some(kept) = self.requests.open.get_mut(&number)
                {
                    kept.waits = Some(trim);
                    continue;
                }
                let Some(error) = self.without_space(context, &ranges) else {
                    self.requests.obstacle = Obstacle::DiskSpace;
                    break;
                };
                // Stepping down has answered everything that waited.
                if self.requests.waiting.front() == Some(&number) {
                    self.requests.waiting.pop_front();
                    self.part_done(context, number, Some(error));
                }
                continue;
            }
            self.requests.waiting.pop_front();
            if let Some(request) = self
                .requests
                .open
                .get_mut(&number)
                .and_then(|request| request.waits.take())
            {
                self.begin(context, number, request, admitted);
            }
        }
    }

    /// Begins a request, and orders at most `admitted` bytes of its data. Its own hold (`parts_left` starts at 1) is given back at the end, so it can't end halfway.
    fn begin(
        &mut self,
        context: &mut Context<'_, R>,
        number: u64,
        request: ClientRequest,
        admitted: u64,
    ) {
        match request {
            ClientRequest::Read { offset, length } if length > 0 => {
                let about = About::Bytes {
                    skip: (offset % BLOCK_BYTES) as usize,
                    length: length as usize,
                };
                self.begin_read(context, number, offset, length, about);
            }
            ClientRequest::Status { offset, length } if length > 0 => {
                self.begin_read(context, number, offset, length, About::Allocation);
            }
            ClientRequest::Write { offset, mut data } if data.len() as u64 > admitted => {
                let step = data.split_to(next_step(offset, data.len() as u64, admitted) as usize);
                let rest = Some(ClientRequest::Write {
                    offset: offset + step.len() as u64,
                    data,
                });
                self.begin_step(context, number, (offset, &step), rest);
            }
            ClientRequest::Write { offset, data } => {
                for piece in pieces(offset, data.len() as u64) {
                    self.begin_piece(context, number, piece, Some((offset, &data)));
                }
            }
            ClientRequest::Zero { offset, length } => {
                for piece in pieces(offset, length) {
                    self.begin_piece(context, number, piece, None);
                }
            }
            ClientRequest::Fill { offset, length } => {
                let step = next_step(offset, payload_bytes(&request), admitted);
                let rest = (step < length).then(|| ClientRequest::Fill {
                    offset: offset + step,
                    length: length - step,
                });
                let zeroes = Bytes::from(vec![0; step as usize]);
                self.begin_step(context, number, (offset, &zeroes), rest);
            }
            ClientRequest::Trim { offset, length } => {
                let mut whole = pieces(offset, length);
                whole.retain(|piece| matches!(piece, Piece::Blocks(_)));
                if whole.is_empty() {
                    // Nothing to do; but only who has the right to serve may say so.
                    self.begin_flush(context, number);
                }
                for piece in whole {
                    self.begin_piece(context, number, piece, None);
                }
            }
            ClientRequest::Flush => self.begin_flush(context, number),
            ClientRequest::Durably(request) => {
                return self.begin(context, number, *request, admitted);
            }
            ClientRequest::Read { .. } | ClientRequest::Status { .. } => {}
        }
        let request = self.requests.open.get(&number);
        if request.is_some_and(|request| request.durably && request.waits.is_none())
            && self.engine.answers_held()
        {
            // Right behind the records, so that they are made durable as they arrive.
            self.with_engine(context, |engine, now, effects| {
                engine.want_durable(now, effects)
            });
        }
        self.part_done(context, number, None);
    }

    /// Writes one step of a long request. The rest waits for room and space as a write does, and first in line: no later change may land under it.
    fn begin_step(
        &mut self,
        context: &mut Context<'_, R>,
        number: u64,
        (offset, data): (u64, &Bytes),
        rest: Option<ClientRequest>,
    ) {
        let request = self.requests.open.get_mut(&number);
        let Some(request) = request.filter(|request| request.error.is_none()) else {
            return;
        };
        if rest.is_some() {
            request.waits = rest;
            request.parts_left += 1;
            self.requests.waiting.push_front(number);
        }
        for piece in pieces(offset, data.len() as u64) {
            self.begin_piece(context, number, piece, Some((offset, data)));
        }
    }

    pub(super) fn operation(&mut self, request: u64, read: Option<ReadOperation>) -> ClientOp {
        let op = ClientOp(self.works.number());
        self.requests
            .operations
            .insert(op, Operation { request, read });
        self.requests.hold(request);
        op
    }

    pub(super) fn taken_or_failed(
        &mut self,
        context: &mut Context<'_, R>,
        op: ClientOp,
        taken: Result<(), isthmus_engine::NotServed>,
        effects: Effects,
    ) {
        self.carry_out(context, effects);
        if taken.is_err() {
            self.fail_operation(
                context,
                op,
                &ClientError::NotServed(
                    "this replica is not primary: reconnect to the node that serves the volume"
                        .into(),
                ),
            );
        }
    }

    fn begin_flush(&mut self, context: &mut Context<'_, R>, number: u64) {
        let op = self.operation(number, None);
        let mut effects = std::mem::take(context.spare_effects);
        let taken = self.engine.on_flush(context.now, op, &mut effects);
        self.taken_or_failed(context, op, taken, effects);
    }

    pub(in crate::replica) fn deliver(&mut self, context: &mut Context<'_, R>, op: ClientOp) {
        let Some(operation) = self.requests.operations.remove(&op) else {
            return;
        };
        let Some(fetched) = operation.read.and_then(ReadOperation::into_fetched) else {
            return;
        };
        if let Some(request) = self.requests.open.remove(&operation.request) {
            self.answer(context, request, fetched);
        }
    }

    /// With this outcome, unless a part of it has failed.
    fn answer(&mut self, context: &mut Context<'_, R>, request: Request<R>, outcome: Outcome) {
        let Some(reply) = request.reply else {
            if request.error.is_some() {
                self.restore_was_refused(context.now);
            }
            return self.works.wake();
        };
        self.requests.progressed_at = context.now;
        let took = context.now.since(request.since);
        context.pace.note(context.now, took);
        self.measures
            .note_served(request.kind, took, request.error.is_none());
        let outcome = request.error.map_or(outcome, Outcome::Failed);
        context.outputs.replies.push((reply, outcome));
    }

    pub(in crate::replica) fn operation_done(
        &mut self,
        context: &mut Context<'_, R>,
        op: ClientOp,
    ) {
        if let Some(operation) = self.requests.operations.remove(&op) {
            self.requests.progressed_at = context.now;
            self.part_done(context, operation.request, None);
        }
    }

    pub(in crate::replica) fn fail_operation(
        &mut self,
        context: &mut Context<'_, R>,
        op: ClientOp,
        error: &ClientError,
    ) {
        if let Some(operation) = self.requests.operations.remove(&op) {
            self.engine.forget_read(op);
            self.part_done(context, operation.request, Some(error.clone()));
        }
    }

    pub(super) fn part_done(
        &mut self,
        context: &mut Context<'_, R>,
        number: u64,
        error: Option<ClientError>,
    ) {
        let Some(request) = self.requests.open.get_mut(&number) else {
            return;
        };
        if let Some(error) = error {
            request.error.get_or_insert(error);
        }
        request.parts_left -= 1;
        if request.parts_left == 0
            && request.error.is_none()
            && std::mem::take(&mut request.durably)
            // Asked only now: the volume's durability may have changed while the request waited.
            && self.engine.answers_held()
        {
            // Held everywhere; now what makes it durable is waited for.
            request.parts_left = 1;
            self.begin_flush(context, number);
            self.part_done(context, number, None);
            return;
        }
        if request.parts_left == 0
            && let Some(request) = self.requests.open.remove(&number)
        {
            self.answer(context, request, Outcome::Done);
        }
    }

    /// This replica serves no more: what the engine has not seen yet fails, too (I9).
    pub(in crate::replica) fn fail_waiting(&mut self, context: &mut Context<'_, R>) {
        let error = ClientError::NotServed(
            "this replica is not primary any more: the volume is served elsewhere, or not at all"
                .into(),
        );
        let merging = self.merges.abandon();
        let waiting = std::mem::take(&mut self.requests.waiting);
        for request in merging.chain(waiting) {
            self.part_done(context, request, Some(error.clone()));
        }
        let failed = |reply| (reply, Outcome::Failed(error.clone()));
        let held = self.barrier.take_replies();
        context.outputs.replies.extend(held.map(failed));
    }
}
